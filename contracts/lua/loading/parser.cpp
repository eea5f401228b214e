// Parses a contract file: runs it, and checks the table that it returns.
//
// A contract file is a Lua program, which may compute its declarations. `read_file`, near the
// end, has the stages:
// 1. `check_source` refuses texts that would make Lua slow, or could hide code from reviewers.
// 2. The sandbox runs the file, with the constructors of types as its globals.
// 3. `declaration_parser` turns the returned table into a `contract`.
// 4. `freeze_deep` makes all that remains read-only, and checks the code of its functions.
//
// Activation parses the file on the chain. So all nodes must accept the same files, and a new
// check here needs a new mesh version.
#include "contracts/lua/library.hpp"
#include "contracts/lua/loading/code_digest.hpp"
#include "contracts/lua/loading/constructors.hpp"
#include "contracts/lua/loading/reading.hpp"
#include "contracts/lua/loading/source_map.hpp"
#include "contracts/lua/program_run.hpp"
#include "contracts/lua/sandbox.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "contracts/model/contract.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/unicode.hpp"

#include <algorithm>
#include <bitset>
#include <cctype>
#include <cstdio>
#include <limits>
#include <lua.hpp>

namespace tallymesh::contracts {

using name_list = std::vector<std::string>;

/// Reads the returned table. The value to read is on top of the Lua stack, and every function
/// leaves the stack unchanged.
class declaration_parser {
public:
  declaration_parser(lua_State* lua, const made_types& types, const std::string& file_name,
                     const parse_options& options, std::string_view source)
      : lua_(lua), types_(types), file_name_(file_name), options_(options), order_(source) {}
  contract read_contract();

private:
  [[noreturn]] void fail(const std::string& path, const std::string& message) const {
    // The path replaces the line that Lua would add.
    const auto text = file_name_ + ": " + (path.empty() ? "" : path + ": ") + message;
    lua_pushlstring(lua_, text.data(), text.size());
    lua_error(lua_);
    std::abort(); // lua_error does not return
  }

  /// Calls `inspect` with the field of this name on top of the stack; nil if it is missing.
  template <class F>
  auto with(const char* name, F&& inspect) {
    return with_pushed([&] { lua_pushstring(lua_, name); }, inspect);
  }
  template <class F>
  auto with(const std::string& name, F&& inspect) {
    return with_pushed([&] { lua_pushlstring(lua_, name.data(), name.size()); }, inspect);
  }
  template <class Push, class F>
  void with_pushed(Push&& push, F&& inspect) {
    luaL_checkstack(lua_, 4, nullptr);
    push();
    lua_rawget(lua_, -2);
    inspect();
    lua_pop(lua_, 1);
  }

  void need_table(const std::string& path, const std::string& example) const {
    if (!lua_istable(lua_, -1)) fail(path, "is missing or not a table: write " + example);
  }
  name_list keys(const std::string& path, std::size_t max_count,
                 const std::string& example) const;
  std::size_t list_length(const std::string& path, std::size_t max_count,
                          const std::string& example) const;
  name_list text_list(const std::string& path, std::size_t max_count,
                      const std::string& example) const;
  /// Fails if the table on top has a name that is not allowed.
  void only(const std::string& path, const name_list& allowed,
            const std::string& example) const;

  table read_table(const std::string& contract_name, const std::string& name);
  std::vector<field> read_fields(const std::string& path);
  /// Calls `inspect` with the table that encrypted or encrypted_for has returned, if the type
  /// is one. `constructor` is its name. The argument says whether optional(…) is around it.
  void if_encrypted(const char* constructor, const std::function<void(bool)>& inspect);
  /// Reads the type on top of the stack, unless the caller gives one in `type`.
  field read_field(const std::string& path, const std::string& name,
                   std::optional<field> type = {});
  void read_encrypted(table& into, const std::string& path);
  void read_param(action& into, const contract& owner, const std::string& path,
                  const std::string& name);
  enum class use { key, index, fields };
  field_numbers read_key(const table& into, const std::string& path, use key_use) const;
  std::size_t read_list_size(const std::string& path, std::size_t max_count,
                             const char* example) const;
  std::vector<field_numbers> read_indexes(const table& into, const std::string& path);
  std::uint8_t index_over(table& into, const field_numbers& fields, const std::string& path);
  void read_unique(table& into, const std::string& path);
  void read_references(table& into, std::vector<reference>& list, const std::string& path);
  void read_hidden(table& into, const std::string& path);
  void read_migration(table& into, const std::string& path);
  /// Finds a field that can have a default, be a counter or get another name. Fails if it is
  /// missing, encrypted or in the key.
  field& plain_field(table& owner, const std::string& path, const std::string& name) const;
  void read_defaults(table& into, const std::string& path);
  void read_counters(table& into, const std::string& path);
  void read_personal(table& into, const std::string& path);
  void read_retention(table& into, const std::string& path);
  void check_currencies(const table& owner, const std::string& path) const;
  void read_renames(table& into, const std::string& path);
  /// Reads the name of a table or a column in a database. Returns an empty text for nil.
  std::string read_sql_name(const std::string& path);
  void read_sql_names(table& into, const std::string& path);
  void read_serial_keys(serial_ranges& into);
  void check_references(const contract& contract) const;
  /// What a list of rights is about.
  struct rights_of {
    const std::vector<field>& fields; ///< or parameters
    table* declared = nullptr;        ///< null for an action
    bool author_too = false;          ///< the list may have "author"
  };
  std::vector<grantee> read_grantees(const std::string& path, const rights_of& subject);
  void read_entry(const std::string& path, const rights_of& subject, grantee entry,
                  std::vector<grantee>& into);
  grantee read_party(const std::string& path, std::string name, grantee entry) const;
  grantee read_party_in(const std::string& path, const rights_of& subject, grantee entry);
  party_map read_node_map(const std::string& path, const field& owner);
  label read_label(const std::string& path);
  label_map read_labels(const std::string& path, const std::vector<field>& fields);
  void inherit_labels(contract& parsed);
  void read_refusals(contract& parsed);
  void count_mapped_text(const std::string& path);
  bool read_function(const std::string& path, const char* example) const;
  action read_action(const contract& owner, const std::string& name);
  void read_code(contract& into);
  bool read_flag(const std::string& path) const;

  lua_State* lua_;
  const made_types& types_;
  const std::string& file_name_;
  const parse_options& options_;
  const written_order order_;
  std::size_t fields_ = 0;                       ///< of all tables
  std::size_t choices_ = 0;                      ///< of all fields
  std::size_t mapped_texts_ = 0;                 ///< see max_mapped_texts
  std::size_t digest_budget_bytes_ = 256 * 1024; ///< for the digests of all checks
  std::bitset<max_owner_fields> owner_fields_;   ///< of the table that is being read
};

/// The names in the table on top, sorted, so that every node reports the same error first.
name_list declaration_parser::keys(const std::string& path, std::size_t max_count,
                                   const std::string& example) const {
  name_list found;
  lua_pushnil(lua_);
  while (lua_next(lua_, -2) != 0) {
    lua_pop(lua_, 1);
    if (lua_type(lua_, -1) != LUA_TSTRING)
      fail(path, "has an entry without a name: write " + example);
    if (found.size() == max_count)
      fail(path, "has more than " + std::to_string(max_count) + " entries");
    found.emplace_back(text_at(lua_, -1));
  }
  std::sort(found.begin(), found.end());
  return found;
}

void declaration_parser::only(const std::string& path, const name_list& allowed,
                              const std::string& example) const {
  for (const auto& name : keys(path, 32, example)) {
    if (std::find(allowed.begin(), allowed.end(), name) != allowed.end()) continue;
    if (path.empty() && name == "queries")
      fail(name, "rows are read by key and by index without code; take queries out");
    fail(path, "there is no " + in_quotes(name) + " here; known are " + join(allowed));
  }
}

std::size_t declaration_parser::list_length(const std::string& path, std::size_t max_count,
                                            const std::string& example) const {
  if (!lua_istable(lua_, -1)) fail(path, "must be a list: write " + example);
  const auto count = lua_rawlen(lua_, -1);
  std::size_t entries = 0;
  lua_pushnil(lua_);
  while (lua_next(lua_, -2) != 0) {
    lua_pop(lua_, 1);
    if (!lua_isinteger(lua_, -1)) fail(path, "must be a list without names: write " + example);
    if (++entries > max_count)
      fail(path, "has more than " + std::to_string(max_count) + " entries");
  }
  if (entries != count) fail(path, "has holes: write " + example);
  return count;
}

name_list declaration_parser::text_list(const std::string& path, std::size_t max_count,
                                        const std::string& example) const {
  const auto count = list_length(path, max_count, example);
  name_list list;
  for (std::size_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua_, -1, static_cast<lua_Integer>(i));
    if (lua_type(lua_, -1) != LUA_TSTRING)
      fail(path, "holds something that is not a text: write " + example);
    list.emplace_back(text_at(lua_, -1));
    lua_pop(lua_, 1);
  }
  return list;
}

