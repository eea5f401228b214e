package tallymesh;

import com.google.gson.stream.*;
import java.io.*;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.*;

/** JSON as maps, lists, strings, booleans, Long and BigDecimal. A value of another form throws a RuntimeException. */
final class Json {
  private static final int MAX_DEPTH = 64;

  private Json() {}

  static Object parse(byte[] raw) {
    try (JsonReader in = new JsonReader(new InputStreamReader(new ByteArrayInputStream(raw), StandardCharsets.UTF_8.newDecoder()))) {
      Object value = read(in, 0);
      if (in.peek() != JsonToken.END_DOCUMENT) throw new IOException("text after the value");
      return value;
    } catch (IOException problem) {
      throw new IllegalArgumentException("it is no JSON", problem);
    }
  }

  private static Object read(JsonReader in, int depth) throws IOException {
    if (depth > MAX_DEPTH) throw new IOException("nested too deeply");
    switch (in.peek()) {
      case BEGIN_OBJECT:
        Map<String, Object> members = new LinkedHashMap<>();
        for (in.beginObject(); in.hasNext();) members.put(in.nextName(), read(in, depth + 1));
        in.endObject();
        return members;
      case BEGIN_ARRAY:
        List<Object> elements = new ArrayList<>();
        for (in.beginArray(); in.hasNext();) elements.add(read(in, depth + 1));
        in.endArray();
        return elements;
      case NUMBER:
        BigDecimal number = new BigDecimal(in.nextString());
        return number.scale() == 0 && number.unscaledValue().bitLength() < 64 ? (Object) number.longValue() : number;
      case BOOLEAN: return in.nextBoolean();
      case NULL: in.nextNull(); return null;
      default: return in.nextString();
    }
  }

  /** Takes canonical values. */
  static byte[] write(Object value) {
    StringWriter text = new StringWriter();
    try (JsonWriter out = new JsonWriter(text)) {
      write(value, out);
    } catch (IOException problem) {
      throw new UncheckedIOException(problem);
    }
    return text.toString().getBytes(StandardCharsets.UTF_8);
  }

  private static void write(Object value, JsonWriter out) throws IOException {
    if (value instanceof Map) {
      out.beginObject();
      for (Map.Entry<String, Object> each : map(value).entrySet()) write(each.getValue(), out.name(each.getKey()));
      out.endObject();
    } else if (value instanceof List) {
      out.beginArray();
      for (Object each : list(value)) write(each, out);
      out.endArray();
    } else if (value == null) {
      out.nullValue();
    } else if (value instanceof Boolean || value instanceof Long || value instanceof Integer) {
      out.jsonValue(value.toString());
    } else {
      out.value(Type.textOf(value));
    }
  }

  @SuppressWarnings("unchecked")
  static Map<String, Object> map(Object value) {
    return (Map<String, Object>) Objects.requireNonNull(value);
  }

  @SuppressWarnings("unchecked")
  static List<Object> list(Object value) {
    return (List<Object>) Objects.requireNonNull(value);
  }

  static <T> T member(Object parent, String name, Class<T> type) {
    Object value = map(parent).get(name);
    if (!type.isInstance(value) || value instanceof Long && (Long) value < 0)
      throw new IllegalArgumentException(name + " is no valid " + type.getSimpleName());
    return type.cast(value);
  }

  static String text(Object parent, String name) { return member(parent, name, String.class); }
  static List<Object> list(Object parent, String name) { return list(member(parent, name, List.class)); }
}
