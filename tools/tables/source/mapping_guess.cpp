#include "tools/tables/source/mapping_guess.hpp"

#include "tools/tables/source/exports.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

/// `path`: of a field, or of one of its values.
bool has_label(const contracts::table& table, const std::string& path, std::string_view text) {
  const auto found = table.labels.find(path);
  return found != table.labels.end()
         && std::ranges::any_of(found->second, [&](const auto& each) {
              return plain_name(each.second) == plain_name(text);
            });
}

/// Words of Chinese column names, and the parts of field names that mean the same.
constexpr std::pair<std::string_view, std::string_view> words[] = {
    {"编号", "id"},       {"单号", "id"},        {"订单", "order"},   {"号码", "number"},
    {"代码", "code"},     {"编码", "code"},      {"名称", "name"},    {"姓名", "name"},
    {"客户", "customer"}, {"客户", "client"},    {"公司", "company"}, {"供应商", "supplier"},
    {"金额", "amount"},   {"单价", "price"},     {"价格", "price"},   {"数量", "quantity"},
    {"数量", "count"},    {"日期", "date"},      {"日期", "day"},     {"时间", "time"},
    {"时间", "_at"},      {"省", "province"},    {"市", "city"},      {"区", "area"},
    {"地址", "address"},  {"电话", "phone"},     {"手机", "phone"},   {"状态", "state"},
    {"状态", "status"},   {"类型", "type"},      {"备注", "note"},    {"备注", "remark"},
    {"下单", "order"},    {"身份证", "id_card"}, {"业务", "service"}, {"产品", "product"},
    {"月份", "month"},    {"币种", "currency"},  {"账号", "account"}};

/// How much speaks for this column, from its name, its type and its values. Nothing if the
/// values do not fit.
std::optional<int> score(const contracts::table& table, const contracts::field& field,
                         const sampled_column& column, const known_values& known) {
  if (column.values.empty()) return std::nullopt;
  const auto rule = rule_for(field, column);
  if (!rule) return std::nullopt;
  const auto number = static_cast<contracts::field_number>(&field - table.fields.data());
  const bool is_key = table.key.size() == 1 && table.key[0] == number;
  if (is_key && column.distinct().size() < column.values.size()) return std::nullopt;
  constexpr int points_for_word = 3, points_for_type = 2, points_for_known_values = 6;
  int out = is_key ? 1 : 0;
  for (const auto& [chinese, english] : words)
    if (column.name.find(chinese) != std::string::npos
        && field.name.find(english) != std::string::npos)
      out += points_for_word;
  // Any value fits a text, so a text that fits says little.
  if (field.kind != contracts::field_kind::text) out += points_for_type;
  const auto seen = known.find(field.name);
  if (seen == known.end() || seen->second.empty()) return out;
  std::size_t common = 0;
  for (const auto& each : column.values) {
    const auto read = read_as_field(rule->rule, field, each);
    common += read ? seen->second.count(read->to_text()) : 0;
  }
  // The points are in proportion to how many of the column's values the field has on the chain.
  return out + static_cast<int>(points_for_known_values * common / column.values.size());
}

/// The field and column for which most speaks, if no other pair with one of them is as good.
std::optional<std::pair<std::size_t, std::size_t>> best_pair(const contracts::table& table,
                                                             const mapping_guess& so_far,
                                                             const known_values& known) {
  constexpr int min_score = 2;
  std::vector<std::vector<int>> scores;
  for (const auto* field : so_far.open) {
    auto& line = scores.emplace_back();
    for (const auto& column : so_far.unused)
      line.push_back(score(table, *field, column, known).value_or(-1));
  }
  const auto is_best = [&](std::size_t i, std::size_t j) {
    for (std::size_t k = 0; k < scores.size(); ++k)
      if (k != i && scores[k][j] >= scores[i][j]) return false;
    for (std::size_t k = 0; k < scores[i].size(); ++k)
      if (k != j && scores[i][k] >= scores[i][j]) return false;
    return true;
  };
  std::optional<std::pair<std::size_t, std::size_t>> found;
  for (std::size_t i = 0; i < scores.size(); ++i)
    for (std::size_t j = 0; j < scores[i].size(); ++j)
      if (scores[i][j] >= min_score && is_best(i, j)
          && (!found || scores[i][j] > scores[found->first][found->second]))
        found = {i, j};
  return found;
}

} // namespace

