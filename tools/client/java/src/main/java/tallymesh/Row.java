package tallymesh;

import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDate;
import java.util.*;

/** Values by name; unmodifiable. The getters return null for a field without a value, and convert nothing. */
public final class Row extends AbstractMap<String, Object> {
  private final Map<String, Object> values;

  Row(Map<String, Object> values) { this.values = Collections.unmodifiableMap(values); }

  /** {@code Row.of("code", "11", "name", "Beijing")}. Values can be null. */
  public static Row of(Object... namesAndValues) {
    Map<String, Object> values = new LinkedHashMap<>();
    for (int i = 0; i + 1 < namesAndValues.length; i += 2) values.put((String) namesAndValues[i], namesAndValues[i + 1]);
    if (2 * values.size() != namesAndValues.length) throw new IllegalArgumentException("give each name once, followed by its value");
    return new Row(values);
  }

  public <T> T get(String field, Class<T> type) {
    Object value = values.get(field);
    if (value == null || type.isInstance(value)) return type.cast(value);
    throw new ClassCastException(field + " has the type " + value.getClass().getSimpleName() + ", not " + type.getSimpleName());
  }

  public String getString(String field) { return get(field, String.class); }
  public Long getLong(String field) { return get(field, Long.class); }
  public Boolean getBoolean(String field) { return get(field, Boolean.class); }
  public BigDecimal getDecimal(String field) { return get(field, BigDecimal.class); }
  public Instant getInstant(String field) { return get(field, Instant.class); }
  public LocalDate getDate(String field) { return get(field, LocalDate.class); }

  @Override public Object get(Object field) { return values.get(field); }
  @Override public Set<Entry<String, Object>> entrySet() { return values.entrySet(); }
}
