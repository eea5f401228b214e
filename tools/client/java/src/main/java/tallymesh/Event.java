package tallymesh;

import java.util.*;

/** Something that happened on the chain. A change has typed values, and an erasure a key; what an event lacks is null. */
public final class Event {
  private final String id, kind;
  private final Map<String, Object> data;
  private final List<Object> key;
  private final Row before, after;

  Event(String id, String kind, Map<String, Object> data, Schema.Table table) {
    this.id = id;
    this.kind = kind;
    this.data = Collections.unmodifiableMap(data);
    key = table == null || data.get("key") == null ? null : table.key(Json.list(data, "key"));
    before = table == null || data.get("before") == null ? null : table.row(data.get("before"), data.get("before_form"));
    after = table == null || data.get("after") == null ? null : table.row(data.get("after"), data.get("after_form"));
  }

  /** Its place on the chain, the same at all nodes. */
  public String id() { return id; }
  /** Such as "change" or "erase". */
  public String kind() { return kind; }
  /** As the node has sent it. */
  public Map<String, Object> data() { return data; }
  public String table() { return (String) data.get("table"); }
  public List<Object> key() { return key; }
  public Row before() { return before; }
  public Row after() { return after; }

  @Override public String toString() { return "Event " + id + " " + kind; }
}
