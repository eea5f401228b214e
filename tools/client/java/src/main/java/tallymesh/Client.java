package tallymesh;

import java.io.*;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.nio.file.attribute.*;
import java.security.*;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.stream.Collectors;
import javax.net.ssl.*;
import org.bouncycastle.crypto.params.Ed25519PrivateKeyParameters;
import org.bouncycastle.util.encoders.Hex;

/** Reads and writes as one account, with retries and fail-over. Threads can share a client. */
public final class Client implements AutoCloseable {
  private static final long VALID_FOR_MS = 3_600_000, MAX_SCHEMA_AGE_MS = 60_000;
  private static final int MAX_HANDED_OVER = 1000; // numbers that one operation covers
  private static final long INBOX_CURSOR_MS = 60_000;

  /** How fresh reads are; see API.md. */
  public enum Consistency { LOCAL, BOUNDED, LATEST }

  public static final class Builder {
    private final List<String[]> gateways = new ArrayList<>();
    private Ed25519PrivateKeyParameters key;
    private KeyStore trusted;
    private Duration timeout = Duration.ofSeconds(10), retryFor = Duration.ofSeconds(30);
    private Consistency consistency = Consistency.BOUNDED;

    private Builder() {}

    /** Adds a node, with the account's token there. The first must be the account's own node. Reads go to the next if one fails. */
    public Builder gateway(String url, String token) {
      if (!url.matches("https?://[^/?#@\\s]+/?") || URI.create(url).getHost() == null)
        throw new InvalidValueException("bad_config", "the URL of a gateway must be http://HOST:PORT or https://HOST:PORT");
      if (!token.matches("[!-~]+")) throw new InvalidValueException("bad_config", "the token for " + url + " is empty, or has whitespace");
      gateways.add(new String[] {url, token});
      return this;
    }

    /** A file of {@code tally account key}. With it, operations are signed, and can go to every gateway. */
    public Builder keyFile(Path file) throws IOException {
      PosixFileAttributeView rights = Files.getFileAttributeView(file, PosixFileAttributeView.class);
      if (rights != null && !PosixFilePermissions.toString(rights.readAttributes().permissions()).endsWith("------"))
        throw new InvalidValueException("bad_config", "the key file " + file + " is readable by other users; run: chmod 600 " + file);
      String seed = Files.isRegularFile(file) && Files.size(file) <= 65 ? new String(Files.readAllBytes(file), StandardCharsets.US_ASCII) : "";
      if (!seed.matches("[0-9a-fA-F]{64}\n?")) throw new InvalidValueException("bad_config", file + " is no key file; create one with `tally account key`");
      key = new Ed25519PrivateKeyParameters(Hex.decode(seed.trim()), 0);
      return this;
    }

    /** Certificates in PEM format, which replace those of the system. */
    public Builder caFile(Path file) throws IOException {
      try (InputStream in = Files.newInputStream(file)) {
        trusted = KeyStore.getInstance(KeyStore.getDefaultType());
        trusted.load(null, null);
        for (Certificate each : CertificateFactory.getInstance("X.509").generateCertificates(in)) trusted.setCertificateEntry("ca" + trusted.size(), each);
        if (trusted.size() == 0) throw new KeyStoreException("it is empty");
      } catch (GeneralSecurityException problem) {
        throw new InvalidValueException("bad_config", file + ": expected certificates in PEM format: " + problem.getMessage());
      }
      return this;
    }

    /** Of each request; by default 10 s. */
    public Builder timeout(Duration limit) {
      timeout = limit;
      return this;
    }

    /** How long to begin new rounds of the gateways; by default 30 s. */
    public Builder retryFor(Duration limit) {
      retryFor = limit;
      return this;
    }

    public Builder consistency(Consistency level) {
      consistency = Objects.requireNonNull(level);
      return this;
    }

    public Client build() {
      if (gateways.isEmpty() || timeout.toMillis() <= 0) throw new InvalidValueException("bad_config", "a client needs a gateway, and a timeout above 0");
      try {
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(trusted);
        SSLContext tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        return new Client(this, tls);
      } catch (GeneralSecurityException problem) {
        throw new IllegalStateException("this Java has no TLS", problem);
      }
    }
  }

  private final List<Endpoint> endpoints = new ArrayList<>();
  private final Ed25519PrivateKeyParameters key;
  private final Consistency consistency;
  private final long retryForMs, waitMs;
  private final AtomicLong minHeight = new AtomicLong();
  private final AtomicReference<Object> session = new AtomicReference<>(); // set once: as another account, the same id would be executed again
  private volatile Endpoint current;
  private final Map<String, InboxCursor> inboxCursors = new ConcurrentHashMap<>(); // by table
  private volatile boolean isClosed;
  volatile Schema schema;

