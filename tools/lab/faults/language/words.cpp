#include "tools/lab/faults/language/words.hpp"

#include "messages/base/bytes.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

namespace tallymesh::faults {

namespace {

bool is_space(char character) {
  return character == ' ' || character == '\t' || character == '\r';
}
bool is_mark(char character) {
  return character == '{' || character == '}' || character == '|' || character == ',';
}

/// Reads a decimal number in millionths and removes it from the start of `text`.
std::optional<std::int64_t> take_decimal(std::string_view& text) {
  std::int64_t whole = 0, part = 0, scale = 1'000'000;
  std::size_t digits = 0, at = 0;
  for (; at < text.size() && text[at] >= '0' && text[at] <= '9'; ++at, ++digits) {
    if (digits == 9) return std::nullopt; // more than any limit
    whole = whole * 10 + (text[at] - '0');
  }
  if (digits == 0) return std::nullopt;
  if (at + 1 < text.size() && text[at] == '.' && text[at + 1] >= '0' && text[at + 1] <= '9')
    for (++at; at < text.size() && text[at] >= '0' && text[at] <= '9' && scale > 1; ++at) {
      scale /= 10;
      part += (text[at] - '0') * scale;
    }
  text.remove_prefix(at);
  return whole * 1'000'000 + part;
}

std::optional<duration> to_duration(std::string_view text) {
  const auto value = take_decimal(text);
  if (!value) return std::nullopt;
  std::int64_t us = 0;
  if (text == "us") us = 1;
  if (text == "ms") us = 1'000;
  if (text == "s") us = 1'000'000;
  if (text == "min") us = 60'000'000;
  if (text == "h") us = 3'600'000'000;
  if (us == 0) return std::nullopt;
  // Whole units and fractions separately, because an hour times the value would overflow.
  const auto whole = *value / 1'000'000, part = *value % 1'000'000;
  if (whole > script_limits::max_duration.count() / us) return std::nullopt;
  const duration sum(whole * us + part * us / 1'000'000);
  return sum <= script_limits::max_duration ? std::optional(sum) : std::nullopt;
}

std::optional<std::uint64_t> to_size(std::string_view text, std::uint64_t max) {
  const auto value = take_decimal(text);
  if (!value) return std::nullopt;
  std::uint64_t unit = 0;
  if (text == "B") unit = 1;
  if (text == "KiB") unit = 1024;
  if (text == "MiB") unit = 1024 * 1024;
  if (text == "kB") unit = 1000;
  if (text == "MB") unit = 1'000'000;
  if (unit == 0) return std::nullopt;
  const auto whole = static_cast<std::uint64_t>(*value / 1'000'000);
  const auto part = static_cast<std::uint64_t>(*value % 1'000'000);
  if (whole > max / unit) return std::nullopt;
  const auto bytes = whole * unit + part * unit / 1'000'000;
  return bytes <= max ? std::optional(bytes) : std::nullopt;
}

/// The edit distance (Levenshtein).
std::size_t distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> row(b.size() + 1);
  for (std::size_t j = 0; j <= b.size(); ++j)
    row[j] = j;
  for (std::size_t i = 1; i <= a.size(); ++i) {
    auto diagonal = std::exchange(row[0], i);
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const auto changed = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = std::exchange(row[j], std::min({changed, row[j] + 1, row[j - 1] + 1}));
    }
  }
  return row.back();
}

std::string quote(std::string_view word) {
  std::string text = "'";
  for (const auto each : word.substr(0, 40)) // no control characters in the terminal
    text += each >= ' ' && each < 0x7F ? each : '?';
  return text + (word.size() > 40 ? "...'" : "'");
}

} // namespace

std::string nearest(std::string_view wrong, const std::vector<std::string_view>& known) {
  std::string_view best;
  std::size_t min_changes = 3; // at most two changes
  // Any short word can be made from any other by replacing all its letters, so a suggestion
  // needs fewer changes than it has letters.
  for (const auto each : known)
    if (const auto changes = distance(wrong.substr(0, 40), each);
        changes < min_changes && changes < each.size()) {
      min_changes = changes;
      best = each;
    }
  return std::string(best);
}

words::words(std::string_view line, const script& so_far)
    : text_(line), nodes_(so_far.nodes), parties_(so_far.parties) {
  split();
}

