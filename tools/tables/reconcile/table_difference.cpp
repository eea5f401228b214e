#include "tools/tables/reconcile/table_difference.hpp"

#include <algorithm>
#include <future>
#include <span>

namespace tallymesh::tally {

namespace {

constexpr std::uint32_t first_symbols = 56;
/// If more rows differ, the node sends all fingerprints instead of symbols.
constexpr std::size_t max_differences = 20'000;

using prints = std::vector<comparison::fingerprint>;

/// Compares with each row of the table.
result<void> read_all(local_rows& local, const remote_table& table, table_difference& out) {
  const auto local_fingerprints = local.fingerprints();
  prints equal;
  TALLYMESH_CHECK(table.read(out.height, [&](const keyed_row& row) {
    const auto fingerprint = local.hash(row.row);
    if (!fingerprint) return;
    if (std::binary_search(local_fingerprints.begin(), local_fingerprints.end(), *fingerprint))
      equal.push_back(*fingerprint);
    else
      out.only_chain.push_back(row);
  }));
  std::sort(equal.begin(), equal.end());
  prints only_local;
  std::set_difference(local_fingerprints.begin(), local_fingerprints.end(), equal.begin(),
                      equal.end(), std::back_inserter(only_local));
  out.only_local = local.lines_of(only_local);
  return {};
}

/// Turns the fingerprints that only one side has into local lines and rows of the chain. The
/// node is asked for no more symbols, but for its rows, by the first 64 bits of their
/// fingerprints.
result<void> read_differing(local_rows& local, const remote_table& table,
                            comparison::question question,
                            const std::vector<comparison::set_difference::member>& differing,
                            table_difference& out) {
  prints only_local;
  std::vector<std::uint64_t> fingerprints;
  question.first = question.count = 0;
  for (const auto& [fingerprint, is_theirs] : differing)
    if (is_theirs)
      fingerprints.push_back(fingerprint.high);
    else
      only_local.push_back(fingerprint);
  std::sort(only_local.begin(), only_local.end());
  out.only_local = local.lines_of(only_local);
  std::sort(fingerprints.begin(), fingerprints.end());
  for (std::span rest(fingerprints); !rest.empty();
       rest = rest.subspan(question.wanted.size())) {
    const auto part = rest.first(std::min(rest.size(), comparison::max_wanted));
    question.wanted.assign(part.begin(), part.end());
    TALLYMESH_TRY(auto answer, ask_about_all(table, question));
    // A missing row would pass for one that does not differ, or that only we have.
    if (answer.rows.size() != question.wanted.size())
      return make_error(errc::unavailable,
                        "the node did not send the rows that differ; a row may just have been "
                        "erased, so compare again");
    std::ranges::move(answer.rows, std::back_inserter(out.only_chain));
  }
  return {};
}

/// Compares with the fingerprint of each row of the table.
result<void> read_fingerprints(local_rows& local, const remote_table& table,
                               const comparison::question& question, table_difference& out) {
  auto all = question;
  all.first = all.count = 0;
  all.wants_fingerprints = true;
  TALLYMESH_TRY(auto answer, ask_about_all(table, std::move(all)));
  auto& theirs = answer.fingerprints;
  std::ranges::sort(theirs);
  const auto local_fingerprints = local.fingerprints();
  std::vector<comparison::set_difference::member> differing;
  for (const auto& each : theirs)
    if (!std::ranges::binary_search(local_fingerprints, each))
      differing.push_back({each, /*only_theirs=*/true});
  if (differing.size() > theirs.size() / 2) return read_all(local, table, out);
  for (const auto& each : local_fingerprints)
    if (!std::ranges::binary_search(theirs, each))
      differing.push_back({each, /*only_theirs=*/false});
  return read_differing(local, table, question, differing, out);
}

} // namespace

comparison::question first_question(comparison::terms terms, std::optional<block_height> at) {
  comparison::question out;
  out.subject = std::move(terms);
  out.height = at.value_or(0);
  out.count = first_symbols;
  return out;
}

result<comparison::answer> ask_about_all(const remote_table& table,
                                         comparison::question question) {
  comparison::answer all;
  all.symbols.resize(question.count);
  do {
    TALLYMESH_TRY(auto part, table.ask(question));
    if (part.symbols.size() != question.count)
      return make_error(errc::malformed, "the node sent a wrong number of symbols");
    // The later parts must be read at the height of the first, even if the question named none.
    all.height = question.height = part.height;
    all.all.add(part.all);
    for (std::size_t i = 0; i < part.symbols.size(); ++i)
      all.symbols[i].add(part.symbols[i]);
    std::move(part.rows.begin(), part.rows.end(), std::back_inserter(all.rows));
    std::ranges::copy(part.fingerprints, std::back_inserter(all.fingerprints));
    question.after = std::move(part.next);
  } while (!question.after.empty());
  return all;
}

/// Takes the cheapest way that works. Equal sums end it at once. Otherwise it asks for more
/// symbols until they can be solved, each time for at least a quarter more. With too many
/// differences it asks for all fingerprints, and if most of these differ, for all rows.
result<table_difference> find_difference(local_rows& local, const remote_table& table,
                                         comparison::question question,
                                         comparison::answer first) {
  table_difference out{first.height, first.all.rows, {}, {}};
  if (first.all == local.all()) return out;
  question.height = first.height;
  // If one side has N rows more, at least N rows differ. If that side is ours, the unsigned
  // difference wraps around, and the cast makes it negative.
  const auto surplus_rows = static_cast<std::int64_t>(first.all.rows - local.size());
  if (static_cast<std::size_t>(std::abs(surplus_rows)) > max_differences) {
    TALLYMESH_CHECK(read_fingerprints(local, table, question, out));
    return out;
  }
  // About 1.4 symbols for each difference are needed. The rest is a margin, because the number
  // of differences is only an estimate.
  constexpr double symbols_per_difference = 1.7;
  comparison::set_difference difference;
  auto local_symbols = local.symbols(question.first, question.count);
  for (auto answer = std::move(first);;) {
    difference.add(local_symbols, answer.symbols);
    if (difference.is_complete()) break;
    question.first = static_cast<std::uint32_t>(difference.symbols());
    const auto total = std::max<std::size_t>(symbols_per_difference * difference.estimate(),
                                             question.first * 5 / 4);
    if (total > symbols_per_difference * max_differences) {
      TALLYMESH_CHECK(read_fingerprints(local, table, question, out));
      return out;
    }
    question.count = static_cast<std::uint32_t>(total) - question.first;
    // Both sides compute their symbols at the same time.
    auto asked = std::async(std::launch::async, [&] { return ask_about_all(table, question); });
    local_symbols = local.symbols(question.first, question.count);
    TALLYMESH_TRY(answer, asked.get());
  }
  TALLYMESH_CHECK(read_differing(local, table, std::move(question), difference.found(), out));
  return out;
}

} // namespace tallymesh::tally
