package tallymesh;

import java.math.*;
import java.nio.charset.StandardCharsets;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import java.util.regex.*;
import org.bouncycastle.util.encoders.Hex;

/**
 * A type of a contract. It converts values exactly or not at all. A canonical value is what the chain stores: null, Boolean,
 * Long, BigDecimal (up to 18 digits, with the scale of its field), String, byte[], List or Map. All other types are texts with one
 * spelling.
 */
final class Type {
  private static final Pattern
      TOKEN = Pattern.compile("(?s)\".{0,64}?\"(?=[,}])|[^\\s\"{}(),=]+|[{}()=]"),
      ONE_OF = Pattern.compile("(?s)(optional\\()?(encrypted\\()?one_of\\{(.*)\\}\\)*"), INTEGER = Pattern.compile("-?\\d+"),
      DECIMAL = Pattern.compile("[+-]?\\d+(\\.\\d+)?"), FLOAT = Pattern.compile(DECIMAL + "([eE][+-]?\\d{1,4})?"),
      BOOL = Pattern.compile("true|false"), HEX = Pattern.compile("[0-9a-fA-F]*"), DATE = Pattern.compile("(?!0000)\\d{4}-\\d\\d-\\d\\d"),
      TIME = Pattern.compile(
          "(" + DATE + ")([T ])(\\d\\d:\\d\\d:\\d\\d(?:\\.\\d{1,6})?)(?:(?<=\\.\\d{6})0+)?(Z|([+-])([01]\\d|2[0-3]):([0-5]\\d))?");
  static final Pattern UUID_TEXT = Pattern.compile("(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}");
  private static final DateTimeFormatter MICROSECONDS = DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss.SSSSSS", Locale.ROOT);
  private static final int MAX_NUMBER_CHARACTERS = 1100;

  final String kind;
  final Map<String, Type> members = new LinkedHashMap<>(); // of a record; the element of a list has the name ""
  boolean isOptional, isEncrypted;
  private final Map<String, String> options = new LinkedHashMap<>();
  private final StringBuilder choices = new StringBuilder(); // quotes within a choice are not escaped, so this text is only searched

  private Type(String kind) { this.kind = kind; }

  /** A record of types as a node publishes them, such as optional(decimal{scale=2}). */
  static Type record(Object published) {
    Type record = new Type("record");
    Json.map(published).forEach((name, text) -> record.members.put(name, parse((String) text)));
    return record;
  }

  static Type parse(String text) {
    Matcher found = ONE_OF.matcher(text);
    if (found.matches()) {
      Type type = new Type("one_of");
      type.isOptional = found.group(1) != null;
      type.isEncrypted = found.group(2) != null;
      type.choices.append(found.group(3));
      return type;
    }
    Deque<String> tokens = new ArrayDeque<>();
    for (Matcher token = TOKEN.matcher(text); token.find();) tokens.add(token.group());
    return take(tokens, 0);
  }

  private static Type take(Deque<String> tokens, int depth) {
    if (depth > 32) throw new IllegalArgumentException("a type is nested too deeply");
    Type type = new Type(tokens.pop());
    tokens.pop();
    if (type.is("optional") || type.is("encrypted")) {
      Type inner = take(tokens, depth + 1);
      tokens.pop();
      inner.isOptional |= type.is("optional");
      inner.isEncrypted |= type.is("encrypted");
      return inner;
    }
    if (type.is("list")) type.members.put("", take(tokens, depth + 1));
    for (String name = tokens.pop(); !name.equals("}"); name = tokens.pop()) {
      if (type.is("one_of"))
        type.choices.append(name).append(", ");
      else if (tokens.pop().equals("=") && type.is("record"))
        type.members.put(name, take(tokens, depth + 1));
      else
        type.options.put(name, tokens.pop().replace("\"", ""));
    }
    return type;
  }

  private boolean is(String name) { return kind.equals(name); }

  Type member(String name, String owner) {
    if (members.containsKey(name)) return members.get(name);
    throw new InvalidValueException("unknown_field", owner + " has no '" + name + "'; it has " + String.join(", ", members.keySet()));
  }

  /** Some members of this record. Null values stay. */
  Map<String, Object> canonicalFields(Object given, String owner, boolean hasLimits) {
    if (!(given instanceof Map)) throw new InvalidValueException("malformed_arguments", owner + " needs a map of names to values");
    Map<String, Object> fields = new LinkedHashMap<>();
    Json.map(given).forEach((name, each) -> fields.put(name, member(name, owner).canonical(each, owner + "." + name, hasLimits)));
    return fields;
  }

