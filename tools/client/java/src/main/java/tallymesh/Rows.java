package tallymesh;

import java.util.*;
import java.util.stream.*;

/**
 * A selection of rows, which is read page by page. Immutable. A list by key has the rows of one block, also if it moves to
 * another gateway. A list by an index stays at its gateway.
 */
public final class Rows implements Iterable<Row> {
  private final Client client;
  private final String table;
  private final Map<String, Object> conditions, parameters;

  Rows(Client client, String table, Map<String, Object> conditions, Map<String, Object> parameters) {
    this.client = client;
    this.table = table;
    this.conditions = conditions;
    this.parameters = parameters;
  }

  private static Map<String, Object> with(Map<String, Object> map, String name, Object value) {
    Map<String, Object> more = new LinkedHashMap<>(map);
    more.put(name, value);
    return more;
  }

  /**
   * Selects by the first fields of the key or of an index.
   * @param field its name; the last one can be as "day.gte", .gt, .lte or .lt
   * @param value to compare with
   * @return a new selection
   */
  public Rows where(String field, Object value) {
    return new Rows(client, table, with(conditions, field.contains(".") ? field : field + ".eq", value), parameters);
  }
  /** {@return a new selection that begins with the last row} */
  public Rows descending() { return new Rows(client, table, conditions, with(parameters, "descending", true)); }

  /**
   * Sets the size of a page.
   * @param count at most 1,000, which is the default
   * @return a new selection
   */
  public Rows pageRows(int count) { return new Rows(client, table, conditions, with(parameters, "limit", count)); }

  /** {@return the rows as a sequential stream} */
  public Stream<Row> stream() { return StreamSupport.stream(Spliterators.spliteratorUnknownSize(iterator(), Spliterator.ORDERED), false); }
  @Override
  public Iterator<Row> iterator() {
    return new Cursor();
  }

  private Map<String, Object> query(Schema schema) {
    Map<String, Object> query = new LinkedHashMap<>(parameters);
    conditions.forEach((condition, given) -> {
      String name = condition.substring(0, condition.indexOf('.'));
      Type type = schema.table(table).fields.member(name, table);
      String text = Type.textOf(type.canonical(given, table + "." + name, false));
      if (type.isOptional && given != null && text.isEmpty() && condition.endsWith(".eq"))
        throw new InvalidValueException("unsupported", table + "." + name + ": a node would read an empty value as no value");
      query.put(condition, text);
    });
    return query;
  }

  private final class Cursor implements Iterator<Row> {
    private final Deque<Row> ready = new ArrayDeque<>();
    private Endpoint source;
    private String cursor;
    private Long height;
    private List<Object> lastKey;
    private boolean isRepeating; // another gateway has begun the list again

    @Override
    public boolean hasNext() {
      while (ready.isEmpty() && (source == null || cursor != null))
        ready.addAll(client.retry(source, source != null && height == null, client.newDeadline(), this::nextPage));
      if (isRepeating)
        throw new UnavailableException(
            "interrupted", "the list of " + table + " cannot continue, because its last row was erased; begin again", null);
      return !ready.isEmpty();
    }

    @Override
    public Row next() {
      if (!hasNext()) throw new NoSuchElementException();
      return ready.pop();
    }

    private List<Row> nextPage(Endpoint endpoint) {
      String after = endpoint == source ? cursor : null; // only its own node accepts a cursor
      Map<String, Object> query = with(with(client.withSchema(endpoint, Rows.this::query), "at", height), "after", after);
      Map<String, Object> page =
          Json.map(endpoint.request(client.readPath("/v1/tables/" + Endpoint.escaped(table) + "/rows", query), null));
      Long pageHeight = page.containsKey("height") ? Json.member(page, "height", Long.class) : null;
      String next = Client.nextCursor(endpoint, page, after);
      if (height != null && !height.equals(pageHeight)) throw endpoint.badResponse("it is not the next page");
      List<Object> entries = Json.list(page, "rows");
      List<List<Object>> keys = entries.stream().map(entry -> Json.list(entry, "key")).collect(Collectors.toList());
      List<Row> rows = new ArrayList<>();
      for (Object entry : entries)
        rows.add(client.decoded(endpoint, table, decoder -> decoder.row(Json.map(entry).get("row"), page.get("form"))));

      if (endpoint != source) isRepeating = lastKey != null;
      source = endpoint;
      cursor = next;
      height = pageHeight;
      int first = isRepeating ? keys.indexOf(lastKey) + 1 : 0;
      isRepeating = isRepeating && first == 0;
      if (isRepeating || keys.isEmpty()) return Collections.emptyList();
      lastKey = keys.get(keys.size() - 1);
      return rows.subList(first, rows.size());
    }
  }
}
