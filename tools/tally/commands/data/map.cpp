// `tally map guess`: a first mapping of a file's columns to the fields of a table.
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/mapping_guess.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

constexpr std::size_t max_sample_rows = 1000;

struct guess_options {
  gateway_options where;
  row_source source;
  std::string table;
};

result<std::vector<sampled_column>> read_sample(const row_source& source) {
  std::vector<sampled_column> out;
  TALLYMESH_TRY(const auto sample,
                sample_rows(source, max_sample_rows, [&](const std::vector<named_cell>& row) {
                  for (const auto& cell : row) {
                    auto at = std::ranges::find(out, cell.column, &sampled_column::name);
                    if (at == out.end()) at = out.insert(at, {cell.column, {}});
                    if (!cell.text.empty()) at->values.push_back(cell);
                  }
                }));
  if (out.empty()) return make_error(errc::bad_config, source.name() + " has no valid rows");
  if (!sample.sheet.empty()) std::cerr << "read " << printable(sample.sheet) << '\n';
  if (sample.footers.count > 0) std::cerr << sample.footers.summary() << '\n';
  return out;
}

std::string toml_text(std::string_view text) { return json_quoted(text); }

/// The unused column whose values could be other names for the choices of `field`. It must have
/// about as many different values as there are choices, or fewer, and each must occur twice on
/// average. Null if no column or more than one is like this.
const sampled_column* translatable(const contracts::field& field, const mapping_guess& guess) {
  if (field.choices.empty()) return nullptr;
  const sampled_column* candidate = nullptr;
  for (const auto& each : guess.unused) {
    const auto count = each.distinct().size();
    if (count < 2 || count > field.choices.size() + 2 || each.values.size() < 2 * count)
      continue;
    if (candidate != nullptr) return nullptr;
    candidate = &each;
  }
  return candidate;
}

/// A field without a column, as a comment to complete.
void print_open(const contracts::field& field, const mapping_guess& guess) {
  const auto* column = translatable(field, guess);
  if (column == nullptr) {
    std::cout << "# " << field.name << " = \"\"  # " << printable(field.type_text())
              << ": no column found\n";
    return;
  }
  std::cout << "# " << field.name << " = { from = " << toml_text(column->name)
            << ", values = {";
  const char* separator = " ";
  for (const auto& each : column->distinct()) {
    std::cout << separator << toml_text(each) << " = \"\"";
    separator = ", ";
  }
  std::cout << " } }  # what does each value mean? " << printable(field.type_text()) << '\n';
}

void print(const mapping_guess& guess, const std::string& table) {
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

exit_code run_guess(const guess_options& options) {
  const auto name = table_name::from_text(options.table);
  if (!name) return report(name.error());
  const auto where = find_gateway(options.where);
  if (!where) return report(where.error());
  client::connection client(where->target);
  const auto answer = client.contract(name->contract);
  if (!answer) return report(answer.error());
  const auto contract = check_contract(answer->source, name->contract + ".lua");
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
  auto& map = program.add("map", "Map the columns of a file, or XML messages, to fields.", {});
  const auto options = std::make_shared<guess_options>();
  auto& subcommand =
      map.add("guess", "Write a first mapping from the names and values of the columns.",
              {"tally map guess orders.csv --table trade.orders > orders.toml"});
  options->source.declare(subcommand);
  subcommand.required_option("--table", options->table, "Table to store to: contract.table");
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_run([options](const invocation&) { return run_guess(*options); });
}

} // namespace tallymesh::tally