void words::split() {
  const auto whole = text_;
  std::size_t at = 0, end = 0;
  while (at < whole.size() && whole[at] != '#') {
    if (is_space(whole[at])) {
      ++at;
      continue;
    }
    const auto first = at;
    if (whole[at] == '"') {
      const auto close = whole.find('"', at + 1);
      if (close == std::string_view::npos) {
        fail(at + 1, "this text does not end: write the closing \" on the same line");
        break;
      }
      items_.push_back({.text = whole.substr(at + 1, close - at - 1),
                        .column = first + 1,
                        .is_quoted = true});
      at = close + 1;
    } else if (is_mark(whole[at])) {
      items_.push_back({.text = whole.substr(at, 1), .column = first + 1, .is_quoted = false});
      ++at;
    } else {
      while (at < whole.size() && !is_space(whole[at]) && !is_mark(whole[at])
             && whole[at] != '#' && whole[at] != '"')
        ++at;
      items_.push_back(
          {.text = whole.substr(first, at - first), .column = first + 1, .is_quoted = false});
    }
    end = at;
  }
  const auto begin = items_.empty() ? 0 : items_.front().column - 1;
  text_ = whole.substr(begin, end > begin ? end - begin : 0);
}

void words::fail(std::size_t column, std::string text) {
  if (failed()) return;
  column_ = column;
  problem_ = std::move(text);
}

void words::fail_here(std::string text) {
  fail(next_ == 0 ? 1 : items_[next_ - 1].column, std::move(text));
}

void words::fail_next(std::string text) {
  if (at_end())
    fail(items_.empty() ? 1 : items_.back().column + items_.back().text.size(),
         std::move(text));
  else
    fail(items_[next_].column, std::move(text));
}

std::string words::found() const {
  return at_end() ? "the line ends here" : "found " + quote(items_[next_].text);
}

bool words::next_is(std::string_view word) const {
  return !failed() && !at_end() && !items_[next_].is_quoted && items_[next_].text == word;
}

bool words::take(std::string_view word) {
  if (!next_is(word)) return false;
  ++next_;
  return true;
}

void words::expect(std::string_view word, std::string_view instead) {
  if (!take(word)) fail_next(found() + ": write " + std::string(instead));
}

void words::expect_end(std::string_view what_may_follow) {
  if (!at_end())
    fail_next(found() + " where the line should end"
              + (what_may_follow.empty() ? "" : ": " + std::string(what_may_follow)));
}

std::size_t words::one_of(std::string_view description,
                          const std::vector<std::string_view>& known) {
  if (!at_end() && !items_[next_].is_quoted)
    if (const auto at = std::find(known.begin(), known.end(), items_[next_].text);
        at != known.end()) {
      ++next_;
      return static_cast<std::size_t>(at - known.begin());
    }
  const auto meant = at_end() ? std::string() : nearest(items_[next_].text, known);
  std::string text = found() + ": write ";
  if (!meant.empty())
    text += quote(meant);
  else {
    text += std::string(description) + ", one of";
    for (const auto each : known)
      text += ' ' + std::string(each);
  }
  fail_next(std::move(text));
  return 0;
}

std::string words::quoted(std::string_view example) {
  if (failed() || at_end() || !items_[next_].is_quoted) {
    fail_next(found() + ": write a text in quotes, such as " + std::string(example));
    return {};
  }
  return std::string(items_[next_++].text);
}

std::string words::word(std::string_view example) {
  if (failed() || at_end() || items_[next_].is_quoted || is_mark(items_[next_].text[0])) {
    fail_next(found() + ": write a word, such as " + std::string(example));
    return {};
  }
  return std::string(items_[next_++].text);
}

std::uint64_t words::number(std::string_view example, std::uint64_t min, std::uint64_t max) {
  std::uint64_t parsed = 0;
  if (!failed() && !at_end()) {
    const auto text = items_[next_].text;
    const auto [end, code] = std::from_chars(text.data(), text.data() + text.size(), parsed);
    if (code == std::errc() && end == text.data() + text.size() && parsed >= min
        && parsed <= max) {
      ++next_;
      return parsed;
    }
  }
  fail_next(found() + ": write a whole number from " + std::to_string(min) + " to "
            + std::to_string(max) + ", such as " + std::string(example));
  return min;
}

duration words::time(std::string_view example) {
  if (!failed() && !at_end())
    if (const auto parsed = to_duration(items_[next_].text)) {
      ++next_;
      return *parsed;
    }
  fail_next(found() + ": write a time with its unit (us, ms, s, min, h; 24 h at most), such as "
            + std::string(example));
  return {};
}

