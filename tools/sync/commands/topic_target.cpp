#include "tools/sync/commands/topic_target.hpp"

#include "tools/sync/chain_reports.hpp"
#include "tools/sync/feed.hpp"
#include "tools/sync/targets/topics/publisher.hpp"

#include <iostream>

namespace tallymesh::tally::sync {

namespace {

/// Changes nothing.
result<publishing::cursors> examine_topics(const settings& file, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  for (const auto& table : file.tables) {
    TALLYMESH_TRY(const auto contract, chain.contract_of(table.chain));
    if (schema_of(contract, table.chain, chain.self).declared == nullptr)
      return make_error(errc::bad_config, unreadable_problem(table.chain, chain.self));
  }
  TALLYMESH_TRY(auto brokers, kafka::cluster::open(*file.kafka));
  return publishing::read_cursors(file, chain.self, brokers);
}

/// R6.7: the height of a topic does not show that it has lost blocks (K10), or rows for other
/// rights (K9). Counts such topics.
result<std::uint64_t> count_unverified_topics(const publishing::cursors& stored,
                                              chain_view& chain) {
  TALLYMESH_TRY(const auto recovery, unseen_recovery(chain.self, stored.recoveries));
  std::uint64_t count = 0;
  for (const auto& [topic, cursor] : stored.topics) {
    if (cursor.event_id.empty()) continue; // without a snapshot, its lag is unknown anyway
    TALLYMESH_TRY(const auto contract, chain.contract_of(cursor.table));
    if ((recovery && !recovery->lossless && cursor.height > recovery->kept_height)
        || cursor.visibility != schema_of(contract, cursor.table, chain.self).visibility)
      ++count;
  }
  return count;
}

std::vector<std::string> topics_of(const settings& file) {
  std::vector<std::string> names;
  for (const auto& table : file.tables)
    names.push_back(file.kafka->topic_of(table.local));
  return names;
}

void print_topics(const settings& file, const invocation& args) {
  if (args.json()) return print_json(json::object{{"topics", json_list(topics_of(file))}});
  std::vector<std::vector<cell>> lines;
  for (const auto& table : file.tables)
    lines.push_back({table.chain, "->", file.kafka->topic_of(table.local)});
  print_table(std::cout, {{"chain"}, {""}, {"topic"}}, lines);
  print_lines(
      "notes:",
      {"a consumer gets each change once if it has isolation.level=read_committed",
       "an erasure writes a tombstone. Kafka keeps the earlier values until it compacts "
       "the topic: in those that `run` creates, after about seven days",
       publishing::cursor_topic(file) + " has the position; do not delete it"});
  print_lines("next:", {"tally sync run " + file.path});
}

} // namespace

outcome init_topics(file_options& options, const invocation& args) {
  auto& file = options.file;
  // This refuses invalid settings before an account is added for them.
  TALLYMESH_CHECK(parse_settings(to_toml(file), file.path));
  TALLYMESH_TRY(auto node, connect_gateway(file));
  chain_view chain(std::move(node));
  TALLYMESH_CHECK(chain.refresh());
  TALLYMESH_CHECK(options.prepare_account(file.name, chain));
  TALLYMESH_CHECK(examine_topics(file, chain));
  TALLYMESH_TRY(const auto notes,
                options.account.establish(file, chain, instance_of_export(file)));
  for (const auto& note : args.json() ? std::vector<std::string>() : notes)
    std::cout << printable(note) << '\n';
  TALLYMESH_TRY(const auto written, write_file(file));
  if (!args.json()) std::cout << "wrote " << printable(file.path) << "\n\n";
  print_topics(written, args);
  return exit_code::ok;
}

outcome check_topics(const settings& file, const invocation& args) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  chain_view chain(std::move(node));
  if (const auto checked = examine_topics(file, chain); !checked) {
    const auto code = report(checked.error());
    return checked.error().code == errc::bad_config ? exit_code::differs : code;
  }
  print_topics(file, args);
  return exit_code::ok;
}

outcome show_topics_status(const settings& file, chain_view chain, health_evidence evidence,
                           const invocation& args) {
  auto& process = evidence.process;
  auto stored = examine_topics(file, chain);
  if (!stored && process.head)
    process = {process_state::failing, stored.error().context, process.head};
  if (stored && process.head && process.state == process_state::stopped) {
    TALLYMESH_TRY(const auto unverified, count_unverified_topics(*stored, chain));
    if (unverified > 0)
      evidence.waits.push_back(
          {"unverified",
           "topics for which `tally sync run` has not yet examined a recovery or new rights",
           unverified});
  }
  std::optional<std::uint64_t> lowest_height; // none without all snapshots
  if (stored) lowest_height = UINT64_MAX;
  json::array topics;
  std::vector<std::vector<cell>> rows;
  for (const auto& topic : stored ? topics_of(file) : std::vector<std::string>()) {
    const auto& cursor = stored->topics[topic];
    const bool has_snapshot = !cursor.event_id.empty();
    // An empty optional is less than any height, so `lowest_height` stays empty once it is.
    lowest_height =
        has_snapshot ? std::min(lowest_height, std::optional(cursor.height)) : std::nullopt;
    topics.push_back(
        json::object{{"topic", topic},
                     {"height", has_snapshot ? json::value(cursor.height) : nullptr},
                     {"events", cursor.events}});
    rows.push_back({topic, has_snapshot ? std::to_string(cursor.height) : "no snapshot yet",
                    grouped(cursor.events)});
  }
  if (lowest_height)
    evidence.receiving_lag_ms =
        receiving_lag_ms(chain, process, received_tables(file), *lowest_height);
  if (args.json()) {
    auto out = health_json(file, evidence);
    out["topics"] = topics;
    print_json(out);
  } else {
    print_process(file, evidence);
    if (!rows.empty())
      print_table(std::cout,
                  {{"topic"}, {"height", /*right=*/true}, {"events", /*right=*/true}}, rows);
  }
  return exit_code_of(evidence);
}

outcome discard_lost_events(const settings& file, bool is_confirmed, const invocation& args) {
  TALLYMESH_CHECK(require_confirmation(
      "this replaces the rows of topics that have lost blocks by those of the chain",
      is_confirmed, args));
  TALLYMESH_TRY(const auto count, publishing::give_up_lost_blocks(file));
  if (args.json())
    print_json(json::object{{"topics", count}});
  else
    std::cout << "`tally sync run` will send a new snapshot to "
              << counted(count, "topic", "topics") << '\n';
  return exit_code::ok;
}

/// Others consume the topics, so only an administrator of Kafka deletes them.
outcome remove_topics(const settings& file, const invocation& args) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  const auto note =
      report_removal(file, std::move(node), instance_of_export(file), remains::rows);
  auto topics = topics_of(file);
  topics.push_back(publishing::cursor_topic(file));
  if (args.json())
    print_json(json::object{
        {"topics", json_list(topics)},
        {"notes", note.empty() ? json::array() : json::array(1, json::value(note))}});
  else
    print_lines("no erasure reaches these topics any more; delete them in Kafka:", topics);
  if (!args.json() && !note.empty()) std::cout << printable(note) << '\n';
  return exit_code::ok;
}

} // namespace tallymesh::tally::sync
