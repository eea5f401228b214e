package tallymesh;

import java.util.*;

/** Something that happened on the chain. A change has typed values, and an erasure a key or an earlier key; what an event lacks is null. */
public final class Event {
  private final String id, kind;
  private final Map<String, Object> data;
  private final List<Object> key, earlierKey;
  private final List<String> anonymised = new ArrayList<>();
  private final Row before, after;

  Event(String id, String kind, Map<String, Object> data, Decoder decoder) {
    this.id = id;
    this.kind = kind;
    this.data = Collections.unmodifiableMap(data);
    key = decoder == null ? null : decoder.keyIn(data, "key");
    earlierKey = decoder == null ? null : decoder.keyIn(data, "earlier_key");
    before = decoder == null ? null : decoder.rowIn(data, "before");
    after = decoder == null ? null : decoder.rowIn(data, "after");
    if (data.containsKey("anonymised")) Json.list(data, "anonymised").forEach(field -> anonymised.add((String) field));
  }

  /** {@return its place on the chain, the same at all nodes} */
  public String id() { return id; }
  /** {@return its kind, such as "change" or "erase"} */
  public String kind() { return kind; }
  /** {@return the event as the node has sent it} */
  public Map<String, Object> data() { return data; }
  /** {@return the table, as "contract.table"} */
  public String table() { return (String) data.get("table"); }
  /** {@return the key of the row} */
  public List<Object> key() { return key; }
  /** {@return the row before the change} */
  public Row before() { return before; }
  /** {@return the row after the change} */
  public Row after() { return after; }
  /** {@return a key that the erased row has left} Remove only the values of the row with this {@link #identity}. */
  public List<Object> earlierKey() { return earlierKey; }
  /** {@return the erased fields if the row stays without them; otherwise an empty list} */
  public List<String> anonymised() { return Collections.unmodifiableList(anonymised); }
  /** {@return the identity of the row, which stays the same under a new key} */
  public String identity() { return (String) data.get("identity"); }

  @Override
  public String toString() {
    return "Event " + id + " " + kind;
  }
}
