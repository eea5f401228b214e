package tallymesh;

import java.time.Instant;
import java.util.*;

/** A row that a contract has distributed to this account or its node. */
public final class Delivery {
  private final long number;
  private final String table, author;
  private final List<Object> key;
  private final Row row;
  private final Instant deadline;

  Delivery(Map<String, Object> data, Decoder decoder) {
    number = Json.member(data, "number", Long.class);
    table = Json.text(data, "table");
    author = Json.text(data, "author");
    key = decoder.key(Json.list(data, "key"));
    row = decoder.rowIn(data, "row");
    deadline = data.get("deadline_ms") == null ? null : Instant.ofEpochMilli(Json.member(data, "deadline_ms", Long.class));
  }

  /** {@return its number in the node's inbox, ascending} */
  public long number() { return number; }
  /** {@return the table of the row, as "contract.table"} */
  public String table() { return table; }
  /** {@return the key of the row} */
  public List<Object> key() { return key; }
  /** {@return the row as it is now; empty if it was deleted} */
  public Optional<Row> row() { return Optional.ofNullable(row); }
  /** {@return the account that has distributed it} */
  public String author() { return author; }
  /** {@return when it is due, if it has a deadline} */
  public Optional<Instant> deadline() { return Optional.ofNullable(deadline); }

  /** Null if the row has all values that are meant for its recipient. */
  String whyUndecrypted() {
    if (row == null) return null;
    for (Map.Entry<String, Object> field : row.entrySet()) {
      if (!(field.getValue() instanceof Encrypted)) continue;
      String reason = ((Encrypted) field.getValue()).reason();
      if (reason.equals("not_a_reader")) continue;
      String cause = reason.equals("no_scope") ? "the account lacks the scope decrypt" : reason;
      return "the delivery " + number + " stays open, because " + table + "." + field.getKey() + " cannot be decrypted: " + cause;
    }
    return null;
  }

  @Override
  public String toString() {
    return "Delivery " + number + " " + table + " " + key;
  }
}