void declaration_parser::if_encrypted(const char* constructor,
                                      const std::function<void(bool)>& inspect) {
  const auto visit = [&](bool is_optional) {
    bool is_match = false;
    if (lua_istable(lua_, -1)) with(constructor, [&] { is_match = !lua_isnil(lua_, -1); });
    if (is_match) inspect(is_optional);
    return is_match;
  };
  // optional(encrypted(…)) is a table that has the inner one under "optional"; see
  // make_optional.
  if (visit(/*is_optional=*/false) || !lua_istable(lua_, -1)) return;
  with("optional", [&] { visit(/*is_optional=*/true); });
}

field declaration_parser::read_field(const std::string& path, const std::string& name,
                                     std::optional<field> type) {
  if (!is_identifier(name, /*field_name=*/true))
    fail(path,
         in_quotes(name)
             + " is no field name: use letters, digits and _, at most 64, a letter first");
  auto field = type ? std::move(type) : type_at(lua_, -1, types_);
  if (!field)
    fail(path + "." + name, "is not a type: write " + name
                                + " = text{max=64}, or int64, decimal, bool, bytes, one_of, "
                                  "date, datetime");
  choices_ += count_parts(*field);
  if (choices_ > max_choices_in_all)
    fail(path, "the contract's one_of fields have too many values in all; keep such values in "
               "a table");
  field->name = name;
  return std::move(*field);
}

std::vector<field> declaration_parser::read_fields(const std::string& path) {
  static constexpr char example[] = "fields = { code = text{max=12} }";
  std::vector<field> fields;
  need_table(path, example);
  for (const auto& name : keys(path, max_fields, example))
    with(name, [&] {
      std::optional<field> type;
      if_encrypted("encrypted", [&](bool is_optional) {
        with("encrypted", [&] { type = type_at(lua_, -1, types_); });
        if (!type) return;
        type->is_encrypted = true;
        type->optional = type->optional || is_optional;
      });
      if_encrypted("encrypted_for", [&](bool) {
        fail(path + "." + name, "encrypted_for is only for parameters: write "
                                "encrypted(text{max=20}, { \"hq\" })");
      });
      fields.push_back(read_field(path, name, std::move(type)));
    });
  if (fields.empty()) fail(path, std::string("names no field: write ") + example);
  fields_ += fields.size();
  if (fields_ > max_fields_in_all)
    fail(path,
         "the tables have more than 16,384 fields in all; move some into another contract");
  for (const auto& each : fields)
    if (each.is_nested())
      fail(path + "." + each.name,
           "list and record are only for parameters; keep such values in a table of their own");
  return fields;
}

field_numbers declaration_parser::read_key(const table& into, const std::string& path,
                                           use key_use) const {
  static constexpr char example[] = "{ \"code\" }, with names of fields";
  field_numbers numbers;
  for (const auto& name : text_list(path, max_key_fields, example)) {
    const auto* found = into.find_field(name);
    if (found == nullptr)
      fail(path, "there is no field " + in_quotes(name) + " in this table's fields");
    if (found->is_encrypted)
      fail(path, name
                     + " is encrypted, so it cannot be in a key, an index, unique or a "
                       "reference; use another field");
    if (found->optional && key_use == use::key)
      fail(path, "a field of the key cannot be optional: take optional away from " + name);
    const auto number = static_cast<field_number>(found - into.fields.data());
    if (std::find(numbers.begin(), numbers.end(), number) != numbers.end())
      fail(path, "names " + name + " twice; take one out");
    numbers.push_back(number);
  }
  if (numbers.empty()) fail(path, std::string("is empty: write ") + example);
  return numbers;
}

/// The length of the list of lists or tables on top.
std::size_t declaration_parser::read_list_size(const std::string& path, std::size_t max_count,
                                               const char* example) const {
  if (!lua_istable(lua_, -1))
    fail(path, std::string("must be a list of lists: write ") + example);
  const auto count = lua_rawlen(lua_, -1);
  if (count > max_count) fail(path, "has more than " + std::to_string(max_count) + " entries");
  lua_pushnil(lua_);
  for (std::size_t entries = 1; lua_next(lua_, -2) != 0; ++entries) {
    lua_pop(lua_, 1);
    if (!lua_isinteger(lua_, -1) || entries > count)
      fail(path, std::string("must be a list of lists: write ") + example);
  }
  return count;
}

std::vector<field_numbers> declaration_parser::read_indexes(const table& into,
                                                            const std::string& path) {
  static constexpr char example[] = "index = { {\"province\"}, {\"state\", \"province\"} }";
  std::vector<field_numbers> indexes;
  if (lua_isnil(lua_, -1)) return indexes;
  const auto count = read_list_size(path, max_indexes, example);
  for (std::size_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua_, -1, static_cast<lua_Integer>(i));
    indexes.push_back(read_key(into, path + "[" + std::to_string(i) + "]", use::index));
    if (std::count(indexes.begin(), indexes.end(), indexes.back()) > 1)
      fail(path, "declares one index twice; take one out");
    lua_pop(lua_, 1);
  }
  return indexes;
}

/// Finds the index over exactly these fields, or adds one.
std::uint8_t declaration_parser::index_over(table& into, const field_numbers& fields,
                                            const std::string& path) {
  const auto at = std::find(into.indexes.begin(), into.indexes.end(), fields);
  if (at == into.indexes.end() && into.indexes.size() == max_indexes)
    fail(path, "needs an index over these fields, and the table has 8 already; take one out");
  const auto position = static_cast<std::uint8_t>(at - into.indexes.begin());
  if (at == into.indexes.end()) into.indexes.push_back(fields);
  return position;
}

void declaration_parser::read_unique(table& into, const std::string& path) {
  static constexpr char example[] = "unique = { {\"name\"}, {\"province\", \"name\"} }";
  if (lua_isnil(lua_, -1)) return;
  const auto count = read_list_size(path, max_indexes, example);
  for (std::size_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua_, -1, static_cast<lua_Integer>(i));
    const auto fields = read_key(into, path + "[" + std::to_string(i) + "]", use::fields);
    if (fields == into.key) fail(path, "the key is unique already; take it out");
    const auto index = index_over(into, fields, path);
    if (std::count(into.unique.begin(), into.unique.end(), index) > 0)
      fail(path, "declares the same fields twice; take one out");
    into.unique.push_back(index);
    lua_pop(lua_, 1);
  }
}

