package tallymesh;

import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.*;

/**
 * Each event once and in order, also after a broken connection. After an exception, it can be read on.
 * One thread reads; any thread can close it, which ends the iteration.
 */
public final class EventStream implements Iterable<Event>, Iterator<Event>, AutoCloseable {
  private static final Pattern ID = Pattern.compile("([0-9]{1,18})-([0-9]{1,10})(-[0-9a-f]{1,64})?");
  private static final long MAX_SILENCE_MS = 30_000; // a stream sends something every 15 s

  /** The settings of a stream. */
  public static final class Builder {
    private final Client client;
    private final String tables;
    private String after, kinds = "change,erase";

    Builder(Client client, String tables) {
      this.client = client;
      this.tables = tables;
    }

    /**
     * Says where to begin.
     * @param eventId of the last event that you have processed. "0-0" begins with the first block, and null with the next one
     * @return this builder
     */
    public Builder after(String eventId) {
      after = eventId;
      return this;
    }

    /**
     * Selects events by their kind.
     * @param names by default "change" and "erase"
     * @return this builder
     */
    public Builder kinds(String... names) {
      kinds = String.join(",", names);
      return this;
    }

    /** {@return the stream, which is connected} */
    public EventStream open() { return new EventStream(this); }
  }

  private final Client client;
  private final String tables, kinds;
  private volatile String lastId;
  private volatile Endpoint.Exchange exchange;
  private volatile boolean isClosed;
  private Event ready;

  private EventStream(Builder settings) {
    client = settings.client;
    tables = settings.tables.isEmpty() ? null : settings.tables;
    kinds = settings.kinds.isEmpty() ? null : settings.kinds;
    if ((lastId = settings.after) != null) place(lastId);
    client.retry(null, client.newDeadline(), this::connect);
  }

  /** {@return the id for {@link Builder#after}, to continue with the event that {@link #next} would return} */
  public String lastId() { return lastId; }

  @Override
  public Iterator<Event> iterator() {
    return this;
  }

  @Override
  public Event next() {
    if (ready == null && !hasNext()) throw new NoSuchElementException();
    Event event = ready;
    ready = null;
    lastId = event.id();
    return event;
  }

  @Override
  public void close() {
    isClosed = true;
    Endpoint.Exchange open = exchange;
    if (open != null) open.close();
  }

  /** A text that sorts as the events do. */
  private static String place(String eventId) {
    Matcher found = ID.matcher(eventId);
    if (!found.matches())
      throw new IllegalArgumentException("'" + Endpoint.shortened(eventId, 64) + "' is no id of an event, such as 75-1");
    return String.format(Locale.ROOT, "%018d%010d", Long.parseLong(found.group(1)), Long.parseLong(found.group(2)));
  }

  private Void connect(Endpoint endpoint) {
    if (isClosed) return null;
    Endpoint.Exchange opened =
        endpoint.new Exchange(client.readPath("/v1/events", Row.of("table", tables, "kinds", kinds, "after", lastId)), null);
    try {
      opened.within(endpoint.timeoutMs, opened::send);
      String start = lastId != null ? lastId : opened.within(endpoint.timeoutMs, opened::readFrame).id; // a stream begins with its place
      place(start);
      lastId = start;
      exchange = opened;
      return null;
    } finally {
      if (exchange != opened || isClosed) opened.close();
    }
  }

  /** Waits for the next event. False after {@link #close}. An interruption of the thread is noticed within 15 s. */
  @Override
  public boolean hasNext() {
    Long deadline = null; // while the stream is broken
    while (!isClosed && ready == null) {
      if (Thread.currentThread().isInterrupted()) throw new UnavailableException("cancelled", "the thread was interrupted", null);
      Endpoint.Exchange open = exchange;
      if (open == null) {
        client.retry(null, deadline == null ? client.newDeadline() : deadline, this::connect);
        continue;
      }
      String earlierId = lastId;
      long startMs = Client.nowMs();
      try {
        ready = open.endpoint.guarded(() -> read(open));
        if (!lastId.equals(earlierId) || Client.nowMs() - startMs > MAX_SILENCE_MS / 3) deadline = null; // progress, or a heartbeat
      } catch (TallymeshException failure) {
        exchange = null;
        open.close();
        if (isClosed) break;
        if (!(failure instanceof UnavailableException) || deadline != null && Client.nowMs() > deadline) throw failure;
        if (deadline == null) deadline = client.newDeadline();
        client.avoid(open.endpoint);
        Client.sleep(ThreadLocalRandom.current().nextLong(50, 250));
      }
    }
    return !isClosed;
  }

  private Event read(Endpoint.Exchange open) {
    Endpoint endpoint = open.endpoint;
    Endpoint.Frame frame = open.within(MAX_SILENCE_MS + endpoint.timeoutMs, open::readFrame);
    Map<String, Object> data =
        frame.kind.isEmpty() ? null : Json.map(Json.parse(frame.data.toString().getBytes(StandardCharsets.ISO_8859_1)));
    if (frame.kind.equals("error")) {
      String code = Endpoint.shortened(Json.text(data, "code"), 64),
             message = Endpoint.shortened(Json.text(data, "detail"), 2000) + " (" + code + ")";
      throw code.equals("forbidden") ? new RequestException(code, endpoint.url + ": " + message, 403)
                                     : endpoint.unavailable(code, message, null);
    }
    if (frame.kind.equals("behind") || place(frame.id).compareTo(place(lastId)) <= 0) return null;
    if (frame.kind.equals("contract")) client.schema = null;
    if (frame.kind.equals("change") || frame.kind.equals("erase") && client.sees(endpoint, Json.text(data, "table")))
      return client.decoded(endpoint, Json.text(data, "table"), decoder -> new Event(frame.id, frame.kind, data, decoder));
    if (data != null) return new Event(frame.id, frame.kind, data, null);
    lastId = frame.id;
    return null;
  }
}
