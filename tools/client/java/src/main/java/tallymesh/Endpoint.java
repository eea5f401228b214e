package tallymesh;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.URI;
import java.security.cert.CertificateException;
import java.util.concurrent.*;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLPeerUnverifiedException;
import org.apache.http.*;
import org.apache.http.client.config.RequestConfig;
import org.apache.http.client.methods.*;
import org.apache.http.config.*;
import org.apache.http.conn.socket.*;
import org.apache.http.conn.ssl.SSLConnectionSocketFactory;
import org.apache.http.entity.*;
import org.apache.http.impl.client.*;
import org.apache.http.impl.conn.*;

/** HTTP with one gateway. Each response has a deadline and a limit of size. Redirects and proxies are not used. Any thread. */
final class Endpoint implements AutoCloseable {
  private static final int MAX_RESPONSE_BYTES = 64 << 20, MAX_EVENT_BYTES = 16 << 20;
  private static final int MAX_IDLE_MS = 2000; // a node closes idle connections, and a write that meets this has an unknown outcome
  /** The timeout of a socket begins again with each byte, so a slow server could hold a call for ever. */
  private static final ScheduledThreadPoolExecutor WATCHDOG = new ScheduledThreadPoolExecutor(1, task -> {
    Thread thread = new Thread(task, "tallymesh-deadlines");
    thread.setDaemon(true);
    return thread;
  });

  static {
    WATCHDOG.setRemoveOnCancelPolicy(true);
    WATCHDOG.setKeepAliveTime(60, TimeUnit.SECONDS);
    WATCHDOG.allowCoreThreadTimeOut(true);
  }

  final String url;
  final int timeoutMs;
  private final String token;
  private final CloseableHttpClient http;

  Endpoint(String url, String token, SSLContext tls, int timeoutMs) {
    this.url = url.replaceFirst("/$", "");
    this.token = token;
    this.timeoutMs = timeoutMs;
    MessageConstraints limits = MessageConstraints.custom().setMaxHeaderCount(100).setMaxLineLength(65536).build();
    // Unlike the default ones, these connections never log the token or values.
    PoolingHttpClientConnectionManager pool =
        new PoolingHttpClientConnectionManager(RegistryBuilder.<ConnectionSocketFactory>create()
                                                   .register("http", PlainConnectionSocketFactory.INSTANCE)
                                                   .register("https", new SSLConnectionSocketFactory(tls))
                                                   .build(),
            (route, config) -> new DefaultManagedHttpClientConnection("tallymesh", 8192, 8192, null, null, limits, null, null, null, null));
    pool.setMaxTotal(Integer.MAX_VALUE); // the threads of the caller limit it
    pool.setDefaultMaxPerRoute(Integer.MAX_VALUE);
    pool.setValidateAfterInactivity(10);
    // Without a socket timeout of 0, TLS sockets keep that of connecting, which can be shorter than the pauses of a stream.
    http = HttpClients.custom()
               .setConnectionManager(pool)
               .setKeepAliveStrategy((response, context) -> MAX_IDLE_MS)
               .setDefaultRequestConfig(RequestConfig.custom()
                                            .setConnectTimeout(timeoutMs)
                                            .setSocketTimeout(0)
                                            .setNormalizeUri(false)
                                            .setAuthenticationEnabled(false)
                                            .build())
               .disableAutomaticRetries()
               .disableRedirectHandling()
               .disableContentCompression()
               .disableCookieManagement()
               .disableConnectionState()
               .build();
  }

  /** Percent-encodes a part of a path or query. */
  static String escaped(String text) {
    StringBuilder out = new StringBuilder();
    boolean isDots = text.equals(".") || text.equals(".."); // proxies resolve them
    for (byte each : text.getBytes(UTF_8)) {
      boolean isPlain = each > 0 && !isDots && (Character.isLetterOrDigit(each) || "-._~".indexOf(each) >= 0);
      out.append(isPlain ? String.valueOf((char) each) : String.format("%%%02X", each));
    }
    return out.toString();
  }

  static String shortened(Object text, int length) {
    String whole = String.valueOf(text);
    return whole.substring(0, Math.min(whole.length(), length));
  }

  UnavailableException unavailable(String code, String message, Throwable cause) {
    return new UnavailableException(code, url + ": " + message, cause);
  }

  UnavailableException badResponse(Object problem) {
    return unavailable(
        "bad_response", "invalid response: " + shortened(problem, 200), problem instanceof Throwable ? (Throwable) problem : null);
  }

  /** Turns what a malformed response causes into an UnavailableException. */
  <T> T guarded(Supplier<T> reading) {
    try {
      return reading.get();
    } catch (TallymeshException failure) {
      throw failure;
    } catch (RuntimeException problem) {
      throw badResponse(problem);
    }
  }

  /** A POST if there is a body. */
  Object request(String path, byte[] body) {
    try (Exchange exchange = new Exchange(path, body)) {
      return Json.parse(exchange.within(timeoutMs, () -> exchange.send().readAll()));
    }
  }

  @Override
  public void close() {
    try {
      http.close();
    } catch (IOException problem) {
      throw new UncheckedIOException(problem);
    }
  }

