#include "contracts/rows/row.hpp"

#include "contracts/rows/canonical.hpp"
#include "contracts/rows/dates.hpp"
#include "contracts/rows/table_source.hpp"
#include "messages/base/little_endian.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>
#include <charconv>
#include <cstring>

namespace tallymesh::contracts {

refusal refuse(outcome why, std::string_view about) {
  about = about.substr(0, limits::max_name_bytes);
  // The cut may have split a character, and a receipt with invalid UTF-8 cannot be decoded.
  while (!is_utf8(about))
    about.remove_suffix(1);
  return {why, std::string(about)};
}

void throw_exception_from_error(const refusal&, const boost::source_location& at) {
  invariant_broken("value of a refused row", at.file_name(), static_cast<int>(at.line()));
}

// --- values

static bool in_range(const field& field, std::int64_t size) {
  return size >= field.min && size <= field.max;
}

/// Counts UTF-8 characters: all bytes except continuation bytes (10xxxxxx), eight at a time.
static std::int64_t characters_in(std::string_view text) {
  constexpr std::uint64_t ones = 0x0101'0101'0101'0101;
  auto count = static_cast<std::int64_t>(text.size());
  while (!text.empty()) {
    std::uint64_t eight = 0;
    const auto size = std::min(text.size(), sizeof eight);
    std::memcpy(&eight, text.data(), size);
    // One bit for each continuation byte; the multiplication adds them up in the highest byte.
    count -= ((eight >> 7 & ~(eight >> 6) & ones) * ones) >> 56;
    text.remove_prefix(size);
  }
  return count;
}

static bool has_valid_length(const field& field, std::string_view text) {
  const auto size = static_cast<std::int64_t>(text.size());
  // A character has one to four bytes, so most texts need no counting.
  if (size <= field.max && (size + 3) / 4 >= field.min) return true;
  return in_range(field, characters_in(text));
}

static bool looks_like_number(std::string_view text) {
  if (!text.empty() && (text.front() == '-' || text.front() == '+')) text.remove_prefix(1);
  const auto digit = [](char c) { return c >= '0' && c <= '9'; };
  return !text.empty() && digit(text.front()) && digit(text.back())
         && std::count(text.begin(), text.end(), '.') <= 1
         && std::all_of(text.begin(), text.end(), [&](char c) { return digit(c) || c == '.'; });
}

/// The same number with another scale, if that is possible without rounding.
static std::optional<decimal> rescale(decimal number, std::uint8_t scale) {
  for (; number.scale < scale; ++number.scale)
    if (__builtin_mul_overflow(number.units, std::int64_t{10}, &number.units))
      return std::nullopt;
  for (; number.scale > scale; --number.scale) {
    if (number.units % 10 != 0) return std::nullopt;
    number.units /= 10;
  }
  return number;
}

/// Returns units of the field's scale.
static result<std::int64_t, refusal> convert_decimal(const field& field,
                                                     const given_value& input) {
  std::optional<decimal> number;
  if (const auto* exact = input.as<decimal>())
    number = rescale(*exact, field.scale);
  else if (const auto* whole = input.as<std::int64_t>())
    number = rescale({*whole, 0}, field.scale);
  else if (const auto* text = input.as<std::string_view>(); text && looks_like_number(*text))
    number = decimal::from_text(*text, field.scale);
  else
    return refuse(outcome::wrong_type, field.name);
  if (!number || !in_range(field, number->units))
    return refuse(outcome::out_of_range, field.name);
  return number->units;
}

/// For fields with a canonical text. A float or a long decimal can also be given as a number.
/// Any other value that is no text is treated as the empty text, which none of these types
/// accepts.
static result<value, refusal> convert_to_text(const field& field, const given_value& input) {
  const bool is_number = field.is_float() || field.kind == field_kind::long_decimal;
  std::string digits;
  if (const auto* exact = input.as<decimal>(); exact && is_number) digits = exact->to_text();
  if (const auto* whole = input.as<std::int64_t>(); whole && is_number)
    digits = std::to_string(*whole);
  const auto* given = input.as<std::string_view>();
  const std::string_view text = given ? *given : digits;
  if (auto canonical = canonical_text(field, text)) return value(std::move(*canonical));
  return refuse(is_number && looks_like_number(text) ? outcome::out_of_range
                                                     : outcome::wrong_type,
                field.name);
}

/// Whether a value can be given in several forms, which are stored as one.
static bool is_converted(const field& field) {
  return field.kind == field_kind::decimal || field.has_canonical_text();
}

static result<value, refusal> converted_value(const field& field, const given_value& input) {
  if (field.has_canonical_text()) return convert_to_text(field, input);
  TALLYMESH_TRY(const auto units, convert_decimal(field, input));
  return value(decimal{units, field.scale});
}

/// Refuses a value that does not fit the field. Not for fields that convert their
/// values.
static result<void, refusal> check_fit(const field& field, const given_value& input) {
  const auto refuse_unless = [&](bool is_in_range) -> result<void, refusal> {
    if (is_in_range) return {};
    return refuse(outcome::out_of_range, field.name);
  };
  switch (field.kind) {
  case field_kind::text:
    if (const auto* text = input.as<std::string_view>())
      return refuse_unless(is_utf8(*text) && has_valid_length(field, *text));
    break;
  case field_kind::int64:
    if (const auto* number = input.as<std::int64_t>())
      return refuse_unless(in_range(field, *number));
    break;
  case field_kind::json:
    if (const auto* text = input.as<std::string_view>(); text && is_json(*text))
      return refuse_unless(is_utf8(*text) && has_valid_length(field, *text));
    break;
  case field_kind::boolean:
    if (input.as<bool>()) return {};
    break;
  case field_kind::bytes:
    if (const auto* raw = input.as<bytes_view>())
      return refuse_unless(in_range(field, static_cast<std::int64_t>(raw->size())));
    break;
  case field_kind::one_of:
    if (const auto* text = input.as<std::string_view>())
      return refuse_unless(std::find(field.choices.begin(), field.choices.end(), *text)
                           != field.choices.end());
    break;
  case field_kind::date:
    if (const auto* text = input.as<std::string_view>(); text && is_date(*text)) return {};
    break;
  default:
    break;
  }
  return refuse(outcome::wrong_type, field.name);
}

result<void, refusal> convert_in_place(const field& field, value& given) {
  if (!is_converted(field)) return check_fit(field, given);
  TALLYMESH_TRY(given, converted_value(field, given));
  return {};
}

result<value, refusal> convert(const field& field, const value& given) {
  auto converted = given;
  TALLYMESH_CHECK(convert_in_place(field, converted));
  return converted;
}

field addend_of(const field& field) {
  const bool is_long = field.kind == field_kind::long_decimal;
  return {.name = field.name,
          .kind = field.kind,
          .scale = field.scale,
          .min = is_long ? 0 : INT64_MIN,
          .max = is_long ? max_long_digits : INT64_MAX};
}

std::optional<value> sum_of(const field& field, const value& left, const value& right,
                            int sign) {
  const auto units_of = [&](const value& number) {
    return number.is_null() ? 0 : units_from_text(number.to_text(), field.scale);
  };
  const auto first = units_of(left), second = units_of(right);
  int128 units = 0;
  if (!first || !second || __builtin_add_overflow(*first, sign * *second, &units))
    return std::nullopt;
  auto sum = value_from_text(addend_of(field), units_text(units, field.scale));
  return sum ? std::optional(std::move(*sum)) : std::nullopt;
}

void rename_fields(const name_map& new_names, value_map& row) {
  // The map is sorted by name, so a renamed field moves, and position `i` is looked at again.
  // No field is renamed twice, because the parser allows as old names only those that no field
  // has.
  for (std::size_t i = 0; !new_names.empty() && i < row.size();) {
    const auto renamed = new_names.find(row[i].first);
    if (renamed == new_names.end() || find(row, renamed->second) != nullptr) {
      ++i;
      continue;
    }
    auto content = std::move(row[i].second);
    row.erase(row.begin() + static_cast<std::ptrdiff_t>(i));
    put(row, renamed->second, std::move(content));
  }
}

std::size_t max_content_bytes(const field& field) {
  constexpr std::size_t uuid_bytes = 36;
  switch (field.kind) {
  case field_kind::text:
  case field_kind::json:
    return 4 * static_cast<std::size_t>(field.max); // characters of up to four bytes
  case field_kind::bytes:
    return static_cast<std::size_t>(field.max);
  case field_kind::one_of:
    return limits::max_name_bytes;
  case field_kind::long_decimal:
    return static_cast<std::size_t>(field.max) + 3; // the digits, and "-0." before them
  case field_kind::uuid:
    return uuid_bytes;
  default:
    return datetime_bytes + 3; // a time with microseconds is the longest of the other texts
  }
}

bool is_ciphertext_size(const field& field, std::size_t size_bytes) {
  return size_bytes > ciphertext_overhead_bytes
         && (size_bytes - ciphertext_overhead_bytes) % padding_bytes == 0
         && size_bytes <= ciphertext_overhead_bytes + max_content_bytes(field) + padding_bytes;
}

/// Only the length of a ciphertext can be checked. Most nodes have no key for it, and all must
/// get the same result.
static result<void, refusal> check_ciphertext(const field& field, const given_value& input) {
  const auto* raw = input.as<bytes_view>();
  if (raw != nullptr && is_ciphertext_size(field, raw->size())) return {};
  return refuse(outcome::wrong_type, field.name);
}

result<value, refusal> convert_stored(const field& field, const value& given) {
  if (!field.is_encrypted) return convert(field, given);
  TALLYMESH_CHECK(check_ciphertext(field, given));
  return given;
}

static std::optional<value> read_text(const field& field, std::string_view text) {
  switch (field.kind) {
  case field_kind::int64: {
    std::int64_t number = 0;
    const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (failure != std::errc{} || end != text.data() + text.size()) return std::nullopt;
    return value(number);
  }
  case field_kind::boolean:
    if (text == "true") return value(true);
    if (text == "false") return value(false);
    return std::nullopt;
  case field_kind::bytes:
    if (auto raw = from_hex(text)) return value(std::move(*raw));
    return std::nullopt;
  default: // `convert` parses or refuses it
    return value(std::string(text));
  }
}

result<value> value_from_text(const field& field, std::string_view text) {
  if (text.empty() && field.takes_blank_as_null()) return value();
  const auto given = read_text(field, text);
  auto converted = given ? convert(field, *given)
                         : result<value, refusal>(refuse(outcome::wrong_type, field.name));
  if (converted) return std::move(*converted);
  auto message = "field " + field.name + " must be " + field.type_text();
  if (field.is_date_or_time()) message += ": " + date_fault(field.kind, text);
  return make_error(errc::malformed, std::move(message));
}

// --- rows

std::vector<std::string> key_parts(std::string_view key, std::size_t max_parts) {
  std::vector<std::string> parts(1);
  for (std::size_t i = 0; i < key.size(); ++i) {
    if (key[i] == '\\' && i + 1 < key.size())
      parts.back() += key[++i];
    else if (key[i] != ',')
      parts.back() += key[i];
    else if (parts.size() < max_parts)
      parts.emplace_back();
    else
      break;
  }
  return parts;
}

void append_key_part(std::string& key, bool is_first, std::string_view part) {
  if (!is_first) key += ',';
  for (const char c : part) {
    if (c == ',' || c == '\\') key += '\\';
    key += c;
  }
}

value_map stored_row(bytes_view raw) {
  auto row = decode_row(raw);
  TALLYMESH_INVARIANT(row.has_value());
  return std::move(*row);
}

namespace {

/// Writes a row like `encode` into a buffer that is large enough. row_view reads this format.
class row_writer {
public:
  explicit row_writer(std::uint8_t* at) : at_(at) {}

