// `tally map guess`: a first mapping of a file's columns to the fields of a table.
#include "contracts/rows/row.hpp"
#include "messages/base/ascii.hpp"
#include "tools/tally/contract/contract_files.hpp"
#include "tools/tally/mesh.hpp"
#include "tools/tally/source/notation.hpp"
#include "tools/tally/source/rows.hpp"

#include <algorithm>
#include <iostream>
#include <map>
#include <set>

namespace tallymesh::tally {

namespace {

constexpr std::size_t rows_read = 1000;

struct guess_options {
  place where;
  row_source source;
  std::string table;
};

struct sampled_column {
  std::string name;
  std::vector<named_cell> values; ///< without blank ones

  std::set<std::string> distinct() const {
    std::set<std::string> out;
    for (const auto& each : values)
      out.insert(each.text);
    return out;
  }
};

/// The values of each field in some rows of the table.
using known_values = std::map<std::string, std::set<std::string>>;

result<std::vector<sampled_column>> read_sample(const row_source& source) {
  std::vector<sampled_column> out;
  TALLYMESH_CHECK(sample_rows(source, rows_read, [&](const std::vector<named_cell>& row) {
    for (const auto& cell : row) {
      auto at = std::ranges::find(out, cell.column, &sampled_column::name);
      if (at == out.end()) at = out.insert(at, {cell.column, {}});
      if (!cell.text.empty()) at->values.push_back(cell);
    }
  }));
  if (out.empty()) return make_error(errc::bad_config, source.name() + " has no valid rows");
  return out;
}

/// Letters and digits in lower case, so that "Order ID" is order_id.
std::string plain(std::string_view name) {
  std::string out;
  for (const char c : name)
    if (std::string_view(" _-.").find(c) == std::string_view::npos) out += to_lower(c);
  return out;
}

/// Nothing if the values of the column cannot be read as those of the field.
std::optional<guessed_rule> rule_for(const contracts::field& field,
                                     const sampled_column& column) {
  notation_guess notation(field, column.name);
  for (const auto& each : column.values)
    notation.add(each);
  return notation.best();
}

/// `path`: of a field, or of one of its values.
bool has_label(const contracts::table& table, const std::string& path, std::string_view text) {
  const auto found = table.labels.find(path);
  return found != table.labels.end()
         && std::ranges::any_of(found->second, [&](const auto& each) {
              return plain(each.second) == plain(text);
            });
}

/// Nothing unless each value of the column is a choice, or the label of exactly one.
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
  // Later rows can have the other choices, in the same languages.
  for (const auto& [text, choice] : configs::translation(choices))
    if (const auto used = table.labels.find(field.name + "." + choice);
        used != table.labels.end())
      for (const auto& [language, label] : used->second)
        for (const auto& other : field.choices)
          if (const auto all = table.labels.find(field.name + "." + other);
              plain(label) == plain(text) && all != table.labels.end()
              && all->second.contains(language)
              && choices_for(all->second.at(language)).size() == 1)
            choices.emplace(all->second.at(language), other);
  guessed_rule guessed{{field.name, column.name}};
  guessed.rule.values = std::make_shared<configs::translation>(std::move(choices));
  return guessed;
}

std::string toml_text(std::string_view text) { return json_quoted(text); }

struct guess {
  std::vector<std::pair<guessed_rule, std::string_view>> rules; ///< with a remark
  std::vector<const contracts::field*> open;                    ///< fields without a column
  std::vector<sampled_column> unused;
};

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
  int out = is_key ? 1 : 0;
  for (const auto& [chinese, english] : words)
    if (column.name.find(chinese) != std::string::npos
        && field.name.find(english) != std::string::npos)
      out += 3;
  // Any value fits a text, so a text that fits says little.
  if (field.kind != contracts::field_kind::text) out += 2;
  const auto seen = known.find(field.name);
  if (seen == known.end() || seen->second.empty()) return out;
  std::size_t common = 0;
  for (const auto& each : column.values) {
    const auto read = read_as_field(rule->rule, field, each);
    common += read ? seen->second.count(read->to_text()) : 0;
  }
  return out + static_cast<int>(6 * common / column.values.size());
}

