#include "contracts/lua/pattern.hpp"

#include <algorithm>

namespace tallymesh::contracts {

static constexpr std::size_t steps_per_charge = 16;

void pattern::step() {
  if (++steps_ % steps_per_charge == 0) meter_(steps_per_charge);
}

// --- single characters. Only ASCII letters count, independently of the locale.

static bool lower(unsigned char c) { return c >= 'a' && c <= 'z'; }
static bool upper(unsigned char c) { return c >= 'A' && c <= 'Z'; }
static bool digit(unsigned char c) { return c >= '0' && c <= '9'; }
static bool letter(unsigned char c) { return lower(c) || upper(c); }
static bool graphic(unsigned char c) { return c > 0x20 && c < 0x7F; }

static bool class_fits(unsigned char c, unsigned char name) {
  bool fits = false;
  switch (name | 0x20) { // in lower case
  case 'a':
    fits = letter(c);
    break;
  case 'c':
    fits = c < 0x20 || c == 0x7F;
    break;
  case 'd':
    fits = digit(c);
    break;
  case 'g':
    fits = graphic(c);
    break;
  case 'l':
    fits = lower(c);
    break;
  case 'p':
    fits = graphic(c) && !letter(c) && !digit(c);
    break;
  case 's':
    fits = c == ' ' || (c >= '\t' && c <= '\r');
    break;
  case 'u':
    fits = upper(c);
    break;
  case 'w':
    fits = letter(c) || digit(c);
    break;
  case 'x':
    fits = digit(c) || ((c | 0x20) >= 'a' && (c | 0x20) <= 'f');
    break;
  default:
    return c == name;
  }
  return upper(name) ? !fits : fits;
}

/// The position after the character, class or set that starts at `rule`.
std::size_t pattern::end_of_class(std::size_t rule) {
  const char first = rules_[rule++];
  if (first == '%') {
    if (rule == rules_.size()) throw bad_pattern{"the pattern ends with a %"};
    return rule + 1;
  }
  if (first != '[') return rule;
  if (rule < rules_.size() && rules_[rule] == '^') ++rule;
  // The first member is taken before we look for the end, because it can be a "]", as in "[]]".
  do {
    step();
    if (rule == rules_.size()) throw bad_pattern{"the pattern has a [ without its ]"};
    if (rules_[rule++] == '%') {
      if (rule == rules_.size()) throw bad_pattern{"the pattern has a [ without its ]"};
      ++rule;
    }
  } while (rule == rules_.size() || rules_[rule] != ']');
  return rule + 1;
}

/// `rule` is the position of the opening bracket, `end` of the closing one.
bool pattern::in_set(unsigned char c, std::size_t rule, std::size_t end) {
  bool is_positive = true;
  ++rule;
  if (rules_[rule] == '^') {
    is_positive = false;
    ++rule;
  }
  for (; rule < end; ++rule) {
    step();
    const auto first = static_cast<unsigned char>(rules_[rule]);
    if (first == '%') {
      if (class_fits(c, static_cast<unsigned char>(rules_[++rule]))) return is_positive;
    } else if (rule + 2 < end && rules_[rule + 1] == '-') {
      if (first <= c && c <= static_cast<unsigned char>(rules_[rule + 2])) return is_positive;
      rule += 2;
    } else if (first == c) {
      return is_positive;
    }
  }
  return !is_positive;
}

bool pattern::one_fits(std::size_t at, std::size_t rule, std::size_t after) {
  step();
  if (at >= text_.size()) return false;
  const auto c = static_cast<unsigned char>(text_[at]);
  switch (rules_[rule]) {
  case '.':
    return true;
  case '%':
    return class_fits(c, static_cast<unsigned char>(rules_[rule + 1]));
  case '[':
    return in_set(c, rule, after - 1);
  default:
    return c == static_cast<unsigned char>(rules_[rule]);
  }
}

// --- repetition and captures. Each function matches the rest of the pattern and returns the
// end. The sign of a repetition is at `after`, so the rest begins at `after + 1`.

/// For "*" and "+": takes as many characters as fit, and gives them back one by one.
std::size_t pattern::match_most(std::size_t at, std::size_t rule, std::size_t after) {
  std::size_t count = 0;
  while (one_fits(at + count, rule, after))
    ++count;
  for (;; --count) {
    if (const auto end = match(at + count, after + 1); end != no_match) return end;
    if (count == 0) return no_match;
  }
}

/// For "-": takes one more character only if the rest does not match.
std::size_t pattern::match_least(std::size_t at, std::size_t rule, std::size_t after) {
  for (;; ++at) {
    if (const auto end = match(at, after + 1); end != no_match) return end;
    if (!one_fits(at, rule, after)) return no_match;
  }
}

std::size_t pattern::begin_capture(std::size_t at, std::size_t rule, bool position) {
  if (captures_.size() == max_captures) throw bad_pattern{"the pattern has too many captures"};
  captures_.push_back({at, position ? 0 : open, position});
  const auto end = match(at, rule);
  if (end == no_match) captures_.pop_back();
  return end;
}

std::size_t pattern::end_capture(std::size_t at, std::size_t rule) {
  const auto last = std::find_if(captures_.rbegin(), captures_.rend(),
                                 [](const capture& x) { return x.size == open; });
  if (last == captures_.rend()) throw bad_pattern{"the pattern has a ) without its ("};
  const auto index = static_cast<std::size_t>(&*last - captures_.data());
  captures_[index].size = at - captures_[index].start;
  const auto end = match(at, rule);
  if (end == no_match) captures_[index].size = open;
  return end;
}

/// For "%b()". `rule` is the position of the two characters after "%b".
std::size_t pattern::match_balanced(std::size_t at, std::size_t rule) {
  if (rule + 1 >= rules_.size()) throw bad_pattern{"%b in a pattern takes two characters"};
  if (at >= text_.size() || text_[at] != rules_[rule]) return no_match;
  const char opening = rules_[rule], closing = rules_[rule + 1];
  std::size_t depth = 1;
  for (++at; at < text_.size(); ++at) {
    step();
    if (text_[at] == closing) {
      if (--depth == 0) return at + 1;
    } else if (text_[at] == opening) {
      ++depth;
    }
  }
  return no_match;
}

/// For "%1" to "%9": matches the text of an earlier capture.
std::size_t pattern::match_again(std::size_t at, char number) {
  const auto index = static_cast<std::size_t>(number - '1');
  if (index >= captures_.size() || captures_[index].size == open)
    throw bad_pattern{"the pattern names a capture that is not there"};
  const auto& earlier = captures_[index];
  for (std::size_t i = 0; i < earlier.size; ++i) {
    step();
    if (at + i >= text_.size() || text_[at + i] != text_[earlier.start + i]) return no_match;
  }
  return at + earlier.size;
}

bool pattern::at_frontier(std::size_t at, std::size_t rule, std::size_t after) {
  const auto before = at == 0 ? '\0' : text_[at - 1];
  const auto here = at < text_.size() ? text_[at] : '\0';
  return !in_set(static_cast<unsigned char>(before), rule, after - 1)
         && in_set(static_cast<unsigned char>(here), rule, after - 1);
}

/// An exception through all levels of the recursion would take much more time than its gas pays
/// for. So a fault of the pattern is caught at its own level, and kept in `fault_`. We return
/// `at` as if the pattern had matched, which ends all levels, and `search` throws the fault
/// again.
std::size_t pattern::match(std::size_t at, std::size_t rule) {
  try {
    if (++depth_ > max_depth) throw bad_pattern{"the pattern nests too deeply"};
    at = match_rules(at, rule);
  } catch (const bad_pattern& why) {
    fault_ = why;
  }
  --depth_;
  return at;
}

std::size_t pattern::match_rules(std::size_t at, std::size_t rule) {
  while (rule < rules_.size()) {
    step();
    const char first = rules_[rule];
    const char second = rule + 1 < rules_.size() ? rules_[rule + 1] : '\0';
    if (first == '(') {
      const bool position = second == ')';
      return begin_capture(at, rule + (position ? 2 : 1), position);
    }
    if (first == ')') return end_capture(at, rule + 1);
    if (first == '$' && rule + 1 == rules_.size()) return at == text_.size() ? at : no_match;
    if (first == '%' && second == 'b') {
      at = match_balanced(at, rule + 2);
      if (at == no_match) return no_match;
      rule += 4;
      continue;
    }
    if (first == '%' && second == 'f') {
      rule += 2;
      if (rule >= rules_.size() || rules_[rule] != '[')
        throw bad_pattern{"%f in a pattern takes a set: write %f[%w]"};
      const auto after = end_of_class(rule);
      if (!at_frontier(at, rule, after)) return no_match;
      rule = after;
      continue;
    }
    if (first == '%' && second >= '1' && second <= '9') {
      at = match_again(at, second);
      if (at == no_match) return no_match;
      rule += 2;
      continue;
    }
    const auto after = end_of_class(rule);
    switch (after < rules_.size() ? rules_[after] : '\0') {
    case '?':
      if (one_fits(at, rule, after))
        if (const auto end = match(at + 1, after + 1); end != no_match) return end;
      rule = after + 1;
      continue;
    case '+':
      return one_fits(at, rule, after) ? match_most(at + 1, rule, after) : no_match;
    case '*':
      return match_most(at, rule, after);
    case '-':
      return match_least(at, rule, after);
    default:
      if (!one_fits(at, rule, after)) return no_match;
      ++at;
      rule = after;
    }
  }
  return at;
}

std::optional<found_match> pattern::search(std::size_t from) {
  const bool anchored = !rules_.empty() && rules_.front() == '^';
  for (auto at = from; at <= text_.size(); ++at) {
    captures_.clear();
    depth_ = 0;
    fault_.reset();
    step();
    if (const auto end = match(at, anchored ? 1 : 0); end != no_match) {
      if (fault_) throw *fault_;
      for (const auto& each : captures_)
        if (each.size == open) throw bad_pattern{"the pattern has a ( without its )"};
      meter_(steps_ % steps_per_charge);
      steps_ = 0;
      return found_match{at, end, captures_};
    }
    if (anchored) break;
  }
  meter_(steps_ % steps_per_charge);
  steps_ = 0;
  return std::nullopt;
}

} // namespace tallymesh::contracts
