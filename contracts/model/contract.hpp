// What a contract file declares: tables, types, rights and actions (CONTRACTS.md). Made only by
// `parse`. Value types, immutable once parsed; any thread.
#pragma once

#include "contracts/model/scopes.hpp"
#include "messages/base/digest.hpp"
#include "messages/base/limits.hpp"
#include "messages/base/result.hpp"
#include "messages/encoding/value.hpp"
#include "messages/results/receipt.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace tallymesh::contracts {

enum class field_kind : std::uint8_t {
  text,
  int64,
  decimal,
  boolean,
  bytes,
  one_of,
  date,           ///< text: 2026-11-05
  datetime,       ///< text: 2026-11-05T08:30:00.000000Z
  local_datetime, ///< text: 2026-11-05T16:30:00.000000
  long_decimal,   ///< text with exactly `scale` decimals
  float32,        ///< the shortest text that identifies it
  float64,        ///< the same
  uuid,           ///< text in lower case
  json,           ///< text, as it was given
  list,           ///< only for parameters
  record,         ///< only for parameters
};
/// Whether a value can be the same in fields of both kinds, so that one can refer to the other.
bool are_comparable(field_kind a, field_kind b);

struct field {
  std::string name;
  field_kind kind{};
  bool optional = false;
  std::uint8_t scale = 0; ///< decimals of a decimal
  /// Limits on an int64, on a decimal in units of its scale, on digits of a long decimal, on
  /// characters of a text or of JSON, on bytes, or on the elements of a list.
  std::int64_t min = 0, max = 0;
  std::vector<std::string> choices; ///< of a one_of, in the file's order
  /// Of a record: ascending by name. Of a list: one, the type of its elements.
  std::vector<field> members = {};
  std::uint16_t place = 0; ///< among its siblings in the contract file, from 0
  /// Rows and operations on the chain have a ciphertext in place of the value. The other
  /// members, such as `kind` and `max`, describe the clear value.
  bool is_encrypted = false;
  value default_value = {}; ///< for a new row that leaves the field out; null: none
  /// An amount of money has one of these: its currency, or the field that holds the currency.
  std::string currency = {}, currency_in = {};
  /// It can be anonymised, which leaves it without a value. So it is always `optional`.
  bool is_personal = false;
  /// A personal field that is not declared optional: only an anonymised row lacks it.
  bool is_required = false;

  /// Whether it is declared without `optional`.
  bool needs_value() const { return !optional || is_required; }
  /// Whether an empty text in a file or a URL stands for no value. In a required personal field
  /// of text or bytes it does not: that field is `optional` only so that it can be anonymised.
  bool takes_blank_as_null() const {
    return optional
           && !(is_required && (kind == field_kind::text || kind == field_kind::bytes));
  }
  bool is_nested() const { return kind == field_kind::list || kind == field_kind::record; }
  bool is_float() const { return kind == field_kind::float32 || kind == field_kind::float64; }
  bool is_date_or_time() const {
    return kind == field_kind::date || kind == field_kind::datetime
           || kind == field_kind::local_datetime;
  }
  /// Whether it has integers or decimals, to which a store can add.
  bool is_exact_number() const {
    return kind == field_kind::int64 || kind == field_kind::decimal
           || kind == field_kind::long_decimal;
  }
  /// Whether a value can be given in several notations, which are stored as one text.
  bool has_canonical_text() const {
    return kind == field_kind::datetime || kind == field_kind::local_datetime
           || kind == field_kind::long_decimal || is_float() || kind == field_kind::uuid;
  }

  /// As written in a contract file: "text{max=32}", "optional(encrypted(date{}))".
  std::string type_text() const;
};

constexpr int max_short_digits = 18, max_long_digits = 38;

/// decimal{precision=…, scale=…}. `scale` <= `precision` <= max_long_digits. Up to
/// max_short_digits, the units fit into 64 bits, and the result is a `decimal` with the limits
/// -99…9 and 99…9. With more digits it is a `long_decimal`.
field decimal_field(int precision, int scale);

/// `fields`: ascending by name. Null if none has this name.
const field* find_field(const std::vector<field>& fields, std::string_view name);
/// For people. Results of operations never depend on this order.
std::vector<const field*> in_declared_order(const std::vector<field>& fields);