  public static Builder builder() { return new Builder(); }

  private Client(Builder settings, SSLContext tls) {
    int timeoutMs = Math.toIntExact(settings.timeout.toMillis());
    for (String[] gateway : settings.gateways) endpoints.add(new Endpoint(gateway[0], gateway[1], tls, timeoutMs));
    current = endpoints.get(0);
    key = settings.key;
    consistency = settings.consistency;
    retryForMs = settings.retryFor.toMillis();
    waitMs = Math.min(timeoutMs - timeoutMs / 5, 300_000); // so the node answers before the timeout
  }

  /** Closes all connections. Calls that are running fail. */
  @Override public void close() {
    isClosed = true;
    endpoints.forEach(Endpoint::close);
  }

  /** Reads wait until their node has this block: that of the newest receipt. */
  public long minHeight() { return minHeight.get(); }

  /** Also read the writes up to this height, such as those of another client. */
  public void readAfter(long height) { minHeight.accumulateAndGet(height, Math::max); }

  /**
   * Waits until the operation is final. A set that is not atomic returns its receipt also if some rows were refused: check {@link Receipt#refusedRows}.
   *
   * @throws RefusedException if it was refused
   * @throws OutcomeUnknownException if there is no receipt but may be one. After any other TallymeshException, it was not executed
   */
  public Receipt submit(Operation operation) {
    long deadline = newDeadline();
    Receipt receipt;
    try {
      try {
        receipt = submit(operation, deadline);
      } catch (RequestException failure) {
        if (!failure.code().equals("unsigned_operation") || key == null) throw failure;
        schema = null; // the signature covers the types, which may have changed
        receipt = submit(operation, deadline);
      }
    } catch (TallymeshException failure) {
      throw operation.deliveries.get() > 0 ? new OutcomeUnknownException(operation.id(), failure) : failure;
    }
    readAfter(receipt.height());
    if (receipt.ok() || receipt.result().equals("rows_refused")) return receipt;
    throw receipt.result().equals("conflict") ? new ConflictException(receipt) : new RefusedException(receipt);
  }

  private Receipt submit(Operation operation, long deadline) {
    Endpoint home = endpoints.get(0);
    Request request = retry(null, deadline, endpoint -> prepare(endpoint, operation));
    if (request.hasSecrets) retry(home, deadline, endpoint -> requireHome(endpoint, "may encrypt these values"));
    byte[] body = Json.write(request.body);
    return retry(request.body.containsKey("signature") ? null : home, deadline, endpoint -> send(endpoint, operation, body));
  }

  private Request prepare(Endpoint endpoint, Operation operation) {
    Request request = withSchema(endpoint, types -> new Request(operation, types));
    if (key == null || request.hasSecrets) return request;
    if (session.get() == null) {
      Object answer = endpoint.request("/v1/session", null);
      request.digest(answer, 0); // fails if the session is malformed
      session.compareAndSet(null, answer);
    }
    request.sign(key, session.get(), System.currentTimeMillis() + VALID_FOR_MS);
    return request;
  }

  private Receipt send(Endpoint endpoint, Operation operation, byte[] body) {
    operation.deliveries.incrementAndGet();
    try {
      return Receipt.read(endpoint.request("/v1/operations?wait=finalized&timeout_ms=" + waitMs, body), operation.id())
          .orElseThrow(() -> endpoint.unavailable("pending", "the operation is not final yet", null));
    } catch (RequestException | UnavailableException failure) {
      if (failure instanceof RequestException || !((UnavailableException) failure).wasReceived) operation.deliveries.decrementAndGet();
      throw failure;
    }
  }

  /** An empty result does not mean that the operation has failed: it may still be executed. */
  public Optional<Receipt> receipt(String operationId) {
    String id = Operation.checkedId(operationId);
    Optional<Receipt> found = retry(null, newDeadline(), endpoint -> find(endpoint, "/v1/operations/" + id).flatMap(answer -> Receipt.read(answer, id)));
    found.ifPresent(receipt -> readAfter(receipt.height()));
    return found;
  }

