#include "configs/document.hpp"

#include "messages/base/bytes.hpp"
#include "messages/base/file_descriptor.hpp"
#include "messages/base/limits.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <fcntl.h>
#include <sys/stat.h>
#include <toml++/toml.h>
#include <unistd.h>

namespace tallymesh::configs {

namespace {

toml_value convert(const toml::node& node);

toml_table convert_table(const toml::table& table) {
  toml_table out;
  for (const auto& [key, each] : table)
    out.push_back({std::string(key.str()), convert(each)});
  return out;
}

toml_value convert(const toml::node& node) {
  toml_value out;
  out.line = node.source().begin.line;
  if (const auto* boolean = node.as_boolean())
    out.data = boolean->get();
  else if (const auto* number = node.as_integer())
    out.data = number->get();
  else if (const auto* text = node.as_string())
    out.data = text->get();
  else if (const auto* table = node.as_table())
    out.data = convert_table(*table);
  else if (const auto* array = node.as_array()) {
    toml_array list;
    for (const auto& each : *array)
      list.push_back(convert(each));
    // toml++ gives the array of [[key]] no line, only its elements.
    if (out.line == 0 && !list.empty()) out.line = list.front().line;
    out.data = std::move(list);
  } else
    out.data = toml_other{node.is_floating_point() ? "a float" : "a date or time"};
  return out;
}

std::string one_line(std::string_view text) {
  std::string out;
  for (const char c : text.substr(0, 200))
    out.push_back(c >= 0 && c < ' ' ? ' ' : c);
  return out;
}

std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> row(b.size() + 1);
  for (std::size_t j = 0; j <= b.size(); ++j)
    row[j] = j;
  for (std::size_t i = 1; i <= a.size(); ++i) {
    std::size_t diagonal = row[0];
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const auto above = row[j];
      row[j] =
          std::min({above + 1, row[j - 1] + 1, diagonal + (a[i - 1] == b[j - 1] ? 0u : 1u)});
      diagonal = above;
    }
  }
  return row[b.size()];
}

std::string unknown_key(std::string_view key, std::initializer_list<std::string_view> known) {
  if (const auto meant = nearest(key, {known.begin(), known.size()}); !meant.empty())
    return "unknown key, did you mean " + in_quotes(meant) + "?";
  std::string all;
  for (const auto each : known)
    (all += all.empty() ? "" : ", ") += each;
  return "unknown key, expected one of: " + all;
}

/// The first line nested deeper than `max_config_depth`. toml++ recurses for each level and
/// each part of a dotted key without a limit, which would overflow the stack. So we count both
/// before toml++ gets the text. Comments and strings are skipped, because brackets and dots
/// mean nothing there.
std::optional<std::size_t> line_nested_too_deeply(std::string_view text) {
  std::size_t open = 0, parts = 1;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '#') {
      // Stop before the line end, so that the next round sees it and resets `parts`.
      i = std::min(text.find('\n', i), text.size()) - 1;
    } else if (c == '"' || c == '\'') {
      // `fence` is the one quote or the three quotes that open and close this string.
      const std::string fence(text.substr(i).starts_with(std::string(3, c)) ? 3 : 1, c);
      for (i += fence.size(); i < text.size() && !text.substr(i).starts_with(fence); ++i) {
        if (text[i] == '\n' && fence.size() == 1) break; // not closed: toml++ reports it
        if (text[i] == '\\' && c == '"') ++i;
      }
      i += fence.size() - 1;
      while (fence.size() == 3 && i + 1 < text.size() && text[i + 1] == c)
        ++i; // a multi-line string can end with additional quotes
    } else if (c == '.') {
      ++parts;
    } else if (std::string_view("[{]}=,\n").find(c) != std::string_view::npos) {
      parts = 1;
      if (c == '[' || c == '{') ++open;
      if ((c == ']' || c == '}') && open > 0) --open;
    }
    if (open > max_config_depth || parts > max_config_depth)
      return 1 + std::count(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(i), '\n');
  }
  return std::nullopt;
}

std::string describe(const toml_value& node) {
  if (const auto* flag = std::get_if<bool>(&node.data)) return *flag ? "true" : "false";
  if (const auto* number = std::get_if<std::int64_t>(&node.data))
    return std::to_string(*number);
  if (const auto* text = std::get_if<std::string>(&node.data)) return in_quotes(*text);
  if (std::holds_alternative<toml_array>(node.data)) return "a list";
  if (std::holds_alternative<toml_table>(node.data)) return "a table";
  return std::string(std::get<toml_other>(node.data).type);
}

} // namespace

