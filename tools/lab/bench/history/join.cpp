// A node without data executes all blocks, and then joins the same mesh from a checkpoint.
#include "messages/protocol/row_set.hpp"
#include "tools/lab/bench/generator.hpp"
#include "tools/lab/bench/history/aging_mesh.hpp"
#include "tools/lab/bench/history/history.hpp"

namespace tallymesh::tally::bench {

namespace {

/// Goes through the table again and again, and changes each `key_step`th row.
double change_rows(mesh_database& mesh, std::uint64_t rows, std::uint64_t key_step,
                   record_range changes) {
  const traffic shape{.clients = 16,
                      .request_rows = std::min<std::uint64_t>(rows, max_set_rows),
                      .avoids_last_node = true,
                      .uses_sets = true,
                      .cycle_rows = rows,
                      .cycle_step = key_step};
  mesh.kill_last_node();
  return seconds_of([&] {
    generator(mesh, shape).run("changing rows", changes);
    mesh.wait_for_replicas();
  });
}

} // namespace

void measure_join(const settings& parameters, bool awaits_history,
                  const line_reporter& report) {
  const auto rows = parameters.table_rows, changes = parameters.operations;
  aging_mesh mesh(parameters, {});
  std::int64_t day = 0; // stays below 7, so no checkpoint begins by itself
  const auto replace_node = [&] {
    // The node needs a new vote key each time, and gets only one in an hour (S21.4).
    mesh.jump_to(++day);
    const auto seconds = mesh.replace_last_node();
    if (const auto found = mesh.database().count_rows(); found != rows)
      fail("a node has " + grouped(found) + " rows instead of " + grouped(rows));
    return seconds;
  };

  report("load", {{"seconds", change_rows(mesh.database(), rows, 1, {0, changes})}});
  const auto execute_s = replace_node();
  report("execute", {{"seconds", execute_s}});
  mesh.wait_until_last_node_votes();

  const auto certify = [&] {
    const auto height = mesh.submit({"mesh", "checkpoint"}).height;
    mesh.wait_for_metric("tallymesh_checkpoint_height", height);
  };
  report("certify", {{"seconds", seconds_of(certify)}});
  const auto join_s = replace_node();
  report("join", {{"seconds", join_s}, {"speedup", execute_s / join_s}});
  mesh.wait_until_last_node_votes();

  change_rows(mesh.database(), rows, 10, {changes, rows / 10});
  const auto later_s = replace_node();
  report("join-later", {{"seconds", later_s}, {"speedup", execute_s / later_s}});
  if (awaits_history)
    report("history", {{"seconds", seconds_of([&] { mesh.wait_for_history(); })}});
  mesh.run_tally({"compare", "--timeout", "3600", "--mesh", mesh.database().directory()});
}

} // namespace tallymesh::tally::bench
