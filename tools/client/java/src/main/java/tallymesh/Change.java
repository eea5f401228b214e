package tallymesh;

import java.time.Instant;
import java.util.*;

/** An entry in the history of a row. A change of the key is a delete with {@link #newKey}, and then a store with {@link #oldKey}. */
public final class Change {
  private final List<Object> key, oldKey, newKey;
  private final long height;
  private final Instant time;
  private final String operationId, author, action;
  private final Row before, after;
  private final boolean isErased, anonymises;
  private final Migration migration;

  Change(Map<String, Object> data, List<String> requestedKey, Decoder decoder) {
    key = decoder.key(data.get("key") == null ? new ArrayList<>(requestedKey) : Json.list(data, "key"));
    oldKey = decoder.keyIn(data, "old_key");
    newKey = decoder.keyIn(data, "new_key");
    height = Json.member(data, "height", Long.class);
    time = Instant.ofEpochMilli(Json.member(data, "time_ms", Long.class));
    operationId = Json.text(data, "operation");
    author = Json.text(data, "author");
    action = Json.text(data, "action");
    before = decoder.rowIn(data, "before");
    after = decoder.rowIn(data, "after");
    isErased = data.containsKey("erased") && Json.member(data, "erased", Boolean.class);
    anonymises = data.containsKey("anonymises") && Json.member(data, "anonymises", Boolean.class);
    migration = data.get("migration") == null ? null : new Migration(data.get("migration"));
  }

  /** {@return the key that the row had then} */
  public List<Object> key() { return key; }
  /** {@return the height of its block} */
  public long height() { return height; }
  /** {@return the time of its block} */
  public Instant time() { return time; }
  /** {@return the id of the operation that has made it} */
  public String operationId() { return operationId; }
  /** {@return the account, such as "li-na@hq"} Of a migration, it is the one that has stored the values before. */
  public String author() { return author; }
  /** {@return "store", "delete", or "retire" if the row has left the table because of its age} */
  public String action() { return action; }
  /** {@return the row before it; empty if there was none, or if it was erased} */
  public Optional<Row> before() { return Optional.ofNullable(before); }
  /** {@return the row after it; empty if there was none, or if it was erased} */
  public Optional<Row> after() { return Optional.ofNullable(after); }
  /** {@return whether its values were erased} */
  public boolean erased() { return isErased; }
  /** {@return whether this store has taken personal fields away} Then it has no row before it. */
  public boolean anonymises() { return anonymises; }
  /** {@return the migration, if one has made it} */
  public Optional<Migration> migration() { return Optional.ofNullable(migration); }
  /** {@return the key from which the row has come} */
  public Optional<List<Object>> oldKey() { return Optional.ofNullable(oldKey); }
  /** {@return the key to which the row has gone} */
  public Optional<List<Object>> newKey() { return Optional.ofNullable(newKey); }

  @Override
  public String toString() {
    return "Change " + action + " " + key + " at height " + height;
  }
}