std::string_view nearest(std::string_view word, std::span<const std::string_view> known) {
  std::string_view found;
  std::size_t min_distance = SIZE_MAX;
  for (const auto each : known)
    if (const auto distance = edit_distance(word.substr(0, 64), each);
        distance < min_distance) {
      min_distance = distance;
      found = each;
    }
  // A word is similar if it needs at most two edits, or for a long entry a third of its length.
  return min_distance <= std::max<std::size_t>(2, found.size() / 3) ? found
                                                                    : std::string_view();
}

result<std::string> read_bounded(const std::filesystem::path& file, std::size_t max_bytes) {
  // Without O_NONBLOCK, opening a FIFO would block until it has a writer.
  const file_descriptor input{::open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
  if (!input)
    return make_error(errno == ENOENT ? errc::not_found : errc::bad_config,
                      file.string() + ": cannot be read: " + std::strerror(errno));
  struct stat info {};
  if (::fstat(input.get(), &info) != 0 || !S_ISREG(info.st_mode))
    return make_error(errc::bad_config, file.string() + ": is not a regular file");
  const auto too_large =
      make_error(errc::too_large,
                 file.string() + ": is larger than " + std::to_string(max_bytes) + " bytes");
  if (static_cast<std::uint64_t>(info.st_size) > max_bytes) return too_large;
  // The extra byte leaves room for the read that finds the end of the file.
  std::string text(static_cast<std::size_t>(info.st_size) + 1, '\0');
  std::size_t used = 0;
  while (used < text.size()) {
    const auto got = ::read(input.get(), text.data() + used, text.size() - used);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0)
      return make_error(errc::bad_config,
                        file.string() + ": cannot be read: " + std::strerror(errno));
    if (got == 0) break;
    used += static_cast<std::size_t>(got);
    if (used > max_bytes) return too_large;
    // The file may have grown since fstat: read until the end.
    if (used == text.size()) text.resize(text.size() + 4096);
  }
  text.resize(used);
  return text;
}

result<std::string> read_file(const std::filesystem::path& file) { return read_bounded(file); }

