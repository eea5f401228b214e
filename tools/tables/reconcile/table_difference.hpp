// Finds the rows of a table that differ from the own ones. Only what is needed for that crosses
// the network; contracts/comparison/README.md explains how. Any thread. The functions of a
// `remote_table` can be called from another thread than the caller's, but never two at a time.
#pragma once

#include "tools/tables/reconcile/local_rows.hpp"

#include <functional>

namespace tallymesh::tally {

/// A table of a node.
struct remote_table {
  std::function<result<comparison::answer>(const comparison::question&)> ask;
  /// Calls `visit` for all rows as of a height.
  std::function<result<void>(block_height, const std::function<void(const keyed_row&)>& visit)>
      read;
};

struct table_difference {
  block_height height = 0;
  std::size_t rows = 0;                ///< of the table
  std::vector<keyed_row> only_chain;   ///< rows without an equal in the own data
  std::vector<std::size_t> only_local; ///< lines without an equal in the table; sorted
};

/// What to ask first: it suffices if up to some 18 rows differ, and takes 1.3 KB.
comparison::question first_question(comparison::terms terms, std::optional<block_height> at);

/// The answer to a question. A node can answer about a long table in parts. Errors: those of
/// `table.ask`; malformed.
result<comparison::answer> ask_about_all(const remote_table& table,
                                         comparison::question question);

/// `first`: the question and its answer. `local` is finished. Errors: those of `table`;
/// unavailable if the node does not send a row that it has announced.
result<table_difference> find_difference(local_rows& local, const remote_table& table,
                                         comparison::question question,
                                         comparison::answer first);

} // namespace tallymesh::tally
