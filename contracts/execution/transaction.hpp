// One operation's access to the tables: reads that see earlier operations, checked writes, gas
// and events. Its effects are kept or rolled back as a whole. Native store and delete, actions
// in Lua (contracts/lua/host.hpp) and the built-in contracts all go through it. Pure; one
// thread.
//
// An action may store an order, and then find that the payer cannot settle it. The order must
// not stay. So writes go into the overlay at once, where later reads see them, and `rewind`
// takes them back together with events, effects and new contracts. A function that refuses can
// have written something already; its caller rewinds.
//
// Invariants:
// - Results and gas follow from the chain alone, never from a cache or from what this node has
//   stored. All nodes must run out of gas at the same point.
// - `gas_used()` never exceeds `gas_limit()`. Rewinding gives no gas back, because the work was
//   done.
// - Each change of a row goes through `write`, together with its index entries.
// - Between `defer_constraints` and `check_deferred`, rows may break `unique` and `references`,
//   and a row may wait for its new key. After `check_deferred` has succeeded, none of this is
//   left.
//
// One object serves one operation. An operation with an `order` has several transactions of a
// user's database, and `check_deferred` ends each of them.
#pragma once

#include "contracts/execution/builtins.hpp"
#include "contracts/lua/gas.hpp"
#include "contracts/model/contract_set.hpp"
#include "contracts/rows/overlay.hpp"
#include "contracts/rows/row.hpp"
#include "contracts/rows/table_source.hpp"

namespace tallymesh::contracts {

/// On whose behalf the operation runs, and when. The texts outlive the transaction.
struct call_facts {
  actor author;            ///< the operation's author
  std::string_view caller; ///< the calling contract; empty: the author calls directly
  operation_id operation;
  node_index lane = 0;
  std::uint32_t position = 0;
  block_height height = 0;
  std::int64_t time_ms = 0;
  std::uint32_t epoch = 1; ///< of the block
  /// The block that has ordered the operation, if it was deferred (S33); otherwise 0.
  block_height deferred_since = 0;
  content_salt salt = {}; ///< of the operation
  /// The author's party must sign (mesh_facts::party::must_sign), and has not.
  bool lacks_signature = false;
};

class transaction;

/// Runs the functions that contracts declare beside their actions. The engine implements it.
class code_runner {
public:
  virtual ~code_runner() = default;
  /// Compiles the contract's file. Errors: bad_config, too_large.
  virtual result<void> compile(const contract_entry& entry) = 0;
  /// Runs the table's `check`. Refusals: check_failed, and those of a running function.
  virtual result<void, refusal> check_row(transaction& tx, const table& table,
                                          const value_map& row) = 0;
  /// Runs the contract's `migrate`.
  virtual result<void, refusal> migrate(transaction& tx, const contract_entry& to) = 0;
  /// Runs the `migrate` of `to`, a table of `version`, and returns the new row. Uses up
  /// `gas_left`. Refusals: those of a running function.
  virtual result<value_map, refusal> migrate_row(const contract_entry& version, const table& to,
                                                 const value_map& row,
                                                 std::uint64_t& gas_left) = 0;
};

class transaction {
public:
  transaction(const contract_set& rules, overlay& over, const table_source& below,
              call_facts facts, std::uint64_t gas_limit = default_operation_gas);
  transaction(const transaction&) = delete;
  transaction& operator=(const transaction&) = delete;

  const call_facts& facts() const { return facts_; }
  /// Changes `facts()` until it is destroyed: another author, or a contract that calls.
  class on_behalf_of {
  public:
    on_behalf_of(transaction& tx, const actor& author) : tx_(tx), before_(tx.facts_) {
      tx.facts_.author = author;
    }
    on_behalf_of(transaction& tx, std::string_view calling_contract)
        : tx_(tx), before_(tx.facts_) {
      tx.facts_.caller = calling_contract;
    }
    ~on_behalf_of() { tx_.facts_ = before_; }
    on_behalf_of(const on_behalf_of&) = delete;
    on_behalf_of& operator=(const on_behalf_of&) = delete;

  private:
    transaction& tx_;
    call_facts before_;
  };

