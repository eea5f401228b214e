package tallymesh;

import java.util.*;
import java.util.stream.*;

/**
 * The changes of a row, newest first, which are read page by page. Immutable. It follows the row to its earlier keys. After the first
 * page it stays at its gateway, because only that one accepts the cursor.
 */
public final class History implements Iterable<Change> {
  private final Client client;
  private final String table;
  private final List<Object> key;
  private final boolean follows;
  private final int limit;

  History(Client client, String table, List<Object> key, boolean follows, int limit) {
    this.client = client;
    this.table = table;
    this.key = key;
    this.follows = follows;
    this.limit = limit;
  }

  /**
   * Chooses between the history of a row and that of a key.
   * @param followsRow false for all rows that have had this one key
   * @return a new history
   */
  public History follow(boolean followsRow) { return new History(client, table, key, followsRow, limit); }

  /**
   * Sets the size of a page.
   * @param count at most 1,000; by default 100
   * @return a new history
   */
  public History pageChanges(int count) { return new History(client, table, key, follows, count); }

  /** {@return the changes as a sequential stream} */
  public Stream<Change> stream() {
    return StreamSupport.stream(Spliterators.spliteratorUnknownSize(iterator(), Spliterator.ORDERED), false);
  }

  @Override
  public Iterator<Change> iterator() {
    return new Cursor();
  }

  private final class Cursor implements Iterator<Change> {
    private final Deque<Change> ready = new ArrayDeque<>();
    private Endpoint source;
    private String cursor;

    @Override
    public boolean hasNext() {
      while (ready.isEmpty() && (source == null || cursor != null))
        ready.addAll(client.retry(source, client.newDeadline(), this::nextPage));
      return !ready.isEmpty();
    }

    @Override
    public Change next() {
      if (!hasNext()) throw new NoSuchElementException();
      return ready.pop();
    }

    private List<Change> nextPage(Endpoint endpoint) {
      List<String> texts = client.keyTexts(endpoint, table, key);
      Row query = Row.of("limit", limit, "follow", follows ? null : "false", "before", cursor);
      List<Change> changes = new ArrayList<>();
      try {
        Object page = endpoint.request(client.readPath(Client.rowPath(table, texts) + "/history", query), null);
        for (Object entry : Json.list(page, "changes"))
          changes.add(client.decoded(endpoint, table, decoder -> new Change(Json.map(entry), texts, decoder)));
        cursor = Client.nextCursor(endpoint, page, cursor);
      } catch (RequestException failure) {
        if (!failure.code().equals("not_found") || cursor != null) throw failure;
      }
      source = endpoint;
      return changes;
    }
  }
}