/// Texts for people, by language tag such as "en" or "zh-CN".
using label = std::map<std::string, std::string>;
/// The labels of a table or an action: its own at "", those of a field at "state", and those of
/// a value or a member at "state.new".
using label_map = std::map<std::string, label, std::less<>>;

enum class tier : std::uint8_t { level1, level2, level3, service };
std::string_view to_string(tier level);
/// Nothing unless `name` is one of level1, level2, level3, service.
std::optional<tier> tier_named(std::string_view name);

/// The name of a party for each value of a field, as value::to_text writes it.
using party_map = std::map<std::string, std::string, std::less<>>;

/// An entry in a list of rights.
struct grantee {
  enum class kind : std::uint8_t { anyone, tier, party, account, author, contract, party_in };

  kind type{};          ///< author: the account that created the row; only in `read` and `hide`
  contracts::tier at{}; ///< for kind tier
  /// "hq" for a party, "importer@hq" for an account, a contract's name, or the field of
  /// party_in.
  std::string name;
  /// Of party_in. Null: the value is the party's name.
  std::shared_ptr<const party_map> parties = {};
  std::string role = {};   ///< empty: accounts need none
  std::uint16_t place = 0; ///< in its list in the contract file, from 0
};

using role_set = std::set<std::string, std::less<>>;
/// The role that administrators have, and no other account.
constexpr std::string_view admin_role = "admin";

/// Whose rights are checked: an account's, or a contract's that acts on behalf of the account.
/// A contract has only the rights given to itself or to anyone.
struct actor {
  std::string_view account; ///< without the party: "importer"
  std::string_view party;
  contracts::tier at{};
  std::string_view contract = {}; ///< empty: the account acts directly
  const role_set* roles = nullptr;
  bool is_admin = false;
  const scope_set* scopes = &scope_set::all();

  bool has_role(std::string_view role) const {
    return role == admin_role ? is_admin : roles != nullptr && roles->contains(role);
  }
};

/// Has only the rights given to anyone, because it acts as a contract with an impossible name.
/// What it may read is public.
inline const actor the_public{.account = {}, .party = {}, .at = {}, .contract = "?"};

using field_number = std::uint16_t; ///< index into table::fields
using field_numbers = std::vector<field_number>;

/// A foreign key: the row that it names must exist and cannot be deleted.
struct reference {
  field_numbers fields;   ///< in the order of the other table's key
  std::string table;      ///< full name of the other table
  std::uint8_t index = 0; ///< an index over `fields`, to find the rows that refer to a row
};

/// A field whose values only its readers can decrypt (encryption.md).
struct encrypted_field {
  field_number number = 0;
  std::vector<grantee> readers; ///< who gets the keys: tiers, parties and party_in

  /// `row`: as for `covers`.
  bool has_reader(std::string_view party, tier at, const value_map& row = {}) const;
};

/// Rows that were last changed before a version came into force can still have the form of the
/// version before it. They are converted when they are read, until steps have rewritten all.
struct row_conversion {
  change_place since;              ///< the switch to this version
  block_height until = UINT64_MAX; ///< the block with the last step
  bool migrates = false;           ///< the function in `migrate` applies

  /// Whether a row with this last change must be converted, if it is read as it was after the
  /// block at `height`.
  bool applies_to(change_place last, block_height height) const {
    return last < since && height >= since.height && (until == UINT64_MAX || height < until);
  }
};

using name_map = std::map<std::string, std::string, std::less<>>;

/// What a table is called in databases, and how it is used there. Execution ignores it.
struct sql_names {
  std::string table = {};  ///< empty: as in the contract
  name_map columns = {};   ///< by field, those that are not named like it
  std::string serial = {}; ///< the field whose values the database generates
  bool is_cleaned = false; ///< its application deletes many rows regularly
  /// Foreign keys that the databases enforce, and the chain does not. They have no index.
  std::vector<reference> references = {};
};

/// How long the rows of a table stay (S42).
struct retention {
  std::uint8_t key_position = 0; ///< of the date or time that decides
  std::uint32_t days = 0;        ///< a row retires when this is more than so many days ago
};
constexpr std::uint32_t max_retention_days = 36'500;

struct table_change;