/// Appends to `list`, which is `into.references` or `into.sql.references`. Only the former get
/// an index.
void declaration_parser::read_references(table& into, std::vector<reference>& list,
                                         const std::string& path) {
  static constexpr char example[] =
      "references = { { fields = {\"province\"}, table = \"provinces\" } }";
  if (lua_isnil(lua_, -1)) return;
  const auto count = read_list_size(path, max_indexes, example);
  for (std::size_t i = 1; i <= count; ++i) {
    const auto here = path + "[" + std::to_string(i) + "]";
    lua_rawgeti(lua_, -1, static_cast<lua_Integer>(i));
    need_table(here, example);
    only(here, {"fields", "table"}, example);
    reference reference;
    with("fields", [&] { reference.fields = read_key(into, here + ".fields", use::fields); });
    with("table", [&] {
      std::string to(lua_type(lua_, -1) == LUA_TSTRING ? text_at(lua_, -1) : "");
      if (to.find('.') == std::string::npos) to = std::string(into.contract_name()) + "." + to;
      const auto dot = to.find('.');
      if (!is_identifier(std::string_view(to).substr(0, dot), /*field_name=*/false)
          || !is_identifier(std::string_view(to).substr(dot + 1), /*field_name=*/false))
        fail(here + ".table", "must be a table's name, or contract.table: write table = "
                              "\"provinces\"");
      reference.table = std::move(to);
    });
    if (&list == &into.references) reference.index = index_over(into, reference.fields, here);
    list.push_back(std::move(reference));
    lua_pop(lua_, 1);
  }
}

/// Checks references within the contract. contract_set checks those to other contracts.
void declaration_parser::check_references(const contract& contract) const {
  for (const auto& table : contract.tables)
    for (std::size_t i = 0; i < table.references.size(); ++i) {
      const auto& reference = table.references[i];
      if (!reference.table.starts_with(contract.name + ".")) continue;
      const auto path = "tables." + table.name + ".references[" + std::to_string(i + 1) + "]";
      const auto name = reference.table.substr(contract.name.size() + 1);
      const auto* to = contract.find_table(name);
      if (to == nullptr)
        fail(path, "there is no table " + in_quotes(name) + " in this contract");
      bool same = reference.fields.size() == to->key.size();
      for (std::size_t at = 0; same && at < reference.fields.size(); ++at) {
        const auto& field = table.fields[reference.fields[at]];
        const auto& key = to->fields[to->key[at]];
        same = are_comparable(field.kind, key.kind) && field.scale == key.scale;
      }
      if (!same)
        fail(path, "the fields must be of the types of the key of " + in_quotes(name)
                       + ", in its order");
    }
}

void declaration_parser::read_hidden(table& into, const std::string& path) {
  static constexpr char example[] = "hide = { amount = { \"level1\", \"hq\" } }";
  if (lua_isnil(lua_, -1)) return;
  need_table(path, example);
  for (const auto& name : keys(path, max_fields, example)) {
    const auto* found = into.find_field(name);
    if (found == nullptr)
      fail(path, "there is no field " + in_quotes(name) + " in this table's fields");
    const auto number = static_cast<field_number>(found - into.fields.data());
    if (std::find(into.key.begin(), into.key.end(), number) != into.key.end())
      fail(path, "a field of the key cannot be hidden: " + name);
    lua_pushlstring(lua_, name.data(), name.size());
    lua_rawget(lua_, -2);
    into.hidden.emplace_back(
        number, read_grantees(path + "." + name,
                              {.fields = into.fields, .declared = &into, .author_too = true}));
    lua_pop(lua_, 1);
  }
}

/// Reads who may decrypt each encrypted field, from the table of fields on top. `read_fields`
/// cannot do this, because party_in needs the key, which is read after the fields.
void declaration_parser::read_encrypted(table& into, const std::string& path) {
  for (field_number number = 0; number < into.fields.size(); ++number) {
    const auto& name = into.fields[number].name;
    const auto here = path + "." + name;
    const auto read_readers = [&] {
      into.encrypted.push_back({number, read_grantees(here, {into.fields, &into})});
    };
    with(name,
         [&] { if_encrypted("encrypted", [&](bool) { with("readers", read_readers); }); });
    if (!into.fields[number].is_encrypted) continue;
    const auto& readers = into.encrypted.back().readers;
    using enum grantee::kind;
    if (readers.empty() || std::ranges::any_of(readers, [](const grantee& each) {
          return !each.role.empty()
                 || (each.type != tier && each.type != party && each.type != party_in);
        }))
      fail(here,
           "accounts have no keys, so encrypted needs a list of tiers, parties or party_in; "
           "use read and hide to choose among their accounts");
  }
}

/// Whether genesis allows this name for a party or an account.
static bool is_valid_name(std::string_view raw) {
  if (raw.empty() || raw.size() > limits::max_name_bytes) return false;
  return std::all_of(raw.begin(), raw.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
           || c == '_' || c == '-' || c == '.';
  });
}

grantee declaration_parser::read_party(const std::string& path, std::string name,
                                       grantee entry) const {
  static constexpr std::string_view of_contract = "contract:";
  const auto at = name.find('@');
  if (name.starts_with(of_contract)
      && is_identifier(name.substr(of_contract.size()), /*field_name=*/false)) {
    if (!entry.role.empty()) fail(path, "only accounts have roles, not " + name);
    entry.type = grantee::kind::contract;
    entry.name = name.substr(of_contract.size());
  } else if (name == "author" || name == "anyone") {
    entry.type = name == "author" ? grantee::kind::author : grantee::kind::anyone;
  } else if (const auto level = tier_named(name)) {
    entry.type = grantee::kind::tier;
    entry.at = *level;
  } else if (is_valid_name(name.substr(0, at))
             && (at == name.npos || is_valid_name(name.substr(at + 1)))) {
    entry.type = at == name.npos ? grantee::kind::party : grantee::kind::account;
    entry.name = std::move(name);
  } else {
    fail(path,
         in_quotes(name)
             + " is neither a tier (level1, level2, level3, service), nor a party, nor an "
               "account written account@party, nor a contract written contract:name, nor "
               "\"anyone\"");
  }
  return entry;
}

void declaration_parser::count_mapped_text(const std::string& path) {
  if (++mapped_texts_ > max_mapped_texts)
    fail(path, "the contract has more than 65,536 labels and values of party_in in all");
}

party_map declaration_parser::read_node_map(const std::string& path, const field& owner) {
  static constexpr char example[] = "party_in(\"province\", { [\"37\"] = \"sd\" })";
  need_table(path, example);
  party_map nodes;
  for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) {
    count_mapped_text(path);
    value key;
    if (lua_isinteger(lua_, -2))
      key = value(std::int64_t{lua_tointeger(lua_, -2)});
    else if (lua_type(lua_, -2) == LUA_TSTRING)
      key = value(std::string(text_at(lua_, -2).substr(0, limits::max_row_key_bytes + 1)));
    // A long text was cut so that it is not copied whole, but is still too long here. A key of
    // any other type has stayed null, which `convert` refuses.
    if (key.to_text().size() >= limits::max_row_key_bytes || !convert(owner, key))
      fail(path, "party_in maps " + in_quotes(key.to_text()) + ", which is no value of "
                     + owner.name + ", " + owner.type_text()
                     + (owner.kind == field_kind::int64 ? "; write numbers as [37]" : ""));
    if (lua_type(lua_, -1) != LUA_TSTRING || !is_valid_name(text_at(lua_, -1)))
      fail(path, std::string("party_in needs a party for each value: write ") + example);
    nodes.emplace(key.to_text(), text_at(lua_, -1));
  }
  return nodes;
}

grantee declaration_parser::read_party_in(const std::string& path, const rights_of& subject,
                                          grantee entry) {
  entry.type = grantee::kind::party_in;
  const auto* owner = find_field(subject.fields, entry.name);
  if (owner == nullptr)
    fail(path, "party_in names " + in_quotes(entry.name) + ", but there is no such "
                   + (subject.declared ? "field" : "parameter"));
  if (owner->is_encrypted) fail(path, "party_in cannot read the encrypted " + owner->name);
  const bool is_number = owner->kind == field_kind::int64;
  if (!is_number && owner->kind != field_kind::text && owner->kind != field_kind::one_of)
    fail(path, "party_in needs a text, a one_of or an int64, and " + owner->name + " is none");
  if (subject.declared != nullptr) {
    const auto& key = subject.declared->key;
    const std::size_t key_position =
        std::ranges::find(key, owner - subject.fields.data()) - key.begin();
    if (key_position >= std::min(key.size(), max_owner_fields))
      fail(path, "the key must begin with " + owner->name
                     + ", because party_in names it: write " + "key = { \"" + owner->name
                     + "\", … }");
    owner_fields_.set(key_position);
  }
  with("parties", [&] {
    if (!lua_isnil(lua_, -1))
      entry.parties = std::make_shared<const party_map>(read_node_map(path, *owner));
    else if (is_number)
      fail(path, "party_in needs the party for each number: write party_in(\"" + owner->name
                     + "\", { [37] = \"sd\" })");
  });
  return entry;
}