  /// Until it is destroyed, all writes are those of a migration (migration_facts).
  class migrating {
  public:
    migrating(transaction& tx, std::string contract_name, std::uint32_t version,
              std::string proposal, const actor& proposer);
    ~migrating() { tx_.migration_.reset(); }
    migrating(const migrating&) = delete;
    migrating& operator=(const migrating&) = delete;

  private:
    transaction& tx_;
  };

  // --- the contracts in force. They are rolled back together with the tables.
  const contract_set& rules() const { return new_rules_.empty() ? rules_ : *new_rules_.back(); }
  /// Null unless this operation has changed what is in force.
  contract_set_ptr new_rules() const {
    return new_rules_.empty() ? nullptr : new_rules_.back();
  }
  void set_rules(contract_set_ptr next);

  /// Needed if a table has a `check`, and to activate a contract with code.
  void set_code_runner(code_runner* runner) { runner_ = runner; }
  code_runner* runner() const { return runner_; }

  // --- reads. Tables are named "contract.table". The caller checks rights.

  /// Encodes the first values of a key or an index, for a range. Refusals: wrong_type,
  /// out_of_range, malformed_arguments (too many values).
  static result<bytes, refusal> encode_prefix(const table& table, const field_numbers& fields,
                                              const value_list& values);
  /// Refusals: unknown_table, malformed_arguments, wrong_type, out_of_range, key_too_long.
  result<std::optional<value_map>, refusal> get(std::string_view table,
                                                std::span<const value> key);
  result<std::optional<value_map>, refusal> get(const table& table, std::span<const value> key);
  result<std::optional<value_map>, refusal> get(std::string_view table,
                                                std::initializer_list<value> key) {
    return get(table, std::span(key.begin(), key.size()));
  }
  /// The row as stored, for row_view.
  result<std::optional<shared_bytes>, refusal> get_encoded(const table& table,
                                                           std::span<const value> key);
  /// Rows whose key begins with `prefix`, in key order.
  result<std::vector<value_map>, refusal> range(std::string_view table,
                                                const value_list& prefix, std::size_t limit,
                                                bool descending = false);
  result<std::vector<value_map>, refusal> range(const table& table, const key_range& range,
                                                std::size_t limit);
  /// Rows whose values in this index begin with `prefix`, in index order.
  result<std::vector<value_map>, refusal> find(std::string_view table, std::uint8_t index,
                                               const value_list& prefix, std::size_t limit,
                                               bool descending = false);
  /// The number of such rows, up to `limit`. It reads no row, so their size does not matter.
  result<std::size_t, refusal> count_entries(std::string_view table, std::uint8_t index,
                                             const value_list& prefix, std::size_t limit);
  struct keyed_row {
    bytes key;
    held_row held;
  };
  /// Rows of a range, encoded. Gas is charged for each row visited, deleted ones included.
  result<std::vector<keyed_row>, refusal> scan(const table& table, const key_range& range,
                                               std::size_t limit);
  /// The row, or what is left of a deleted one: the place of its last change.
  result<held_row, refusal> held(const table& table, const bytes& key);

  /// A row that was looked up and can be written without a second search. Valid until anything
  /// else writes to the row.
  struct opened_row {
    const table* definition;
    bytes key;
    held_row before;
    overlay::spot at;

    bool exists() const { return before.row.has_value(); }
    /// Has no fields if the row does not exist.
    row_view row() const { return before.row ? row_view(*before.row) : row_view(); }
  };
  /// Refusals: those of `get`.
  result<opened_row, refusal> open(std::string_view table,
                                   std::initializer_list<given_value> key);

  /// Decodes a stored row, and charges for it.
  result<value_map, refusal> decoded(bytes_view row);

  // --- writes. Checked: declaration, unique, references, check, built-in guards, limits.