struct table {
  std::string name;
  std::string full_name;     ///< "contract.table", as in change::table
  std::vector<field> fields; ///< ascending by name
  field_numbers key;         ///< in declared order
  std::vector<field_numbers> indexes;
  /// Indexes whose values must be unique. Rows that lack one of the values are exempt.
  std::vector<std::uint8_t> unique;
  std::vector<reference> references;
  bool has_check = false; ///< a function of the contract checks each row before it is stored
  bool has_wide_index = false; ///< index keys can exceed their limit, so they must be checked
  bool settles = false;        ///< rows can be settled (CONTRACTS.md)
  std::vector<grantee> readers, storers, deleters, erasers, distributors; ///< empty: no one
  /// Fields that only some of the readers may see; ascending by field.
  std::vector<std::pair<field_number, std::vector<grantee>>> hidden;
  std::uint8_t owner_fields = 0; ///< the key begins with so many fields that party_in names
  label_map labels = {};
  std::vector<encrypted_field> encrypted = {}; ///< ascending
  /// Equal for checks that are known to do the same. Comparable only within one process.
  std::optional<digest> check_code = {};
  std::uint32_t migrates_from = 0; ///< the version whose rows its `migrate` converts; 0: none
  bool is_append_only = false;     ///< a row cannot change
  bool is_dropped = false;         ///< its rows can only be erased
  field_numbers counters = {};     ///< `tally sync` sends the differences of these
  field_numbers personal = {};     ///< ascending; see field::is_personal
  name_map renamed = {};           ///< by earlier name, the field
  name_map aliases = {};           ///< those of `renamed` that writers may still use
  sql_names sql = {};
  std::optional<retention> retire = {};

  // These depend on earlier versions, so the file does not declare them.
  /// The number under which each index is stored. Empty: its position.
  std::vector<std::uint8_t> slots = {};
  std::optional<row_conversion> conversion = {};
  std::shared_ptr<const table_change> change = {}; ///< null unless steps must visit its rows

  std::string_view contract_name() const {
    return std::string_view(full_name).substr(0, full_name.find('.'));
  }
  std::uint8_t slot(std::size_t index) const {
    return slots.empty() ? static_cast<std::uint8_t>(index) : slots[index];
  }
  /// Whether writes search this index: for a duplicate, or for a row that refers to a deleted
  /// one.
  bool enforces_constraint(std::size_t index) const;
  const field* find_field(std::string_view name) const;
  /// Finds a field by its present name, or by an earlier one.
  const field* find_renamed(std::string_view name) const;
  /// Null unless the table has this field, and it is encrypted.
  const encrypted_field* find_encrypted(std::string_view name) const;
};

/// A parameter that is encrypted for a field of one row. The key of that row is in the
/// parameters that are named like the fields of the key.
struct encrypted_param {
  std::string param, table, field; ///< `table`: without the contract
};

/// An action that the contract implements in Lua, beside the native store, delete, rekey, erase
/// and distribute.
struct action {
  std::string name;
  std::string doc;           ///< one line; may be empty
  std::vector<grantee> may;  ///< empty: no one
  std::vector<field> params; ///< ascending by name
  label_map labels = {};
  std::vector<encrypted_param> encrypted = {};
};

/// Interleaved ranges of the keys that databases generate. Only `tally sync` uses them.
struct serial_ranges {
  std::uint32_t step = 0; ///< 0: there are none
  /// The first node has the keys 1, 1 + step, …, the second 2, 2 + step, …
  std::vector<std::string> nodes = {};
};

struct contract {
  std::string name;
  std::uint32_t version = 0;
  bool author_signs = false;
  std::vector<table> tables;      ///< ascending by name
  std::vector<action> actions;    ///< ascending by name
  bool has_migrate = false;       ///< has a function that runs when this version is activated
  std::vector<std::string> tests; ///< names, ascending
  digest source;                  ///< of the file's bytes
  serial_ranges serial_keys = {};

  const table* find_table(std::string_view name) const;
  const action* find_action(std::string_view name) const;
  /// Whether it has functions: actions, checks, a migration or tests.
  bool has_code() const;
  bool has_encrypted_fields() const;
};

// `row`: values by the name of their field, or the arguments of an action. Only those that
// party_in names matter. Without them, a right is given only if it is given for all rows.