known_values read_known(client::connection& client, const std::string& table) {
  known_values out;
  const auto answer = client.row_page(table, {{"limit", 1000}});
  if (!answer) return out;
  for (const auto& each : answer->rows)
    for (const auto& [name, content] : each.row.json.get_object())
      if (unreadable_cause(content).empty()) out[name].insert(shown(content));
  return out;
}

std::optional<guessed_rule> rule_for(const contracts::field& field,
                                     const sampled_column& column) {
  notation_guess notation(field, column.name);
  for (const auto& each : column.values)
    notation.add(each);
  return notation.best();
}

std::optional<guessed_rule> rule_by_labels(const contracts::table& table,
                                           const contracts::field& field,
                                           const sampled_column& column) {
  configs::translation choices;
  const auto choices_for = [&](std::string_view text) {
    auto found = field.choices;
    std::erase_if(found, [&](const auto& choice) {
      return choice != text && !has_label(table, field.name + "." + choice, text);
    });
    return found;
  };
  for (const auto& text : column.distinct()) {
    const auto found = choices_for(text);
    if (found.size() != 1) return std::nullopt;
    choices.emplace(text, found.front());
  }
  const auto add_labels_in = [&](const auto& language) {
    for (const auto& choice : field.choices) {
      const auto labels = table.labels.find(field.name + "." + choice);
      if (labels == table.labels.end() || !labels->second.contains(language)) continue;
      const auto& label = labels->second.at(language);
      if (choices_for(label).size() == 1) choices.emplace(label, choice);
    }
  };
  // Later rows can have the other choices, in the same languages.
  // The loop runs over a copy, because `add_labels_in` adds to `choices`.
  for (const auto& [text, choice] : configs::translation(choices)) {
    const auto used = table.labels.find(field.name + "." + choice);
    if (used == table.labels.end()) continue;
    for (const auto& [language, label] : used->second)
      if (plain_name(label) == plain_name(text)) add_labels_in(language);
  }
  guessed_rule guessed{{field.name, column.name}};
  guessed.rule.values = std::make_shared<configs::translation>(std::move(choices));
  return guessed;
}

mapping_guess guess_rules(const contracts::table& table, std::vector<sampled_column> columns,
                          const known_values& known) {
  mapping_guess out;
  for (const auto& field : table.fields) {
    auto same = std::ranges::find(columns, field.name, &sampled_column::name);
    if (same == columns.end())
      same = std::ranges::find_if(
          columns, [&](const auto& x) { return plain_name(x.name) == plain_name(field.name); });
    if (same == columns.end())
      same = std::ranges::find_if(columns, [&](const auto& column) {
        const auto is_named = [&](const auto& other) {
          const auto title = other.kind == contracts::field_kind::datetime
                                 ? split_heading(column.name).title
                                 : column.name;
          return plain_name(other.name) == plain_name(title)
                 || has_label(table, other.name, title)
                 || has_label(table, other.name, column.name);
        };
        return is_named(field) && std::ranges::count_if(table.fields, is_named) == 1;
      });
    if (same == columns.end()) {
      out.open.push_back(&field);
      continue;
    }
    auto rule = rule_for(field, *same);
    if (!rule) rule = rule_by_labels(table, field, *same);
    const std::string_view remark = rule ? "" : "some values do not fit the field";
    if (!rule) rule = guessed_rule{{field.name, same->name}};
    out.rules.emplace_back(std::move(*rule), remark);
    columns.erase(same);
  }
  out.unused = std::move(columns);
  while (const auto pair = best_pair(table, out, known)) {
    const auto field = out.open.begin() + static_cast<std::ptrdiff_t>(pair->first);
    const auto column = out.unused.begin() + static_cast<std::ptrdiff_t>(pair->second);
    out.rules.emplace_back(*rule_for(**field, *column), guessed_remark);
    out.open.erase(field);
    out.unused.erase(column);
  }
  std::ranges::stable_sort(out.rules, {}, [&](const auto& guess) {
    return table.find_field(guess.first.rule.field)->place;
  });
  return out;
}

} // namespace tallymesh::tally