/// A text, or what party_in or role returned. `entry` has the place, and the role around it.
void declaration_parser::read_entry(const std::string& path, const rights_of& subject,
                                    grantee entry, std::vector<grantee>& into) {
  static constexpr char example[] = "{ \"level1\", \"importer@hq\", role(\"clerk\", \"hq\") }";
  const auto text_named = [&](const char* name) {
    std::optional<std::string> text;
    if (lua_istable(lua_, -1))
      with(name, [&] {
        if (lua_type(lua_, -1) == LUA_TSTRING) text = text_at(lua_, -1);
      });
    return text;
  };
  if (into.size() == max_grantees) fail(path, "has more than 256 entries");
  if (lua_type(lua_, -1) == LUA_TSTRING) {
    into.push_back(read_party(path, std::string(text_at(lua_, -1)), std::move(entry)));
    if (into.back().type == grantee::kind::author && !subject.author_too)
      fail(path, "\"author\" is known for read and hide only; name tiers, parties or accounts");
    return;
  }
  if (auto name = text_named("party_in")) {
    entry.name = std::move(*name);
    return into.push_back(read_party_in(path, subject, std::move(entry)));
  }
  const auto role = text_named("role");
  if (!role) fail(path, std::string("holds something that is not a text: write ") + example);
  if (!entry.role.empty()) fail(path, "has a role within a role; an entry can have one role");
  if (!is_name(*role))
    fail(path, in_quotes(*role) + " is no role: use a-z, 0-9 and -, a letter first");
  entry.role = *role;
  with("of", [&] {
    // The role is for one entry, or for a list of them. party_in(…) is a table, too, but has
    // only names, so its length is 0.
    if (!lua_istable(lua_, -1) || lua_rawlen(lua_, -1) == 0)
      return read_entry(path, subject, entry, into);
    for (std::size_t i = 1, count = list_length(path, max_grantees, example); i <= count; ++i) {
      lua_rawgeti(lua_, -1, static_cast<lua_Integer>(i));
      read_entry(path, subject, entry, into);
      lua_pop(lua_, 1);
    }
  });
}

std::vector<grantee> declaration_parser::read_grantees(const std::string& path,
                                                       const rights_of& subject) {
  std::vector<grantee> list;
  if (lua_isnil(lua_, -1)) return list;
  const auto count = list_length(path, max_grantees, "{ \"level1\", \"hq\", \"importer@hq\" }");
  for (std::uint16_t i = 0; i < count; ++i) {
    lua_rawgeti(lua_, -1, i + 1);
    read_entry(path, subject, {.place = i}, list);
    lua_pop(lua_, 1);
  }
  return list;
}

// --- labels

/// Whether "state" is a field, or "state.new" a value or a member of one.
static bool has_labelled_part(const std::vector<field>& fields, std::string_view path) {
  const auto dot = path.find('.');
  const auto* found = find_field(fields, path.substr(0, dot));
  if (found == nullptr || dot == path.npos) return found != nullptr;
  if (found->kind == field_kind::list) found = &found->members.front();
  path.remove_prefix(dot + 1);
  return std::ranges::count(found->choices, path) > 0
         || has_labelled_part(found->members, path);
}

/// The form of RFC 5646, such as "en" or "zh-Hant".
static bool is_language_tag(std::string_view tag) {
  const auto language = tag.substr(0, tag.find('-'));
  return language.size() >= 2 && language.size() <= 3 && tag.size() <= 16 && !tag.ends_with('-')
         && std::ranges::all_of(language, [](char c) { return c >= 'a' && c <= 'z'; })
         && tag.find_first_of("_.") == tag.npos && is_valid_name(tag);
}

label declaration_parser::read_label(const std::string& path) {
  static constexpr char example[] = "{ en = \"Amount\", zh = \"金额\" }";
  constexpr std::size_t max_languages = 16;
  need_table(path, example);
  label texts;
  for (const auto& language : keys(path, max_languages, example)) {
    if (!is_language_tag(language))
      fail(path, in_quotes(language) + " is no language tag: write " + example);
    count_mapped_text(path);
    with(language, [&] {
      const auto text = lua_type(lua_, -1) == LUA_TSTRING ? text_at(lua_, -1) : "";
      if (text.empty() || text.size() > max_label_bytes
          || printable(std::string(text), max_label_bytes) != text)
        fail(path, "a label is one line of 1 to 128 bytes");
      texts.emplace(language, text);
    });
  }
  if (texts.empty()) fail(path, std::string("is empty: write ") + example);
  return texts;
}

/// Reads `label` and `labels` of the table or action on top.
label_map declaration_parser::read_labels(const std::string& path,
                                          const std::vector<field>& fields) {
  static constexpr char example[] =
      "labels = { state = { zh = \"状态\" }, [\"state.new\"] = { zh = \"新建\" } }";
  label_map labels;
  with("label", [&] {
    if (!lua_isnil(lua_, -1)) labels[""] = read_label(path + ".label");
  });
  with("labels", [&] {
    if (lua_isnil(lua_, -1)) return;
    const auto here = path + ".labels";
    need_table(here, example);
    for (const auto& name : keys(here, max_choices_in_all, example)) {
      if (!has_labelled_part(fields, name))
        fail(here, "there is no field or value " + in_quotes(name) + ": write " + example);
      with(name, [&] { labels[name] = read_label(here + "." + name); });
    }
  });
  return labels;
}

namespace {

/// Finds the labels that parameters inherit from the fields of the same name.
class label_finder {
public:
  explicit label_finder(const contract& declared) : contract_(declared) {
    for (const auto& each : declared.tables)
      for (const auto& [path, texts] : each.labels) {
        if (path.empty() || each.is_dropped) continue;
        auto& agreed = agreed_.try_emplace(path, &texts).first->second;
        if (agreed != nullptr && *agreed != texts) agreed = nullptr;
      }
  }

  using visitor = std::function<void(const std::string& path, const label& texts)>;
  /// `parent`: the path of the enclosing record with a dot. `namesake`: the table with its
  /// name.
  void visit(const std::vector<field>& params, const std::string& parent, const table* namesake,
             const visitor& found) const {
    for (const auto& param : params) {
      const auto& type = param.kind == field_kind::list ? param.members.front() : param;
      const auto* rows =
          type.kind == field_kind::record ? contract_.find_table(param.name) : nullptr;
      if (rows != nullptr && rows->labels.contains(""))
        found(parent + param.name, rows->labels.at(""));
      else if (const auto* texts = label_at(param.name, namesake))
        found(parent + param.name, *texts);
      for (const auto& choice : type.choices)
        if (const auto* texts = label_at(param.name + "." + choice, namesake))
          found(parent + param.name + "." + choice, *texts);
      if (type.kind == field_kind::record)
        visit(type.members, parent + param.name + ".", rows, found);
    }
  }

private:
  const label* label_at(const std::string& path, const table* namesake) const {
    if (namesake != nullptr && namesake->labels.contains(path))
      return &namesake->labels.at(path);
    const auto found = agreed_.find(path);
    return found == agreed_.end() ? nullptr : found->second;
  }

  const contract& contract_;
  std::map<std::string_view, const label*> agreed_; ///< null if tables have different ones
};

} // namespace