/// Whether the entry or the list gives the right to `actor`. The grantee "author" is ignored.
bool covers(const grantee& grantee, const actor& actor, const value_map& row = {});
bool covered(const std::vector<grantee>& list, const actor& actor, const value_map& row = {});
/// The values of the field of a party_in entry for which it covers `actor`, as texts.
std::vector<std::string> own_values(const grantee& grantee, const actor& actor);
/// Whether the list gives the right for at least some values.
bool covered_in_part(const std::vector<grantee>& list, const actor& actor);
/// Whether the list gives the right for the rows that `actor` has created.
bool covers_author(const std::vector<grantee>& list, const actor& actor);

/// Of these functions, only `may_read` also asks the account's scopes. For changes, the engine
/// checks the scope before each step.
bool may_read(const table& table, const actor& actor, const value_map& row = {});
bool may_store(const table& table, const actor& actor, const value_map& row = {});
bool may_delete(const table& table, const actor& actor, const value_map& row = {});
bool may_distribute(const table& table, const actor& actor, const value_map& row = {});
bool may_erase(const table& table, const actor& actor, const value_map& row = {});
bool may_call(const action& action, const actor& actor, const value_map& arguments = {});

/// `is_author`: `actor` created the row.
bool is_hidden(const table& table, field_number field, const actor& actor, bool is_author,
               const value_map& row = {});
/// Removes hidden fields from `fields`.
void hide_fields(const table& table, value_map& fields, const actor& actor, bool is_author,
                 const value_map& row = {});
/// Whether `actor` may read such rows with all their fields.
bool sees_everything(const table& table, const actor& actor, const value_map& row = {});

/// The values that decide rights, from the first values of a key.
value_map owners_in(const table& table, std::span<const value> key);

/// Calls `visit` with each list of rights, and with what it is about: "table orders".
void for_each_rights(
    const contract& declared,
    const std::function<void(const std::string& subject, const std::vector<grantee>&)>& visit);

/// A longer file would not fit into the operation that proposes it.
constexpr std::size_t max_source_bytes = 192 * 1024;

/// Limits while a contract file is loaded. Nodes use the defaults, so that all accept the same
/// files.
struct parse_limits {
  std::size_t source_bytes = max_source_bytes;
  std::size_t memory_bytes = 16 * 1024 * 1024; ///< in use at the same time
  std::size_t churn_bytes = 256 * 1024 * 1024; ///< sum of all allocations
  std::size_t piece_bytes = 64 * 1024;         ///< one string or table
  std::size_t jump_words = 10'000; ///< and, or, elseif, goto, break; also counted in comments
  std::uint64_t steps = 200'000;   ///< instructions
};

struct parse_options {
  /// Allows the names of built-in contracts, and actions without `run`.
  bool builtin = false;
};

constexpr std::size_t max_tables = 512;
constexpr std::size_t max_fields = 256;
constexpr std::size_t max_fields_in_all = 16 * 1024; ///< of all tables
constexpr std::size_t max_default_bytes = 256;
constexpr std::size_t max_sql_name_bytes = 256;
constexpr std::size_t max_indexes = 8;
constexpr std::size_t max_key_fields = 8;
constexpr std::size_t max_choices = 256;
/// Values of one_of, and members of lists and records, of all types together.
constexpr std::size_t max_choices_in_all = 16 * 1024;
constexpr std::size_t max_type_depth = 4; ///< lists and records within each other
constexpr std::size_t max_list_elements = 10'000;
constexpr std::size_t max_owner_fields = 2;
/// The limit for the sum of labels, old names of fields, SQL names, and entries in the maps of
/// party_in. A map counts each time that it is used.
constexpr std::size_t max_mapped_texts = 64 * 1024;
constexpr std::size_t max_label_bytes = 128;
constexpr std::size_t max_grantees = 256;
constexpr std::size_t max_actions = 128;
constexpr std::size_t max_tests = 256;
constexpr std::size_t max_doc_bytes = 256; ///< also for the name of a test

/// Runs the file in a sandbox and checks what it declares. `file_name` is only for messages.
/// Errors: bad_config, too_large. The message names the file and line, or the path of the
/// declaration, and says what to write instead.
result<contract> parse(std::string_view source, std::string_view file_name,
                       const parse_limits& limits = {}, const parse_options& options = {});

} // namespace tallymesh::contracts
