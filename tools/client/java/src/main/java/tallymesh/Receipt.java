package tallymesh;

import java.util.*;

/** The result of an operation that is final. */
public final class Receipt {
  private final String id, result, detail;
  private final long height, step;
  private final Object returned;
  private final SortedMap<Integer, String> refusedRows = new TreeMap<>();

  private Receipt(Map<String, Object> answer) {
    id = Json.text(answer, "id");
    result = Json.text(answer, "result");
    detail = Json.text(answer, "detail");
    height = Json.member(answer, "height", Long.class);
    step = (Long) answer.getOrDefault("step", 0L);
    returned = answer.get("returned");
    if (!"finalized".equals(answer.get("status")) || ok() != Json.member(answer, "ok", Boolean.class))
      throw new IllegalArgumentException("it is no receipt");
    if (!result.equals("rows_refused") || returned == null) return;
    for (Object group : Json.list(returned, "refused"))
      for (Object row : Json.list(group, "rows")) refusedRows.put(Integer.valueOf((String) row), Json.text(group, "result"));
  }

  static Optional<Receipt> read(Object answer, String operationId) {
    if (!Json.text(answer, "id").equals(operationId)) throw new IllegalArgumentException("it is about another operation");
    boolean isOpen = Arrays.asList("accepted", "pending").contains(Json.text(answer, "status"));
    return isOpen ? Optional.empty() : Optional.of(new Receipt(Json.map(answer)));
  }

  /** {@return the id of the operation} */
  public String id() { return id; }
  /** {@return the height of its block} */
  public long height() { return height; }
  /** {@return whether the result is "done" or "no_change"} */
  public boolean ok() { return result.equals("done") || result.equals("no_change"); }
  /** {@return the result, such as "done", "no_change" or "conflict"} */
  public String result() { return result; }
  /** {@return what the result refers to, such as the name of a field} */
  public String detail() { return detail; }
  /** {@return the first step or row that was refused, from 1; otherwise 0} */
  public int step() { return (int) step; }
  /** {@return what the action has returned, as maps, lists, booleans and strings; numbers are strings} */
  public Object returned() { return returned; }
  /** {@return the result for each refused row of a set that is not atomic, from 1} */
  public SortedMap<Integer, String> refusedRows() { return Collections.unmodifiableSortedMap(refusedRows); }

  @Override
  public String toString() {
    return "Receipt " + id + " " + result + " at height " + height;
  }
}