  /** The row with this key. Fields without a value are left out. */
  public Optional<Row> get(String table, Object... keyValues) {
    List<Object> given = Arrays.asList(keyValues);
    return retry(null, newDeadline(), endpoint -> {
      List<String> texts = withSchema(endpoint, types -> {
        Schema.Table declared = types.table(table);
        Map<String, Object> typed = declared.fields.canonicalFields(declared.named(declared.keyFields, given), table, false);
        return typed.values().stream().map(Type::textOf).collect(Collectors.toList());
      });
      String path = "/v1/tables/" + Endpoint.escaped(table) + "/rows/" + texts.stream().map(Endpoint::escaped).collect(Collectors.joining(","));
      return find(endpoint, path).map(entry -> {
        List<String> found = Json.list(entry, "key").stream().map(String::valueOf).collect(Collectors.toList());
        if (!found.equals(texts)) throw endpoint.badResponse("it has another row");
        return decoded(endpoint, table, declared -> declared.row(Json.map(entry).get("row"), Json.map(entry).get("form")));
      });
    });
  }

  /** All rows of the table. Nothing is read before the iteration. */
  public Rows rows(String table) { return new Rows(this, table, Row.of(), Row.of("limit", 1000)); }

  /** The events of these tables, or of all. */
  public EventStream.Builder events(String... tables) { return new EventStream.Builder(this, String.join(",", tables)); }

  /**
   * Up to 100 of the oldest deliveries that the account may take, from its own node. They come again until you acknowledge them.
   * After a grant of rights, older deliveries can take a minute to appear.
   *
   * @param table null for all
   * @return empty if there is none within {@code wait}
   */
  public List<Delivery> deliveries(String table, Duration wait) {
    long endMs = nowMs() + wait.toMillis();
    List<Delivery> found = new ArrayList<>();
    String cursorKey = table == null ? "" : table;
    InboxCursor cursor = inboxCursors.get(cursorKey);
    if (cursor == null || cursor.expiresMs <= nowMs()) cursor = new InboxCursor(null, nowMs() + INBOX_CURSOR_MS); // the account may have got more rights
    for (int shortPages = 0;;) { // a page can have only deliveries to others
      Long after = cursor.after;
      Long reached = retry(endpoints.get(0), newDeadline(), endpoint -> {
        requireHome(endpoint, "has the account's deliveries");
        long leftMs = Math.min(Math.max(endMs - nowMs(), 0), Math.min(waitMs, 60_000));
        Object page = endpoint.request(readPath("/v1/deliveries", Row.of("table", table, "after", after, "wait_ms", leftMs)), null);
        found.clear();
        for (Object each : Json.list(page, "deliveries")) found.add(decoded(endpoint, Json.text(each, "table"), declared -> new Delivery(Json.map(each), declared)));
        return Json.member(page, "next", Long.class);
      });
      // After a recovery the numbers have a gap, so one short page need not be the last.
      shortPages = after != null && reached - after < MAX_HANDED_OVER ? shortPages + 1 : 0;
      cursor = new InboxCursor(found.isEmpty() ? reached : found.get(0).number() - 1, cursor.expiresMs);
      inboxCursors.put(cursorKey, cursor);
      if (!found.isEmpty() || (reached.equals(after) || shortPages > 1) && nowMs() >= endMs) return found;
    }
  }

  /** Where the search for deliveries goes on, so that it passes those to others only once. */
  private static final class InboxCursor {
    final Long after;
    final long expiresMs;

    InboxCursor(Long after, long expiresMs) {
      this.after = after;
      this.expiresMs = expiresMs;
    }
  }

  /** Hands them over, so that they do not come again. It can be repeated. Throws as {@link #submit} does. */
  public void acknowledge(Collection<Delivery> deliveries) {
    TreeSet<Long> numbers = deliveries.stream().map(Delivery::number).collect(Collectors.toCollection(TreeSet::new));
    while (!numbers.isEmpty()) {
      long first = numbers.first();
      BitSet only = new BitSet();
      while (!numbers.isEmpty() && numbers.first() - first < MAX_HANDED_OVER) only.set((int) (numbers.pollFirst() - first));
      submit(Operation.call("distribution", "hand_over", Row.of("first", first, "last", first + only.length() - 1, "only", only.toByteArray())));
    }
  }

  private static Void requireHome(Endpoint endpoint, String why) {
    Object there = endpoint.request("/v1/session", null);
    if (Json.text(there, "node").equals(Json.text(there, "home"))) return null;
    throw new InvalidValueException("bad_config", "only " + Json.text(there, "home") + " " + why + "; make it the first gateway");
  }

