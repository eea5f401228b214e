// A TOML file as a tree with the line of each value, and a reader that reports the first
// error in one line: "FILE:LINE: key: problem, expected value". Only document.cpp includes
// toml++. Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace tallymesh::configs {

struct toml_value;
using toml_array = std::vector<toml_value>;
struct toml_entry;
using toml_table = std::vector<toml_entry>;
/// A value of a type that configs do not use. `type` names it for errors, such as "a float".
struct toml_other {
  std::string_view type;
};
struct toml_value {
  std::size_t line = 0;
  std::variant<bool, std::int64_t, std::string, toml_array, toml_table, toml_other> data;
};

struct toml_entry {
  std::string key;
  toml_value held;
};

constexpr std::size_t max_config_bytes = 1024 * 1024;
/// Nesting of arrays and tables, and parts of a dotted key.
constexpr std::size_t max_config_depth = 16;

/// Reads a regular file of at most `max_bytes`. Errors: not_found, bad_config,
/// too_large.
result<std::string> read_bounded(const std::filesystem::path& file,
                                 std::size_t max_bytes = max_config_bytes);

/// Reads a file that a config refers to. Tests replace it.
using file_source = std::function<result<std::string>(const std::filesystem::path&)>;
result<std::string> read_file(const std::filesystem::path& file);

/// Writes a file so that a crash leaves the old content or the new one. Keeps its owner and
/// mode; a new file can be read only by its owner. Errors: storage.
result<void> replace_file(const std::filesystem::path& file, std::string_view text);

/// Errors: too_large; bad_config, with the file and, if it is known, the line.
result<toml_table> parse_toml(std::string_view text, const std::string& file);

/// The entry of `known` most similar to `word`, for "did you mean"; empty if none is similar.
std::string_view nearest(std::string_view word, std::span<const std::string_view> known);

/// `text` in quotes, on one line, shortened if it is long.
std::string in_quotes(std::string_view text);

/// "host:port", with an IPv6 address in brackets.
struct endpoint {
  std::string host;
  std::uint16_t port = 0;

  std::string to_text() const;
  /// True for 127.0.0.0/8, ::1 and localhost.
  bool is_loopback() const;
  static std::optional<endpoint> from_text(std::string_view text);
  bool operator==(const endpoint&) const = default;
};

enum class presence { required, optional };

/// The state of reading one file, which all its sections share. It keeps only the first
/// failure. So a parser can read key after key without checking each, and test `failure` at the
/// end, or before it uses a value.
struct reading {
  std::string file;
  std::optional<error> failure;
  std::map<std::string, std::size_t> lines{}; ///< line of each key that was found

  void fail(std::size_t line, std::string_view key, std::string_view message);
};

/// One table of the file. If an optional key is absent, reads leave `out` unchanged.
class section {
public:
  /// Fails if the table has a key that is not in `known`.
  section(reading& state, const toml_table& table, std::string prefix, std::size_t line,
          std::initializer_list<std::string_view> known);

  bool has(std::string_view key) const { return find(key) != nullptr; }
  void text(std::string_view key, std::string& out, presence need, std::size_t max_bytes = 256);
  /// A list of texts.
  void texts(std::string_view key, std::vector<std::string>& out, std::size_t max_count);
  void flag(std::string_view key, bool& out);
  void name(std::string_view key, std::string& out, bool underscores = false);
  void address(std::string_view key, endpoint& out, presence need);
  /// Relative paths start from the folder of the config file.
  void path(std::string_view key, std::filesystem::path& out, presence need);
  template <class T>
  void number(std::string_view key, T& out, std::int64_t min, std::int64_t max) {
    if (const auto read = integer(key, min, max)) out = static_cast<T>(*read);
  }
  template <class E>
  void choice(std::string_view key, E& out, presence need,
              const std::vector<std::pair<std::string_view, E>>& choices) {
    std::vector<std::string_view> names;
    for (const auto& each : choices)
      names.push_back(each.first);
    if (const auto index = one_of(key, need, names)) out = choices[*index].second;
  }
  /// The sub-table, an empty one if it is absent.
  section table(std::string_view key, std::initializer_list<std::string_view> known) const;
  /// An array of tables, [[key]].
  std::vector<section> tables(std::string_view key, std::size_t max_count,
                              std::initializer_list<std::string_view> known) const;

  void fail(std::string_view key, std::string_view message) const;
  reading& state() const { return *state_; }
  /// For values of other forms; null if there is none.
  const toml_value* find(std::string_view key) const;

private:
  const toml_value* find(std::string_view key, presence need, std::string_view expected) const;
  std::string full(std::string_view key) const;
  std::optional<std::int64_t> integer(std::string_view key, std::int64_t min,
                                      std::int64_t max) const;
  std::optional<std::size_t> one_of(std::string_view key, presence need,
                                    const std::vector<std::string_view>& names) const;

  reading* state_;
  const toml_table* table_;
  std::string prefix_;
  std::size_t line_;
};

} // namespace tallymesh::configs
