package tallymesh;

import java.security.SecureRandom;
import java.util.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.bouncycastle.util.encoders.Hex;

/**
 * A change. However often it is submitted within 35 days, it is executed once, because it keeps its id. Immutable.
 * A table is named "contract.table".
 */
public final class Operation {
  private static final SecureRandom RANDOM = new SecureRandom();

  final String contract, action;
  final Map<String, Object> arguments;
  final AtomicInteger deliveries = new AtomicInteger(); // requests that a gateway may have taken
  private final String id, chosenId;

  private Operation(String contract, String action, Map<String, ?> arguments, String chosenId) {
    this.contract = Objects.requireNonNull(contract);
    this.action = Objects.requireNonNull(action);
    this.arguments = Json.map(copy(arguments)); // each attempt must send the same
    this.chosenId = chosenId;
    byte[] random = new byte[10];
    RANDOM.nextBytes(random);
    this.id = chosenId != null ? chosenId : String.format("%012x", System.currentTimeMillis()) + Hex.toHexString(random);
  }

  private static Object copy(Object value) {
    if (value instanceof Map) {
      Map<String, Object> members = new LinkedHashMap<>();
      Json.map(value).forEach((name, each) -> members.put(name, copy(each)));
      return members;
    }
    if (!(value instanceof Collection)) return value instanceof byte[] ? ((byte[]) value).clone() : value;
    List<Object> elements = new ArrayList<>();
    for (Object each : (Collection<?>) value) elements.add(copy(each));
    return elements;
  }

  private static Operation on(String table, String action, Object... namesAndValues) {
    int dot = table.indexOf('.');
    if (dot < 1) throw new InvalidValueException("unknown_table", "the table '" + table + "' is invalid, expected CONTRACT.TABLE");
    Map<String, Object> arguments = new LinkedHashMap<>(Row.of(namesAndValues));
    arguments.put("table", table.substring(dot + 1));
    return new Operation(table.substring(0, dot), action, arguments, null);
  }

  /**
   * Inserts a row, or changes the given fields.
   * @param table "contract.table"
   * @param row with its key; null removes a value
   * @return a new operation
   */
  public static Operation store(String table, Map<String, ?> row) { return on(table, "store", "row", row); }

  /**
   * Deletes a row. Its history stays.
   * @param table "contract.table"
   * @param key one value for each field of the key
   * @return a new operation
   */
  public static Operation delete(String table, Object... key) { return on(table, "delete", "key", Arrays.asList(key)); }

  /**
   * Gives a row another key. It keeps its other values.
   * @param table "contract.table"
   * @param key the present key
   * @param row the new key, values to change, and all encrypted values
   * @return a new operation
   */
  public static Operation rekey(String table, List<?> key, Map<String, ?> row) { return on(table, "rekey", "key", key, "row", row); }

  /**
   * Removes a row and the values in its history for good.
   * @param table "contract.table"
   * @param key one value for each field of the key
   * @param reason it stays on the chain
   * @return a new operation
   */
  public static Operation erase(String table, List<?> key, String reason) { return on(table, "erase", "key", key, "reason", reason); }

  /**
   * Anonymises a row: it stays without some fields, and the values in its history are removed for good.
   * @param table "contract.table"
   * @param key one value for each field of the key
   * @param reason it stays on the chain
   * @param fields at least one of those that the contract lists as personal
   * @return a new operation
   */
  public static Operation erase(String table, List<?> key, String reason, Collection<String> fields) {
    return on(table, "erase", "key", key, "reason", reason, "fields", Objects.requireNonNull(fields));
  }

  /**
   * Calls an action of a contract.
   * @param contract its name
   * @param action its name
   * @param arguments by name
   * @return a new operation
   */
  public static Operation call(String contract, String action, Map<String, ?> arguments) {
    return new Operation(contract, action, arguments, null);
  }

  /**
   * Stores a set of rows.
   * @param table "contract.table"
   * @param rows up to 1,000, with the same fields
   * @return a new operation
   */
  public static Operation storeRows(String table, List<? extends Map<String, ?>> rows) {
    Set<String> fields = rows.isEmpty() ? Collections.emptySet() : new TreeSet<>(rows.get(0).keySet());
    List<Object> values = new ArrayList<>();
    for (Map<String, ?> row : rows) {
      if (!row.keySet().equals(fields))
        throw new InvalidValueException("malformed_arguments", "all rows of a set must have the same fields");
      values.add(new TreeMap<>(row).values());
    }
    return on(table, "store", "fields", fields, "rows", values);
  }

  /**
   * Deletes a set of rows.
   * @param table "contract.table"
   * @param keys up to 1,000; each is one value, or a list
   * @return a new operation
   */
  public static Operation deleteRows(String table, List<?> keys) { return on(table, "delete", "keys", keys); }

  /**
   * Joins steps, so that they take effect together or not at all.
   * @param steps up to 1,000; their own ids are not used
   * @return a new operation
   */
  public static Operation transaction(List<Operation> steps) {
    List<Object> listed = new ArrayList<>();
    for (Operation step : steps) listed.add(Arrays.asList(step.contract, step.action, step.arguments));
    return new Operation("", "transaction", Row.of("steps", listed), null);
  }

  /**
   * The same as {@link #transaction(List)}.
   * @param steps up to 1,000
   * @return a new operation
   */
  public static Operation transaction(Operation... steps) { return transaction(Arrays.asList(steps)); }

  private Operation with(String name, Object value) {
    if (!Arrays.asList("store", "delete", "rekey").contains(action))
      throw new InvalidValueException("malformed_arguments", name + " is only for a store, delete or rekey");
    Map<String, Object> more = new LinkedHashMap<>(arguments);
    more.put(name, Objects.requireNonNull(value));
    return new Operation(contract, action, more, chosenId);
  }

  /**
   * Adds a condition.
   * @param state "absent", "present", "new", "deleted" or "not_erased"
   * @return a new operation
   */
  public Operation expecting(String state) { return with("expect", state); }

  /**
   * Adds the condition that the row still has some values.
   * @param oldValues by field
   * @return a new operation
   */
  public Operation expecting(Map<String, ?> oldValues) { return with("expect", oldValues); }

  /**
   * Adds conditions to a set.
   * @param conditions one for each row, or null
   * @return a new operation
   */
  public Operation expecting(List<?> conditions) { return with("expect", conditions); }

  /**
   * Makes a store also add to numbers.
   * @param numbers by field
   * @return a new operation
   */
  public Operation adding(Map<String, ?> numbers) { return with("add", numbers); }

  /**
   * Says whether a set takes effect only as a whole, which is the default.
   * @param isAtomic if false, refused rows do not stop the others
   * @return a new operation
   */
  public Operation atomic(boolean isAtomic) { return with("atomic", isAtomic); }

  /**
   * Repeats an operation, for example after a restart.
   * @param given a UUID, or 32 hexadecimal characters
   * @return the same operation with this id
   */
  public Operation withId(String given) { return new Operation(contract, action, arguments, checkedId(given)); }

  static String checkedId(String given) {
    if (given.matches("[0-9a-fA-F]{32}") || Type.UUID_TEXT.matcher(given).matches()) return given.replace("-", "").toLowerCase(Locale.ROOT);
    throw new InvalidValueException("malformed", "an id must be a UUID, or 32 hexadecimal characters");
  }

  /** {@return its id, as 32 hexadecimal characters} */
  public String id() { return id; }

  @Override
  public String toString() {
    return "Operation " + id + " " + contract + "." + action;
  }
}
