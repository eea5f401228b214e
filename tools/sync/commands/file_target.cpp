#include "tools/sync/commands/file_target.hpp"

#include "tools/sync/chain_reports.hpp"
#include "tools/sync/targets/files/exporter.hpp"

#include <iostream>

namespace tallymesh::tally::sync {

namespace {

/// Changes nothing.
static result<void> check_file_target(const settings& file, chain_view& chain) {
  TALLYMESH_TRY(const auto store, files::open_store(file));
  if (file.files->location.is_bucket()) TALLYMESH_CHECK(store->prepare());
  TALLYMESH_TRY(const auto names, store->list(""));
  TALLYMESH_CHECK(head_height(chain.node, /*is_latest=*/true));
  TALLYMESH_CHECK(chain.refresh());
  return files::check_target(file, chain, *store, names);
}

result<void> examine_file_target(const settings& file) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  chain_view chain(std::move(node));
  return check_file_target(file, chain);
}

void print_file_target(const settings& file, const invocation& args) {
  const auto& target = *file.files;
  if (args.json())
    return print_json(
        json::object{{"url", target.location.url}, {"tables", json_list(target.tables)}});
  std::cout << printable("the changes of " + joined(target.tables) + " go to "
                         + target.location.url)
            << "\nnext: tally sync run " << printable(file.path) << '\n';
}

struct file_target_options : file_options {
  files_settings target;
  std::string credentials_file, ca_file;
};

outcome init_files(file_target_options options, const invocation& args) {
  auto& file = options.file;
  if (std::filesystem::exists(file.path))
    return make_error(errc::conflict, file.path + " exists; edit it, or remove it first");
  if (options.target.tables.empty())
    return make_error(errc::bad_config,
                      "name at least one table, such as --table trade.orders");
  auto& location = options.target.location;
  if (location.url.find("://") == std::string::npos)
    location.url = absolute_or_empty(location.url);
  location.credentials_file = absolute_or_empty(options.credentials_file);
  location.ca_file = absolute_or_empty(options.ca_file);
  file.files = options.target;
  TALLYMESH_CHECK(options.complete());
  TALLYMESH_TRY(auto node, connect_gateway(file));
  chain_view chain(std::move(node));
  TALLYMESH_CHECK(chain.refresh());
  TALLYMESH_CHECK(options.prepare_account(file.name, chain));
  TALLYMESH_CHECK(check_file_target(file, chain));
  TALLYMESH_TRY(const auto notes,
                options.account.establish(file, chain, instance_of_export(file)));
  for (const auto& note : args.json() ? std::vector<std::string>() : notes)
    std::cout << printable(note) << '\n';
  TALLYMESH_TRY(const auto written, write_file(file));
  if (!args.json()) std::cout << "wrote " << printable(file.path) << '\n';
  print_file_target(written, args);
  return exit_code::ok;
}

/// Those of `names` that `run` has written. Each manifest follows its files, so an interrupted
/// removal can be repeated.
std::vector<std::string> written_objects(const std::vector<std::string>& names) {
  std::vector<std::string> written;
  for (const auto& table : files::tables_among(names)) {
    const auto folder = table + "/";
    // Only the names of the declarations matter here, so they need no schema.
    const auto declarations = declarations_of({}, table, "");
    for (const auto& name : names)
      if (name.starts_with(folder)
          && (files::parse_data_file_name(name.substr(folder.size()))
              || declarations.contains(name.substr(folder.size()))))
        written.push_back(name);
    append(written, files::lost_files_among(names, table));
    written.push_back(folder + files::manifest_name);
  }
  return written;
}

result<std::vector<std::string>> lost_files(const settings& file,
                                            objects::object_store& store) {
  std::vector<std::string> found;
  for (const auto& table : file.files->tables) {
    TALLYMESH_TRY(const auto names, store.list(table + "/" + files::lost_folder));
    append(found, files::lost_files_among(names, table));
  }
  return found;
}

} // namespace

void add_files(command& parent) {
  const auto options = std::make_shared<file_target_options>();
  auto& location = options->target.location;
  auto& added = parent.add(
      "files",
      "Set up files for Spark, Trino or DuckDB, in a directory or an S3 bucket.\n`run` then "
      "writes each change of these tables once, partitioned by day.",
      {"tally sync files lake.toml --to /srv/lake --table trade.orders",
       "tally sync files lake.toml --to s3://lake/mesh --endpoint https://s3.example.net "
       "--credentials-file s3.keys --table trade.orders"});
  added.argument("FILE", options->file.path, "The file of settings to write");
  added.required_option("--to", location.url, "A directory, or s3://BUCKET/PREFIX");
  added.option("--table", options->target.tables, "CONTRACT.TABLE; can be repeated");
  added.option("--endpoint", location.endpoint, "URL of the S3 server (default: Amazon S3)");
  added.option("--region", location.region, "Region of the bucket");
  added.option("--credentials-file", options->credentials_file,
               "File with one line ACCESS_KEY:SECRET_KEY");
  added.option("--endpoint-ca", options->ca_file,
               "Certificate authority of the S3 server, in PEM (default: those of the system)");
  options->declare_mesh(added);
  added.on_run([options](const invocation& args) {
    const auto done = init_files(*options, args);
    return done ? *done : report(done.error());
  });
}

