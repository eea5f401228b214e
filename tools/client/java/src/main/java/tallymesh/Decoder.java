package tallymesh;

import java.util.*;

/** Reads what one gateway has sent about one table. */
final class Decoder {
  private final Schema.Table table;
  private final Endpoint source;
  private final boolean isFallback; // not the first gateway

  Decoder(Schema.Table table, Endpoint source, boolean isFallback) {
    this.table = table;
    this.source = source;
    this.isFallback = isFallback;
  }

  private Object value(String field, Object received, Object form) {
    boolean isOld = form != null
        && (Boolean.TRUE.equals(Json.map(form).get("mixed")) || Json.list(form, "changed").contains(field)
            || !table.fields.members.containsKey(field));
    if (!isOld) return table.fields.member(field, table.name).toNative(received, table.name + "." + field);
    return received instanceof Map ? new Encrypted(Json.text(received, "encrypted")) : received;
  }

  /** A value that had another type in an earlier version of the contract stays a text. */
  Row row(Object received, Object form) {
    Map<String, Object> row = new LinkedHashMap<>();
    Json.map(received).forEach((field, sent) -> {
      if (sent == null) return; // anonymised
      Object value = value(field, sent, form);
      // The other reasons depend on the account, so its own node would give them, too.
      if (isFallback && value instanceof Encrypted && ((Encrypted) value).reason().equals("no_key")) {
        String advice = "try again when the first gateway is back, or add the gateway of a node that may read this field";
        throw source.unavailable("cannot_decrypt", "this node has no key to decrypt " + table.name + "." + field + "; " + advice, null);
      }
      row.put(field, value);
    });
    return new Row(row);
  }

  List<Object> key(List<Object> values) {
    return Collections.unmodifiableList(new ArrayList<>(row(table.named(table.keyFields, values), null).values()));
  }

  /** Null if {@code data} has no such member. */
  Row rowIn(Map<String, Object> data, String name) { return data.get(name) == null ? null : row(data.get(name), data.get(name + "_form")); }

  /** Null if {@code data} has no such member. */
  List<Object> keyIn(Map<String, Object> data, String name) { return data.get(name) == null ? null : key(Json.list(data, name)); }
}
