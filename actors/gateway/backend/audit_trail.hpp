// What one request has read, on its way into the audit log. No query runs without one, and the
// dispatcher commits it before each part of the response leaves. Any thread.
//
// Queries report each row and each decryption, and `commit` turns them into entries. To write
// an entry for each small read would cost too much, so most are only added to a sum in memory,
// which the log writes later. Decryptions, exports and long reads are written at once.
// Otherwise an insider could export a table, kill the node, and leave no trace.
//
// If that write fails, `commit` returns the error, and the client gets it instead of the data.
#pragma once

#include "actors/audit/log.hpp"
#include "contracts/access/principal.hpp"
#include "contracts/json/json_in.hpp"

namespace tallymesh::gateway {

class audit_trail {
public:
  /// `request`: kind, address, interface, action and selection. `is_quiet`: it gets no entry
  /// unless it reads rows or is refused. `log` must outlive this object.
  audit_trail(audit::log& log, api::audit_entry request, bool is_quiet)
      : log_(log), request_(std::move(request)), is_quiet_(is_quiet),
        is_export_(request_.kind == "export") {}

  /// `interface`: empty if it stays the same.
  void identify(std::string account, std::string_view interface = {});
  /// Takes the kind of a read, "sql" or "export", from the header Tallymesh-Purpose. The client
  /// chooses this header, so it cannot turn an entry that is written at once into a sum.
  void state_purpose(std::string_view header);
  /// The request is about this table, even if it gets no rows.
  void name_table(const contracts::table& table);
  /// `term` must have no value: "day >= ?".
  void select(std::string_view term);
  void add_row(const contracts::table& table, bytes_view key);
  void add_decryption(const contracts::table& table, const std::string& field, bytes_view key);
  /// An action has returned something, which can be rows of any of its tables.
  void add_action_result();
  /// Adds to the log's sums which tables and actions these operations name, without waiting for
  /// `commit`. The chain alone is not record enough: their receipts tell something about the
  /// stored rows, and an erasure can take their arguments off the chain.
  void log_operations(std::span<const contracts::checked_operation> operations);
  void set_result(const api::comparison_result& compared);
  void fail(const error& failure);

  /// Logs what has happened since the last call. After an error, the client must not get what
  /// was read. Errors: those of audit::log::write.
  result<void> commit();

private:
  struct table_use {
    std::string table;
    std::uint64_t rows = 0;
    std::optional<bytes> last_row{}, last_decrypted{};
    api::audit_entry::decryption decrypted{};
    bool is_logged = false;
  };
  table_use& use_of(const contracts::table& table);
  std::vector<api::audit_entry> take_entries();

  audit::log& log_;
  std::mutex mutex_; // guards the rest; the parts of an import run side by side
  api::audit_entry request_;
  bool is_quiet_, is_export_, is_refused_ = false;
  std::vector<table_use> uses_;
  result<void> decryptions_logged_; ///< an error stays, so that no later part reveals them
};
using audit_trail_ptr = std::shared_ptr<audit_trail>;

/// An account in one request.
struct requester : contracts::principal {
  requester(contracts::principal account, audit_trail_ptr request_trail, bool masks = false)
      : contracts::principal(std::move(account)), trail(std::move(request_trail)),
        gets_masked_values(masks) {}

  /// The same request, with the rights of `account`.
  requester with_rights(contracts::principal account) const {
    return {std::move(account), trail, gets_masked_values};
  }

  audit_trail_ptr trail;
  bool gets_masked_values; ///< instead of those of encrypted fields
};

/// As the audit log and command lines write it.
std::string logged_key(const contracts::table& table, bytes_view key);

} // namespace tallymesh::gateway
