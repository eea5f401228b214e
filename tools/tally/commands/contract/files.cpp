// `tally contract new`, `check` and `test`.
#include "contracts/execution/test_runner.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/encrypted_fields.hpp"
#include "tools/tables/contract_draft.hpp"
#include "tools/tally/commands/contract/contract.hpp"

#include <algorithm>
#include <fstream>
#include <iostream>
#include <map>

namespace tallymesh::tally {

namespace {

result<contract_draft> template_of(const std::string& name) {
  TALLYMESH_TRY(auto text, contract_template(name));
  return contract_draft{std::move(text), {}};
}

exit_code run_new(const contract_options& options, const invocation&) {
  const bool has_rows = !options.source.name().empty();
  const auto draft =
      has_rows ? draft_contract(options.name, options.source) : template_of(options.name);
  if (!draft) return report(draft.error());
  const auto file = options.file.empty() ? options.name + ".lua" : options.file;
  if (file == "-") {
    std::cout << draft->text;
    if (!draft->mapping.empty())
      std::cout << "\n--[====[ The mapping for these rows:\n" << draft->mapping << "]====]\n";
    return exit_code::ok;
  }
  const auto map_file = std::filesystem::path(file).replace_extension(".toml").string();
  std::map<std::string, std::string> files{{file, draft->text}};
  if (!draft->mapping.empty() && !files.emplace(map_file, draft->mapping).second)
    return report(
        make_error(errc::bad_config, "--file must not end in .toml: that is the mapping"));
  for (const auto& [path, content] : files)
    if (std::filesystem::exists(path))
      return report(make_error(errc::conflict,
                               path + " already exists; use --file to choose another name"));
  for (const auto& [path, content] : files) {
    std::ofstream out(path, std::ios::binary);
    if (!(out << content).flush())
      return report(
          make_error(errc::storage, "cannot write " + path + "; is the folder writable?"));
    std::cout << "wrote " << printable(path) << '\n';
  }
  if (!draft->unsure.empty()) std::cout << "please check:\n";
  for (const auto& each : draft->unsure)
    std::cout << "  " << each << '\n';
  std::cout << "next: edit it, then tally contract check " << printable(file) << '\n';
  if (!draft->mapping.empty())
    std::cout << "store the rows with --table " << options.name << ".rows --map "
              << printable(map_file) << '\n';
  return exit_code::ok;
}

/// Whether all who can store rows of the table may read all of its rows. We cannot tell which
/// tables an action writes, so the callers of all actions count as writers.
bool writers_read_all(const contracts::contract& declared, const contracts::table& table) {
  using kind = contracts::grantee::kind;
  const auto reads_all = [&](const contracts::grantee& writer) {
    return std::ranges::any_of(table.readers, [&](const contracts::grantee& reader) {
      // A reader with party_in sees only the rows of its own party, even if the same entry lets
      // it write.
      const bool is_same = reader.type == writer.type && reader.at == writer.at
                           && reader.name == writer.name && reader.type != kind::party_in;
      return (is_same || reader.type == kind::anyone)
             && (reader.role.empty() || reader.role == writer.role);
    });
  };
  return std::ranges::all_of(table.storers, reads_all)
         && std::ranges::all_of(declared.actions, [&](const contracts::action& each) {
              return std::ranges::all_of(each.may, reads_all);
            });
}

/// A writer that gets the refusal `not_unique` learns that some row has these values, even if
/// it may not read that row. Returns whose rows this can be, for a warning. We consider only
/// readers that see a part of the table, by party_in or as authors. The text is empty if the
/// refusal tells them nothing about other rows, even if some writer may read no row at all.
std::string revealed_by(const contracts::table& table, const contracts::field_numbers& unique) {
  using kind = contracts::grantee::kind;
  const auto name_of = [&](contracts::field_number number) {
    return table.fields[number].name;
  };
  for (const auto& reader : table.readers)
    if (reader.type == kind::party_in && std::ranges::count(unique, reader.name, name_of) == 0)
      return "rows with another " + reader.name + "; add " + reader.name + " to these fields";
  if (std::ranges::count(table.readers, kind::author, &contracts::grantee::type) > 0)
    return "rows of other authors";
  return {};
}

std::vector<std::string> unique_warnings(const contracts::contract& declared) {
  std::vector<std::string> warnings;
  for (const auto& table : declared.tables)
    for (const auto index : table.unique) {
      const auto revealed = revealed_by(table, table.indexes[index]);
      if (revealed.empty() || writers_read_all(declared, table)) continue;
      std::string names;
      for (const auto number : table.indexes[index])
        names += (names.empty() ? "" : ", ") + table.fields[number].name;
      warnings.push_back("table " + table.full_name + ": unique {" + names
                         + "} lets a writer find out which values exist in " + revealed);
    }
  return warnings;
}

json::value as_json(const contracts::contract& contract) {
  json::array tables, actions;
  for (const auto& table : contract.tables) {
    tables.push_back({{"table", table.full_name},
                      {"fields", table.fields.size()},
                      {"indexes", table.indexes.size()}});
    json::object readers;
    for (const auto& each : table.encrypted)
      readers[table.fields[each.number].name] = decrypting_nodes_text(each);
    if (!readers.empty()) tables.back().as_object()["encrypted"] = std::move(readers);
  }
  for (const auto& action : contract.actions)
    actions.push_back({{"action", action.name}, {"doc", action.doc}});
  const auto warnings = unique_warnings(contract);
  return {{"contract", contract.name},
          {"version", contract.version},
          {"digest", contract.source.hex()},
          {"tables", std::move(tables)},
          {"actions", std::move(actions)},
          {"warnings", json::array(warnings.begin(), warnings.end())}};
}

exit_code run_check(const contract_options& options, const invocation& args) {
  const auto source = read_contract_file(options.file);
  if (!source) return report(source.error());
  const auto checked = check_contract(*source, options.file);
  if (!checked) {
    if (args.json()) print_json({{"ok", false}, {"error", checked.error().context}});
    return report_file(checked.error());
  }
  if (args.json()) {
    print_json(as_json(*checked));
    return exit_code::ok;
  }
  std::cout << printable(options.file) << ": valid. Contract " << checked->name << ", version "
            << checked->version << ", digest " << checked->source.short_hex() << '\n';
  for (const auto& table : checked->tables) {
    std::cout << "  table " << table.full_name << ": " << table.fields.size() << " fields, "
              << table.indexes.size() << " indexes\n";
    for (const auto& each : table.encrypted)
      std::cout << "    " << table.fields[each.number].name
                << " is encrypted; readers: " << printable(decrypting_nodes_text(each)) << '\n';
  }
  for (const auto& action : checked->actions)
    std::cout << "  action " << action.name << (action.doc.empty() ? "" : ": ")
              << printable(action.doc) << '\n';
  if (checked->has_encrypted_fields()) std::cout << "note: " << encryption_price << '\n';
  for (const auto& each : unique_warnings(*checked))
    std::cout << "warning: " << printable(each) << '\n';
  return exit_code::ok;
}

struct test_result {
  std::string sentence;
  contracts::run_outcome outcome;
};

std::vector<test_result> run_tests(contracts::test_runner& tests) {
  std::vector<test_result> all;
  const auto& sentences = tests.declared().tests;
  progress bar("testing", sentences.size());
  for (const auto& each : sentences) {
    bar.update(all.size(), each);
    all.push_back({each, tests.run(each)});
  }
  bar.finish();
  return all;
}

exit_code run_test(const contract_options& options, const invocation& args) {
  const auto source = read_contract_file(options.file);
  if (!source) return report(source.error());
  const auto checked = check_contract(*source, options.file);
  if (!checked) return report_file(checked.error());
  const auto runner = contracts::test_runner::make(*source, options.file);
  if (!runner) return report_file(runner.error());
  std::size_t failed = 0;
  json::array listed;
  for (const auto& [sentence, outcome] : run_tests(**runner)) {
    failed += !outcome.ok();
    if (args.json()) {
      listed.push_back({{"test", sentence}, {"passed", outcome.ok()}, {"text", outcome.text}});
      continue;
    }
    std::cout << (outcome.ok() ? painted(colour::green, "passed")
                               : painted(colour::red, "FAILED"))
              << ' ' << printable(sentence) << '\n';
    if (!outcome.ok())
      print_lines(std::cout, with_text_of_line(outcome.text, *source, options.file));
  }
  const auto passed = checked->tests.size() - failed;
  if (args.json())
    print_json(listed);
  else if (checked->tests.empty())
    std::cout << printable(options.file)
              << " has no tests; `tally contract new` creates an example\n";
  else
    std::cout << grouped(passed) << " passed, " << grouped(failed) << " failed\n";
  return failed == 0 ? exit_code::ok : exit_code::differs;
}

} // namespace

void add_contract_files(command& group) {
  const auto new_options = std::make_shared<contract_options>();
  auto& subcommand = add_contract_command(
      group, "new",
      "Create a contract as a starting point: for your rows, or a "
      "small commented one.",
      {"tally contract new orders", "tally contract new orders --from orders.csv"}, new_options,
      run_new, /*connects=*/false);
  subcommand.argument("NAME", new_options->name, "Name of the contract: a-z, 0-9 and _");
  subcommand.option("--from", new_options->source.file,
                    "File with rows; proposes key, types and limits for them, and a mapping");
  new_options->source.declare_options(subcommand);
  subcommand.option("--file", new_options->file,
                    "Output file (default NAME.lua; - for standard output)");

  const auto checking = std::make_shared<contract_options>();
  add_contract_command(group, "check", "Check a contract file for errors, without a mesh.",
                       {"tally contract check orders.lua"}, checking, run_check,
                       /*connects=*/false)
      .argument("FILE", checking->file, "Contract file");

  const auto testing = std::make_shared<contract_options>();
  add_contract_command(group, "test", "Run the tests in a contract file, without a mesh.",
                       {"tally contract test orders.lua"}, testing, run_test,
                       /*connects=*/false)
      .argument("FILE", testing->file, "Contract file");
}

} // namespace tallymesh::tally
