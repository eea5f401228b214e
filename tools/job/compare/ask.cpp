// The job `ask`: opens discrepancies for the differences at the height of a comparison.
#include "tools/job/compare/faults.hpp"
#include "tools/job/compare/handlers.hpp"
#include "tools/tables/reconcile/questions.hpp"

namespace tallymesh::tally::job {

result<json::value> ask(const input& task) {
  constexpr std::int64_t max_days = 3650;
  // In the order of `not_asked`.
  constexpr const char* reasons[] = {"invalid", "no_other_node", "not_explained", "rare_cause"};
  const auto days = number_at(task.request, "days");
  if (days < 0 || days > max_days) return make_error(errc::malformed, "days must be 0 to 3650");
  TALLYMESH_TRY(const auto compared, compare_again(task));
  progress("asking", 0).update(0);
  const auto opened = open_discrepancies(compared.table.node, compared.outcome,
                                         {.node = text_at(task.request, "node"),
                                          .days = static_cast<std::uint64_t>(days),
                                          .attaches_values = flag_at(task.request, "attach"),
                                          .secret = text_at(task.request, "secret")});
  if (!opened) return with_code(opened.error());
  json::array discrepancies;
  for (const auto& each : opened->all)
    discrepancies.push_back(
        {{"id", each.id}, {"to", each.node}, {"cause", each.cause}, {"rows", each.rows}});
  json::object left_out;
  for (const auto& [why, rows] : opened->left_out)
    left_out[reasons[static_cast<std::size_t>(why)]] = rows;
  return json::value{{"discrepancies", std::move(discrepancies)},
                     {"left_out", std::move(left_out)},
                     {"not_attached", opened->not_attached}};
}

} // namespace tallymesh::tally::job
