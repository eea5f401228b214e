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

  Delivery(Map<String, Object> data, Schema.Table declared) {
    number = Json.member(data, "number", Long.class);
    table = Json.text(data, "table");
    author = Json.text(data, "author");
    key = declared.key(Json.list(data, "key"));
    row = data.get("row") == null ? null : declared.row(data.get("row"), null);
    deadline = data.get("deadline_ms") == null ? null : Instant.ofEpochMilli(Json.member(data, "deadline_ms", Long.class));
  }

  /** In the node's inbox, ascending. */
  public long number() { return number; }
  public String table() { return table; }
  public List<Object> key() { return key; }
  /** As it is now; empty if it was deleted. */
  public Optional<Row> row() { return Optional.ofNullable(row); }
  public String author() { return author; }
  public Optional<Instant> deadline() { return Optional.ofNullable(deadline); }

  @Override public String toString() { return "Delivery " + number + " " + table + " " + key; }
}
