// Lets the contract follow the catalog, and the file follow the contract. It changes neither
// database nor chain. Errors are those of the database. One thread.
//
// These are the two halves of a change of the schema. `draft` calls `draft_changes` at the
// adopter, the nodes vote, and then `accept` calls `follow_contract` at each organisation. Only
// the second changes what a database shares, so no vote can share a column that its owner keeps
// local.
#pragma once

#include "tools/sync/adoption/table_drafts.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

struct schema_choices : column_choices {
  std::vector<std::string> renames; ///< TABLE.OLD=NEW
  bool creates = false; ///< no migration of the application will add what is missing
};

/// The tables of the contract that must change, and those that are new. `takes_new_tables`: a
/// database can have several contracts. Errors: also bad_config, for what a person must decide.
result<std::vector<table_draft>>
draft_changes(const settings& file, const contracts::contract& contract,
              const contracts::principal& account, local_database& local,
              const schema_choices& choices, bool takes_new_tables);

struct file_update {
  std::vector<std::string> changes; ///< for people
  /// By table: the fields of renamed columns, before the file is written; and afterwards the
  /// columns as they are now.
  table_event_list renames, accepted;
  /// R3.1: their entries can have values of columns that nobody sees any more.
  std::vector<std::string> distrusted;
};

/// Gives the file all columns of the contract that `choices` does not keep local. Also its
/// tables, if the file has adopted or joined it.
result<file_update> follow_contract(settings& file, const contracts::contract& contract,
                                    const contracts::principal& account, local_database& local,
                                    const schema_choices& choices);

} // namespace tallymesh::tally::sync
