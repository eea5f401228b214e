// Turns the messages of pgoutput into changes for the streamer. Pure; one thread.
#pragma once

#include "tools/sync/machines/streaming/pgoutput.hpp"
#include "tools/sync/sources/changes.hpp"

namespace tallymesh::tally::sync {

class change_reader {
public:
  /// `planned` must outlive it.
  explicit change_reader(const plan& planned) : plan_(planned) {}

  void learn(const pgoutput::relation& described);
  void learn(const pgoutput::begin&) { is_applied_ = false; }
  void learn(const pgoutput::logical_message& emitted);
  /// L9: whether the present transaction is the applier's, which must not be sent back. Its
  /// changes are not counted for the position either.
  bool is_applied() const { return is_applied_; }
  /// Null if the table is not shared.
  const table_binding* binding_of(std::uint32_t oid) const;
  /// R2.9: the blocked tables that it can be. One that was renamed or dropped has no oid.
  std::vector<const table_binding*> blocked_as(std::uint32_t oid) const;
  /// Nothing if the change cannot be trusted, because the log has other columns, partitions or
  /// another replica identity than the plan, or its old key cannot be read. Its whole table
  /// then needs a repair (L2). For a blocked table, the result is only what the names of the
  /// columns suggest.
  std::optional<streaming::logged_change> read(const pgoutput::change& change);

private:
  /// Also of a blocked table. Null if it has no fields.
  const table_binding* columns_of(std::uint32_t oid) const;

  struct relation {
    std::size_t width = 0;
    std::vector<std::size_t> columns; ///< for each field; SIZE_MAX if it has none
    bool lacks_owner = false;         ///< in its replica identity
  };

  const plan& plan_;
  std::map<std::uint32_t, relation> relations_; ///< those that have all shared columns
  std::uint32_t last_described_ = 0;
  std::set<std::uint32_t> with_lost_partitions_;
  bool is_applied_ = false;
};

} // namespace tallymesh::tally::sync