  /** Errors do not show the value, because they end in logs. */
  Object canonical(Object given, String name, boolean hasLimits) {
    if (given == null) {
      if (isOptional) return null;
      throw new InvalidValueException("missing_field", name + " needs a value");
    }
    if (is("record") && given instanceof Map) {
      Map<String, Object> fields = canonicalFields(given, name, true);
      fields.values().removeIf(Objects::isNull);
      return fields;
    }
    Object value;
    if (is("list") && given instanceof List) {
      List<Object> elements = new ArrayList<>();
      for (Object each : Json.list(given)) elements.add(members.get("").canonical(each, name + "[" + elements.size() + "]", true));
      value = elements;
    } else {
      try {
        value = scalar(given);
      } catch (IllegalArgumentException | ArithmeticException | DateTimeException problem) {
        String expected = problem.getClass() == IllegalArgumentException.class ? problem.getMessage() : "a valid " + kind;
        throw new InvalidValueException("wrong_type", name + " cannot take this " + given.getClass().getSimpleName() + ": " + expected);
      }
    }
    if (hasLimits && !fits(value))
      throw new InvalidValueException("out_of_range", name + " is out of range: " + (is("one_of") ? choices : options));
    return value;
  }

  private boolean fits(Object value) {
    if (is("one_of")) return choices.indexOf("\"" + value + "\"") >= 0;
    if (options.containsKey("precision")) return new BigDecimal(textOf(value)).precision() <= Integer.parseInt(options.get("precision"));
    if (!options.containsKey("min") && !options.containsKey("max")) return true;
    BigDecimal size = value instanceof Number ? new BigDecimal(textOf(value))
                                              : new BigDecimal(value instanceof String ? ((String) value).codePoints().count()
                                                      : value instanceof List          ? Json.list(value).size()
                                                                                       : ((byte[]) value).length);
    return !(options.containsKey("min") && size.compareTo(new BigDecimal(options.get("min"))) < 0
        || options.containsKey("max") && size.compareTo(new BigDecimal(options.get("max"))) > 0);
  }

  private static void require(boolean holds, String expected) {
    if (!holds) throw new IllegalArgumentException(expected);
  }

  private static Matcher match(Pattern pattern, Object value, String expected) {
    require(value instanceof String, expected);
    Matcher found = pattern.matcher((String) value);
    require(found.matches(), expected);
    return found;
  }

  private Object scalar(Object value) {
    switch (kind) {
      case "text":
      case "one_of":
      case "json":
        require(value instanceof String && StandardCharsets.UTF_8.newEncoder().canEncode((String) value), "a String of valid Unicode");
        return value;
      case "int64": return number(value, INTEGER, "a long").longValueExact();
      case "decimal": return decimal(value);
      case "float32":
      case "float64": return floatText(value);
      case "datetime":
      case "local_datetime": return timeText(value);
      case "bool": return value instanceof Boolean ? value : Boolean.valueOf(match(BOOL, value, "a boolean").group());
      case "bytes":
        if (value instanceof byte[]) return value;
        require(match(HEX, value, "a byte[]").end() % 2 == 0, "a byte[]");
        return Hex.decode((String) value);
      case "date":
        return LocalDate.parse(match(DATE, value instanceof LocalDate ? value.toString() : value, "a LocalDate").group()).toString();
      case "uuid": return match(UUID_TEXT, value instanceof UUID ? value.toString() : value, "a UUID").group().toLowerCase(Locale.ROOT);
      default: throw new IllegalArgumentException("a " + kind);
    }
  }

  private static BigDecimal number(Object value, Pattern pattern, String expected) {
    if (value instanceof Long || value instanceof Integer || value instanceof Short || value instanceof Byte || value instanceof BigInteger)
      value = value.toString();
    if (!(value instanceof BigDecimal))
      require(match(pattern, value, expected).end() <= MAX_NUMBER_CHARACTERS, "a number with fewer digits");
    BigDecimal number = value instanceof BigDecimal ? (BigDecimal) value : new BigDecimal((String) value);
    require(Math.max(number.precision(), Math.abs((long) number.scale())) <= MAX_NUMBER_CHARACTERS, "a number with fewer digits");
    return number;
  }

