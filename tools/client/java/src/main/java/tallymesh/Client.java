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
  public enum Consistency {
    /** The node's tables, however old. */
    LOCAL,
    /** The node's tables, unless it has been cut off or behind for too long. */
    BOUNDED,
    /** Every change that any node has confirmed. */
    LATEST
  }

  /** The settings of a client. */
  public static final class Builder {
    private final List<String[]> gateways = new ArrayList<>();
    private Ed25519PrivateKeyParameters key;
    private KeyStore trusted;
    private Duration timeout = Duration.ofSeconds(10), retryFor = Duration.ofSeconds(30);
    private Consistency consistency = Consistency.BOUNDED;

    private Builder() {}

    /**
     * Adds a node. The first must be the account's own node. Reads go to the next if one fails.
     * @param url such as "https://hq.example.com:8700"
     * @param token that of the account at this node
     * @return this builder
     */
    public Builder gateway(String url, String token) {
      if (!url.matches("https?://[^/?#@\\s]+/?") || URI.create(url).getHost() == null)
        throw new InvalidValueException("bad_config", "the URL of a gateway must be http://HOST:PORT or https://HOST:PORT");
      if (!token.matches("[!-~]+")) throw new InvalidValueException("bad_config", "the token for " + url + " is empty, or has whitespace");
      gateways.add(new String[] {url, token});
      return this;
    }

    /**
     * Sets the account's key. With it, operations are signed, and can go to every gateway.
     * @param file made by {@code tally account key}
     * @return this builder
     * @throws IOException if the file cannot be read
     */
    public Builder keyFile(Path file) throws IOException {
      PosixFileAttributeView rights = Files.getFileAttributeView(file, PosixFileAttributeView.class);
      if (rights != null && !PosixFilePermissions.toString(rights.readAttributes().permissions()).endsWith("------"))
        throw new InvalidValueException("bad_config", "the key file " + file + " is readable by other users; run: chmod 600 " + file);
      String seed =
          Files.isRegularFile(file) && Files.size(file) <= 65 ? new String(Files.readAllBytes(file), StandardCharsets.US_ASCII) : "";
      if (!seed.matches("[0-9a-fA-F]{64}\n?"))
        throw new InvalidValueException("bad_config", file + " is no key file; create one with `tally account key`");
      key = new Ed25519PrivateKeyParameters(Hex.decode(seed.trim()), 0);
      return this;
    }

    /**
     * Replaces the trusted certificates of the system.
     * @param file certificates in PEM format
     * @return this builder
     * @throws IOException if the file cannot be read
     */
    public Builder caFile(Path file) throws IOException {
      try (InputStream in = Files.newInputStream(file)) {
        trusted = KeyStore.getInstance(KeyStore.getDefaultType());
        trusted.load(null, null);
        for (Certificate each : CertificateFactory.getInstance("X.509").generateCertificates(in))
          trusted.setCertificateEntry("ca" + trusted.size(), each);
        if (trusted.size() == 0) throw new KeyStoreException("it is empty");
      } catch (GeneralSecurityException problem) {
        throw new InvalidValueException("bad_config", file + ": expected certificates in PEM format: " + problem.getMessage());
      }
      return this;
    }

    /**
     * Limits each request.
     * @param limit by default 10 s
     * @return this builder
     */
    public Builder timeout(Duration limit) {
      timeout = limit;
      return this;
    }

    /**
     * Says how long to begin new rounds of the gateways.
     * @param limit by default 30 s
     * @return this builder
     */
    public Builder retryFor(Duration limit) {
      retryFor = limit;
      return this;
    }

    /**
     * Says how fresh reads are.
     * @param level by default BOUNDED
     * @return this builder
     */
    public Builder consistency(Consistency level) {
      consistency = Objects.requireNonNull(level);
      return this;
    }

    /** {@return a new client, which has not connected yet} */
    public Client build() {
      if (gateways.isEmpty() || timeout.toMillis() <= 0)
        throw new InvalidValueException("bad_config", "a client needs a gateway, and a timeout above 0");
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
  private final AtomicReference<Object> session =
      new AtomicReference<>(); // set once: as another account, the same id would be executed again
  private volatile Endpoint current;
  private final Map<String, InboxCursor> inboxCursors = new ConcurrentHashMap<>(); // by table
  private volatile boolean isClosed;
  volatile Schema schema;

  /** {@return a builder with the default settings} */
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
  @Override
  public void close() {
    isClosed = true;
    endpoints.forEach(Endpoint::close);
  }

  /** {@return the height of the newest receipt} Reads wait until their node has this block. */
  public long minHeight() { return minHeight.get(); }

  /**
   * Also reads the writes up to a height, such as those of another client.
   * @param height of a receipt
   */
  public void readAfter(long height) { minHeight.accumulateAndGet(height, Math::max); }

  /**
   * Waits until the operation is final.
   * @param operation a new one, or one whose outcome is unknown
   * @return its receipt. A set that is not atomic has one also if some rows were refused: check {@link Receipt#refusedRows}
   * @throws RefusedException if it was refused
   * @throws OutcomeUnknownException if there is no receipt but may be one. After any other TallymeshException, this object was not
   *     executed. If you have made it with the id of an earlier attempt, that one may have been: ask for its receipt before you use a new
   * id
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
    } catch (BadCertificateException | RequestException | UnavailableException failure) {
      if (!(failure instanceof UnavailableException) || !((UnavailableException) failure).wasReceived)
        operation.deliveries.decrementAndGet();
      throw failure;
    }
  }

  /**
   * Looks for the receipt of an operation.
   * @param operationId its {@link Operation#id}
   * @return empty if there is none yet. That does not mean that the operation has failed: it may still be executed
   */
  public Optional<Receipt> receipt(String operationId) {
    String id = Operation.checkedId(operationId);
    Optional<Receipt> found =
        retry(null, newDeadline(), endpoint -> find(endpoint, "/v1/operations/" + id).flatMap(answer -> Receipt.read(answer, id)));
    found.ifPresent(receipt -> readAfter(receipt.height()));
    return found;
  }

  /**
   * Reads one row. Fields without a value are left out.
   * @param table "contract.table"
   * @param keyValues one for each field of the key
   * @return empty if there is no such row
   */
  public Optional<Row> get(String table, Object... keyValues) {
    List<Object> given = Arrays.asList(keyValues);
    return retry(null, newDeadline(), endpoint -> {
      List<String> texts = keyTexts(endpoint, table, given);
      return find(endpoint, rowPath(table, texts)).map(entry -> {
        List<String> found = Json.list(entry, "key").stream().map(String::valueOf).collect(Collectors.toList());
        if (!found.equals(texts)) throw endpoint.badResponse("it has another row");
        return decoded(endpoint, table, decoder -> decoder.row(Json.map(entry).get("row"), Json.map(entry).get("form")));
      });
    });
  }

  /**
   * Lists rows. Nothing is read before the iteration.
   * @param table "contract.table"
   * @return all its rows
   */
  public Rows rows(String table) { return new Rows(this, table, Row.of(), Row.of("limit", 1000)); }

  /**
   * Lists the changes of a row. Nothing is read before the iteration.
   * @param table "contract.table"
   * @param keyValues one for each field of the key
   * @return its changes; none if there never was such a row
   */
  public History history(String table, Object... keyValues) {
    return new History(this, table, Arrays.asList(keyValues.clone()), true, 100);
  }

  /**
   * Prepares a stream of events.
   * @param tables none for all
   * @return its builder
   */
  public EventStream.Builder events(String... tables) { return new EventStream.Builder(this, String.join(",", tables)); }

  /**
   * Takes the oldest deliveries that the account may take, from its own node. They come again until you acknowledge them. After a grant of
   * rights, older deliveries can take a minute to appear. One with a value that the account should be able to decrypt, but cannot, is left
   * out.
   * @param table null for all
   * @param wait how long to wait for the first one
   * @return up to 100; empty if there is none in time
   * @throws UnavailableException with the code cannot_decrypt, if it finds only deliveries that are left out. The next call goes on, and
   *     they are tried again after a minute
   */
  public List<Delivery> deliveries(String table, Duration wait) {
    long endMs = nowMs() + wait.toMillis();
    List<Delivery> found = new ArrayList<>();
    String cursorKey = table == null ? "" : table;
    InboxCursor cursor = inboxCursors.get(cursorKey);
    if (cursor == null || cursor.expiresMs <= nowMs())
      cursor = new InboxCursor(null, nowMs() + INBOX_CURSOR_MS); // the account may have got more rights
    for (int shortPages = 0;;) { // a page can have only deliveries to others
      Long after = cursor.after;
      Long reached = retry(endpoints.get(0), newDeadline(), endpoint -> {
        requireHome(endpoint, "has the account's deliveries");
        long leftMs = Math.min(Math.max(endMs - nowMs(), 0), Math.min(waitMs, 60_000));
        Object page = endpoint.request(readPath("/v1/deliveries", Row.of("table", table, "after", after, "wait_ms", leftMs)), null);
        found.clear();
        for (Object each : Json.list(page, "deliveries"))
          found.add(decoded(endpoint, Json.text(each, "table"), decoder -> new Delivery(Json.map(each), decoder)));
        return Json.member(page, "next", Long.class);
      });
      String firstCause = found.isEmpty() ? null : found.get(0).whyUndecrypted();
      found.removeIf(each -> each.whyUndecrypted() != null);
      // After a recovery the numbers have a gap, so one short page need not be the last.
      shortPages = after != null && reached - after < MAX_HANDED_OVER ? shortPages + 1 : 0;
      cursor = new InboxCursor(found.isEmpty() ? reached : found.get(0).number() - 1, cursor.expiresMs);
      inboxCursors.put(cursorKey, cursor);
      if (found.isEmpty() && firstCause != null) throw endpoints.get(0).unavailable("cannot_decrypt", firstCause, null);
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

  /**
   * Hands deliveries over, so that they do not come again. It can be repeated. Throws as {@link #submit} does.
   * @param deliveries those that you have processed
   */
  public void acknowledge(Collection<Delivery> deliveries) {
    TreeSet<Long> numbers = deliveries.stream().map(Delivery::number).collect(Collectors.toCollection(TreeSet::new));
    while (!numbers.isEmpty()) {
      long first = numbers.first();
      BitSet only = new BitSet();
      while (!numbers.isEmpty() && numbers.first() - first < MAX_HANDED_OVER) only.set((int) (numbers.pollFirst() - first));
      submit(Operation.call(
          "distribution", "hand_over", Row.of("first", first, "last", first + only.length() - 1, "only", only.toByteArray())));
    }
  }

  private static Void requireHome(Endpoint endpoint, String why) {
    Object there = endpoint.request("/v1/session", null);
    if (!Json.text(there, "standing").equals("guest")) return null;
    throw new InvalidValueException("bad_config", "only " + Json.text(there, "host") + " " + why + "; make it the first gateway");
  }

  static long nowMs() { return System.nanoTime() / 1_000_000; }
  long newDeadline() { return nowMs() + retryForMs; }
  void avoid(Endpoint failed) { current = endpoints.get((endpoints.indexOf(failed) + 1) % endpoints.size()); }

  /** Calls {@code attempt} with each gateway in turn, or only with one. */
  <T> T retry(Endpoint only, long deadline, Function<Endpoint, T> attempt) { return retry(only, only != null, deadline, attempt); }

  <T> T retry(Endpoint first, boolean isOnly, long deadline, Function<Endpoint, T> attempt) {
    Map<Endpoint, BadCertificateException> untrusted = new LinkedHashMap<>(); // this call does not try them again
    for (long pauseMs = 50;; pauseMs = Math.min(2 * pauseMs, 1000)) {
      List<TallymeshException> failures = new ArrayList<>(untrusted.values());
      List<UnavailableException> temporary = new ArrayList<>();
      RequestException refusal = null;
      for (int i = 0, start = endpoints.indexOf(first == null ? current : first); i < (isOnly ? 1 : endpoints.size()); i++) {
        if (isClosed) throw new UnavailableException("closed", "the client is closed", null);
        Endpoint endpoint = endpoints.get((start + i) % endpoints.size());
        if (untrusted.containsKey(endpoint)) continue;
        try {
          T result = endpoint.guarded(() -> attempt.apply(endpoint));
          if (endpoint != first) current = endpoint;
          return result;
        } catch (BadCertificateException failure) {
          untrusted.put(endpoint, failure);
          failures.add(failure);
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
      long sleepMs = Math.max(ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs),
          temporary.stream().mapToLong(each -> each.retryAfterMs).min().getAsLong());
      if (nowMs() + sleepMs > deadline) {
        UnavailableException cause =
            temporary.stream().filter(each -> each.code().equals("cannot_decrypt")).findFirst().orElse(temporary.get(0));
        throw new UnavailableException(cause.code(), failures.stream().map(Throwable::getMessage).collect(Collectors.joining("; ")), cause);
      }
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
    if (consistency == Consistency.LOCAL || consistency == Consistency.LATEST && query.get("at") == null)
      query.put("consistency", consistency.name().toLowerCase(Locale.ROOT));
    query.values().removeIf(Objects::isNull);
    return query.entrySet()
        .stream()
        .map(each -> Endpoint.escaped(each.getKey()) + "=" + Endpoint.escaped(each.getValue().toString()))
        .collect(Collectors.joining("&", path + "?", ""));
  }

  List<String> keyTexts(Endpoint endpoint, String table, List<Object> keyValues) {
    return withSchema(endpoint, types -> {
      Schema.Table declared = types.table(table);
      Map<String, Object> typed = declared.fields.canonicalFields(declared.named(declared.keyFields, keyValues), table, false);
      return typed.values().stream().map(Type::textOf).collect(Collectors.toList());
    });
  }

  static String rowPath(String table, List<String> keyTexts) {
    return "/v1/tables/" + Endpoint.escaped(table) + "/rows/" + keyTexts.stream().map(Endpoint::escaped).collect(Collectors.joining(","));
  }

  /** Null after the last page. */
  static String nextCursor(Endpoint endpoint, Object page, String cursor) {
    String next = (String) Json.map(page).getOrDefault("next", "");
    if (next != null && (next.isEmpty() || next.equals(cursor))) throw endpoint.badResponse("it is not the next page");
    return next;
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
    known =
        new Schema(endpoint.request(readPath("/v1/tables", Row.of()), null), endpoint.request(readPath("/v1/contracts", Row.of()), null));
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

  <T> T decoded(Endpoint endpoint, String table, Function<Decoder, T> decode) {
    try {
      return withSchema(endpoint, types -> decode.apply(new Decoder(types.table(table), endpoint, endpoint != endpoints.get(0))));
    } catch (InvalidValueException problem) {
      throw endpoint.badResponse(problem.getMessage());
    }
  }
}