outcome check_files(const settings& file, const invocation& args) {
  if (const auto checked = examine_file_target(file); !checked) {
    const auto code = report(checked.error());
    return checked.error().code == errc::bad_config ? exit_code::differs : code;
  }
  print_file_target(file, args);
  return exit_code::ok;
}

outcome show_files_status(const settings& file, chain_view chain, health_evidence evidence,
                          const invocation& args) {
  TALLYMESH_TRY(const auto store, files::open_store(file));
  auto& process = evidence.process;
  if (process.head) TALLYMESH_CHECK(chain.refresh());
  auto lowest_height = UINT64_MAX;
  std::uint64_t unverified = 0;
  json::array tables;
  std::vector<std::vector<cell>> rows;
  for (const auto& table : file.files->tables) {
    const auto stored = files::read_manifest(*store, table);
    if (!stored) {
      process = {process_state::failing, stored.error().context, process.head};
      break;
    }
    if (process.head) {
      TALLYMESH_TRY(const auto contract, chain.contract_of(table));
      const auto schema = schema_of(contract, table, chain.self);
      if (schema.declared == nullptr)
        process = {process_state::failing, unreadable_problem(table, chain.self), process.head};
      // R6.7: the height does not show a recovery (F6) or new rights (F4). A process that runs
      // notices these by itself.
      if (process.state == process_state::stopped && stored->has_value()) {
        const auto& written = **stored;
        TALLYMESH_TRY(const auto recovery, unseen_recovery(chain.self, written.recoveries));
        if ((recovery && !recovery->lossless) || written.visibility != schema.visibility)
          ++unverified;
      }
    }
    const auto manifest = stored->value_or(files::manifest());
    lowest_height = std::min(lowest_height, manifest.height);
    tables.push_back(json::object{{"table", table},
                                  {"height", manifest.height},
                                  {"changes", manifest.changes},
                                  {"files", manifest.files}});
    rows.push_back({table, std::to_string(manifest.height), grouped(manifest.changes),
                    grouped(manifest.files)});
  }
  TALLYMESH_TRY(const auto lost, tables.size() < file.files->tables.size()
                                     ? std::vector<std::string>() // the store has failed
                                     : lost_files(file, *store));
  if (tables.size() == file.files->tables.size())
    evidence.receiving_lag_ms =
        receiving_lag_ms(chain, process, received_tables(file), lowest_height);
  evidence.max_lag_ms += std::uint64_t{file.files->flush_seconds} * 1000;
  if (unverified > 0)
    evidence.waits.push_back(
        {"unverified",
         "tables for which `tally sync run` has not yet examined a recovery or new rights",
         unverified});
  if (!lost.empty())
    evidence.waits.push_back(
        {name_of(advice::lost_files), "files with changes of lost blocks", lost.size()});
  if (args.json()) {
    auto out = health_json(file, evidence);
    out["tables"] = tables;
    out["lost_files"] = json_list(lost);
    print_json(out);
  } else {
    print_process(file, evidence);
    if (!rows.empty())
      print_table(std::cout,
                  {{"table"},
                   {"height", /*right=*/true},
                   {"changes", /*right=*/true},
                   {"files", /*right=*/true}},
                  rows);
    print_lines(
        "a recovery has lost blocks, and these files may be the last copy of their changes:",
        lost);
    if (!lost.empty())
      std::cout << "when you have saved what you need: tally sync discard "
                << printable(file.path) << " --lost\n";
  }
  return exit_code_of(evidence);
}

outcome discard_lost_files(const settings& file, bool is_confirmed, const invocation& args) {
  TALLYMESH_TRY(const auto store, files::open_store(file));
  TALLYMESH_TRY(const auto lost, lost_files(file, *store));
  const auto summary = counted(lost.size(), "file", "files") + " with changes of lost blocks";
  TALLYMESH_CHECK(
      require_confirmation("this deletes " + summary, is_confirmed || lost.empty(), args));
  for (const auto& name : lost) {
    TALLYMESH_CHECK(store->remove(name));
  }
  if (args.json())
    print_json(json::object{{"files", lost.size()}});
  else
    std::cout << "deleted " << summary << '\n';
  return exit_code::ok;
}

outcome remove_files(const settings& file, bool is_confirmed, const invocation& args) {
  files::leased_store store;
  TALLYMESH_CHECK(store.acquire(file));
  TALLYMESH_TRY(const auto names, store.reader().list(""));
  const auto written = written_objects(names);
  const auto summary =
      counted(written.size(), "file", "files") + " in " + file.files->location.url;
  TALLYMESH_CHECK(
      require_confirmation("this deletes " + summary, is_confirmed || written.empty(), args));
  for (const auto& name : written) {
    TALLYMESH_CHECK(store.remove(name));
  }
  auto node = connect_gateway(file);
  const auto note =
      node ? report_removal(file, std::move(*node), instance_of_export(file), remains::nothing)
           : "erasures wait for this copy until an administrator runs `tally copy end`, "
             "because the chain was not told: "
                 + node.error().context;
  if (!args.json() && !note.empty()) std::cout << printable(note) << '\n';
  if (args.json())
    print_json(json::object{
        {"files", written.size()},
        {"notes", note.empty() ? json::array() : json::array(1, json::value(note))}});
  else
    std::cout << "deleted " << printable(summary) << '\n';
  return exit_code::ok;
}

} // namespace tallymesh::tally::sync
