package tallymesh;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.math.*;
import java.nio.file.*;
import java.time.*;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import org.bouncycastle.crypto.params.Ed25519PrivateKeyParameters;
import org.bouncycastle.util.encoders.Hex;

/** Does with the Java library what libraries_test.py asks for. probe.py is the same in Python. */
public final class Probe {
  private static final Row NATIVE = Row.of("float", 0.5, "long float", 0.123456789, "decimal", new BigDecimal("1.25E+3"),
      "huge decimal", new BigDecimal("1E+999999999"), "huge integer", BigInteger.ONE.shiftLeft(64), "true", true, "half a pair", "\ud800",
      "bytes", new byte[] {0, -1}, "uuid", new UUID(0, 10), "date", LocalDate.of(1, 2, 3), "local time", LocalDateTime.of(2026, 11, 5, 16, 30),
      "time in China", ZonedDateTime.of(2026, 11, 5, 7, 30, 0, 0, ZoneId.of("Asia/Shanghai")), "nanoseconds", Instant.ofEpochSecond(0, 1));
  private static Client client;
  private static Operation last;

  private static Operation operation(Object json) {
    Map<String, Object> given = Json.map(json);
    Operation made = given.containsKey("steps") ? Operation.transaction(Json.list(given, "steps").stream().map(Probe::operation).collect(Collectors.toList()))
        : step(Json.text(given, "contract"), Json.text(given, "action"), Json.map(given.get("arguments")));
    return given.containsKey("id") ? made.withId(Json.text(given, "id")) : made;
  }

  private static Operation step(String contract, String action, Map<String, Object> arguments) {
    if (!Arrays.asList("store", "delete", "rekey", "erase").contains(action)) return Operation.call(contract, action, arguments);
    String table = contract + "." + arguments.get("table");
    if (action.equals("erase")) {
      List<Object> key = Json.list(arguments, "key");
      String reason = Json.text(arguments, "reason");
      return !arguments.containsKey("fields") ? Operation.erase(table, key, reason)
          : Operation.erase(table, key, reason, Json.list(arguments, "fields").stream().map(String.class::cast).collect(Collectors.toList()));
    }
    Operation made = action.equals("rekey") ? Operation.rekey(table, Json.list(arguments, "key"), Json.map(arguments.get("row")))
        : arguments.containsKey("row") ? Operation.store(table, Json.map(arguments.get("row")))
        : arguments.containsKey("key") ? Operation.delete(table, Json.list(arguments, "key").toArray())
        : arguments.containsKey("keys") ? Operation.deleteRows(table, Json.list(arguments, "keys"))
        : Operation.storeRows(table, Json.list(arguments, "rows").stream().map(values -> {
            Map<String, Object> row = new HashMap<>();
            for (Object name : Json.list(arguments, "fields")) row.put((String) name, Json.list(values).get(row.size()));
            return row;
          }).collect(Collectors.toList()));
    Object expect = arguments.get("expect");
    if (expect != null) made = expect instanceof String ? made.expecting((String) expect) : expect instanceof Map ? made.expecting(Json.map(expect)) : made.expecting(Json.list(expect));
    if (arguments.containsKey("add")) made = made.adding(Json.map(arguments.get("add")));
    return arguments.containsKey("atomic") ? made.atomic((Boolean) arguments.get("atomic")) : made;
  }

  private static Object sign(Row call) throws IOException {
    Request request = new Request(operation(call.get("operation")), new Schema(call.get("tables"), call.get("contracts")));
    byte[] seed = Hex.decode(Files.readAllBytes(Paths.get(call.getString("key_file"))));
    request.sign(new Ed25519PrivateKeyParameters(seed, 0), call.get("session"), call.getLong("valid_until"));
    return Row.of("encoding", request.encoding, "digest", request.digest(call.get("session"), call.getLong("valid_until")), "body", request.body);
  }

  private static Object value(Row call) {
    Schema schema = new Schema(call.get("tables"), Collections.emptyList());
    String field = call.getString("field");
    Request request = new Request(Operation.store("shop.samples", Row.of(field, call.containsKey("native") ? NATIVE.get(call.get("native")) : call.get("given"))), schema);
    Object sent = Json.map(Json.map(request.body.get("arguments")).get("row")).get(field);
    Object read = schema.table("shop.samples").fields.member(field, "").toNative(sent instanceof Boolean ? sent : Type.textOf(sent), field);
    return Row.of("text", Type.textOf(sent), "encoding", request.encoding, "read_and_written", new Request(Operation.store("shop.samples", Row.of(field, read)), schema).encoding);
  }