  private Object decimal(Object value) {
    int scale = Integer.parseInt(options.get("scale"));
    if (scale < 0 || scale > 38) throw new IllegalStateException("a decimal has the scale " + scale);
    BigDecimal number = number(value, DECIMAL, "a BigDecimal, an integer or their text, never a double");
    BigDecimal exact = number.setScale(scale, RoundingMode.DOWN);
    require(exact.compareTo(number) == 0, "a number with at most " + scale + " decimals");
    boolean isLong = Integer.parseInt(options.getOrDefault("precision", "0")) > 18;
    require(isLong ? exact.precision() <= 38 : exact.unscaledValue().bitLength() < 64, "a number with fewer digits");
    return isLong ? exact.toPlainString() : exact;
  }

  private double nearest(BigDecimal number) {
    return is("float32") ? Float.parseFloat(number.toString()) : Double.parseDouble(number.toString());
  }

  /** Double.toString does not always give the fewest digits before Java 19. */
  private BigDecimal shortest(double number) {
    for (int digits = 1;; digits++) {
      for (RoundingMode rounding : Arrays.asList(RoundingMode.HALF_EVEN, RoundingMode.UP)) {
        BigDecimal candidate = new BigDecimal(number).round(new MathContext(digits, rounding));
        if (nearest(candidate) == number) return candidate.stripTrailingZeros();
      }
    }
  }

  private String floatText(Object value) {
    if (Arrays.asList("NaN", "Infinity", "-Infinity").contains(value.toString())) return value.toString();
    boolean isBinary = value instanceof Double || value instanceof Float;
    BigDecimal given = isBinary ? new BigDecimal(((Number) value).doubleValue()) : number(value, FLOAT, "a double or a float");
    double number = nearest(given);
    require(!Double.isInfinite(number), "a smaller number");
    BigDecimal exact = new BigDecimal(number), digits = shortest(number);
    require(given.compareTo(digits) == 0 || given.compareTo(exact) == 0
            || isBinary && Double.parseDouble(digits.toString()) == ((Number) value).doubleValue(),
        "a number that a " + kind + " holds without rounding");
    if (number == 0) return value.toString().startsWith("-") ? "-0" : "0";
    int exponent = digits.precision() - digits.scale() - 1;
    if (exponent >= -4 && exponent < 15) return (number == Math.rint(number) ? exact : digits).toPlainString();
    return digits.scaleByPowerOfTen(-exponent).toPlainString() + String.format(Locale.ROOT, "e%+03d", exponent);
  }

  private String timeText(Object value) {
    if (value instanceof OffsetDateTime || value instanceof ZonedDateTime) value = Instant.from((java.time.temporal.Temporal) value);
    if (value instanceof Instant) value = value.toString();
    if (value instanceof LocalDateTime) value = DateTimeFormatter.ISO_LOCAL_DATE_TIME.format((LocalDateTime) value);
    String expected = (is("datetime") ? "an Instant" : "a LocalDateTime") + " in whole microseconds; see truncatedTo(ChronoUnit.MICROS)";
    Matcher found = match(TIME, value, expected);
    require(is("datetime") ? found.group(4) != null && found.group(2).equals("T") : found.group(4) == null, expected);
    LocalDateTime time = LocalDateTime.parse(found.group(1) + "T" + found.group(3));
    if (found.group(5) != null)
      time = time.minusHours(Long.parseLong(found.group(5) + found.group(6))).minusMinutes(Long.parseLong(found.group(5) + found.group(7)));
    require(time.getYear() >= 1 && time.getYear() <= 9999, "a time in the years 1 to 9999");
    return MICROSECONDS.format(time) + (is("datetime") ? "Z" : "");
  }

  /** A canonical value in JSON or in a URL. */
  static String textOf(Object value) {
    if (value instanceof BigDecimal) return ((BigDecimal) value).toPlainString();
    return value instanceof byte[] ? Hex.toHexString((byte[]) value) : Objects.toString(value, "");
  }

  /** A value of a response. Another spelling than the canonical one shows that the type has changed. */
  Object toNative(Object received, String name) {
    if (isEncrypted && received instanceof Map) return new Encrypted(Json.text(received, "encrypted"));
    Object value = canonical(received, name, false);
    if (value == null || received instanceof Boolean) return value;
    String text = textOf(value);
    if (!text.equals(received)) throw new InvalidValueException("wrong_type", name + " is no " + kind);
    switch (kind) {
      case "decimal": return new BigDecimal(text);
      case "float32": return Float.valueOf(text);
      case "float64": return Double.valueOf(text);
      case "uuid": return UUID.fromString(text);
      case "date": return LocalDate.parse(text);
      case "datetime": return Instant.parse(text);
      case "local_datetime": return LocalDateTime.parse(text);
      default: return value;
    }
  }
}
