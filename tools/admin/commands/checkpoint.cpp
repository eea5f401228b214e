// `tally node checkpoint`: lists the checkpoints from which nodes join, and orders one.
#include "tools/admin/groups.hpp"
#include "tools/common/operations.hpp"

#include <iostream>
#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally {

namespace {

struct checkpoint_options {
  gateway_options where;
  bool now = false;
  std::uint64_t timeout_s = 3600;
};

struct checkpoint_entry {
  std::int64_t height = 0, time_ms = 0;
  std::optional<std::string> digest; ///< when it is certified
  std::optional<std::string> ordered_by;
};
BOOST_DESCRIBE_STRUCT(checkpoint_entry, (), (height, time_ms, digest, ordered_by))

/// The checkpoints at `height` and above, in ascending order.
result<std::vector<checkpoint_entry>> checkpoints_from(client::connection& client,
                                                       std::uint64_t height) {
  TALLYMESH_TRY(const auto rows, list_table(client, "mesh.checkpoints",
                                            {{"height.gte", std::to_string(height)}}));
  std::vector<checkpoint_entry> checkpoints;
  for (const auto& row : rows) {
    const auto optional_text = [&](std::string_view field) {
      auto text = text_at(row, field);
      return text.empty() ? std::nullopt : std::optional(std::move(text));
    };
    checkpoints.push_back({number_at(row, "height"), number_at(row, "time_ms"),
                           optional_text("digest"), optional_text("ordered_by")});
  }
  return checkpoints;
}

void print_checkpoints(const std::vector<checkpoint_entry>& checkpoints) {
  if (checkpoints.empty()) {
    std::cout << "There is no checkpoint yet. `tally node checkpoint --now` orders one.\n";
    return;
  }
  std::vector<std::vector<cell>> lines;
  for (const auto& each : checkpoints)
    lines.push_back(
        {grouped(each.height), time_text(each.time_ms),
         printable(each.ordered_by.value_or("-")),
         each.digest ? cell(printable(*each.digest)) : cell("not certified", colour::yellow)});
  print_table(std::cout, {{"height", true}, {"time"}, {"ordered by"}, {"digest"}}, lines);
}

std::string checkpoint_refusal(const client::receipt& receipt) {
  if (receipt.detail == "too_often")
    return "this node has ordered a checkpoint in the last 7 days; order it at another voter";
  if (receipt.result == "wrong_state")
    return "a contract is changing in steps; try again when `tally contract status` shows that "
           "it is in force";
  if (receipt.result == "forbidden")
    return "only the administrator of a voter can order a checkpoint";
  return receipt.explanation();
}

/// Waits for a certified checkpoint at `height` or above. A later checkpoint counts, too,
/// because a voter confirms only the newest one that it has hashed, so ours may never be
/// certified.
result<checkpoint_entry> await_certified(client::connection& client, std::uint64_t height,
                                         std::chrono::seconds timeout) {
  using namespace std::chrono_literals;
  auto next_line = std::chrono::steady_clock::now() + 2s;
  std::optional<checkpoint_entry> certified;
  std::string problem;
  poll_until(timeout, 100ms, [&] {
    const auto begun = checkpoints_from(client, height);
    problem = begun ? "" : ": " + begun.error().context;
    if (!begun || begun->empty()) return false;
    for (const auto& each : *begun)
      if (each.digest && !certified) certified = each;
    if (certified) return true;
    if (std::chrono::steady_clock::now() < next_line) return false;
    next_line = std::chrono::steady_clock::now() + 10s;
    if (const auto votes = list_table(client, "mesh.checkpoint_votes",
                                      {{"height", std::to_string(begun->back().height)}}))
      std::cerr << "Waiting for a quorum; voters with a digest: " << votes->size() << " ...\n";
    return false;
  });
  if (certified) return *certified;
  return make_error(
      errc::unavailable,
      fmt::format("the checkpoint at height {} is not certified yet{}; the voters "
                  "continue, and `tally node checkpoint` shows the result",
                  height, problem));
}

exit_code order_checkpoint(const checkpoint_options& options, const invocation& args) {
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto receipt = perform(client, {"mesh", "checkpoint"});
  if (!receipt) return report(receipt.error());
  if (!receipt->ok) {
    if (args.json()) print_json(*receipt);
    report(make_error(errc::conflict, "refused: " + checkpoint_refusal(*receipt)));
    return exit_code::differs;
  }
  if (!args.json())
    std::cout << "Ordered at height " << grouped(receipt->height)
              << ". The voters compute its digest ..." << std::endl;
  const auto certified =
      await_certified(client, receipt->height, std::chrono::seconds(options.timeout_s));
  if (!certified) {
    report(certified.error());
    return exit_code::differs;
  }
  if (args.json())
    print_json(*certified);
  else
    std::cout << "The checkpoint at height " << grouped(certified->height)
              << " is certified. New nodes join from it.\n";
  return exit_code::ok;
}

} // namespace

void add_checkpoint(command& program) {
  const auto options = std::make_shared<checkpoint_options>();
  auto& checkpoint = program.subcommand("node").add(
      "checkpoint",
      "List the checkpoints, or order one.\nA node without data starts from the newest "
      "certified one. The voters begin one every week.\nWith --now, the exit code is 1 if the "
      "order is refused, or not certified in time.",
      {"tally node checkpoint", "tally node checkpoint --now --node coop",
       "tally node checkpoint -o json"});
  checkpoint.flag("--now", options->now,
                  "Order one, and wait until it is certified; once a week for each voter");
  checkpoint.timeout_option(options->timeout_s, "How long --now waits", 1, 86'400);
  options->where.declare_for_nodes(checkpoint, /*with_node=*/true);
  checkpoint.on_run([options](const invocation& args) {
    if (options->now) return order_checkpoint(*options, args);
    return print_answer(
        options->where, args,
        [](client::connection& client) { return checkpoints_from(client, 0); },
        print_checkpoints);
  });
}

} // namespace tallymesh::tally