duration words::signed_time(std::string_view example) {
  if (!failed() && !at_end() && items_[next_].text.size() > 1) {
    const auto text = items_[next_].text;
    if (text[0] == '+' || text[0] == '-')
      if (const auto parsed = to_duration(text.substr(1))) {
        ++next_;
        return text[0] == '-' ? -*parsed : *parsed;
      }
  }
  fail_next(found() + ": write a time with sign and unit, such as " + std::string(example));
  return {};
}

void words::times(std::string_view example, duration& min, duration& max) {
  if (!failed() && !at_end()) {
    const auto text = items_[next_].text;
    const auto dots = text.find("..");
    const auto low = to_duration(text.substr(0, dots));
    const auto high = dots == std::string_view::npos ? low : to_duration(text.substr(dots + 2));
    if (low && high && *low <= *high) {
      ++next_;
      min = *low;
      max = *high;
      return;
    }
  }
  fail_next(found() + ": write a time or a range of times, such as " + std::string(example));
}

std::uint64_t words::parts_per_million(std::string_view example) {
  if (!failed() && !at_end()) {
    auto text = items_[next_].text;
    const auto parsed = take_decimal(text);
    if (parsed && text == "%" && *parsed <= 100'000'000) {
      ++next_;
      // `parsed` is in millionths of a percent.
      return static_cast<std::uint64_t>(*parsed / 100);
    }
  }
  fail_next(found() + ": write a share from 0% to 100%, such as " + std::string(example));
  return 0;
}

std::uint64_t words::rate(std::string_view example, std::uint64_t max) {
  if (!failed() && !at_end()) {
    const auto text = items_[next_].text;
    std::uint64_t parsed = 0;
    const auto [end, code] = std::from_chars(text.data(), text.data() + text.size(), parsed);
    if (code == std::errc() && std::string_view(end, text.data() + text.size()) == "/s"
        && parsed >= 1 && parsed <= max) {
      ++next_;
      return parsed;
    }
  }
  fail_next(found() + ": write how many a second, from 1/s to " + std::to_string(max)
            + "/s, such as " + std::string(example));
  return 1;
}

std::uint64_t words::size(std::string_view example, std::uint64_t max) {
  if (!failed() && !at_end())
    if (const auto parsed = to_size(items_[next_].text, max)) {
      ++next_;
      return *parsed;
    }
  fail_next(found() + ": write a size with its unit (B, kB, KiB, MB, MiB; "
            + std::to_string(max) + "B at most), such as " + std::string(example));
  return 0;
}

std::uint64_t words::byte_rate(std::string_view example, std::uint64_t max) {
  if (!failed() && !at_end() && items_[next_].text.ends_with("/s")) {
    const auto text = items_[next_].text;
    if (const auto parsed = to_size(text.substr(0, text.size() - 2), max);
        parsed && *parsed > 0) {
      ++next_;
      return *parsed;
    }
  }
  fail_next(found() + ": write bytes a second, such as " + std::string(example));
  return 1;
}

std::optional<std::uint64_t> words::node_number(std::string_view text) {
  std::uint64_t number = 0;
  if (text.size() < 2 || text[0] != 'n') return std::nullopt;
  const auto [end, code] = std::from_chars(text.data() + 1, text.data() + text.size(), number);
  if (code != std::errc() || end != text.data() + text.size() || number == 0)
    return std::nullopt;
  return number;
}

std::optional<std::size_t> words::party_named(std::string_view name) const {
  const auto found = std::ranges::find(parties_, name, &party::name);
  if (found == parties_.end()) return std::nullopt;
  return static_cast<std::size_t>(found - parties_.begin());
}

std::size_t words::author() {
  const auto name = word("n1");
  if (const auto number = node_number(name); number && *number <= nodes_) return *number - 1;
  if (const auto found = party_named(name)) return *found;
  fail_here("there is no " + quote(name)
            + ": write n1, or a name that a line 'node' or 'party' above gives");
  return 0;
}

std::uint16_t words::node() {
  const auto nodes = set();
  if (nodes.size() == 1 && nodes[0].kind == node_selector::scope::node) return nodes[0].number;
  fail_here("this is about one node: write n1, or its name");
  return 0;
}

std::string words::new_name() {
  auto name = word("hq");
  // These words can stand where a node is expected, so a party must not have such a name.
  constexpr std::string_view keywords[] = {"leader", "killed", "stopped",
                                           "random", "for",    "calls"};
  if (!is_name(name))
    fail_here("found " + quote(name) + ": write a name of a-z, 0-9 and -, such as hq");
  else if (party_named(name) || node_number(name) || std::ranges::count(keywords, name) > 0)
    fail_here(quote(name) + " has a meaning already: write another name");
  return name;
}