  /// Merges `row` over the existing row, as the native store does.
  result<void, refusal> put(std::string_view table, const value_map& row);
  /// What to do with a row that already has the given values.
  enum class same_values : std::uint8_t { keep, write_again };
  /// As above; false if nothing was written.
  result<bool, refusal> put(const table& to, const value_map& row,
                            same_values then = same_values::keep);
  result<bool, refusal> put(const table& to, given_row row, same_values then);
  /// As above for an opened row. `row` contains its key, and its fields are sorted by name.
  result<bool, refusal> put(opened_row at, given_row row, same_values then = same_values::keep);
  result<bool, refusal> put(opened_row at, std::initializer_list<given_field> row) {
    return put(std::move(at), given_row(row.begin(), row.size()));
  }
  /// Notes that this operation erases the row. Its later stores of the row are refused
  /// (wrong_state), because the erasure also removes the arguments of this operation.
  void note_erased(const table& table, bytes key) { erased_.emplace(&table, std::move(key)); }
  bool has_erased(const table& table, const bytes& key) const {
    return erased_.contains({&table, key});
  }
  /// A row between the two changes that anonymise it.
  struct cleared_row {
    bytes key;
    value_map rest;
    std::uint32_t departure = 0; ///< the index of the first change
  };
  /// Takes the row out of its table, even if others refer to it. The caller writes the orders,
  /// and then must call `end_anonymising` or rewind. The row must exist, and `fields` must be
  /// sorted. Refusals: those of the guards.
  result<cleared_row, refusal> begin_anonymising(const table& table, const bytes& key,
                                                 std::span<const std::string> fields);
  /// Puts the row back with its identity. Its constraints are not checked again, because it has
  /// only lost values. Refusals: those of `write`.
  result<void, refusal> end_anonymising(const table& table, cleared_row row);
  /// See contracts::erased_before.
  change_place erased_before(const table& table, bytes_view key) const;
  /// The fields that the row has lost by an erasure. `put` and `rekey` refuse to give them a
  /// value again (wrong_state).
  std::vector<std::string> anonymised_fields_of(const table& table,
                                                const held_row& stored) const;
  /// S33.8: refuses a deferred operation if the row was erased while it waited (wrong_state).
  /// The operation was ordered before the erasure, so it could bring the erased values back.
  result<void, refusal> check_not_erased(const table& table, bytes_view key);
  /// Why `check_not_erased` has failed. This holds even if the calling action continues.
  const std::optional<refusal>& refusal_by_erasure() const { return refusal_by_erasure_; }
  /// Whether the operation has looked for a row that was erased or anonymised. If it is
  /// refused, its arguments can have that row's values, and the nodes must erase them, too
  /// (S33.8).
  bool has_sought_erased_row() const;
  /// Refusals: not_found, referenced, and those of the guards.
  result<void, refusal> remove(std::string_view table, std::span<const value> key);
  result<void, refusal> remove(const table& table, std::span<const value> key);
  result<void, refusal> remove(std::string_view table, std::initializer_list<value> key) {
    return remove(table, std::span(key.begin(), key.size()));
  }

  /// The party whose account has created the row, which must exist.
  result<node_index, refusal> creator_of(const held_row& stored);
  /// One step in deleting a row together with the rows that refer to it. It follows the
  /// references to a row to which no other refers, and deletes that one, even if it is settled.
  /// If nothing refers to the named row, that is the row itself.
  ///
  /// Refusals: block_full; forbidden, if a row on the way has another creator or is in another
  /// contract that is frozen, or if the references are a cycle or more than 1,000 deep.
  result<void, refusal> remove_last_referrer(const table& table, bytes key, node_index creator);

  /// Gives a row the key of `row`, and keeps the values that `row` lacks. If another row has
  /// that key, this one waits outside of the table for `admit`, so rows can swap their keys. A
  /// refusal must end the operation. Refusals: missing_field (a ciphertext opens only under its
  /// key), out_of_range (see row_keys.hpp), and those of `remove` and `put`.
  result<void, refusal> rekey(const table& table, std::span<const value> key, value_map row);
  /// `key` has just become free. If `rekey` has left a row waiting for it, this stores that
  /// row.
  result<void, refusal> admit(const table& table, const bytes& key);

  /// S42.2: whether a row with this key, which does not exist, may have been retired.
  bool is_below_floor(const table& table, bytes_view key);
  /// S42.3: takes a key from `stored_rows` out of its table for good. Refusals: referenced,
  /// block_full.
  result<void, refusal> retire(const table& table, keyed_row stored, retirement kind);