void declaration_parser::inherit_labels(contract& parsed) {
  const label_finder finder(parsed);
  for (auto& each : parsed.actions)
    finder.visit(each.params, "", nullptr, [&](const std::string& path, const label& texts) {
      if (!each.labels.try_emplace(path, texts).second) return;
      for (std::size_t i = 0; i < texts.size(); ++i)
        count_mapped_text("actions." + each.name);
    });
}

/// Reads the texts for the codes of refusals. Each action, and each table with a `check`, gets
/// them as labels. Their path is "!" and the code, which cannot be the path of a field.
void declaration_parser::read_refusals(contract& parsed) {
  static constexpr char example[] = "refusals = { sold_out = { en = \"This is sold out.\" } }";
  constexpr std::size_t max_refusals = 256;
  if (lua_isnil(lua_, -1)) return;
  need_table("refusals", example);
  for (const auto& code : keys("refusals", max_refusals, example)) {
    if (!is_code(code))
      fail("refusals",
           in_quotes(code) + " is no code: use letters, digits, _ - and ., at most 64");
    label texts;
    with(code, [&] { texts = read_label("refusals." + code); });
    const auto add_to = [&](label_map& labels) {
      labels["!" + code] = texts;
      for (std::size_t i = 0; i < texts.size(); ++i)
        count_mapped_text("refusals");
    };
    for (auto& each : parsed.actions)
      add_to(each.labels);
    for (auto& each : parsed.tables)
      if (each.has_check) add_to(each.labels);
  }
}

bool declaration_parser::read_flag(const std::string& path) const {
  if (!lua_isnil(lua_, -1) && !lua_isboolean(lua_, -1)) fail(path, "must be true or false");
  return lua_toboolean(lua_, -1);
}

table declaration_parser::read_table(const std::string& contract_name,
                                     const std::string& name) {
  const auto path = "tables." + name;
  static constexpr char example[] = "{ key = {\"code\"}, fields = { code = text{max=12} } }";
  if (!is_identifier(name, /*field_name=*/false))
    fail("tables",
         in_quotes(name) + " is no table name: use a-z, 0-9 and _, at most 64, a letter first");
  need_table(path, example);
  only(path, {"key",     "fields", "index",    "unique",   "references",  "check",   "hide",
              "read",    "store",  "delete",   "erase",    "distribute",  "settles", "migrate",
              "label",   "labels", "defaults", "counters", "append_only", "renamed", "aliases",
              "dropped", "sql",    "retire",   "personal"},
       example);
  // The order of these steps matters, because many check against what earlier ones have read.
  // For example, party_in needs the key, `migrate` needs `settles`, and `personal` needs the
  // counters.
  table table{.name = name, .full_name = contract_name + "." + name};
  with("fields", [&] { table.fields = read_fields(path + ".fields"); });
  order_.apply(table.fields, name);
  table.labels = read_labels(path, table.fields);
  owner_fields_.reset();
  with("key", [&] { table.key = read_key(table, path + ".key", use::key); });
  with("index", [&] { table.indexes = read_indexes(table, path + ".index"); });
  with("unique", [&] { read_unique(table, path + ".unique"); });
  with("references", [&] { read_references(table, table.references, path + ".references"); });
  with("check", [&] {
    table.has_check = read_function(path + ".check", "check = function(row) return … end");
    if (table.has_check) table.check_code = code_digest(lua_, digest_budget_bytes_);
  });
  with("hide", [&] { read_hidden(table, path + ".hide"); });
  with("fields", [&] { read_encrypted(table, path + ".fields"); });
  check_currencies(table, path + ".fields");
  table.has_wide_index =
      std::any_of(table.indexes.begin(), table.indexes.end(),
                  [&](const field_numbers& index) { return is_wide_index(table, index); });
  const rights_of rows{table.fields, &table};
  with("read", [&] {
    table.readers = read_grantees(
        path + ".read", {.fields = table.fields, .declared = &table, .author_too = true});
  });
  with("store", [&] { table.storers = read_grantees(path + ".store", rows); });
  with("delete", [&] { table.deleters = read_grantees(path + ".delete", rows); });
  with("erase", [&] { table.erasers = read_grantees(path + ".erase", rows); });
  with("distribute", [&] { table.distributors = read_grantees(path + ".distribute", rows); });
  // The fields that party_in names must be the first ones of the key, without a gap.
  if (owner_fields_[1] && !owner_fields_[0])
    fail(path + ".key",
         "must begin with " + table.fields[table.key[1]].name + ", because party_in names it");
  table.owner_fields = static_cast<std::uint8_t>(owner_fields_.count());
  with("settles", [&] { table.settles = read_flag(path + ".settles"); });
  with("migrate", [&] { read_migration(table, path + ".migrate"); });
  with("defaults", [&] { read_defaults(table, path + ".defaults"); });
  with("counters", [&] { read_counters(table, path + ".counters"); });
  with("personal", [&] { read_personal(table, path + ".personal"); });
  with("append_only", [&] { table.is_append_only = read_flag(path + ".append_only"); });
  with("retire", [&] { read_retention(table, path + ".retire"); });
  read_renames(table, path);
  with("sql", [&] { read_sql_names(table, path + ".sql"); });
  with("dropped", [&] { table.is_dropped = read_flag(path + ".dropped"); });
  if (!table.is_dropped) return table;
  if (table.settles)
    fail(path, "a table that settles cannot be dropped, because debts refer to its rows");
  // The erasers stay, because the rows of a dropped table can still be erased. The references
  // go, or these rows would keep the rows that they refer to from being deleted.
  table.readers = table.storers = table.deleters = table.distributors = {};
  table.references = {};
  return table;
}

field& declaration_parser::plain_field(table& owner, const std::string& path,
                                       const std::string& name) const {
  const auto* found = owner.find_field(name);
  if (found == nullptr)
    fail(path, "there is no field " + in_quotes(name) + " in this table's fields");
  const auto number = static_cast<field_number>(found - owner.fields.data());
  if (found->is_encrypted || std::ranges::count(owner.key, number) > 0)
    fail(path, "cannot name " + name + ", because it is "
                   + (found->is_encrypted ? "encrypted" : "in the key"));
  return owner.fields[number];
}

void declaration_parser::read_defaults(table& into, const std::string& path) {
  static constexpr char example[] = "defaults = { state = \"new\", amount = \"0.50\" }";
  if (lua_isnil(lua_, -1)) return;
  need_table(path, example);
  for (const auto& name : keys(path, max_fields, example))
    with(name, [&] {
      auto& field = plain_field(into, path, name);
      const auto type = lua_type(lua_, -1);
      if (type == LUA_TSTRING && text_at(lua_, -1).size() > max_default_bytes)
        fail(path + "." + name, "has more than 256 bytes");
      value default_value;
      if (lua_isinteger(lua_, -1))
        default_value = value(std::int64_t{lua_tointeger(lua_, -1)});
      else if (type == LUA_TBOOLEAN)
        default_value = value(lua_toboolean(lua_, -1) != 0);
      else if (type == LUA_TSTRING)
        default_value = value(std::string(text_at(lua_, -1)));
      if (type == LUA_TSTRING && field.kind == field_kind::bytes)
        if (auto raw = from_hex(text_at(lua_, -1))) default_value = std::move(*raw);
      if (!convert_in_place(field, default_value))
        fail(path + "." + name, "is no value of " + field.type_text() + ": write " + example);
      field.default_value = std::move(default_value);
    });
}

void declaration_parser::read_counters(table& into, const std::string& path) {
  if (lua_isnil(lua_, -1)) return;
  for (const auto& name : text_list(path, max_fields, "counters = { \"balance\" }")) {
    const auto& field = plain_field(into, path, name);
    if (!field.is_exact_number()) fail(path, name + " is neither an int64 nor a decimal");
    into.counters.push_back(static_cast<field_number>(&field - into.fields.data()));
  }
}

