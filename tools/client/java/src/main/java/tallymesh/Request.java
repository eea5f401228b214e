package tallymesh;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.math.BigDecimal;
import java.util.*;
import org.bouncycastle.crypto.Digest;
import org.bouncycastle.crypto.digests.Blake2bDigest;
import org.bouncycastle.crypto.digests.SHA256Digest;
import org.bouncycastle.crypto.params.Ed25519PrivateKeyParameters;
import org.bouncycastle.crypto.signers.Ed25519Signer;
import org.bouncycastle.util.encoders.Hex;

/** An operation with canonical values. A node converts them in the same way before it checks the signature. */
final class Request {
  private static final int MAX_OPERATION_BYTES = 256 * 1024;

  final Map<String, Object> body = new LinkedHashMap<>();
  final byte[] encoding; // of the arguments
  boolean hasSecrets; // values of encrypted fields
  private final Operation operation;
  private final Schema schema;

  Request(Operation operation, Schema schema) {
    this.operation = operation;
    this.schema = schema;
    body.put("id", operation.id());
    Map<String, Object> arguments;
    if (operation.contract.isEmpty()) {
      List<Object> signed = new ArrayList<>(), sent = new ArrayList<>();
      for (Object each : Json.list(operation.arguments, "steps")) {
        List<Object> step = Json.list(each);
        Row typed = step((String) step.get(0), (String) step.get(1), Json.map(step.get(2)));
        sent.add(typed);
        signed.add(new ArrayList<>(typed.values()));
      }
      body.put("steps", sent);
      arguments = Row.of("steps", signed);
    } else {
      body.putAll(step(operation.contract, operation.action, operation.arguments));
      arguments = Json.map(body.get("arguments"));
    }
    encoding = new Encoder().members(arguments).toByteArray();
    if (encoding.length > MAX_OPERATION_BYTES)
      throw new InvalidValueException("too_large", "the operation is larger than 256 KiB; split it");
  }

  private Row step(String contract, String action, Map<String, Object> given) {
    Object typed;
    if (Arrays.asList("store", "delete", "rekey", "erase", "distribute").contains(action)) {
      Schema.Table table = schema.table(contract + "." + given.get("table"));
      if (action.equals("erase") && given.get("fields") != null) checkFieldNames(table, given.get("fields"));
      typed = onTable(table, given);
    } else {
      Type parameters = schema.parameters(contract + "." + action);
      typed = noteSecrets(parameters, Json.map(parameters.canonical(given, contract + "." + action, true)));
    }
    return Row.of("contract", contract, "action", action, "arguments", typed);
  }

  private static void checkFieldNames(Schema.Table table, Object given) {
    if (!(given instanceof List) || Json.list(given).isEmpty() || !Json.list(given).stream().allMatch(String.class ::isInstance))
      throw new InvalidValueException("malformed_arguments", "fields must be a list with at least one name");
    for (Object name : Json.list(given)) table.fields.member((String) name, table.name);
  }

  private Map<String, Object> onTable(Schema.Table table, Map<String, Object> given) {
    Map<String, Object> typed = new LinkedHashMap<>(given);
    typed.values().removeIf(Objects::isNull);
    typed.computeIfPresent("row", (name, row) -> fields(table, row));
    typed.computeIfPresent("add", (name, numbers) -> table.fields.canonicalFields(numbers, table.name, false));
    typed.computeIfPresent("expect", (name, condition) -> condition(table, condition));
    typed.computeIfPresent("key", (name, key) -> values(table, table.keyFields, key));
    for (String name : Arrays.asList("rows", "keys")) {
      if (!typed.containsKey(name)) continue;
      List<Object> rows = new ArrayList<>();
      for (Object row : Json.list(typed, name)) rows.add(values(table, Json.list(typed.getOrDefault("fields", table.keyFields)), row));
      typed.put(name, rows);
      typed.putIfAbsent("atomic", true);
      typed.putIfAbsent("independent", typed.get("atomic").equals(false));
    }
    return typed;
  }

  private Map<String, Object> fields(Schema.Table table, Object given) {
    return noteSecrets(table.fields, table.fields.canonicalFields(given, table.name, true));
  }

  private List<Object> values(Schema.Table table, List<Object> names, Object given) {
    return new ArrayList<>(
        fields(table, table.named(names, given instanceof List ? Json.list(given) : Collections.singletonList(given))).values());
  }

