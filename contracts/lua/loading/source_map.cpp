#include "contracts/lua/loading/source_map.hpp"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

namespace tallymesh::contracts {

namespace {

constexpr std::size_t max_depth = 256;
constexpr std::size_t max_paths = 65'536, max_path_bytes = 512;

bool starts_name(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}
bool in_name(char c) { return starts_name(c) || (c >= '0' && c <= '9'); }

enum class kind { name, text, symbol, end };
struct token {
  kind type = kind::end;
  std::string_view text; ///< a string without its quotes
  std::size_t line = 0;
};

/// Splits Lua code into the tokens that matter here.
class lexer {
public:
  explicit lexer(std::string_view source) : left_(source) {}

  token next() {
    skip_whitespace();
    token token{kind::end, {}, line_};
    if (left_.empty()) return token;
    const char first = left_.front();
    if (starts_name(first)) {
      std::size_t size = 1;
      while (size < left_.size() && in_name(left_[size]))
        ++size;
      return {kind::name, take(size), token.line};
    }
    if (first == '"' || first == '\'') return {kind::text, quoted_text(), token.line};
    if (const auto level = long_bracket(0)) return {kind::text, long_text(*level), token.line};
    return {kind::symbol, take(1), token.line};
  }

private:
  std::string_view take(std::size_t size) {
    const auto taken = left_.substr(0, size);
    for (const char c : taken)
      if (c == '\n') ++line_;
    left_.remove_prefix(taken.size());
    return taken;
  }

  void skip_whitespace() {
    while (!left_.empty()) {
      const char c = left_.front();
      if (c == ' ' || c == '\t' || c == '\r' || c == '\n') {
        take(1);
      } else if (left_.starts_with("--")) {
        if (const auto level = long_bracket(2)) {
          take(2);
          long_text(*level);
        } else {
          take(std::min(left_.find('\n'), left_.size()));
        }
      } else {
        return;
      }
    }
  }

  std::string_view quoted_text() {
    const char quote = left_.front();
    std::size_t size = 1;
    while (size < left_.size() && left_[size] != quote && left_[size] != '\n')
      size += left_[size] == '\\' ? 2 : 1;
    // `size` is the position of the closing quote. An invalid file can end before it.
    const auto raw = take(std::min(size + 1, left_.size()));
    return raw.substr(1, std::min(size, raw.size()) - 1);
  }

  /// The number of `=` in a long bracket such as [==[ at `at`.
  std::optional<std::size_t> long_bracket(std::size_t at) const {
    if (at >= left_.size() || left_[at] != '[') return std::nullopt;
    std::size_t level = 0;
    while (at + 1 + level < left_.size() && left_[at + 1 + level] == '=')
      ++level;
    if (at + 1 + level >= left_.size() || left_[at + 1 + level] != '[') return std::nullopt;
    return level;
  }
  std::string_view long_text(std::size_t level) {
    take(level + 2);
    const auto end = left_.find("]" + std::string(level, '=') + "]");
    const auto inside = take(std::min(end, left_.size()));
    take(std::min(level + 2, left_.size()));
    return inside;
  }