/// A personal field can lose its value, so nothing else may depend on it. Rights and `retire`
/// need no check of their own here, because they depend only on fields of the key.
void declaration_parser::read_personal(table& into, const std::string& path) {
  if (lua_isnil(lua_, -1)) return;
  for (const auto& name : text_list(path, max_fields, "personal = { \"name\", \"phone\" }")) {
    const auto* found = into.find_field(name);
    if (found == nullptr)
      fail(path, "there is no field " + in_quotes(name) + " in this table's fields");
    if (found->is_personal) fail(path, "names " + name + " twice; take one out");
    const auto number = static_cast<field_number>(found - into.fields.data());
    if (std::ranges::count(into.key, number) > 0)
      fail(path,
           "cannot name " + name + ", because it is in the key, which stays on the chain");
    if (std::ranges::count(into.counters, number) > 0)
      fail(path, "cannot name " + name + ", because it is a counter");
    if (std::ranges::count(into.fields, name, &field::currency_in) > 0)
      fail(path, "cannot name " + name + ", because it holds the currency of an amount");
    auto& declared = into.fields[number];
    declared.is_personal = true;
    declared.is_required = !declared.optional;
    declared.optional = true;
    into.personal.push_back(number);
  }
  std::ranges::sort(into.personal);
}

void declaration_parser::read_retention(table& into, const std::string& path) {
  static constexpr char example[] = "retire = { by = \"day\", after_days = 400 }";
  if (lua_isnil(lua_, -1)) return;
  need_table(path, example);
  only(path, {"by", "after_days"}, example);
  auto& rule = into.retire.emplace();
  with("by", [&] {
    const auto name = lua_type(lua_, -1) == LUA_TSTRING ? text_at(lua_, -1) : "";
    const auto at = std::ranges::find_if(into.key, [&](field_number number) {
      const auto& field = into.fields[number];
      return field.name == name && field.is_date_or_time();
    });
    if (at == into.key.end())
      fail(path + ".by", std::string("must name a date, datetime or local_datetime in the key, "
                                     "so that a retired row cannot be stored again: write ")
                             + example);
    rule.key_position = static_cast<std::uint8_t>(at - into.key.begin());
  });
  with("after_days", [&] {
    const auto days = lua_isinteger(lua_, -1) ? lua_tointeger(lua_, -1) : 0;
    if (days < 1 || days > max_retention_days)
      fail(path + ".after_days", std::string("must be from 1 to 36500: write ") + example);
    rule.days = static_cast<std::uint32_t>(days);
  });
}

/// Whoever sees an amount must see its currency.
void declaration_parser::check_currencies(const table& owner, const std::string& path) const {
  for (const auto& amount : owner.fields) {
    if (amount.currency_in.empty()) continue;
    const auto here = path + "." + amount.name;
    const auto* holder = owner.find_field(amount.currency_in);
    if (holder == nullptr
        || (holder->kind != field_kind::text && holder->kind != field_kind::one_of))
      fail(here, "currency_in must name a text or a one_of of this table, and "
                     + in_quotes(amount.currency_in) + " is none");
    const auto is_holder = [&](const auto& hidden) {
      return &owner.fields[hidden.first] == holder;
    };
    if (holder->is_encrypted || std::ranges::any_of(owner.hidden, is_holder))
      fail(here, holder->name + " holds its currency, so it cannot be hidden or encrypted");
  }
}

/// Reads `renamed` and `aliases` of the table on top.
void declaration_parser::read_renames(table& into, const std::string& path) {
  static constexpr char example[] =
      "renamed = { old_name = \"new_name\" }, aliases = { \"old_name\" }";
  with("renamed", [&] {
    if (lua_isnil(lua_, -1)) return;
    const auto here = path + ".renamed";
    need_table(here, example);
    for (const auto& old : keys(here, max_fields, example))
      with(old, [&] {
        count_mapped_text(here);
        if (!is_identifier(old, /*field_name=*/true) || into.find_field(old) != nullptr
            || lua_type(lua_, -1) != LUA_TSTRING)
          fail(here,
               in_quotes(old) + " must be a name that no field has any more: write " + example);
        into.renamed[old] = plain_field(into, here, std::string(text_at(lua_, -1))).name;
      });
  });
  with("aliases", [&] {
    if (lua_isnil(lua_, -1)) return;
    for (const auto& old : text_list(path + ".aliases", max_fields, example)) {
      if (!into.renamed.contains(old))
        fail(path + ".aliases", in_quotes(old) + " is not in renamed: write " + example);
      into.aliases[old] = into.renamed.at(old);
    }
  });
}

std::string declaration_parser::read_sql_name(const std::string& path) {
  if (lua_isnil(lua_, -1)) return {};
  count_mapped_text(path);
  const auto name = lua_type(lua_, -1) == LUA_TSTRING ? text_at(lua_, -1) : "";
  if (name.empty() || name.size() > max_sql_name_bytes
      || printable(std::string(name), max_sql_name_bytes) != name)
    fail(path, "a name is one line of 1 to 256 bytes");
  return std::string(name);
}

void declaration_parser::read_sql_names(table& into, const std::string& path) {
  static constexpr char example[] =
      "sql = { table = \"Orders\", serial = \"id\", columns = { name = \"名称\" } }";
  if (lua_isnil(lua_, -1)) return;
  need_table(path, example);
  only(path, {"table", "serial", "columns", "cleaned", "references"}, example);
  with("references", [&] { read_references(into, into.sql.references, path + ".references"); });
  with("cleaned", [&] { into.sql.is_cleaned = read_flag(path + ".cleaned"); });
  with("table", [&] { into.sql.table = read_sql_name(path + ".table"); });
  with("serial", [&] { into.sql.serial = read_sql_name(path + ".serial"); });
  if (const auto* serial = into.find_field(into.sql.serial);
      !into.sql.serial.empty() && (!serial || serial->kind != field_kind::int64))
    fail(path + ".serial", "must name an int64 of this table's fields");
  with("columns", [&] {
    if (lua_isnil(lua_, -1)) return;
    const auto here = path + ".columns";
    need_table(here, example);
    for (const auto& name : keys(here, max_fields, example)) {
      if (into.find_field(name) == nullptr)
        fail(here, "there is no field " + in_quotes(name) + " in this table's fields");
      with(name, [&] { into.sql.columns[name] = read_sql_name(here + "." + name); });
    }
  });
}

void declaration_parser::read_serial_keys(serial_ranges& into) {
  static constexpr char example[] = "serial_keys = { step = 10, nodes = { \"hq\", \"sd\" } }";
  const std::string path = "serial_keys";
  if (lua_isnil(lua_, -1)) return;
  need_table(path, example);
  only(path, {"step", "nodes"}, example);
  with("nodes", [&] { into.nodes = text_list(path + ".nodes", max_grantees, example); });
  for (const auto& node : into.nodes)
    if (!is_valid_name(node) || std::ranges::count(into.nodes, node) > 1)
      fail(path + ".nodes", in_quotes(node) + " is no node, or is named twice");
  with("step", [&] {
    const auto step = lua_isinteger(lua_, -1) ? lua_tointeger(lua_, -1) : 0;
    if (step < std::max<lua_Integer>(2, std::ssize(into.nodes)) || step > 1000)
      fail(path + ".step",
           std::string("must be from 2 to 1000, and at least the number of nodes: write ")
               + example);
    into.step = static_cast<std::uint32_t>(step);
  });
}

void declaration_parser::read_migration(table& into, const std::string& path) {
  static constexpr char example[] =
      "migrate = { from = 1, row = function(old) return { id = old.id, … } end }";
  if (lua_isnil(lua_, -1)) return;
  need_table(path, example);
  only(path, {"from", "row"}, example);
  if (into.settles)
    fail(path, "settled rows must not change, so a table that settles cannot be migrated");
  with("from", [&] {
    const auto number = lua_isinteger(lua_, -1) ? lua_tointeger(lua_, -1) : 0;
    if (number < 1 || number > std::numeric_limits<std::int32_t>::max())
      fail(path + ".from",
           std::string("must be the version of the old rows: write ") + example);
    into.migrates_from = static_cast<std::uint32_t>(number);
  });
  with("row", [&] {
    if (!read_function(path + ".row", example))
      fail(path + ".row", std::string("is missing: write ") + example);
  });
}