  /** The node checks the digests among them. */
  private Map<String, Object> oldValues(Schema.Table table, Map<String, Object> given) {
    Map<String, Object> values = new LinkedHashMap<>();
    Map<String, Object> typed = new LinkedHashMap<>();
    given.forEach((name, each) -> (name.startsWith("sha256(") ? typed : values).put(name, each));
    typed.putAll(fields(table, values));
    return typed;
  }

  private Object condition(Schema.Table table, Object given) {
    if (given instanceof Map) return oldValues(table, Json.map(given));
    if (Arrays.asList(null, "absent", "present", "new", "deleted", "not_erased").contains(given)) return given;
    if (!(given instanceof List))
      throw new InvalidValueException(
          "malformed_arguments", "expect must be \"absent\", \"present\", \"new\", \"deleted\", \"not_erased\" or old values");
    List<Object> conditions = new ArrayList<>(Json.list(given));
    conditions.replaceAll(each -> condition(table, each));
    return conditions;
  }

  private Map<String, Object> noteSecrets(Type record, Map<String, Object> values) {
    values.forEach((name, each) -> hasSecrets |= each != null && record.members.get(name).isEncrypted);
    return values;
  }

  /** See "Digests" in messages/README.md. */
  byte[] digest(Object session, long validUntilMs) {
    Encoder head = new Encoder()
                       .raw(Hex.decode(operation.id()))
                       .text(operation.contract)
                       .text(operation.action)
                       .text(Json.text(session, "name"))
                       .integer(validUntilMs, 8)
                       .integer(Json.member(session, "home_index", Long.class), 2);
    Encoder arguments =
        new Encoder().integer(encoding.length, 4).raw(hash(new SHA256Digest(), new Encoder().integer('a', 2).raw(encoding)));
    Encoder parts = new Encoder();
    for (byte[] part : Arrays.asList(Hex.decode(Json.text(session, "chain")), head.toByteArray(), arguments.toByteArray()))
      parts.integer(part.length, 8).raw(part);
    return hash(
        new Blake2bDigest(null, 32, Arrays.copyOf("tm.parts".getBytes(UTF_8), 16), Arrays.copyOf("tm.author".getBytes(UTF_8), 16)), parts);
  }

  private static byte[] hash(Digest function, Encoder input) {
    byte[] digest = new byte[32];
    function.update(input.toByteArray(), 0, input.size());
    function.doFinal(digest, 0);
    return digest;
  }

  void sign(Ed25519PrivateKeyParameters key, Object session, long validUntilMs) {
    Ed25519Signer signer = new Ed25519Signer();
    signer.init(true, key);
    signer.update(digest(session, validUntilMs), 0, 32);
    body.put("valid_until", validUntilMs);
    body.put("signature", signer.generateSignature());
  }

  /** The encoding of messages/README.md. */
  private static final class Encoder extends ByteArrayOutputStream {
    Encoder integer(long number, int bytes) {
      for (int i = 0; i < bytes; i++) write((int) (number >> 8 * i));
      return this;
    }

    Encoder raw(byte[] bytes) {
      write(bytes, 0, bytes.length);
      return this;
    }

    Encoder sized(byte[] bytes) { return integer(bytes.length, 4).raw(bytes); }
    Encoder text(String text) { return sized(text.getBytes(UTF_8)); }

    Encoder members(Map<String, Object> map) {
      integer(map.size(), 4);
      map.keySet()
          .stream()
          .sorted(Comparator.comparing(name -> Hex.toHexString(name.getBytes(UTF_8))))
          .forEachOrdered(name -> text(name).value(map.get(name)));
      return this;
    }

    Encoder value(Object value) {
      if (value == null) return integer(0, 1);
      if (value instanceof Boolean) return integer(1, 1).integer((Boolean) value ? 1 : 0, 1);
      if (value instanceof Long || value instanceof Integer) return integer(2, 1).integer(((Number) value).longValue(), 8);
      if (value instanceof BigDecimal)
        return integer(3, 1).integer(((BigDecimal) value).unscaledValue().longValueExact(), 8).integer(((BigDecimal) value).scale(), 1);
      if (value instanceof String) return integer(4, 1).text((String) value);
      if (value instanceof byte[]) return integer(5, 1).sized((byte[]) value);
      if (value instanceof Map) return integer(7, 1).members(Json.map(value));
      if (!(value instanceof List))
        throw new InvalidValueException("wrong_type", "an argument cannot be a " + value.getClass().getSimpleName());
      integer(6, 1).integer(Json.list(value).size(), 4);
      Json.list(value).forEach(this::value);
      return this;
    }
  }
}