  /** One request and its response. Other threads can only close it. */
  final class Exchange implements AutoCloseable {
    final Endpoint endpoint = Endpoint.this;
    private final HttpRequestBase request;
    private final byte[] buffer = new byte[16384];
    private int position, end;
    private InputStream content;
    private boolean wasSent;

    Exchange(String path, byte[] body) {
      request = body == null ? new HttpGet() : new HttpPost();
      request.setURI(URI.create(url + path));
      request.setHeader("Authorization", "Bearer " + token);
      if (body == null) return;
      ((HttpPost) request).setEntity(new ByteArrayEntity(body, ContentType.create("application/json")) {
        @Override
        public void writeTo(OutputStream out) throws IOException {
          wasSent = true;
          super.writeTo(out);
        }
      });
    }

    <T> T within(long limitMs, Callable<T> step) {
      Future<?> alarm = WATCHDOG.schedule(request::abort, limitMs, TimeUnit.MILLISECONDS);
      try {
        return step.call();
      } catch (RuntimeException failure) {
        throw failure;
      } catch (Exception problem) {
        boolean isTls = problem instanceof SSLException && content == null && !wasSent;
        if (isTls) throwIfBadCertificate(problem);
        String code = request.isAborted() ? "timeout" : isTls ? "tls_failed" : wasSent || content != null ? "interrupted" : "unreachable";
        UnavailableException failure = unavailable(code, "no complete answer (" + code + "): " + shortened(problem, 200), problem);
        failure.wasReceived = wasSent;
        throw failure;
      } finally {
        alarm.cancel(false);
      }
    }

    private void throwIfBadCertificate(Exception problem) {
      if (!(problem instanceof SSLPeerUnverifiedException || problem.getCause() instanceof CertificateException)) return;
      String advice = "check the host name in the URL, caFile, and that the certificate has not expired";
      throw new BadCertificateException(
          url + ": its certificate is not accepted (" + shortened(problem.getMessage(), 300) + "); " + advice, problem);
    }

    /** Throws unless the status is 200 or 202. */
    Exchange send() throws IOException {
      HttpResponse response = http.execute(request);
      content = response.getEntity() == null ? new ByteArrayInputStream(new byte[0]) : response.getEntity().getContent();
      int status = response.getStatusLine().getStatusCode();
      if (status == 200 || status == 202) return this;
      String code, message;
      try {
        Object problem = Json.parse(readAll());
        code = shortened(Json.text(problem, "code"), 64);
        message = shortened(Json.text(problem, "detail"), 2000) + " (" + code + ")";
      } catch (RuntimeException problem) { // not from a node, so perhaps from a proxy that has passed the request on
        throw badResponse("status " + status);
      }
      if (code.equals("unsigned_operation")) // the node replaces such a row before it checks the signature
        message += "; check the key file. A set that is not atomic can also have an invalid row, which an atomic one would name";
      if (status >= 400 && status < 500 && status != 408 && status != 429) throw new RequestException(code, url + ": " + message, status);
      UnavailableException failure = unavailable(code, message, null);
      failure.wasReceived = !code.equals("catching_up"); // after 429, a batch that was forwarded can still be executed
      Header seconds = response.getFirstHeader("Retry-After");
      if (seconds != null && seconds.getValue().matches("[0-9]{1,6}")) failure.retryAfterMs = 1000 * Long.parseLong(seconds.getValue());
      throw failure;
    }

    byte[] readAll() throws IOException {
      ByteArrayOutputStream body = new ByteArrayOutputStream();
      for (int count; (count = content.read(buffer)) >= 0; body.write(buffer, 0, count))
        if (body.size() + count > MAX_RESPONSE_BYTES) throw badResponse("it is larger than 64 MiB");
      return body.toByteArray();
    }

    /** The next complete server-sent event. */
    Frame readFrame() throws IOException {
      Frame frame = new Frame();
      for (;;) {
        String line = readLine(MAX_EVENT_BYTES - frame.data.length());
        int colon = line.indexOf(':');
        String name = colon < 0 ? line : line.substring(0, colon);
        String value = colon < 0 ? "" : line.substring(colon + (line.startsWith(" ", colon + 1) ? 2 : 1));
        if (name.equals("data")) frame.data.append(value).append('\n');
        if (name.equals("id")) frame.id = value;
        if (name.equals("event")) frame.kind = value;
        if (line.isEmpty() && !(frame.id + frame.kind).isEmpty()) return frame;
        if (line.isEmpty()) frame = new Frame();
      }
    }

    /** Has one character for each byte. */
    private String readLine(int maxBytes) throws IOException {
      StringBuilder line = new StringBuilder();
      for (;;) {
        while (position == end) {
          position = 0;
          if ((end = content.read(buffer)) < 0) throw new EOFException("the stream of events has ended");
        }
        char next = (char) (buffer[position++] & 0xff);
        int length = line.length();
        if (next == '\n') return line.substring(0, length > 0 && line.charAt(length - 1) == '\r' ? length - 1 : length);
        if (length >= maxBytes) throw badResponse("an event is larger than 16 MiB");
        line.append(next);
      }
    }

    /** The connection of a response that was read to its end is already back in the pool. */
    @Override
    public void close() {
      request.abort();
    }
  }

  static final class Frame {
    String id = "", kind = "";
    final StringBuilder data = new StringBuilder(); // one character for each byte
  }
}
