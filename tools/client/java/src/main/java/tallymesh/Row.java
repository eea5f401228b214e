package tallymesh;

import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDate;
import java.util.*;

/** Values by name; unmodifiable. The getters return null for a field without a value, and convert nothing. */
public final class Row extends AbstractMap<String, Object> {
  private final Map<String, Object> values;

  Row(Map<String, Object> values) { this.values = Collections.unmodifiableMap(values); }

  /**
   * Makes a row, as in {@code Row.of("code", "11", "name", "Beijing")}.
   * @param namesAndValues each name, followed by its value or null
   * @return the row
   */
  public static Row of(Object... namesAndValues) {
    Map<String, Object> values = new LinkedHashMap<>();
    for (int i = 0; i + 1 < namesAndValues.length; i += 2) values.put((String) namesAndValues[i], namesAndValues[i + 1]);
    if (2 * values.size() != namesAndValues.length) throw new IllegalArgumentException("give each name once, followed by its value");
    return new Row(values);
  }

  /**
   * Reads a field of any type.
   * @param <T> the type of its values
   * @param field its name
   * @param type the class of T
   * @return its value, or null
   * @throws ClassCastException if it has another type, or is {@link Encrypted}
   */
  public <T> T get(String field, Class<T> type) {
    Object value = values.get(field);
    if (value == null || type.isInstance(value)) return type.cast(value);
    if (value instanceof Encrypted)
      throw new ClassCastException(field + " is encrypted, and the account cannot read it: " + ((Encrypted) value).reason());
    throw new ClassCastException(field + " has the type " + value.getClass().getSimpleName() + ", not " + type.getSimpleName());
  }

  /**
   * {@return the value of a text, one_of or json}
   * @param field its name
   */
  public String getString(String field) { return get(field, String.class); }

  /**
   * {@return the value of an int64}
   * @param field its name
   */
  public Long getLong(String field) { return get(field, Long.class); }

  /**
   * {@return the value of a bool}
   * @param field its name
   */
  public Boolean getBoolean(String field) { return get(field, Boolean.class); }

  /**
   * {@return the value of a decimal}
   * @param field its name
   */
  public BigDecimal getDecimal(String field) { return get(field, BigDecimal.class); }

  /**
   * {@return the value of a datetime}
   * @param field its name
   */
  public Instant getInstant(String field) { return get(field, Instant.class); }

  /**
   * {@return the value of a date}
   * @param field its name
   */
  public LocalDate getDate(String field) { return get(field, LocalDate.class); }

  @Override
  public Object get(Object field) {
    return values.get(field);
  }
  @Override
  public Set<Entry<String, Object>> entrySet() {
    return values.entrySet();
  }
}