  static long nowMs() { return System.nanoTime() / 1_000_000; }
  long newDeadline() { return nowMs() + retryForMs; }
  void avoid(Endpoint failed) { current = endpoints.get((endpoints.indexOf(failed) + 1) % endpoints.size()); }

  /** Calls {@code attempt} with each gateway in turn, or only with one. */
  <T> T retry(Endpoint only, long deadline, Function<Endpoint, T> attempt) { return retry(only, only != null, deadline, attempt); }

  <T> T retry(Endpoint first, boolean isOnly, long deadline, Function<Endpoint, T> attempt) {
    for (long pauseMs = 50;; pauseMs = Math.min(2 * pauseMs, 1000)) {
      List<TallymeshException> failures = new ArrayList<>();
      List<UnavailableException> temporary = new ArrayList<>();
      RequestException refusal = null;
      for (int i = 0, start = endpoints.indexOf(first == null ? current : first); i < (isOnly ? 1 : endpoints.size()); i++) {
        if (isClosed) throw new UnavailableException("closed", "the client is closed", null);
        Endpoint endpoint = endpoints.get((start + i) % endpoints.size());
        try {
          T result = endpoint.guarded(() -> attempt.apply(endpoint));
          if (endpoint != first) current = endpoint;
          return result;
        } catch (UnavailableException failure) {
          failures.add(failure);
          temporary.add(failure);
        } catch (RequestException failure) {
          // Each gateway has its own token, and another node can stop admitting the account.
          if (failure.status() != 401) {
            if (!failure.code().equals("forbidden") || endpoint == endpoints.get(0)) throw failure;
            refusal = failure;
          }
          failures.add(failure);
        }
      }
      if (refusal != null) throw refusal;
      if (temporary.isEmpty()) throw failures.get(0);
      long sleepMs = Math.max(ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs), temporary.stream().mapToLong(each -> each.retryAfterMs).min().getAsLong());
      if (nowMs() + sleepMs > deadline)
        throw new UnavailableException(temporary.get(0).code(), failures.stream().map(Throwable::getMessage).collect(Collectors.joining("; ")), temporary.get(0));
      sleep(sleepMs);
    }
  }

  static void sleep(long ms) {
    try {
      Thread.sleep(ms);
    } catch (InterruptedException problem) {
      Thread.currentThread().interrupt();
      throw new UnavailableException("cancelled", "the thread was interrupted", problem);
    }
  }

  /** Leaves out parameters that are null. */
  String readPath(String path, Map<String, Object> parameters) {
    Map<String, Object> query = new LinkedHashMap<>(parameters);
    query.put("min_height", minHeight() > 0 ? minHeight() : null);
    query.put("timeout_ms", waitMs);
    if (consistency == Consistency.LOCAL || consistency == Consistency.LATEST && query.get("at") == null) query.put("consistency", consistency.name().toLowerCase(Locale.ROOT));
    query.values().removeIf(Objects::isNull);
    return query.entrySet().stream().map(each -> Endpoint.escaped(each.getKey()) + "=" + Endpoint.escaped(each.getValue().toString())).collect(Collectors.joining("&", path + "?", ""));
  }

  private Optional<Object> find(Endpoint endpoint, String path) {
    try {
      return Optional.of(endpoint.request(readPath(path, Row.of()), null));
    } catch (RequestException failure) {
      if (failure.code().equals("not_found")) return Optional.empty();
      throw failure;
    }
  }

  <T> T withSchema(Endpoint endpoint, Function<Schema, T> use) {
    Schema known = schema;
    try {
      if (known != null && nowMs() - known.createdMs < MAX_SCHEMA_AGE_MS) return use.apply(known);
    } catch (InvalidValueException ignored) {
      // The contract may have a new version.
    }
    schema = null;
    known = new Schema(endpoint.request(readPath("/v1/tables", Row.of()), null), endpoint.request(readPath("/v1/contracts", Row.of()), null));
    T result = use.apply(known);
    schema = known;
    return result;
  }

  /** An account gets the events of its own erasures, also if it has no other right to the table. */
  boolean sees(Endpoint endpoint, String table) {
    try {
      withSchema(endpoint, types -> types.table(table));
      return true;
    } catch (InvalidValueException unknown) {
      return false;
    }
  }

  <T> T decoded(Endpoint endpoint, String table, Function<Schema.Table, T> decode) {
    try {
      return withSchema(endpoint, types -> decode.apply(types.table(table)));
    } catch (InvalidValueException problem) {
      throw endpoint.badResponse(problem.getMessage());
    }
  }
}