/// The field and column for which most speaks, if no other pair with one of them is as good.
std::optional<std::pair<std::size_t, std::size_t>>
best_pair(const contracts::table& table, const guess& so_far, const known_values& known) {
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

/// First by equal names, then by labels, then by what the names mean, the types and the values.
guess guess_rules(const contracts::table& table, std::vector<sampled_column> columns,
                  const known_values& known) {
  guess out;
  for (const auto& field : table.fields) {
    auto same = std::ranges::find_if(
        columns, [&](const auto& x) { return plain(x.name) == plain(field.name); });
    if (same == columns.end())
      same = std::ranges::find_if(columns, [&](const auto& x) {
        const auto is_named = [&](const auto& other) {
          return plain(other.name) == plain(x.name) || has_label(table, other.name, x.name);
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
    out.rules.emplace_back(*rule_for(**field, *column), "guessed");
    out.open.erase(field);
    out.unused.erase(column);
  }
  std::ranges::stable_sort(out.rules, {}, [&](const auto& x) {
    return table.find_field(x.first.rule.field)->place;
  });
  return out;
}

/// A column with few values, which could be names for the choices of the field.
const sampled_column* translatable(const contracts::field& field, const guess& guess) {
  if (field.choices.empty()) return nullptr;
  const sampled_column* found = nullptr;
  for (const auto& each : guess.unused) {
    const auto count = each.distinct().size();
    if (count < 2 || count > field.choices.size() + 2 || each.values.size() < 2 * count)
      continue;
    if (found != nullptr) return nullptr;
    found = &each;
  }
  return found;
}

/// A field without a column, as a comment to complete.
void print_open(const contracts::field& field, const guess& guess) {
  const auto* column = translatable(field, guess);
  if (column == nullptr) {
    std::cout << "# " << field.name << " = \"\"  # " << printable(field.type_text())
              << ": no column found\n";
    return;
  }
  std::cout << "# " << field.name << " = { from = " << toml_text(column->name)
            << ", values = {";
  const char* separator = " ";
  for (const auto& each : column->distinct())
    std::cout << std::exchange(separator, ", ") << toml_text(each) << " = \"\"";
  std::cout << " } }  # what does each value mean? " << printable(field.type_text()) << '\n';
}

void print(const guess& guess, const std::string& table) {
  std::cout << "# Columns for " << table << ". Check it, then: tally store FILE --table "
            << table << " --map THIS_FILE --dry-run\n";
  if (!guess.unused.empty()) {
    std::cout << "\n# Columns that no field takes. Move them to [fields] if that is "
                 "wrong.\nignore = [";
    for (std::size_t i = 0; i < guess.unused.size(); ++i)
      std::cout << (i == 0 ? "" : ", ") << toml_text(guess.unused[i].name);
    std::cout << "]\n";
  }
  std::cout << "\n[fields]\n";
  for (const auto& [rule, remark] : guess.rules) {
    std::cout << rule.toml();
    for (const std::string_view each : {remark, std::string_view(rule.doubt)})
      if (!each.empty()) std::cout << "  # " << each;
    std::cout << '\n';
  }
  for (const auto* field : guess.open)
    print_open(*field, guess);
}

/// Empty if the account may not read the table.
known_values read_known(client::connection& client, const std::string& table) {
  known_values out;
  const auto answer = client.row_page(table, {{"limit", 1000}});
  if (!answer) return out;
  for (const auto& each : list_at(*answer, "rows"))
    if (const auto* row = member(each, "row"); row != nullptr && row->is_object())
      for (const auto& [name, held] : row->get_object())
        if (unreadable_cause(held).empty()) out[name].insert(shown(held));
  return out;
}

exit_code run_guess(const guess_options& options) {
  const auto name = table_name::from_text(options.table);
  if (!name) return report(name.error());
  const auto where = find_gateway(options.where);
  if (!where) return report(where.error());
  client::connection client(where->target);
  const auto answer = client.contract(name->contract);
  if (!answer) return report(answer.error());
  const auto contract = check_contract(text_at(*answer, "source"), name->contract + ".lua");
  if (!contract) return report(contract.error());
  const auto* table = contract->find_table(name->table);
  if (table == nullptr)
    return report(make_error(errc::not_found, "there is no table " + options.table));
  auto columns = read_sample(options.source);
  if (!columns) return report(columns.error());
  print(guess_rules(*table, std::move(*columns), read_known(client, options.table)),
        options.table);
  return exit_code::ok;
}

} // namespace

void add_map(command& program) {
  auto& map = program.add("map", "Describe how the columns of a file become fields.", {});
  const auto options = std::make_shared<guess_options>();
  auto& subcommand =
      map.add("guess", "Write a first mapping from the names and values of the columns.",
              {"tally map guess orders.csv --table trade.orders > orders.toml"});
  options->source.declare(subcommand);
  subcommand.required_option("--table", options->table, "Table to store to: contract.table");
  options->where.declare(subcommand, true);
  subcommand.on_run([options](const invocation&) { return run_guess(*options); });
}

} // namespace tallymesh::tally