  /// Unique, references and the table's own check.
  result<void, refusal> check_constraints(const table& table, const bytes& key, bytes_view row);
  /// From now on, a write may break `unique` and `references` until `check_deferred`. `step`:
  /// for the refusal.
  void defer_constraints(std::uint16_t step = 0) { deferring_step_ = step; }
  /// Ends a transaction, and checks the rows of these writes again. Refusals: not_unique,
  /// missing_reference, referenced, breaks_next_version; conflict, if a row still waits for its
  /// new key.
  result<void, refusal> check_deferred();
  struct duplicate_row {
    bytes key;
    std::string_view field; ///< the first of the unique ones
  };
  /// Another row that has unique values of this one.
  result<std::optional<duplicate_row>, refusal>
  find_duplicate(const table& table, const bytes& key, const row_view& row);
  /// Checks only the size of the block, and that the row fits a version that is being activated
  /// in steps (breaks_next_version). `after` has no salt yet. `indexes` is moved from.
  result<void, refusal> write(const table& table, bytes key, held_row before,
                              std::optional<shared_bytes> after,
                              std::span<index_change> indexes, const overlay::spot& at = {});

  // --- tables that change in steps (change_steps.hpp). All other reads return rows in the form
  // of the version in force, and all writes keep the indexes of both versions.

  /// Up to `limit` rows from this key on, including deleted ones, and not converted.
  result<std::vector<keyed_row>, refusal> stored_rows(const table& table, bytes from,
                                                      std::size_t limit);
  /// Does the work of the present phase for a row from `stored_rows` that exists. Refusals:
  /// block_full; while building, why the row does not fit. It gets its index entries even then.
  result<void, refusal> follow_change(const table& table, const bytes& key,
                                      const held_row& stored);
  /// While building: why a stored row does not fit. Paid from a separate budget.
  result<void, refusal> check_next_version(const table_change& change, const bytes& key,
                                           const shared_bytes& row);
  /// See convert_row. The function in `migrate` gets at most `max_gas`.
  result<shared_bytes, refusal> converted(const contract_entry& version, const table& to,
                                          bool migrates, bytes_view key, bytes_view row,
                                          std::uint64_t max_gas);
  /// The place that the next change gets.
  change_place next_place() const { return {over_.height(), over_.changes()}; }

  /// An event for the receipt and for subscribers. Refusals: too_large, out_of_range (too
  /// many), malformed_arguments (no name, or the map cannot be decoded).
  result<void, refusal> emit(std::string_view name, value_map fields);
  /// Notes that an action has read this row; with an empty key, any row of the table. What the
  /// action returns can have values of the row, so erasing the row also removes the result.
  void note_read(const table& table, bytes_view key);
  /// For keeping what the operation returns in its receipt. Refusals: too_large, block_full.
  result<void, refusal> charge_result(const value& returned);
  /// Counts an effect of a built-in contract: `count(&effect_counts::settled)`.
  void count(std::uint32_t effect_counts::*effect) { ++(effects_.*effect); }

  /// Refusal: missing_scope. `contract`: empty for any.
  result<void, refusal> require(permission kind, std::string_view contract) const;

  // --- what other nodes must send because of this operation (S34.5). Its author pays for that.

  /// `size_bytes`: of the rows and arguments of the answer.
  void expect_answer(node_index node, std::uint64_t size_bytes);
  /// The same for each node that passes the test, such as mesh_facts::party::votes.
  result<void, refusal> expect_answers(bool (mesh_facts::party::*is_asked)() const,
                                       std::uint64_t size_bytes);
  struct expected_answers {
    std::uint64_t count = 0, size_bytes = 0;
  };
  /// By node; it can be shorter than the list of nodes. Rewinding keeps them.
  const std::vector<expected_answers>& answers() const { return answers_; }

  // --- gas