/// Whether the value is a function. Fails if it is neither that nor nil.
bool declaration_parser::read_function(const std::string& path, const char* example) const {
  if (lua_isnil(lua_, -1)) return false;
  if (lua_type(lua_, -1) != LUA_TFUNCTION || lua_iscfunction(lua_, -1))
    fail(path, std::string("must be a function: write ") + example);
  return true;
}

void declaration_parser::read_param(action& into, const contract& owner,
                                    const std::string& path, const std::string& name) {
  std::optional<field> type;
  if_encrypted("encrypted", [&](bool) {
    fail(path + "." + name, "a parameter is encrypted for a field: write "
                            "encrypted_for(\"customers\", \"phone\")");
  });
  if_encrypted("encrypted_for", [&](bool is_optional) {
    auto& target = into.encrypted.emplace_back(encrypted_param{name, {}, {}});
    const auto text = [&] {
      return lua_type(lua_, -1) == LUA_TSTRING ? text_at(lua_, -1) : "";
    };
    with("encrypted_for", [&] { target.table = text(); });
    with("field", [&] { target.field = text(); });
    const auto* to = owner.find_table(target.table);
    if (to == nullptr || to->find_encrypted(target.field) == nullptr)
      fail(path + "." + name, "this contract has no table " + in_quotes(target.table)
                                  + " with an encrypted field " + in_quotes(target.field));
    type = *to->find_field(target.field);
    type->optional = is_optional;
    if (is_optional) type->is_required = false;
  });
  into.params.push_back(read_field(path, name, std::move(type)));
}

action declaration_parser::read_action(const contract& owner, const std::string& name) {
  static constexpr char example[] =
      "{ may = {\"level2\"}, params = { code = text{max=12} }, run = function(ctx, p) … end }";
  const auto path = "actions." + name;
  if (!is_identifier(name, /*field_name=*/false))
    fail("actions", in_quotes(name)
                        + " is no action name: use a-z, 0-9 and _, at most 64, a letter first");
  if (is_native_action(name))
    fail("actions", name
                        + " is there for every table without code; give the right in the "
                          "table, or choose another name");
  need_table(path, example);
  only(path, {"may", "params", "run", "doc", "label", "labels"}, example);
  action action{.name = name};
  with("params", [&] {
    if (lua_isnil(lua_, -1)) return;
    need_table(path + ".params", "params = { code = text{max=12} }");
    for (const auto& param : keys(path + ".params", max_fields, "code = text{max=12}"))
      with(param, [&] { read_param(action, owner, path + ".params", param); });
  });
  for (const auto& each : action.encrypted) {
    const auto& to = *owner.find_table(each.table);
    for (const auto number : to.key)
      if (const auto* param = find_field(action.params, to.fields[number].name);
          param == nullptr || param->optional || param->is_encrypted
          || !are_comparable(param->kind, to.fields[number].kind))
        fail(path + ".params", each.param + " is encrypted for one row of " + to.name
                                   + ", so the action needs its key: add "
                                   + to.fields[number].name + " = "
                                   + to.fields[number].type_text());
  }
  order_.apply(action.params, name);
  action.labels = read_labels(path, action.params);
  with("may", [&] { action.may = read_grantees(path + ".may", {action.params}); });
  with("doc", [&] {
    if (lua_isnil(lua_, -1)) return;
    if (lua_type(lua_, -1) != LUA_TSTRING || text_at(lua_, -1).size() > max_doc_bytes
        || printable(std::string(text_at(lua_, -1)), max_doc_bytes) != text_at(lua_, -1))
      fail(path + ".doc", "must be one line of at most 256 bytes: write doc = \"accepts an "
                          "order\"");
    action.doc = text_at(lua_, -1);
  });
  with("run", [&] {
    if (!read_function(path + ".run", "run = function(ctx, p) … end") && !options_.builtin)
      fail(path + ".run", "is missing: write run = function(ctx, p) … end");
  });
  return action;
}

void declaration_parser::read_code(contract& into) {
  with("actions", [&] {
    static constexpr char example[] = "actions = { accept = { may = …, run = … } }";
    if (lua_isnil(lua_, -1)) return;
    need_table("actions", example);
    for (const auto& name : keys("actions", max_actions, example))
      with(name, [&] { into.actions.push_back(read_action(into, name)); });
  });
  with("migrate",
       [&] { into.has_migrate = read_function("migrate", "migrate = function(ctx) … end"); });
  with("tests", [&] {
    static constexpr char example[] =
        "tests = { [\"an order is accepted once\"] = function(t) … end }";
    if (lua_isnil(lua_, -1)) return;
    need_table("tests", example);
    for (const auto& name : keys("tests", max_tests, example)) {
      if (name.empty() || name.size() > max_doc_bytes || printable(name, max_doc_bytes) != name)
        fail("tests",
             "a test's name is one line of at most 256 bytes: write " + std::string(example));
      with(name, [&] {
        if (!read_function("tests", example))
          fail("tests", in_quotes(name) + " is no function: write " + example);
      });
      into.tests.push_back(name);
    }
  });
}

contract declaration_parser::read_contract() {
  static constexpr char example[] =
      "return { contract = \"orders\", version = 1, tables = { … } }";
  contract parsed;
  if (!lua_istable(lua_, -1)) fail("", std::string("returns no table: write ") + example);
  only("",
       {"contract", "version", "signed", "tables", "actions", "migrate", "tests", "serial_keys",
        "refusals"},
       example);
  with("contract", [&] {
    if (lua_type(lua_, -1) != LUA_TSTRING
        || !is_identifier(text_at(lua_, -1), /*field_name=*/false))
      fail("contract", "must be the contract's name, of a-z, 0-9 and _, at most 64: write "
                       "contract = \"orders\"");
    parsed.name = text_at(lua_, -1);
    static constexpr std::string_view builtin_names[] = {
        "mesh",       "settlement",     "distribution", "erasure",
        "encryption", "reconciliation", "audit"};
    if (!options_.builtin
        && std::find(std::begin(builtin_names), std::end(builtin_names), parsed.name)
               != std::end(builtin_names))
      fail("contract", in_quotes(parsed.name) + " is built into the mesh; choose another name");
  });
  with("version", [&] {
    const auto number = lua_isinteger(lua_, -1) ? lua_tointeger(lua_, -1) : 0;
    if (number < 1 || number > std::numeric_limits<std::int32_t>::max())
      fail("version", "must be a positive whole number: write version = 1");
    parsed.version = static_cast<std::uint32_t>(number);
  });
  with("signed", [&] { parsed.author_signs = read_flag("signed"); });
  with("serial_keys", [&] { read_serial_keys(parsed.serial_keys); });
  with("tables", [&] {
    need_table("tables", "tables = { orders = { key = …, fields = … } }");
    for (const auto& name : keys("tables", max_tables, "orders = { key = …, fields = … }"))
      with(name, [&] { parsed.tables.push_back(read_table(parsed.name, name)); });
    if (parsed.tables.empty())
      fail("tables", "declares no table: write tables = { orders = { key = …, fields = … } }");
  });
  for (const auto& each : parsed.tables)
    if (each.migrates_from >= parsed.version)
      fail("tables." + each.name + ".migrate.from", "must be an earlier version than this one");
  check_references(parsed);
  read_code(parsed);
  inherit_labels(parsed);
  with("refusals", [&] { read_refusals(parsed); });
  return parsed;
}

// --- parse

