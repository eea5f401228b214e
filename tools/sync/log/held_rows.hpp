// L4: the rows that are held back from a log are entries of the outbox in the file of the
// state, so that `status`, `retry` and `discard` treat them like others. Errors are those of
// that file. One thread.
#pragma once

#include "tools/sync/machines/streamer.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

struct stored_row {
  std::uint64_t number = 0;
  streaming::held_row held{};
  sync::decision decision = decision::none;
};
result<std::map<row_key, stored_row>> read_held_rows(local_database& local);
/// Replaces the entries of these keys.
result<void> store_held_rows(local_database& local, const plan& planned,
                             const streaming::held_rows& rows,
                             decision choice = decision::none);

} // namespace tallymesh::tally::sync