  template <class T>
  void integer(T number) {
    write_little_endian(at_, number);
    at_ += sizeof(T);
  }
  void raw(bytes_view part) { at_ = std::copy(part.begin(), part.end(), at_); }
  void with_size(bytes_view part) {
    integer(static_cast<std::uint32_t>(part.size()));
    raw(part);
  }
  template <class T>
  void kind() {
    integer(static_cast<std::uint8_t>(value_kind<T>));
  }
  void scalar(const given_value& input) {
    if (const auto* text = input.as<std::string_view>())
      kind<std::string>(), with_size(as_bytes(*text));
    else if (const auto* number = input.as<std::int64_t>())
      kind<std::int64_t>(), integer(static_cast<std::uint64_t>(*number));
    else if (const auto* flag = input.as<bool>())
      kind<bool>(), integer(static_cast<std::uint8_t>(*flag));
    else if (const auto* content = input.as<bytes_view>())
      kind<bytes>(), with_size(*content);
    else
      TALLYMESH_INVARIANT(!"no field has this type");
  }
  void exact(decimal number) {
    kind<decimal>();
    integer(static_cast<std::uint64_t>(number.units));
    integer(number.scale);
  }
  void given(const row_merge::forms& form, const field& declared) {
    if (form.origin != row_merge::source::converted)
      scalar(*form.given);
    else
      exact({form.units, declared.scale});
  }
  const std::uint8_t* at() const { return at_; }

private:
  std::uint8_t* at_;
};

/// A value has one byte for its kind. Texts and bytes then have four for their length.
std::size_t encoded_bytes_of(const given_value& input) {
  if (const auto* text = input.as<std::string_view>()) return 1 + 4 + text->size();
  if (const auto* content = input.as<bytes_view>()) return 1 + 4 + content->size();
  return input.as<bool>() != nullptr ? 1 + 1 : 1 + 8;
}
constexpr std::size_t encoded_decimal_bytes = 1 + 8 + 1;

} // namespace

/// A given_value only refers to its content. This keeps a default or a canonical text alive
/// until the row is written.
const given_value* row_merge::keep(value content) {
  auto& [owned, view] = made_.emplace_front(std::move(content), given_value());
  view = owned;
  return &view;
}

/// Validates a given field, or a missing one.
result<void, refusal> row_merge::take_given(const field& declared, forms& form) {
  if (form.given == nullptr && !replaces_ && !declared.default_value.is_null())
    form.given = keep(declared.default_value);
  if (form.given == nullptr || form.given->is_null()) {
    if (!declared.optional) return refuse(outcome::missing_field, declared.name);
    return {};
  }
  // An encrypted field has the kind of its clear value, but is given as a ciphertext. So the
  // conversions leave it out.
  if (declared.kind == field_kind::decimal && !declared.is_encrypted) {
    TALLYMESH_TRY(form.units, convert_decimal(declared, *form.given));
    form.origin = source::converted;
    return {};
  }
  form.origin = source::given;
  if (declared.has_canonical_text() && !declared.is_encrypted) {
    TALLYMESH_TRY(auto canonical, convert_to_text(declared, *form.given));
    form.given = keep(std::move(canonical));
    return {};
  }
  if (declared.is_encrypted) return check_ciphertext(declared, *form.given);
  return check_fit(declared, *form.given);
}

/// Adds the field to the size of the new row, and notes whether its length has changed.
void row_merge::count(const field& declared, const forms& form) {
  std::size_t size = 0;
  if (form.origin == source::kept)
    size = form.before.size();
  else if (form.origin == source::converted)
    size = encoded_decimal_bytes;
  else if (form.origin == source::given)
    size = encoded_bytes_of(*form.given);
  same_offsets_ = same_offsets_ && size == form.before.size();
  if (size == 0) return;
  ++present_;
  size_ += 4 + declared.name.size() + size;
}

/// Fills `forms_` with the old and the given value of each declared field. That takes one pass,
/// since declared, given and stored fields are all sorted by name. A given name that is not
/// declared never matches, so `next` stays at it until it is reported.
result<void, refusal> row_merge::gather(given_row input,
                                        const std::optional<shared_bytes>& before) {
  auto next = input.begin();
  row_view::cursor stored(before ? row_view(*before) : row_view());
  same_offsets_ = before.has_value();
  forms_.resize(table_.fields.size());
  for (std::size_t i = 0; i < table_.fields.size(); ++i) {
    const auto& declared = table_.fields[i];
    const std::string_view name = declared.name;
    auto& form = forms_[i];
    for (const auto* at = stored.at(); at != nullptr; at = stored.at()) {
      const bool is_match = at->name == name;
      if (!is_match && at->name > name) break;
      if (is_match)
        form.before = at->encoded;
      else
        same_offsets_ = false; // the field is no longer declared, so it is dropped
      stored.next();
      if (is_match) break;
    }
    const bool is_given = next != input.end() && next->name == name;
    if (is_given) {
      form.given = &next->content;
      ++next;
    }
    if (!is_given && !form.before.empty()) {
      form.origin = source::kept;
    } else if (auto taken = take_given(declared, form); !taken) {
      // An unknown field that sorts earlier is reported first.
      if (next != input.end() && next->name < name)
        return refuse(outcome::unknown_field, next->name);
      return taken;
    }
    count(declared, form);
  }
  // Stored fields that sort after the last declared one are dropped, too.
  if (stored.at() != nullptr) same_offsets_ = false;
  if (next != input.end()) return refuse(outcome::unknown_field, next->name);
  return {};
}

void row_merge::write_whole(std::uint8_t* to) {
  row_writer out(to);
  out.integer(present_);
  for (std::size_t i = 0; i < forms_.size(); ++i) {
    auto& form = forms_[i];
    const auto& declared = table_.fields[i];
    if (form.origin == source::none) continue;
    out.with_size(as_bytes(declared.name));
    const auto* const start = out.at();
    if (form.origin == source::kept)
      out.raw(form.before);
    else
      out.given(form, declared);
    form.after = {start, out.at()};
  }
  TALLYMESH_INVARIANT(out.at() == to + size_);
}

/// Only if each value has the same length as before, and therefore the same offset.
void row_merge::write_over(bytes_view before, std::uint8_t* to) {
  std::copy(before.begin(), before.end(), to);
  for (std::size_t i = 0; i < forms_.size(); ++i) {
    auto& form = forms_[i];
    if (form.origin == source::none) continue;
    auto* const at = to + (form.before.data() - before.data());
    form.after = {at, form.before.size()};
    if (form.origin != source::kept) row_writer(at).given(form, table_.fields[i]);
  }
}

result<void, refusal> row_merge::apply(given_row input,
                                       const std::optional<shared_bytes>& before) {
  replaces_ = before.has_value();
  TALLYMESH_CHECK(gather(input, before));
  after_ = shared_bytes::filled(size_, [&](std::uint8_t* to) {
    // A stored row can have a salt behind its fields. `size_` counts only the fields, so the
    // salt is not copied.
    if (same_offsets_)
      write_over(bytes_view(*before).first(size_), to);
    else
      write_whole(to);
  });
  if (table_.has_wide_index) TALLYMESH_CHECK(check_width());
  return {};
}

result<shared_bytes, refusal> merge(const table& table, const value_map& given,
                                    const std::optional<shared_bytes>& before) {
  const given_fields row(given);
  if (!in_order(row)) return refuse(outcome::malformed_arguments, table.name);
  row_merge merge(table);
  TALLYMESH_CHECK(merge.apply(row, before));
  return merge.take();
}

// --- keys

static constexpr std::uint8_t absent_mark = 0, present_mark = 1;
// A text ends with the byte 0, so that it sorts before all longer texts that begin with it.
// Inside a text, the bytes 0 and 1 are therefore escaped, in a way that keeps their order.
static constexpr std::uint8_t terminator = 0, escape = 1, escaped_terminator = 1,
                              escaped_escape = 2;

using key_buffer = boost::container::small_vector<std::uint8_t, 256>;

static void append(key_buffer& out, bytes_view raw) {
  out.insert(out.end(), raw.data(),
             raw.data() + raw.size()); // with pointers, Boost uses memmove
}

static bytes finished(const key_buffer& x) { return to_bytes({x.data(), x.size()}); }

static void put_ordered(key_buffer& out, std::int64_t number) {
  const auto shifted =
      static_cast<std::uint64_t>(number) ^ (std::uint64_t{1} << 63); // negative below positive
  std::uint8_t part[8];
  for (std::size_t i = 0; i < 8; ++i)
    part[i] = static_cast<std::uint8_t>(shifted >> 8 * (7 - i));
  append(out, part);
}

/// Whether any byte is below 2 and must be escaped. Checks eight at a time.
static bool has_escapable(bytes_view raw) {
  constexpr std::uint64_t ones = 0x0101'0101'0101'0101, highest = ones << 7;
  for (; raw.size() >= sizeof ones; raw = raw.subspan(sizeof ones)) {
    std::uint64_t eight = 0;
    std::memcpy(&eight, raw.data(), sizeof eight);
    // Subtracting 2 sets the highest bit of a byte that is 0 or 1. `~eight` leaves out the
    // bytes in which that bit was set already.
    if (((eight - 2 * ones) & ~eight & highest) != 0) return true;
  }
  return std::any_of(raw.begin(), raw.end(), [](std::uint8_t byte) { return byte <= escape; });
}

static void put_ordered(key_buffer& out, bytes_view raw) {
  if (!has_escapable(raw)) {
    append(out, raw);
    out.push_back(terminator);
    return;
  }
  for (const auto byte : raw) {
    if (byte > escape) {
      out.push_back(byte);
      continue;
    }
    out.push_back(escape);
    out.push_back(byte == terminator ? escaped_terminator : escaped_escape);
  }
  out.push_back(terminator);
}

/// Long decimals and floats are stored as texts, but must sort as numbers. While rows are
/// converted to a new version, such a field can still have a text that is no number. That is
/// encoded like any other text.
static void put_text(key_buffer& out, const field& field, std::string_view text) {
  const auto number = field.has_canonical_text() ? ordered_number(field, text) : std::nullopt;
  if (number)
    append(out, *number);
  else
    put_ordered(out, as_bytes(text));
}

static void put_value(key_buffer& out, const field& field, const given_value& input) {
  if (field.optional) out.push_back(input.is_null() ? absent_mark : present_mark);
  if (input.is_null()) {
    // A required value can be missing only while rows are converted to a new version.
    if (!field.optional) out.push_back(absent_mark);
    return;
  }
  if (const auto* flag = input.as<bool>())
    out.push_back(*flag ? 1 : 0);
  else if (const auto* number = input.as<std::int64_t>())
    put_ordered(out, *number);
  else if (const auto* exact = input.as<decimal>())
    put_ordered(out, exact->units);
  else if (const auto* text = input.as<std::string_view>())
    put_text(out, field, *text);
  else if (const auto* raw = input.as<bytes_view>())
    put_ordered(out, *raw);
  else
    TALLYMESH_INVARIANT(!"a list or map in a key");
}

bytes encode_key(const table& table, std::span<const field_number> fields,
                 std::span<const value> values) {
  TALLYMESH_INVARIANT(values.size() <= fields.size());
  key_buffer out;
  for (std::size_t i = 0; i < values.size(); ++i)
    put_value(out, table.fields[fields[i]], values[i]);
  return finished(out);
}

static result<void, refusal> put_converted(key_buffer& out, const field& field,
                                           const given_value& input) {
  if (input.is_null()) return refuse(outcome::missing_field, field.name);
  if (is_converted(field)) {
    TALLYMESH_TRY(const auto converted, converted_value(field, input));
    put_value(out, field, converted);
    return {};
  }
  TALLYMESH_CHECK(check_fit(field, input));
  put_value(out, field, input);
  return {};
}

/// `given(i)` returns the value of the i-th field of the key.
template <class F>
static result<bytes, refusal> make_key(const table& table, F given) {
  key_buffer key;
  for (std::size_t i = 0; i < table.key.size(); ++i) {
    TALLYMESH_CHECK(put_converted(key, table.fields[table.key[i]], given(i)));
  }
  if (key.size() > limits::max_row_key_bytes) return refuse(outcome::key_too_long, table.name);
  return finished(key);
}

result<bytes, refusal> key_of(const table& table, given_row row) {
  return make_key(table, [&](std::size_t i) {
    const auto* given = find_given(row, table.fields[table.key[i]].name);
    return given == nullptr ? given_value() : *given;
  });
}

result<bytes, refusal> key_of(const table& table, const value_map& row) {
  const given_fields given(row);
  if (!in_order(given)) return refuse(outcome::malformed_arguments, table.name);
  return key_of(table, given_row(given));
}

result<bytes, refusal> key_of(const table& table, std::span<const value> values) {
  if (values.size() != table.key.size()) return refuse(outcome::malformed_arguments, "key");
  return make_key(table, [&](std::size_t i) -> given_value { return values[i]; });
}

result<bytes, refusal> key_of(const table& table, std::initializer_list<given_value> values) {
  if (values.size() != table.key.size()) return refuse(outcome::malformed_arguments, "key");
  return make_key(table, [&](std::size_t i) { return values.begin()[i]; });
}

/// Like `put_value`, but from the row's encoding; empty if the field is missing.
static void put_encoded(key_buffer& out, const field& field, bytes_view encoded) {
  if (encoded.empty()) return put_value(out, field, given_value());
  if (field.optional) out.push_back(present_mark);
  switch (kind_of(encoded)) {
  case value_kind<bool>:
    out.push_back(flag_of(encoded) ? 1 : 0);
    return;
  case value_kind<std::int64_t>:
  case value_kind<decimal>:
    return put_ordered(out, integer_of(encoded));
  case value_kind<std::string>:
    return put_text(out, field, as_text(content_of(encoded)));
  case value_kind<bytes>:
    return put_ordered(out, content_of(encoded));
  default:
    TALLYMESH_INVARIANT(!"a list or map in a key");
  }
}

/// `encoded(number)` returns the row's encoded value of a field.
template <class F>
static short_bytes make_index_key(const table& table, std::span<const field_number> index,
                                  F encoded) {
  key_buffer key;
  for (const auto number : index)
    put_encoded(key, table.fields[number], encoded(number));
  return bytes_view(key.data(), key.size());
}

bytes index_key(const table& table, std::span<const field_number> index, const row_view& row) {
  return to_bytes(make_index_key(
      table, index, [&](field_number number) { return row.find(table.fields[number].name); }));
}

/// The maximum size of a field in a key. Escaping doubles the bytes 0 and 1. A text needs no
/// extra room for that, because `max_content_bytes` allows four bytes for each of its
/// characters.
static std::size_t widest_key_bytes(const field& field) {
  constexpr std::size_t mark_bytes = 1, terminator_bytes = 1;
  if (field.kind == field_kind::long_decimal) return mark_bytes + sizeof(int128);
  if (field.is_exact_number() || field.is_float() || field.kind == field_kind::boolean)
    return mark_bytes + sizeof(std::int64_t);
  const bool can_double = field.kind == field_kind::bytes || field.kind == field_kind::one_of;
  return mark_bytes + max_content_bytes(field) * (can_double ? 2 : 1) + terminator_bytes;
}

bool is_wide_index(const table& table, std::span<const field_number> index) {
  std::size_t size = 0;
  for (const auto number : index)
    size += widest_key_bytes(table.fields[number]);
  return size > limits::max_ordered_index_key_bytes;
}

/// Refuses a row whose index key is too long. An index orders longer keys only by their first
/// bytes. A range query would have to skip any number of such entries without charging gas.
result<void, refusal> row_merge::check_width() const {
  for (const auto& index : table_.indexes) {
    // Most keys are far below the limit, so we build one only if an estimate exceeds it. The
    // estimate doubles each byte, as escaping could, and adds the mark and the terminator. A
    // long decimal can be stored as a text of one digit, but always has its full width in a
    // key.
    constexpr std::size_t max_number_bytes = 1 + sizeof(int128);
    std::size_t max_bytes = 0;
    for (const auto number : index)
      max_bytes += std::max(2 * forms_[number].after.size() + 2, max_number_bytes);
    if (max_bytes <= limits::max_ordered_index_key_bytes) continue;
    const auto key =
        make_index_key(table_, index, [&](auto number) { return forms_[number].after; });
    if (key.size() > limits::max_ordered_index_key_bytes)
      return refuse(outcome::key_too_long, table_.fields[index.front()].name);
  }
  return {};
}

moved_entries row_merge::entries_moved(const bytes& row_key) const {
  moved_entries moved;
  for (std::size_t i = 0; i < table_.indexes.size(); ++i) {
    const auto& index = table_.indexes[i];
    const bool same = std::all_of(index.begin(), index.end(), [&](field_number number) {
      return order_of(forms_[number].before, forms_[number].after) == 0;
    });
    if (replaces_ && same) continue;
    const auto number = table_.slot(i);
    auto new_key = make_index_key(table_, index, [&](auto n) { return forms_[n].after; });
    if (replaces_) {
      auto old_key = make_index_key(table_, index, [&](auto n) { return forms_[n].before; });
      if (old_key == new_key) continue;
      moved.push_back({table_.full_name, number, std::move(old_key), row_key, /*add=*/false});
    }
    moved.push_back({table_.full_name, number, std::move(new_key), row_key, /*add=*/true});
  }
  return moved;
}

static std::optional<bytes> take_text(bytes_view& raw) {
  bytes text;
  for (std::size_t i = 0; i < raw.size(); ++i) {
    if (raw[i] == terminator) {
      raw = raw.subspan(i + 1);
      return text;
    }
    if (raw[i] != escape) {
      text.push_back(raw[i]);
      continue;
    }
    ++i;
    if (i == raw.size() || raw[i] < escaped_terminator || raw[i] > escaped_escape)
      return std::nullopt;
    text.push_back(raw[i] == escaped_terminator ? terminator : escape);
  }
  return std::nullopt;
}

static std::optional<std::int64_t> take_number(bytes_view& raw) {
  if (raw.size() < 8) return std::nullopt;
  std::uint64_t shifted = 0;
  for (int i = 0; i < 8; ++i)
    shifted = shifted << 8 | raw[static_cast<std::size_t>(i)];
  raw = raw.subspan(8);
  return static_cast<std::int64_t>(shifted ^ (std::uint64_t{1} << 63));
}

static std::optional<std::uint8_t> take_flag(bytes_view& raw) {
  if (raw.empty() || raw[0] > 1) return std::nullopt;
  const auto flag = raw[0];
  raw = raw.subspan(1);
  return flag;
}

static std::optional<value> take_key_value(const field& field, bytes_view& raw) {
  if (field.optional) {
    const auto mark = take_flag(raw);
    if (!mark) return std::nullopt;
    if (*mark == absent_mark) return value();
  }
  switch (field.kind) {
  case field_kind::boolean:
    if (const auto flag = take_flag(raw)) return value(*flag == 1);
    return std::nullopt;
  case field_kind::int64:
    if (const auto number = take_number(raw)) return value(*number);
    return std::nullopt;
  case field_kind::decimal:
    if (const auto units = take_number(raw)) return value(decimal{*units, field.scale});
    return std::nullopt;
  case field_kind::long_decimal:
  case field_kind::float32:
  case field_kind::float64:
    if (auto text = take_ordered_number(field, raw)) return value(std::move(*text));
    return std::nullopt;
  case field_kind::bytes:
    if (auto content = take_text(raw)) return value(std::move(*content));
    return std::nullopt;
  case field_kind::text:
  case field_kind::one_of:
  case field_kind::date:
  case field_kind::local_datetime:
  case field_kind::uuid:
  case field_kind::json:
  case field_kind::datetime:
    if (const auto content = take_text(raw); content && is_utf8(as_text(*content)))
      return value(std::string(as_text(*content)));
    return std::nullopt;
  case field_kind::list:
  case field_kind::record:
    break;
  }
  return std::nullopt;
}

result<value_list> decode_key(const table& table, std::span<const field_number> fields,
                              bytes_view raw) {
  value_list values;
  for (const auto number : fields) {
    auto taken = take_key_value(table.fields[number], raw);
    if (!taken)
      return make_error(errc::malformed, "these bytes are no key of " + table.full_name);
    values.push_back(std::move(*taken));
  }
  if (!raw.empty())
    return make_error(errc::malformed, "a key of " + table.full_name + " with bytes left over");
  return values;
}

value_map owners_in(const table& table, bytes_view key) {
  if (table.owner_fields == 0) return {};
  const auto values = decode_key(table, table.key, key);
  return values ? owners_in(table, *values) : value_map();
}

static std::string names_of(const table& table, std::span<const field_number> fields) {
  std::string text;
  for (const auto number : fields)
    text += (text.empty() ? "" : ", ") + table.fields[number].name;
  return text;
}

result<bytes> key_from_text(const table& table, std::span<const field_number> fields,
                            std::span<const std::string> texts) {
  if (texts.size() > fields.size())
    return make_error(errc::malformed, "too many values: give " + names_of(table, fields)
                                           + " of " + table.full_name);
  value_list values;
  for (std::size_t i = 0; i < texts.size(); ++i) {
    TALLYMESH_TRY(auto read, value_from_text(table.fields[fields[i]], texts[i]));
    values.push_back(std::move(read));
  }
  return encode_key(table, fields, values);
}

} // namespace tallymesh::contracts