result<void> replace_file(const std::filesystem::path& file, std::string_view text) {
  const auto temporary = file.string() + ".new";
  struct stat before {};
  const bool exists = ::stat(file.c_str(), &before) == 0;
  ::unlink(temporary.c_str()); // it could be a link to another file
  const file_descriptor output{
      ::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  const auto keep_owner_and_mode = [&] {
    return ::fchown(output.get(), before.st_uid, before.st_gid) == 0
           && ::fchmod(output.get(), before.st_mode & 0777) == 0;
  };
  const bool written = output && (!exists || keep_owner_and_mode())
                       && ::write(output.get(), text.data(), text.size()) == std::ssize(text)
                       && ::fsync(output.get()) == 0;
  const file_descriptor directory{::open(std::filesystem::absolute(file).parent_path().c_str(),
                                         O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (written && directory && ::rename(temporary.c_str(), file.c_str()) == 0
      && ::fsync(directory.get()) == 0)
    return {};
  return make_error(errc::storage,
                    "cannot write " + file.string() + ": " + std::strerror(errno));
}

result<toml_table> parse_toml(std::string_view text, const std::string& file) {
  if (text.size() > max_config_bytes)
    return make_error(errc::too_large,
                      file + ": is larger than " + std::to_string(max_config_bytes) + " bytes");
  if (!is_utf8(text)) return make_error(errc::bad_config, file + ": is not UTF-8 text");
  if (const auto line = line_nested_too_deeply(text))
    return make_error(errc::bad_config, file + ":" + std::to_string(*line)
                                            + ": is nested too deeply, expected at most "
                                            + std::to_string(max_config_depth)
                                            + " levels and parts of a key");
  try {
    return convert_table(toml::parse(text));
  } catch (const toml::parse_error& failure) {
    return make_error(errc::bad_config, file + ":" + std::to_string(failure.source().begin.line)
                                            + ": " + one_line(failure.description()));
  } catch (const std::exception& failure) {
    return make_error(errc::bad_config, file + ": " + one_line(failure.what()));
  }
}

std::string in_quotes(std::string_view text) {
  constexpr std::size_t max_bytes = 80;
  std::string out = "\"" + one_line(text.substr(0, max_bytes));
  if (text.size() > max_bytes) {
    // Do not split a UTF-8 character.
    while (!is_utf8(std::string_view(out).substr(1)))
      out.pop_back();
    out += "...";
  }
  return out + "\"";
}

std::string endpoint::to_text() const {
  const auto name = host.find(':') == std::string::npos ? host : "[" + host + "]";
  return name + ":" + std::to_string(port);
}

bool endpoint::is_loopback() const {
  const bool digits = host.find_first_not_of("0123456789.") == std::string::npos;
  return host == "localhost" || host == "::1" || (digits && host.starts_with("127."));
}

std::optional<endpoint> endpoint::from_text(std::string_view text) {
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos || text.size() > 300) return std::nullopt;
  auto host = text.substr(0, colon);
  const auto digits = text.substr(colon + 1);
  std::uint16_t port = 0;
  const auto [end, failed] =
      std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (failed != std::errc{} || end != digits.data() + digits.size() || port == 0)
    return std::nullopt;
  constexpr std::string_view letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  const bool bracketed = host.size() > 2 && host.front() == '[' && host.back() == ']';
  if (bracketed) host = host.substr(1, host.size() - 2);
  const auto allowed = bracketed ? std::string("0123456789abcdefABCDEF:.")
                                 : std::string(letters) + "0123456789.-";
  if (host.empty() || host.find_first_not_of(allowed) != std::string_view::npos)
    return std::nullopt;
  if (bracketed && host.find(':') == std::string_view::npos) return std::nullopt;
  return endpoint{std::string(host), port};
}

void reading::fail(std::size_t line, std::string_view key, std::string_view message) {
  if (failure) return;
  failure =
      make_error(errc::bad_config, file + ":" + std::to_string(std::max<std::size_t>(line, 1))
                                       + ": " + one_line(key) + ": " + std::string(message));
}

section::section(reading& state, const toml_table& table, std::string prefix, std::size_t line,
                 std::initializer_list<std::string_view> known)
    : state_(&state), table_(&table), prefix_(std::move(prefix)), line_(line) {
  // Of several unknown keys, we report the one that comes first in the file.
  const toml_entry* first = nullptr;
  for (const auto& each : table)
    if (std::find(known.begin(), known.end(), each.key) == known.end()
        && (first == nullptr || each.held.line < first->held.line))
      first = &each;
  if (first != nullptr)
    state.fail(first->held.line, full(first->key), unknown_key(first->key, known));
}

std::string section::full(std::string_view key) const {
  return prefix_.empty() ? std::string(key) : prefix_ + "." + std::string(key);
}

const toml_value* section::find(std::string_view key) const {
  for (const auto& [name, each] : *table_)
    if (name == key) {
      state_->lines[full(key)] = each.line;
      return &each;
    }
  return nullptr;
}

const toml_value* section::find(std::string_view key, presence need,
                                std::string_view expected) const {
  const auto* found = find(key);
  if (found == nullptr && need == presence::required)
    state_->fail(line_, full(key), "is missing, expected " + std::string(expected));
  return found;
}

void section::fail(std::string_view key, std::string_view message) const {
  const auto* found = find(key);
  state_->fail(found != nullptr ? found->line : line_, full(key), message);
}

void section::text(std::string_view key, std::string& out, presence need,
                   std::size_t max_bytes) {
  const auto expected = "text of 1 to " + std::to_string(max_bytes) + " bytes";
  const auto* found = find(key, need, expected);
  if (found == nullptr) return;
  const auto* read = std::get_if<std::string>(&found->data);
  const bool plain = read != nullptr && std::none_of(read->begin(), read->end(), [](char c) {
                       return c >= 0 && c < ' ';
                     });
  if (!plain || read->empty() || read->size() > max_bytes)
    return fail(key, "is " + describe(*found) + ", expected " + expected);
  out = *read;
}

void section::flag(std::string_view key, bool& out) {
  const auto* found = find(key);
  if (found == nullptr) return;
  const auto* read = std::get_if<bool>(&found->data);
  if (read == nullptr) return fail(key, "is " + describe(*found) + ", expected true or false");
  out = *read;
}

void section::name(std::string_view key, std::string& out, bool underscores) {
  std::string read;
  text(key, read, presence::required, limits::max_name_bytes);
  if (state_->failure) return;
  if (!is_name(read, underscores))
    return fail(key, "is " + in_quotes(read)
                         + ", expected a name: a lower-case letter, then letters, digits"
                         + (underscores ? ", - and _" : " and -"));
  out = std::move(read);
}

void section::address(std::string_view key, endpoint& out, presence need) {
  std::string read;
  text(key, read, need, 300);
  if (read.empty() || state_->failure) return;
  auto parsed = endpoint::from_text(read);
  if (!parsed)
    return fail(key,
                "is " + in_quotes(read) + ", expected \"host:port\" with a port of 1 to 65535");
  out = std::move(*parsed);
}

void section::path(std::string_view key, std::filesystem::path& out, presence need) {
  std::string read;
  text(key, read, need, 4096);
  if (read.empty() || state_->failure) return;
  out = (std::filesystem::path(state_->file).parent_path() / read).lexically_normal();
}

void section::texts(std::string_view key, std::vector<std::string>& out,
                    std::size_t max_count) {
  const auto* found = find(key);
  if (found == nullptr) return;
  const auto* list = std::get_if<toml_array>(&found->data);
  const auto refuse = [&] {
    fail(key, "is " + describe(*found) + ", expected a list of at most "
                  + std::to_string(max_count) + " texts, such as [\"a\", \"b\"]");
  };
  if (list == nullptr || list->size() > max_count) return refuse();
  for (const auto& each : *list) {
    const auto* read = std::get_if<std::string>(&each.data);
    if (read == nullptr) return refuse();
    out.push_back(*read);
  }
}

std::optional<std::int64_t> section::integer(std::string_view key, std::int64_t min,
                                             std::int64_t max) const {
  const auto* found = find(key);
  if (found == nullptr) return std::nullopt;
  const auto* read = std::get_if<std::int64_t>(&found->data);
  if (read == nullptr || *read < min || *read > max) {
    fail(key, "is " + describe(*found) + ", expected a whole number from " + std::to_string(min)
                  + " to " + std::to_string(max));
    return std::nullopt;
  }
  return *read;
}

std::optional<std::size_t> section::one_of(std::string_view key, presence need,
                                           const std::vector<std::string_view>& names) const {
  std::string expected = "one of:";
  for (const auto each : names)
    (expected += expected.back() == ':' ? " " : ", ") += in_quotes(each);
  const auto* found = find(key, need, expected);
  if (found == nullptr) return std::nullopt;
  if (const auto* read = std::get_if<std::string>(&found->data))
    for (std::size_t i = 0; i < names.size(); ++i)
      if (names[i] == *read) return i;
  fail(key, "is " + describe(*found) + ", expected " + expected);
  return std::nullopt;
}

section section::table(std::string_view key,
                       std::initializer_list<std::string_view> known) const {
  static const toml_table nothing;
  const auto* found = find(key);
  if (found == nullptr) return {*state_, nothing, full(key), line_, known};
  if (const auto* read = std::get_if<toml_table>(&found->data))
    return {*state_, *read, full(key), found->line, known};
  fail(key, "is " + describe(*found) + ", expected a table [" + full(key) + "]");
  return {*state_, nothing, full(key), found->line, known};
}

std::vector<section> section::tables(std::string_view key, std::size_t max_count,
                                     std::initializer_list<std::string_view> known) const {
  std::vector<section> out;
  const auto* found = find(key);
  if (found == nullptr) return out;
  const auto* list = std::get_if<toml_array>(&found->data);
  const auto expected =
      "expected tables [[" + full(key) + "]], at most " + std::to_string(max_count);
  if (list == nullptr || list->size() > max_count) {
    fail(key, "is "
                  + (list == nullptr ? describe(*found)
                                     : "a list of " + std::to_string(list->size()))
                  + ", " + expected);
    return out;
  }
  for (std::size_t i = 0; i < list->size(); ++i) {
    const auto& each = (*list)[i];
    if (const auto* read = std::get_if<toml_table>(&each.data)) {
      out.emplace_back(*state_, *read, full(key) + "[" + std::to_string(i) + "]", each.line,
                       known);
      continue;
    }
    state_->fail(each.line, full(key), "holds " + describe(each) + ", " + expected);
    return out;
  }
  return out;
}

} // namespace tallymesh::configs