  std::string_view left_;
  std::size_t line_ = 1;
};

/// A table constructor in the file.
struct frame {
  std::string path;
  std::size_t entries = 0; ///< entries without a name
  bool at_entry = true;    ///< the next token starts an entry
  int parentheses = 0;     ///< that are open; commas in them separate no entries
};

bool is_symbol(const token& candidate, std::string_view text) {
  return candidate.type == kind::symbol && candidate.text == text;
}

std::size_t hash_of_name(std::string_view name) { return std::hash<std::string_view>()(name); }

} // namespace

source_map::source_map(std::string_view source) {
  lexer lexer(source);
  std::vector<frame> open;
  bool returned = false;
  std::string pending; ///< the path of the entry whose value follows
  const auto note = [&](const std::string& path, std::size_t line) {
    if (lines_.size() < max_paths && path.size() <= max_path_bytes)
      lines_.try_emplace(path, line);
  };
  token now = lexer.next();
  while (now.type != kind::end) {
    const token after = lexer.next();
    const bool opens = is_symbol(now, "{");
    if (open.empty()) {
      // Only the table after the last `return` has declarations.
      if (now.type == kind::name && now.text == "return") returned = true;
      if (opens && returned) {
        returned = false;
        lines_.clear();
        open.push_back({});
        note("", now.line);
      }
      now = after;
      continue;
    }
    auto& here = open.back();
    const auto inside = here.path.empty() ? std::string() : here.path + ".";
    if (here.at_entry && now.type == kind::name && is_symbol(after, "=")) {
      pending = inside + std::string(now.text);
      note(pending, now.line);
      here.at_entry = false;
    } else if (here.at_entry && is_symbol(now, "[") && after.type == kind::text) {
      pending = inside + std::string(after.text);
      note(pending, now.line);
      here.at_entry = false;
    } else if (is_symbol(now, "}")) {
      open.pop_back();
    } else if (is_symbol(now, ",") || is_symbol(now, ";")) {
      here.at_entry = here.parentheses <= 0;
    } else {
      if (is_symbol(now, "(")) ++here.parentheses;
      if (is_symbol(now, ")")) --here.parentheses;
      if (here.at_entry) {
        ++here.entries;
        pending = here.path + "[" + std::to_string(here.entries) + "]";
        note(pending, now.line);
        here.at_entry = false;
      }
      if (opens) {
        if (open.size() == max_depth) return;
        // The path is copied for each token in the table. If it is too long to be noted, so are
        // all below it, and we keep only enough of it to see that.
        open.push_back({pending.substr(0, max_path_bytes + 1)});
      }
    }
    now = after;
  }
}

std::size_t source_map::line_of(std::string_view path) const {
  for (;;) {
    if (const auto found = lines_.find(path); found != lines_.end()) return found->second;
    if (path.empty()) return 0;
    const auto cut = path.find_last_of(".[");
    path = cut == path.npos ? std::string_view() : path.substr(0, cut);
  }
}

written_order::written_order(std::string_view source) {
  struct open_table {
    std::string_view name;
    constructor content;
    std::size_t hash = 0;
  };
  std::vector<open_table> open;
  lexer lexer(source);
  token before, now = lexer.next();
  std::string_view last_name;
  while (now.type != kind::end) {
    const token after = lexer.next();
    const bool starts_entry =
        is_symbol(before, "{") || is_symbol(before, ",") || is_symbol(before, ";");
    const bool is_plain = now.type == kind::name && is_symbol(after, "=");
    if (is_symbol(now, "{")) {
      open.push_back({last_name, {open.empty() ? "" : open.back().name, {}}});
    } else if (!open.empty() && is_symbol(now, "}")) {
      if (auto& ended = open.back(); !ended.content.names.empty())
        by_names_.emplace(ended.hash, std::move(ended.content));
      open.pop_back();
    } else if (!open.empty() && starts_entry
               && (is_plain || (is_symbol(now, "[") && after.type == kind::text))) {
      last_name = is_plain ? now.text : after.text;
      open.back().content.names.push_back(last_name);
      open.back().hash += hash_of_name(last_name);
    }
    before = now;
    now = after;
  }
}

void written_order::apply(std::vector<field>& fields, std::string_view owner) const {
  constexpr int max_candidates = 256;
  std::size_t hash = 0;
  for (const auto& each : fields)
    hash += hash_of_name(each.name);
  // Several tables can have the same names in different orders. We take the first one in the
  // file, unless a later one is within `owner`. The limit keeps the time linear if there are
  // very many.
  const constructor* found = nullptr;
  auto each = by_names_.lower_bound(hash);
  for (int i = 0; i < max_candidates && each != by_names_.end() && each->first == hash;
       ++i, ++each)
    if (found == nullptr || (found->owner != owner && each->second.owner == owner))
      found = &each->second;
  if (found != nullptr && found->names.size() == fields.size())
    for (std::size_t i = 0; i < fields.size(); ++i)
      if (const auto* named = find_field(fields, found->names[i]))
        fields[named - fields.data()].place = static_cast<std::uint16_t>(i);
  for (auto& field : fields)
    if (field.is_nested()) apply(field.members, owner);
}

} // namespace tallymesh::contracts
