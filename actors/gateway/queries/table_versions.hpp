// Tells which version of its contract the past rows of a table belong to, and how its fields
// differ from the present ones. It uses only declarations, so it reveals nothing about a row.
// One query; one thread.
//
// Histories and events show rows as they were stored. Suppose that version 1 kept a weight in
// grams, and version 2 migrates it to kilograms. A client that reads an old change by the
// present declaration would be wrong by a factor of 1000. So such a row comes with a form,
// which names the fields that had another type or meaning.
//
// The versions come from the history of the contract's row in mesh.contracts. We read it
// backwards and only as far as a question needs, because old blocks may be in the archive.
// Index 0 is the newest version, and a higher index an older one.
#pragma once

#include "actors/gateway/queries/context.hpp"
#include "messages/api/members.hpp"

namespace tallymesh::gateway {

/// None if the present declaration describes the values.
using row_form = std::optional<api::earlier_form>;

/// Whether it is a change of mesh.contracts that puts a version in force. Freezing changes the
/// same row, but not the digest.
bool installs_version(const change& changed);

/// Errors of all functions: those of the ledger.
class table_versions {
public:
  /// Both must outlive this object.
  table_versions(const query_context& context, const contracts::table& present);

  /// Of the rows as they were after the block at `height`.
  result<row_form> form_at(block_height height);
  /// Of the row before and after a change in the block at `height`.
  result<std::pair<row_form, row_form>> forms_of(const change& changed, block_height height);

private:
  using execution_point = std::pair<block_height, std::uint32_t>; ///< a height and a position
  struct version {
    /// When it came into force. For the oldest version in `versions_`, this is only an upper
    /// bound: the last change of its row, which may have been a freeze. The bound is enough to
    /// place all later changes, so these need no older block.
    execution_point since;
    digest source;
    std::string proposal;
  };

  /// `stored`: a row of mesh.contracts, as the change `written` has left it. None: genesis.
  void add_version(const std::optional<shared_bytes>& stored, change_place written);
  /// Finds out when the oldest known version began, and which one was before it. False if all
  /// are known.
  result<bool> read_older();
  /// The version that was in force before this operation; beyond the last, if there was none.
  result<std::size_t> index_before(execution_point operation_at);
  result<parsed_versions::version_ptr> parsed(const digest& source) const;
  /// Whether a `migrate` function of any later version has run over the rows of this one. It
  /// can have changed the meaning of each field outside the key.
  result<bool> was_migrated(std::size_t index) const;
  result<row_form> form_of(std::size_t index);
  /// How the rows of the table were converted to this version, as known after the block at
  /// `height`. None if they needed no conversion in steps.
  result<std::optional<contracts::row_conversion>> conversion_of(std::size_t index,
                                                                 block_height height) const;

  const query_context& context_;
  const contracts::table& present_;
  const contracts::contract& contract_;
  std::vector<version> versions_; ///< newest first, as far as they were read
  std::optional<change_place> next_ = change_place(); ///< in mesh.contracts; none: all are read
  std::map<std::size_t, row_form> forms_;             ///< cache of form_of
};

} // namespace tallymesh::gateway