  /// Refusal: out_of_gas; then all gas is used.
  result<void, refusal> charge(std::uint64_t gas);
  /// For searches of a party by its name, in a hash table.
  result<void, refusal> charge_party_searches(std::size_t count) {
    return charge(8 * prices.comparison * count);
  }
  /// For checking values against their declarations.
  result<void, refusal> charge_validation(const std::vector<field>& fields);
  /// For the entries with a role or party_in. The price of an operation includes the others.
  result<void, refusal> charge_rights(const std::vector<grantee>& list);
  /// For checking which fields of so many rows an account may see.
  result<void, refusal> charge_hiding(const table& table, std::size_t rows);
  std::uint64_t gas_used() const { return gas_used_; }
  std::uint64_t gas_limit() const { return gas_limit_; }
  /// For a small read that older VMs do not pay for. Charging for it would change the gas of
  /// old blocks that are executed again.
  auto without_gas(const auto& reading) {
    const auto used = gas_used_;
    auto out = reading();
    gas_used_ = used;
    return out;
  }
  /// Call it before `separate_gas`. An operation with a small limit must not begin long work,
  /// so it runs out of gas here.
  result<void, refusal> allow_long_work() {
    return gas_limit_ < min_gas_for_long_work ? charge(UINT64_MAX) : result<void, refusal>();
  }
  /// Until it is destroyed, work is paid from a separate budget. Afterwards the operation has
  /// as much gas left as before, but `gas_used()` includes that work.
  class separate_gas {
  public:
    separate_gas(transaction& tx, std::uint64_t budget)
        : tx_(tx), used_(tx.gas_used_), limit_(tx.gas_limit_) {
      tx.gas_limit_ = used_ + budget;
    }
    ~separate_gas() { tx_.gas_limit_ = limit_ + (tx_.gas_used_ - used_); }
    separate_gas(const separate_gas&) = delete;
    separate_gas& operator=(const separate_gas&) = delete;

  private:
    transaction& tx_;
    const std::uint64_t used_, limit_;
  };
  /// Sets the budget of each activation and of other long work. It is activation_gas, unless
  /// this is a dry run, a test, a vote that does not decide, or one of several steps.
  void limit_activation(std::uint64_t gas) { activation_gas_ = std::min(gas, activation_gas); }
  std::uint64_t gas_of_activation() const { return activation_gas_; }

  // --- rollback

  struct mark_t {
    overlay::mark_t writes;
    std::size_t events = 0, event_bytes = 0;
    effect_counts effects;
    std::size_t rules = 0;
  };
  mark_t mark() const;
  /// Undoes everything since `mark`, or since the transaction began. Gas stays used.
  void rewind(const mark_t& to);
  void rewind() { rewind(start_); }

  // --- for the receipt
  std::uint32_t changes() const;
  const effect_counts& effects() const { return effects_; }
  std::vector<event> take_events() { return std::move(events_); }
  /// The rows from which the result can have values (`note_read`). Rewinding keeps them,
  /// because the action still has the values.
  const std::set<bytes>& sources() const { return sources_; }
  /// A salt for what the operation has produced; each `purpose` gets another one.
  ///
  /// An erased value leaves its digest on the chain. Without a salt, anyone could find a short
  /// value, such as a phone number, by trying. All nodes need the same salt, so it cannot be
  /// drawn here. It derives from the salts of the operation and of all rows that it has read so
  /// far. Once one of these is erased, nobody can compute it again.
  content_salt salt_for(bytes_view purpose) const;

private:
  result<opened_row, refusal> opened(const table& table, bytes key);
  result<void, refusal> charge_size(const held_row& found);
  void add_to_secret(const held_row& found);
  shared_bytes salted(bytes_view row) const;
  /// Remembers the key for `has_sought_erased_row`, if its row can have lost values.
  void note_if_erasable(const table& table, const bytes& key, const held_row& found);
  result<const table*, refusal> table_named(std::string_view full_name) const;
  /// Charges for the start, and for each entry that the current block has removed. It does not
  /// charge for the entries that the visitor gets.
  result<void, refusal> walk_index(const table& table, std::uint8_t index,
                                   const key_range& range,
                                   const table_source::entry_visitor& visit);
  /// Asks the guards of the built-in contracts. Refusal: settled.
  result<void, refusal> may_change(const table& table, const bytes& key);
  result<std::vector<bytes>, refusal> keys_in_index(const table& table, std::uint8_t index,
                                                    const value_list& prefix, std::size_t limit,
                                                    bool descending);
  /// Unique and references.
  result<void, refusal> check_relations(const table& table, const bytes& key,
                                        const row_view& row);
  result<void, refusal> check_references(const table& table, const row_view& row);
  struct referring_row {
    const table* definition;
    bytes key;
  };
  /// `own_key`: if given, a reference of the row to itself does not count.
  result<std::optional<referring_row>, refusal>
  find_referrer(const table& table, const row_view& row, const bytes* own_key = nullptr);
  result<void, refusal> check_referrers(const table& table, const row_view& row);
  /// `identity`: of the row that is stored; none for a new one.
  result<bool, refusal> put_as(std::optional<change_place> identity, opened_row at,
                               given_row row, same_values then);
  /// The row that has this key, or that the present transaction has deleted from it.
  std::optional<change_place> identity_at(const held_row& found) const;
  /// Deletes the row without asking the guards, and even if other rows refer to it.
  result<void, refusal> write_deletion(opened_row at);
  /// A write that has broken `unique` or `references`.
  struct deferred_check {
    std::string table;
    bytes key;
    std::optional<shared_bytes> deleted = {}; ///< the row, unless it was stored
    std::uint16_t step = 0;
  };
  /// Returns `broken`, unless constraints are deferred.
  result<void, refusal> refuse_or_defer(refusal broken, deferred_check later);
  result<void, refusal> check_again(const deferred_check& written);

