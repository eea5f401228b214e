// The vote keys of a node (S27). They are files in the directory of the vote log, so that a key
// is lost together with its votes. Any thread.
//
// A key without the record of its votes is dangerous. Suppose that a node signs finalize(7),
// loses its data directory, and starts again with the same key. It could now sign nullify(7),
// and would be a faulty node. So whenever the log is missing, damaged or old, all keys are
// destroyed, and the node offers a new one for the next epoch.
#pragma once

#include "configs/node_config.hpp"
#include "storage/vote_log.hpp"

namespace tallymesh::node {

class vote_keys {
public:
  explicit vote_keys(const configs::node_config& config)
      : directory_(config.data_directory / "votes") {}

  /// The key that this node offers for an epoch. Created and synced on first use. Errors of all
  /// functions: storage.
  result<signing_key> offer(std::uint32_t epoch);
  result<void> add(std::uint32_t epoch, const signing_key& key);
  /// Destroys all keys that were made for this epoch or earlier ones, except `named`. Returns
  /// that one, if it is here. With `named`, it also has the errors of signing_key::load, except
  /// malformed.
  result<std::optional<signing_key>> keep_only(const std::optional<public_key>& named,
                                               std::uint32_t epoch);
  /// S16: votes are lost.
  result<void> destroy_all();
  bool has(std::uint32_t epoch, const public_key& named) const;

  // Of `tally node recover prepare` (S30.1). They are here to be lost together with the votes.
  std::filesystem::path prepared_key_file() const { return directory_ / "prepared"; }
  std::filesystem::path intact_file() const { return directory_ / "intact"; }

private:
  std::filesystem::path file_of(std::uint32_t epoch) const;
  const std::filesystem::path directory_;
  std::mutex lock_;
};

std::filesystem::path statement_file(const configs::node_config& config);

struct opened_votes {
  std::unique_ptr<storage::vote_log> log;
  std::string
      lost; ///< why the log was replaced by an empty one without keys; empty if it was not
  bool is_expected = false; ///< `tally backup restore` or a rekey has caused this
};
/// S16.2: opens the vote log, and finds out whether votes are lost. The log counts the starts
/// of the node, and so does a file outside the data directory. A log with a lower count is an
/// old copy. It is replaced by an empty one, like a missing or damaged log, and the keys are
/// destroyed. Only a node that has never run gets `first`, the key of genesis. Errors:
/// bad_config, storage, and those of vote_log except not_found and damaged.
result<opened_votes> open_votes(const configs::node_config& config, std::uint32_t epoch,
                                const std::optional<signing_key>& first, bool has_blocks);

} // namespace tallymesh::node