void words::argument(call_arguments& into) {
  const auto text = word("fee=30.00");
  const auto equals = text.find('=');
  const auto name = text.substr(0, equals);
  if (equals == text.npos || name.empty())
    return fail_here("found " + quote(text) + ": write NAME=VALUE, such as fee=30.00");
  // `row` and `row.id` would be the same argument, too.
  const auto overlaps = [&](const auto& earlier) {
    return earlier.first == name || earlier.first.starts_with(name + '.')
           || name.starts_with(earlier.first + '.');
  };
  if (std::ranges::any_of(into, overlaps))
    return fail_here(quote(name) + " is given twice: leave one");
  // In NAME="A VALUE", the word ends at the equals sign, and the quoted text is the next item.
  into[name] = equals + 1 < text.size() ? text.substr(equals + 1) : quoted("\"SIM cards\"");
}

/// False if `text` is not an item of a set. An item that names wrong nodes gives true, because
/// it reports a more exact error itself.
bool words::set_item(std::string_view text, node_set& into) {
  using scope = node_selector::scope;
  const auto add = [&](node_selector selector) {
    into.push_back(selector);
    return true;
  };
  if (text == "*") return add({scope::all, 0});
  if (text == "leader") return add({scope::leader, 0});
  if (text == "killed") return add({scope::killed, 0});
  if (text == "stopped") return add({scope::stopped, 0});
  if (text == "random") return add({scope::random, 1});
  if (const auto named = party_named(text)) {
    const auto node = parties_[*named].node;
    // Nodes come first in `parties_`, so only a hosted party has another index than its node.
    if (*named != node)
      fail_here(quote(text) + " has no node: write its host " + parties_[node].name);
    return add({scope::node, node});
  }
  const auto dots = text.find("..");
  const auto first = node_number(text.substr(0, dots));
  const auto last = dots == std::string_view::npos ? first : node_number(text.substr(dots + 2));
  if (!first || !last) return false;
  if (*first > *last) {
    fail_here("the range runs backwards: write n" + std::to_string(*last) + "..n"
              + std::to_string(*first));
    return true;
  }
  if (*last > nodes_) {
    fail_here("there is no n" + std::to_string(*last) + ": the nodes are n1..n"
              + std::to_string(nodes_));
    return true;
  }
  for (auto i = *first; i <= *last; ++i)
    into.push_back({scope::node, static_cast<std::uint16_t>(i - 1)});
  return true;
}

node_set words::set() {
  node_set selected;
  const auto fail_expecting_nodes = [&] {
    fail_next(
        found()
        + ": write nodes, such as n1, n1..n3, {n1 n4}, leader, killed, stopped, random, *");
  };
  if (failed() || at_end() || items_[next_].is_quoted) {
    fail_expecting_nodes();
    return selected;
  }
  if (take("{")) {
    while (!failed() && !take("}")) {
      if (at_end()) {
        fail_next("the set does not end: write }");
        return selected;
      }
      // `set_item` reports its errors at the last word that was read. So we step over the word
      // first, and step back if it is no item at all.
      ++next_;
      if (!set_item(items_[next_ - 1].text, selected)) {
        --next_;
        fail_expecting_nodes();
        return selected;
      }
    }
    if (selected.empty()) fail_here("the set is empty: write nodes, such as {n1 n4}");
    return selected;
  }
  ++next_;
  if (!set_item(items_[next_ - 1].text, selected)) {
    --next_;
    fail_expecting_nodes();
    return selected;
  }
  // "random 2"
  if (selected.size() == 1 && selected[0].kind == node_selector::scope::random && !at_end()) {
    const auto text = items_[next_].text;
    if (!text.empty() && text[0] >= '0' && text[0] <= '9'
        && text.find_first_not_of("0123456789") == text.npos)
      selected[0].number = static_cast<std::uint16_t>(number("random 2", 1, nodes_));
  }
  return selected;
}

std::uint16_t words::mesh_size() {
  if (!failed() && !at_end()) {
    const auto text = items_[next_].text;
    const auto dots = text.find("..");
    const auto first = node_number(text.substr(0, dots));
    const auto last =
        dots == std::string_view::npos ? first : node_number(text.substr(dots + 2));
    if (first == 1 && last && *last <= script_limits::nodes) {
      ++next_;
      return static_cast<std::uint16_t>(*last);
    }
  }
  fail_next(found() + ": write the mesh's nodes, such as n1..n7 (n1..n"
            + std::to_string(script_limits::nodes) + " at most)");
  return 1;
}

} // namespace tallymesh::faults
