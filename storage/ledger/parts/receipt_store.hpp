// The part of the ledger that finds operations by their ids, and the authors of changes.
#pragma once

#include "messages/results/receipt.hpp"
#include "storage/ledger/parts/ledger_part.hpp"

namespace tallymesh::storage {

class receipt_store : ledger_part {
public:
  using ledger_part::ledger_part;

  /// Each account has its own ids. Old ones are forgotten (S42.1); only `execution_of` has
  /// their receipts then.
  result<tallymesh::receipt> find(const operation_id& id, const account_id& author) const;
  /// The height of that receipt; 0 if there is none. Never reads the archive.
  result<block_height> height_of(const operation_id& id, const account_id& author) const;
  /// Of all accounts that have used this id, sorted by home node and name.
  result<std::vector<tallymesh::receipt>> with_id(const operation_id& id,
                                                  std::size_t limit) const;
  /// For each id, whether an operation of this author with it was executed.
  result<std::vector<bool>> executed(const account_id& author,
                                     std::span<const operation_id> ids) const;
  /// That of the change's operation, or the one that a migration has kept. Never reads the
  /// archive.
  result<authorship> authorship_of(change_place place) const;
};

} // namespace tallymesh::storage