/// Counts words for which Lua's compiler keeps lists of jumps. Its time is quadratic in their
/// number: a file full of them would take ten seconds.
static std::size_t count_jump_words(std::string_view source) {
  static constexpr std::string_view jump_words[] = {"and", "or", "elseif", "goto", "break"};
  const auto in_word = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
           || c == '_';
  };
  std::size_t count = 0;
  for (std::size_t i = 0; i < source.size();) {
    const auto start = i;
    while (i < source.size() && in_word(source[i]))
      ++i;
    if (std::ranges::find(jump_words, source.substr(start, i - start)) != std::end(jump_words))
      ++count;
    if (i > start) continue;
    const bool is_label = source.substr(i, 2) == "::";
    if (is_label) ++count;
    i += is_label ? 2 : 1;
  }
  return count;
}

/// Finds a zero byte or an escape for one. Comparing strings with zero bytes is slow in Lua,
/// and not limited while the file is loaded.
static std::optional<std::size_t> find_zero_byte(std::string_view source) {
  const auto all_zeros = [](std::string_view digits) {
    return !digits.empty() && digits.find_first_not_of('0') == std::string_view::npos;
  };
  const auto hex_digits_at = [&](std::size_t from, std::size_t max_bytes) {
    std::size_t size = 0;
    while (size < max_bytes && from + size < source.size()
           && std::isxdigit(static_cast<unsigned char>(source[from + size])) != 0)
      ++size;
    return source.substr(from, size);
  };
  for (std::size_t i = 0; i < source.size(); ++i) {
    if (source[i] == '\0') return i;
    if (source[i] != '\\') continue;
    ++i;
    if (i == source.size()) break;
    // Lua has three escapes for a byte: up to three decimal digits, "x" with two hexadecimal
    // ones, and "u{…}".
    const auto decimal = hex_digits_at(i, 3);
    const auto digits = decimal.substr(0, decimal.find_first_not_of("0123456789"));
    if (all_zeros(digits)) return i;
    if (source[i] == 'x' && all_zeros(hex_digits_at(i + 1, 2))) return i;
    if (source.substr(i, 2) == "u{" && all_zeros(hex_digits_at(i + 2, source.size()))) return i;
  }
  return std::nullopt;
}

result<void> check_source(std::string_view source, const std::string& file_name,
                          const parse_limits& limits) {
  if (source.size() > limits.source_bytes)
    return make_error(errc::too_large, file_name + ": a contract file has at most "
                                           + std::to_string(limits.source_bytes / 1024)
                                           + " KiB");
  if (source.starts_with(LUA_SIGNATURE))
    return make_error(errc::bad_config,
                      file_name + ":1: this is compiled Lua; give the source text");
  if (!is_utf8(source))
    return make_error(errc::bad_config, file_name + ": is not UTF-8 text; save it as UTF-8");
  const auto error_at = [&](std::size_t offset, const std::string& message) {
    const auto line = 1 + std::ranges::count(source.substr(0, offset), '\n');
    return make_error(errc::bad_config,
                      file_name + ":" + std::to_string(line) + ": " + message);
  };
  if (const auto at = find_zero_byte(source))
    return error_at(*at, "a text in a contract holds no zero byte; take it out, or keep such "
                         "values in a bytes field");
  if (const auto at = find_unsafe(source); at != source.npos) {
    char hex[9];
    std::snprintf(hex, sizeof hex, "%04X", first_code_point(source.substr(at)).code);
    return error_at(at, std::string("the character U+") + hex
                            + " can hide code from reviewers; remove it, or write \\u{" + hex
                            + "} in a string");
  }
  if (count_jump_words(source) > limits.jump_words)
    return make_error(errc::too_large,
                      file_name + ": has and, or, elseif, goto, break and :: more than "
                          + std::to_string(limits.jump_words)
                          + " times; declare tables instead");
  return {};
}

/// The file's name for Lua, which would shorten a long one in its messages.
static constexpr std::string_view stand_in = "?";

void name_file(std::string& text, std::string_view file) {
  // Lua's messages about its own limits have no file name.
  if (text.starts_with(stand_in))
    text.replace(0, stand_in.size(), file);
  else if (!text.starts_with(file))
    text.insert(0, std::string(file) + ": ");
}

std::string shown_file_name(std::string_view file_name) {
  // The first cut only avoids copying a long name. It leaves the last cut to `printable`, which
  // does not split a character.
  return printable(std::string(file_name.substr(0, 250)), 240);
}

static void collect_field_names(const std::vector<field>& fields, field_name_set& decimals,
                                field_name_set& others) {
  for (const auto& field : fields) {
    (field.kind == field_kind::decimal ? decimals : others).insert(field.name);
    collect_field_names(field.members, decimals, others);
  }
}

/// The names that the contract gives only to decimals, in all its tables and actions. The check
/// of the code sees `x.amount` without knowing what `x` is, so it can rely on a name only if no
/// field of another type has it.
static field_name_set decimal_fields_of(const contract& declared) {
  field_name_set decimals, others{"height", "time"}; // those of ctx are integers
  for (const auto& table : declared.tables)
    collect_field_names(table.fields, decimals, others);
  for (const auto& action : declared.actions)
    collect_field_names(action.params, decimals, others);
  std::erase_if(decimals, [&](std::string_view name) { return others.contains(name); });
  return decimals;
}

result<contract> read_file(sandbox& box, made_types& types, std::string_view source,
                           std::string_view file, const parse_limits& limits,
                           const parse_options& options,
                           const std::function<void(lua_State*, const contract&)>& keep) {
  const std::string file_name(file);
  TALLYMESH_CHECK(check_source(source, file_name, limits));
  contract parsed;
  // The digest is that of the file as it was given, so it includes a byte order mark.
  const auto digest_of_file = hash(digest_kind::contract, as_bytes(source));
  static constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
  if (source.starts_with(byte_order_mark)) source.remove_prefix(byte_order_mark.size());

  auto failure = box.run([&](lua_State* lua) {
    open_constructors(lua, types);
    box.evaluate(lua, source, stand_in);
    parsed = declaration_parser(lua, types, file_name, options, source).read_contract();
    parsed.source = digest_of_file;
    freeze_deep(lua, -1, decimal_fields_of(parsed));
    if (keep) keep(lua, parsed);
  });
  if (!failure) return parsed;
  if (*failure == "not enough memory")
    return make_error(errc::too_large, file_name
                                           + ": the file builds too much in memory; a contract "
                                             "only declares");
  name_file(*failure, file_name);
  return make_error(errc::bad_config, printable(std::move(*failure), 500));
}

result<contract> parse(std::string_view source, std::string_view file_name,
                       const parse_limits& limits, const parse_options& options) {
  sandbox box(limits);
  made_types types;
  return read_file(box, types, source, shown_file_name(file_name), limits, options, {});
}

result<contract> parse_metered(std::string_view source, std::uint64_t& gas) {
  sandbox box({});
  made_types types;
  auto declared = read_file(box, types, source, "contract", {}, {}, {});
  // The time of Lua's compiler is quadratic in this number, and so is the price.
  const auto jumps = count_jump_words(source);
  const auto declarations =
      types.all.size() + types.choices + (declared ? count_declarations(*declared) : 0);
  gas = vm_prices.load + vm_prices.source_byte * source.size() + jumps * jumps + box.load_gas()
        + vm_prices.declaration * declarations;
  return declared;
}

std::size_t count_declarations(const contract& declared) {
  std::size_t count = declared.tables.size() + declared.actions.size();
  const auto add = [&](const std::vector<field>& fields, const label_map& labels) {
    for (const auto& each : fields)
      count += 1 + count_parts(each) + (each.default_value.is_null() ? 0 : 4);
    for (const auto& [path, texts] : labels)
      count += 1 + texts.size();
  };
  for (const auto& table : declared.tables) {
    add(table.fields, table.labels);
    count += 2 * table.renamed.size() + table.sql.columns.size();
  }
  for (const auto& action : declared.actions)
    add(action.params, action.labels);
  for_each_rights(declared, [&](const std::string&, const std::vector<grantee>& list) {
    for (const auto& each : list)
      count += 1 + (each.parties ? each.parties->size() : 0);
  });
  return count;
}

} // namespace tallymesh::contracts