  /// A row that has left its key.
  struct moving_row {
    value_map row;
    change_place created;
    std::uint32_t departure = 0; ///< the index of that change
    std::int64_t keys = 0;       ///< how many it has had
    std::uint16_t step = 0;
  };

  node_index home_of(const actor& account) const;
  /// The facts for the next write of a migration. A row that it only rewrites in its own
  /// contract keeps the author of its values. All other changes are the proposer's.
  /// `keeps_row`: the row exists before and after the write.
  result<migration_facts, refusal> migration_of(const table& table, change_place previous,
                                                bool keeps_row);

  /// Converts a row that still has the form of the previous version.
  result<void, refusal> make_present(const table& table, bytes_view key, held_row& stored);
  /// Checks the row against the next version, and appends its entries in the new indexes.
  result<void, refusal> add_new_entries(const table_change& change, const bytes& key,
                                        shared_bytes row, std::vector<index_change>& to);
  /// Appends the entries of a row in the new indexes, whether it fits or not.
  result<void, refusal> append_new_entries(const table_change& change, const bytes& key,
                                           const shared_bytes& row, bool add,
                                           std::vector<index_change>& to);
  /// For the entries that a stored row can have in the version that is not in force.
  result<void, refusal> remove_other_entries(const table_change& change, const bytes& key,
                                             const held_row& stored,
                                             std::vector<index_change>& to);
  /// What a write does to the indexes of the version that is not in force. While building, the
  /// new row must fit that version, too. Refusals: breaks_next_version, out_of_gas.
  result<std::vector<index_change>, refusal>
  other_entries_moved(const table_change& change, const bytes& key, const held_row& before,
                      const std::optional<shared_bytes>& after);

  const contract_set& rules_; ///< in force before the operation
  /// Set by this operation. All are kept, since older ones may still be in use.
  std::vector<contract_set_ptr> new_rules_;
  overlay& over_;
  const table_source& below_;
  call_facts facts_;
  std::array<std::uint64_t, 2> secret_; ///< the sum of the salts of operation and rows
  code_runner* runner_ = nullptr;
  std::uint64_t gas_used_ = 0, gas_limit_, activation_gas_ = activation_gas;
  effect_counts effects_;
  std::vector<event> events_;
  std::size_t event_bytes_ = 0;
  /// See `note_erased`.
  std::set<std::pair<const table*, bytes>> erased_;
  std::optional<std::uint16_t> deferring_step_;
  std::vector<deferred_check> deferred_; ///< not rewound, since checking again is harmless
  std::map<std::pair<std::string, bytes>, moving_row> moving_; ///< by table and new key
  std::set<std::uint32_t> departures_; ///< the changes by which rows have left for a new key
  /// The first change of the present transaction. An operation can have several.
  std::uint32_t first_change_ = over_.changes();
  /// Tables and keys of deleted rows, and of those with personal fields.
  std::vector<std::pair<std::string, bytes>> sought_;
  std::optional<refusal> refusal_by_erasure_;
  std::vector<expected_answers> answers_;
  std::unique_ptr<migration_facts> migration_; ///< with the proposer as author
  std::set<bytes> sources_;
  std::map<const table*, std::string> floors_; ///< that were read
  mark_t start_;
};

} // namespace tallymesh::contracts