  private static Object connect(Row call) throws IOException {
    if (client != null) client.close();
    Client.Builder builder = Client.builder().timeout(Duration.ofMillis(call.getLong("timeout_ms"))).retryFor(Duration.ofMillis(call.getLong("retry_for_ms")));
    for (Object each : Json.list(call, "gateways")) builder.gateway((String) Json.list(each).get(0), (String) Json.list(each).get(1));
    if (call.get("key_file") != null) builder.keyFile(Paths.get(call.getString("key_file")));
    if (call.get("ca_file") != null) builder.caFile(Paths.get(call.getString("ca_file")));
    client = builder.build();
    return null;
  }

  private static Object events(Row call) throws Exception {
    List<Object> seen = new ArrayList<>();
    EventStream stream = client.events(call.getString("table")).after(call.getString("after")).open();
    if (call.containsKey("close_after_ms")) new Timer(true).schedule(new TimerTask() { @Override public void run() { stream.close(); } }, call.getLong("close_after_ms"));
    Object end = answer(() -> {
      for (Event each : stream) {
        seen.add(Row.of("id", each.id(), "kind", each.kind(), "data", each.data(), "key", each.key(), "after", each.after(),
            "earlier_key", each.earlierKey(), "anonymised", each.anonymised()));
        if (Long.valueOf(seen.size()).equals(call.get("count"))) break;
      }
      return null;
    });
    stream.close();
    return Row.of("events", seen, "last_id", stream.lastId(), "end", end);
  }

  private static Row described(Change change) {
    return Row.of("key", change.key(), "height", change.height(), "time", change.time(), "operation_id", change.operationId(), "author", change.author(),
        "action", change.action(), "before", change.before().orElse(null), "after", change.after().orElse(null), "erased", change.erased(), "anonymises", change.anonymises(),
        "migration", change.migration().map(each -> Row.of("contract", each.contract(), "version", each.version(), "proposal", each.proposal())).orElse(null),
        "old_key", change.oldKey().orElse(null), "new_key", change.newKey().orElse(null));
  }

  private static Object perform(Row call) throws Exception {
    String table = call.getString("table");
    switch (call.getString("call")) {
      case "sign": return sign(call);
      case "value": return value(call);
      case "connect": return connect(call);
      case "events": return events(call);
      case "receipt": return client.receipt(call.getString("id")).map(Receipt::result).orElse(null);
      case "get": return client.get(table, Json.list(call, "key").toArray()).orElse(null);
      case "history":
        return client.history(table, Json.list(call, "key").toArray()).follow((Boolean) call.getOrDefault("follow", true)).pageChanges(2)
            .stream().map(Probe::described).collect(Collectors.toList());
      case "id":
        Operation any = Operation.call("shop", "order", Row.of());
        return (call.containsKey("given") ? any.withId(call.getString("given")) : any).id();
      case "submit":
        if (call.containsKey("operation")) last = operation(call.get("operation"));
        Receipt receipt = client.submit(last);
        Map<String, Object> refused = new HashMap<>();
        receipt.refusedRows().forEach((number, result) -> refused.put(number.toString(), result));
        return Row.of("result", receipt.result(), "returned", receipt.returned(), "refused_rows", refused);
      case "take":
        List<Delivery> taken = client.deliveries(table, Duration.ofMillis(call.getLong("wait_ms")));
        client.acknowledge(taken.stream().filter(each -> !each.key().get(0).equals(call.get("but"))).collect(Collectors.toList()));
        return taken.stream().map(each -> Arrays.asList(each.key().get(0), each.row().map(held -> held.get("name")).orElse(null))).collect(Collectors.toList());
      case "store_again":
        Row row = client.get(table, Json.list(call, "key").toArray()).get();
        return client.submit(Operation.store(table, row).expecting(row)).result();
      default:
        Rows rows = client.rows(table).pageRows(2);
        for (Map.Entry<String, Object> each : Json.map(call.getOrDefault("where", Row.of())).entrySet()) rows = rows.where(each.getKey(), each.getValue());
        return (call.containsKey("descending") ? rows.descending() : rows).stream()
            .peek(each -> { if (call.containsKey("meanwhile")) client.receipt(Json.text(call.get("meanwhile"), "id")); }).collect(Collectors.toList());
    }
  }

  private static Object answer(Callable<Object> work) throws Exception {
    try {
      return work.call();
    } catch (TallymeshException failure) {
      return Row.of("error", failure.getClass().getSimpleName().replace("Exception", ""), "code", failure.code(), "message", failure.getMessage(),
          "id", failure instanceof OutcomeUnknownException ? ((OutcomeUnknownException) failure).operationId() : null);
    }
  }

  public static void main(String[] arguments) throws Exception {
    Locale.setDefault(Locale.forLanguageTag("ar-EG")); // that of the application must not matter
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = in.readLine()) != null;) {
      Row call = new Row(Json.map(Json.parse(line.getBytes(UTF_8))));
      System.out.write(Json.write(answer(() -> perform(call))));
      System.out.println();
    }
  }
}
