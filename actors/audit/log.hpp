// Writes the audit log of a node; README.md has the rules. Shared by the gateway's workers and
// the introspector, which append on their own threads, so that an entry is in the file before
// its response leaves. The actor `audit` does the rest. Any thread that may wait for the disk.
//
// There are two ways in. `write` is for reads that must never go unrecorded, such as exports
// and decryptions: if it fails, the request is refused. `add` is for ordinary reads, which are
// too many for a line each: they are summed in memory until the next `flush`.
//
// Clients cause the entries, so both ways have limits. Otherwise one account could fill the
// disk with them, and the node would stop voting. The accounts of another party share one
// limit. Beyond a limit, `write` refuses only the accounts to which it applies, and `add` still
// counts, but without details.
//
// Files are only appended to, and never opened for writing again, because the chain has digests
// of their bytes. A thread that needs both locks takes `file_mutex_` first.
#pragma once

#include "configs/audit_config.hpp"
#include "messages/audit/files.hpp"
#include "messages/base/file_descriptor.hpp"
#include "messages/base/token_bucket.hpp"

#include <map>
#include <mutex>
#include <span>
#include <unordered_map>

namespace tallymesh::audit {

class log {
public:
  /// Creates nothing until there is an entry. `node`: its name.
  log(std::filesystem::path log_directory, configs::audit_config configuration,
      const std::string& node);

  const std::filesystem::path directory;
  const configs::audit_config settings;

  /// Appends entries of one account. They then survive the end of the process. Errors:
  /// unavailable ("audit_unavailable"); forbidden ("audit_quota").
  result<void> write(std::span<const api::audit_entry> entries);
  /// Adds the entry, without its keys, to the sum of similar ones. Never waits for the disk.
  void add(api::audit_entry entry);
  /// For rare events that must not be refused: `write`, or else `add`.
  void write_or_add(api::audit_entry entry);

  /// Writes the sums. If that fails, they stay in memory.
  void flush();
  /// Flushes before the auditor `account` reads the log. Each call costs some of its quota, and
  /// does nothing if the quota is used up.
  void flush_for(const std::string& account);
  /// Makes what is written survive a loss of power.
  void sync();
  /// Removes the files whose entries are older than `keep_days` at this time.
  void remove_expired(std::int64_t now_ms) const;
  /// Why the last write, or a sync after it, has failed; else empty. Never waits for the disk.
  std::string problem() const;

private:
  /// Removes from `lines` those that are in the file, also after a failure.
  result<void> append(std::string_view& lines);
  result<void> prepare_file(std::size_t more_bytes);
  result<void> open_file(std::int64_t now_ms);
  std::string share_of(const std::string& account) const;
  token_bucket& quota_of(const std::string& account);
  void add_to_sum(api::audit_entry entry, bool is_limited);
  bool has_room_for(const api::audit_entry& sum);
  void set_problem(std::string problem);

  const std::string own_suffix_; ///< "@node"

  std::mutex file_mutex_; // guards the next group
  std::shared_ptr<file_descriptor> file_;
  std::filesystem::path path_;
  std::int64_t opened_ms_ = 0;
  std::uint64_t size_bytes_ = 0, room_bytes_ = 0; ///< room: until free space is checked again
  bool is_dirty_ = false;
  std::map<std::string, token_bucket> quotas_; ///< bytes, by share_of

  mutable std::mutex sums_mutex_; // guards the rest
  std::unordered_map<std::string, api::audit_entry> sums_;
  std::map<std::string, std::size_t> sums_by_account_; ///< in `minute_`
  std::int64_t minute_ = 0;
  std::string problem_;
};

} // namespace tallymesh::audit
