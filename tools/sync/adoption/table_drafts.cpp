#include "tools/sync/adoption/table_drafts.hpp"

#include "contracts/rows/row.hpp"
#include "messages/base/ascii.hpp"
#include "tools/sync/model/binding.hpp"
#include "tools/tables/contract_draft.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

using contracts::field_kind;

bool is_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](unsigned char byte) { return byte < 0x80; });
}

/// `numbered_name` appends a number to at most this much of a name.
constexpr std::size_t max_name_stem_bytes = limits::max_name_bytes - 6;

/// Empty unless the name is in ASCII.
std::string identifier_like(std::string name) {
  if (name.empty() || !is_ascii(name)) return {};
  if (!field_name_for(name).empty()) return field_name_for(name);
  std::ranges::replace_if(
      name, [](unsigned char c) { return std::isalnum(c) == 0; }, '_');
  return field_name_for(
      ((std::isalpha(name.front()) != 0 ? "" : "x") + name).substr(0, max_name_stem_bytes));
}

std::string numbered_name(const std::string& name,
                          const std::function<bool(const std::string&)>& is_taken) {
  auto candidate = name;
  for (int number = 2; is_taken(candidate); ++number)
    candidate = name.substr(0, max_name_stem_bytes) + "_" + std::to_string(number);
  return candidate;
}

/// Gives `subject` a label. That is the comment, or the name if it is not in ASCII, because no
/// identifier can keep such a name. Returns the comment, unless the label is the same.
std::string add_label(table_draft& table, const std::string& subject, const std::string& name,
                      std::string comment) {
  constexpr std::size_t max_comment_bytes = 300;
  const auto shortened = [](std::string text, std::size_t max_bytes) {
    std::ranges::replace_if(
        text, [](unsigned char c) { return c < ' '; }, ' ');
    text = printable(trim(text)).substr(0, max_bytes);
    while (!is_utf8(text))
      text.pop_back();
    return text;
  };
  comment = shortened(std::move(comment), max_comment_bytes);
  const auto label = shortened(is_ascii(name) ? comment : name, contracts::max_label_bytes);
  // In UTF-8, the common Chinese characters begin with one of these bytes.
  const bool is_chinese = std::ranges::any_of(
      label, [](unsigned char byte) { return byte >= 0xE4 && byte <= 0xE9; });
  if (!label.empty()) table.labels[subject] = {{is_chinese ? "zh" : "en", label}};
  return label == comment ? "" : comment;
}

value default_of(const local_column& column, const contracts::field& type) {
  auto text = constant_default(column);
  const bool has_other_notation = type.kind == field_kind::bytes
                                  || type.kind == field_kind::datetime
                                  || column.kind == column_kind::other;
  if (!text || text->size() > contracts::max_default_bytes || type.is_encrypted
      || has_other_notation)
    return {};
  if (type.kind == field_kind::boolean && (text == "0" || text == "1"))
    text = text == "1" ? "true" : "false";
  const auto typed = typed_value(type, *text);
  return typed ? *typed : value();
}

/// The field for a value of --type, such as "int64" or "decimal:2".
result<contracts::field> field_named(std::string_view name, const local_column& column) {
  constexpr std::string_view decimal = "decimal:";
  const bool is_untyped = column.kind == column_kind::dynamic && column.type.empty();
  if (name == "int64")
    return contracts::field{.kind = field_kind::int64, .min = INT64_MIN, .max = INT64_MAX};
  if (name == "float64") return contracts::field{.kind = field_kind::float64};
  if (name == "bytes" && is_untyped) return field_for({}, {.kind = column_kind::bytes});
  if (const auto scale = name.substr(std::min(name.size(), decimal.size()));
      name.starts_with(decimal) && !is_untyped && configs::is_digits(scale) && scale.size() <= 2
      && number_in(scale) <= contracts::max_long_digits)
    return contracts::decimal_field(contracts::max_long_digits,
                                    static_cast<int>(number_in(scale)));
  return make_error(errc::bad_config, "--type is " + std::string(name) + " for its column "
                                          + column.name + ", expected int64, float64 or "
                                          + (is_untyped ? "bytes" : "decimal:SCALE"));
}

/// "userPass2" has the words user and pass.
name_list parts_of_name(const std::string& name) {
  name_list words(1);
  for (const char c : lower_name_for(name))
    if (c >= 'a' && c <= 'z')
      words.back() += c;
    else if (!words.back().empty())
      words.emplace_back();
  return words;
}

class table_drafter {
public:
  table_drafter(const local_table& present, const catalog_view& catalog,
                const column_choices& choices)
      : present_(present), catalog_(catalog), choices_(choices) {}

  result<table_draft> run(const name_list& taken, const std::string& owner) {
    if (present_.failed_precondition) return unsupported(present_.failed_precondition->text);
    const auto name = lower_name_for(present_.name);
    table_.name =
        numbered_name(name.empty() ? "table_" + std::to_string(taken.size() + 1) : name,
                      [&](const auto& other) { return std::ranges::count(taken, other) > 0; });
    if (table_.name != present_.name) table_.sql.table = present_.name;
    table_.source = present_.sql_name;
    table_.sql.is_cleaned = choices_.cleaned.has(present_.name);
    if (auto rest = add_label(table_, "", present_.name, present_.comment); !rest.empty())
      table_.comments.push_back(std::move(rest));
    TALLYMESH_TRY(const auto key, chosen_key());
    if (key.empty()) add_row_id();
    name_list undecided;
    for (const auto& column : present_.columns) {
      if (!is_shared(column.name)) continue;
      if (const auto field = add_field(table_, present_, column, catalog_, choices_))
        fields_[column.name] = (*field)->type.name;
      else
        undecided.push_back(field.error().context);
    }
    if (!undecided.empty()) return unsupported(join(undecided, std::identity(), ". Also, "));
    for (const auto& [column, field] : fields_)
      name_column(table_, field, column);
    if (fields_.empty()) return unsupported("it has no column to share");
    if (table_.fields.size() > contracts::max_fields)
      return unsupported(
          "it has more than 256 columns; keep some local with --except TABLE.COLUMN");
    if (!key.empty()) set_key(key, owner);
    if (table_.key.size() > contracts::max_key_fields)
      return unsupported("with the owner " + owner + ", its key would have more than "
                         + std::to_string(contracts::max_key_fields)
                         + " columns; give it a shorter key, or one that has this column");
    add_indexes();
    return std::move(table_);
  }

private:
  static error unsupported(std::string why) {
    return make_error(errc::unsupported, std::move(why));
  }

  bool is_shared(const std::string& name) const {
    const auto* column = present_.find(name);
    return column != nullptr && !choices_.except.has(present_.name, name)
           && !column->is_generated;
  }

  /// In SQLite, each `integer primary key` can generate keys. With --type, a person says that
  /// the application chooses them.
  bool is_generated_key(const std::string& name) const {
    return present_.find(name)->is_serial
           && !(catalog_.product == database::product::sqlite
                && choices_.types.has(present_.name + "." + name + "=int64"));
  }

  /// The primary key, or else a unique index that each row is in.
  name_list local_key() const {
    const auto is_usable = [&](const name_list& columns) {
      return !columns.empty() && columns.size() <= contracts::max_key_fields
             && std::ranges::all_of(columns, [&](const auto& name) {
                  return is_shared(name)
                         && (columns == present_.key || !present_.find(name)->is_nullable);
                });
    };
    if (is_usable(present_.key)) return present_.key;
    const auto other = std::ranges::find_if(present_.unique_keys, is_usable);
    return other == present_.unique_keys.end() ? name_list() : *other;
  }

  /// The key of the table, or for one without a key the columns that --key names (R7.10). Empty
  /// if there is neither.
  result<name_list> chosen_key() const {
    const auto named = choices_.key_of(present_.name), table_key = local_key();
    if (named.empty() || named == table_key) return table_key;
    if (!table_key.empty())
      return unsupported("it has the key (" + joined(table_key)
                         + ") already; leave out its --key");
    for (const auto& name : named)
      if (!is_shared(name) || std::ranges::count(named, name) > 1)
        return unsupported("--key names " + name + " twice, or it is no shared column");
    if (named.size() > contracts::max_key_fields)
      return unsupported("--key can name at most " + std::to_string(contracts::max_key_fields)
                         + " columns");
    return named;
  }

  void add_row_id() {
    table_.is_append_only = true;
    table_.key = {row_id_field};
    table_.fields.push_back({.type = {.name = row_id_field, .kind = field_kind::uuid},
                             .comment = "the database has no key, and no such column"});
  }

  /// If a column says who writes a row, `party_in` needs it at the start of the key. If it was
  /// no part of the local key, two owners could then store rows with the same local key, which
  /// no database would accept. So the fields of the local key get a unique index.
  void set_key(const name_list& columns, const std::string& owner_column) {
    table_.key = fields_of(columns);
    table_.has_owner = fields_.contains(owner_column);
    if (table_.has_owner) {
      const auto& owner = fields_.at(owner_column);
      const auto local = table_.key;
      const bool was_in_key = std::erase(table_.key, owner) > 0;
      table_.key.insert(table_.key.begin(), owner);
      const auto why_not = was_in_key ? "" : add_index(local, /*is_unique=*/true);
      if (!why_not.empty())
        table_.comments.push_back("There is no unique index on " + joined(local) + ", which "
                                  + why_not + ". So two owners can store the same values.");
    }
    for (const auto& name : table_.key) {
      auto& type = table_.find(name)->type;
      type.optional = false;
      type.default_value = {};
    }
    for (const auto& name : columns)
      if (is_generated_key(name)
          && table_.find(fields_.at(name))->type.kind == field_kind::int64)
        table_.sql.serial = fields_.at(name);
  }

  /// Empty unless all are shared.
  name_list fields_of(const name_list& columns) {
    name_list names;
    for (const auto& column : columns)
      if (fields_.contains(column)) names.push_back(fields_.at(column));
    return names.size() == columns.size() ? names : name_list();
  }

  /// Returns why the index is left out; empty if it is added, or not needed.
  std::string add_index(const name_list& names, bool is_unique) {
    // A unique index is redundant only beside one with the same fields. Another index is
    // redundant if its fields are a prefix of `other`.
    const auto makes_redundant = [&](const name_list& other) {
      return is_unique ? other == names
                       : std::ranges::mismatch(names, other).in1 == names.end();
    };
    if (makes_redundant(table_.key) || std::ranges::any_of(table_.unique, makes_redundant)
        || std::ranges::any_of(table_.indexes, makes_redundant))
      return {};
    contracts::table parts;
    contracts::field_numbers numbers;
    for (const auto& name : names) {
      numbers.push_back(static_cast<contracts::field_number>(parts.fields.size()));
      if (parts.fields.emplace_back(table_.find(name)->type).is_encrypted)
        return "is encrypted";
    }
    // Only the chain can decide between two writers who insert the same unique value. If it
    // took both rows, each database would reject that of the other one forever.
    const bool is_needed = is_unique && catalog_.has_several_writers;
    const bool is_wide = is_wide_index(parts, numbers);
    if (names.size() > contracts::max_key_fields || (is_wide && !is_needed))
      return "would refuse long values";
    if (table_.indexes.size() + table_.unique.size() == contracts::max_indexes)
      return "would be the ninth";
    if (is_wide)
      table_.comments.push_back("The unique index on " + joined(names)
                                + " refuses values of more than about 250 bytes.");
    (is_unique ? table_.unique : table_.indexes).push_back(names);
    return {};
  }

  void add_indexes() {
    auto indexes = present_.all_indexes;
    // A table of the chain has few indexes. Unique ones go first, and longer ones before the
    // shorter ones that they make unnecessary.
    std::ranges::stable_sort(indexes, std::greater(), [](const local_index& index) {
      return std::pair(index.is_unique, index.columns.size());
    });
    for (const auto& index : indexes) {
      const auto names = fields_of(index.columns);
      if (names.empty() || !index.is_plain || index.columns == present_.key) continue;
      if (const auto why = add_index(names, index.is_unique); !why.empty())
        table_.comments.push_back("Only the database has the index on " + joined(names)
                                  + ", which " + why + ".");
    }
  }

  const local_table& present_;
  const catalog_view& catalog_;
  const column_choices& choices_;
  table_draft table_;
  column_fields fields_;
};

} // namespace

name_list name_option::all() const {
  name_list names;
  for (const auto& list : given)
    append(names, contracts::key_parts(list));
  return names;
}

bool name_option::has(const std::string& name) const {
  if (given.empty() || std::ranges::count(all(), name) == 0) return false;
  used_.insert(name);
  return true;
}

result<void> name_option::check_used(const std::string& option) const {
  for (const auto& name : all())
    if (!used_.contains(name))
      return make_error(errc::bad_config,
                        option + " names " + name
                            + ", which is not among the tables and columns that it can apply "
                              "to; write TABLE or TABLE.COLUMN as the catalog does");
  return {};
}

name_list column_choices::key_of(const std::string& table) const {
  for (const auto& text : keys)
    if (text.starts_with(table + "=") && text.size() > table.size() + 1) {
      used_keys_.insert(text);
      return contracts::key_parts(text.substr(table.size() + 1));
    }
  return {};
}

result<void> column_choices::check_used() const {
  for (const auto& text : keys)
    if (!used_keys_.contains(text))
      return make_error(errc::bad_config,
                        "--key is " + text
                            + ", expected TABLE=COLUMN,COLUMN, once for a table that is not "
                              "shared yet");
  TALLYMESH_CHECK(except.check_used("--except"));
  TALLYMESH_CHECK(as_text.check_used("--as-text"));
  TALLYMESH_CHECK(types.check_used("--type"));
  TALLYMESH_CHECK(encrypted.check_used("--encrypt"));
  TALLYMESH_CHECK(cleaned.check_used("--cleaned"));
  std::ignore = personal.has("none"); // it needs no column
  TALLYMESH_CHECK(personal.check_used("--personal"));
  return counters.check_used("--counters");
}

static std::string column_of(const table_draft& table, const std::string& field) {
  const auto named = table.sql.columns.find(field);
  return named == table.sql.columns.end() ? field : named->second;
}

/// Empty unless the columns are shared, and the parent's are its key.
static name_list referring_fields(const foreign_key& key, const table_draft& child,
                                  const table_draft& parent) {
  name_list fields;
  for (const auto& key_field : parent.key)
    for (const auto& part : key.parts)
      for (const auto& field : child.fields)
        if (part.parent == column_of(parent, key_field)
            && part.child == column_of(child, field.type.name) && !field.type.is_encrypted)
          fields.push_back(field.type.name);
  return fields.size() == parent.key.size() && fields.size() == key.parts.size() ? fields
                                                                                 : name_list();
}

void draft_references(std::span<table_draft> tables, std::span<const table_draft> parents,
                      const catalog_view& catalog) {
  constexpr std::size_t max_references = 8; // of a contract's table
  for (auto& table : tables) {
    if (table.source.empty()) continue;
    table.references.clear();
    for (const auto& key : catalog.foreign_keys) {
      if (key.child_table != table.source) continue;
      const auto parent = std::ranges::find(parents, key.parent_table, &table_draft::source);
      if (parent == parents.end()) continue;
      reference_draft reference{referring_fields(key, table, *parent), parent->name};
      if (!reference.fields.empty() && table.references.size() < max_references
          && std::ranges::count(table.references, reference) == 0) // one for each partition
        table.references.push_back(std::move(reference));
    }
  }
}

std::string lower_name_for(const std::string& name) {
  std::string words;
  for (const char c : name) {
    if (!words.empty() && words.back() >= 'a' && words.back() <= 'z' && c >= 'A' && c <= 'Z')
      words += '_';
    words += c;
  }
  return identifier_like(to_lower(words));
}

std::string new_field_name(const table_draft& table, const std::string& column) {
  const auto name = identifier_like(column);
  return name.empty() ? name : numbered_name(name, [&](const std::string& other) {
    return table.renamed.contains(other)
           || std::ranges::any_of(table.fields,
                                  [&](const auto& field) { return field.type.name == other; });
  });
}

result<std::optional<contracts::field>> chosen_type(const std::string& table,
                                                    const local_column& column,
                                                    const column_choices& choices) {
  const auto name = table + "." + column.name, why = why_type_is_open(column);
  if (column.failed_precondition)
    return make_error(errc::unsupported, "its column " + column.name + " "
                                             + column.failed_precondition->text
                                             + ". To leave it out, add --except " + name);
  std::optional<contracts::field> type;
  // A choice for this column goes first. If its type needs a choice, one for all columns of
  // that type counts too.
  for (const auto& subject : {name, why.empty() ? name : column.base_type.text()}) {
    // `{}` is a column of no kind that we know, and so gets the field for the database's text.
    if (!type && choices.as_text.has(subject)) type = field_for({}, {});
    for (const auto& choice : choices.types.all())
      if (!type && choice.starts_with(subject + "=") && choices.types.has(choice)) {
        TALLYMESH_TRY(type, field_named(choice.substr(subject.size() + 1), column));
      }
  }
  if (type) type->optional = column.is_nullable;
  if (type || why.empty()) return type;
  const auto number =
      column.base_type == "oid"
          ? ""
          : "--type " + name
                + (column.type.empty() ? "=int64 (or float64, bytes), "
                                       : "=decimal:2 (with your scale; or int64, float64), ");
  return make_error(errc::unsupported, "its column " + column.name + " " + why + "; add "
                                           + number + "--as-text " + name + ", or --except "
                                           + name);
}

static bool refers_to_other_row(const local_table& present, const local_column& column,
                                const catalog_view& catalog) {
  return std::ranges::any_of(catalog.foreign_keys, [&](const foreign_key& key) {
    return key.child_table == present.sql_name
           && std::ranges::count(key.parts, column.name, &foreign_key::part::child) > 0;
  });
}

static bool has_any_word(const std::string& name,
                         std::initializer_list<std::string_view> words) {
  const auto parts = parts_of_name(name);
  return std::ranges::any_of(words, [&](std::string_view word) {
    const bool is_latin = word.front() >= 'a' && word.front() <= 'z';
    return is_latin ? std::ranges::count(parts, word) > 0 : name.find(word) != name.npos;
  });
}

static bool names_personal_data(const local_column& column) {
  const auto content = private_content_of(column);
  return (!content.empty() && content != "passwords" && content != "secrets")
         || has_any_word(column.name, {"surname", "firstname", "lastname", "fullname", "姓名"})
         || (has_any_word(column.name, {"name"})
             && has_any_word(column.name, {"first", "last", "given", "family", "middle"}));
}

/// A name or an address is personal only in a table of people.
static bool seems_personal(const local_table& present, const local_column& column) {
  if (names_personal_data(column)) return true;
  return has_any_word(column.name, {"name", "address", "street", "地址", "住址"})
         && (std::ranges::any_of(present.columns, names_personal_data)
             || has_any_word(present.name,
                             {"customer", "customers", "user", "users", "person", "persons",
                              "people", "employee", "employees", "contacts", "patients",
                              "subscribers", "客户", "用户"}));
}

void choose_personal(table_draft& table, field_draft& field, const local_table& present,
                     const local_column& column, const catalog_view& catalog,
                     const column_choices& choices) {
  if (!choices.personal.given.empty()) {
    field.is_personal = choices.personal.has(present.name, column.name);
    return;
  }
  const auto has_field = [&](const name_list& names) {
    return std::ranges::count(names, field.type.name) > 0;
  };
  // A column that cannot be NULL needs a placeholder. Texts can have distinct ones. All dates
  // get the same one, so a date must not be in a unique index.
  const bool can_be_cleared =
      field.type.optional || field.type.kind == field_kind::text
      || (field.type.kind == field_kind::date && std::ranges::none_of(table.unique, has_field));
  field.is_personal = can_be_cleared && !has_field(table.key) && !has_field(table.counters)
                      && !refers_to_other_row(present, column, catalog)
                      && seems_personal(present, column);
}

result<field_draft*> add_field(table_draft& table, const local_table& present,
                               const local_column& column, const catalog_view& catalog,
                               const column_choices& choices) {
  const bool is_link = refers_to_other_row(present, column, catalog);
  TALLYMESH_TRY(const auto chosen, chosen_type(present.name, column, choices));
  auto type = chosen.value_or(field_for(catalog.product, column, is_link));
  type.name = new_field_name(table, column.name);
  if (type.name.empty())
    type.name = new_field_name(table, "column_" + std::to_string(table.fields.size() + 1));
  type.is_encrypted = choices.encrypted.has(present.name, column.name);
  type.default_value = default_of(column, type);
  if (choices.counters.has(present.name, column.name)) table.counters.push_back(type.name);
  auto comment = add_label(table, type.name, column.name, column.comment);
  // If a column of another type is shared as a text, its field does not show that type. So the
  // comment of the field names it.
  const bool is_text_column =
      column.kind == column_kind::text || column.kind == column_kind::padded_text
      || (column.kind == column_kind::dynamic
          && (column.type == "text" || column.type.text().find("char") != std::string::npos));
  if (comment.empty() && type.kind == field_kind::text && !is_text_column)
    comment = column.type.text();
  return &table.fields.emplace_back(
      field_draft{.type = std::move(type), .comment = std::move(comment)});
}

void name_column(table_draft& table, const std::string& field, const std::string& column) {
  std::vector<contracts::field> similar;
  for (const auto& other : table.fields)
    if (equals_ignoring_case(other.type.name, field)) similar.push_back(other.type);
  table.sql.columns.erase(field);
  if (usable_name(field, similar) != column) table.sql.columns[field] = column;
}

result<table_draft> draft_table(const local_table& present, const name_list& taken,
                                const catalog_view& catalog, const column_choices& choices,
                                const std::string& owner) {
  TALLYMESH_TRY(auto table, table_drafter(present, catalog, choices).run(taken, owner));
  // No erasure finds the rows of a table without a key in a database.
  if (table.is_append_only && choices.personal.given.empty()) return table;
  for (auto& field : table.fields)
    if (const auto* column = present.find(column_of(table, field.type.name)))
      choose_personal(table, field, present, *column, catalog, choices);
  return table;
}

std::string local_content_of(const local_table& table) {
  // The name without its schema. If there is no dot, npos + 1 is 0.
  const auto name = table.name.substr(table.name.find('.') + 1);
  const auto parts = parts_of_name(name);
  const auto has_word = [&](std::initializer_list<std::string_view> any) {
    return std::ranges::find_first_of(parts, any) != parts.end();
  };
  const auto has_part = [&](std::string_view part) {
    return to_lower(name).find(part) != name.npos;
  };
  // Roundcube has its version in the table system.
  if (has_word({"migrations", "dbversion", "updatelog", "flyway", "alembic"})
      || has_part("databasechangelog")
      || (has_word({"schema", "db"}) && has_word({"version", "versions", "info"}))
      || (name == "system" && table.columns.size() == 2))
    return "versions of the schema, and a partner's upgrade would take yours for its own";
  if (has_word({"session", "sessions"})) return "sessions";
  if (has_part("cache")) return "caches";
  if (has_word({"queue", "queues", "job", "jobs", "housekeeper"}))
    return "queues, and a partner's application would do their work again";
  return {};
}

std::string private_content_of(const local_column& column) {
  static constexpr std::pair<std::string_view, const char*> words[] = {
      {"mail", "e-mail addresses"}, {"邮箱", "e-mail addresses"}, {"password", "passwords"},
      {"passwd", "passwords"},      {"密码", "passwords"},        {"口令", "passwords"},
      {"密钥", "secrets"},          {"令牌", "secrets"},          {"secret", "secrets"},
      {"token", "secrets"},         {"session_data", "secrets"},  {"birth", "dates of birth"},
      {"生日", "dates of birth"}};
  const auto name = to_lower(column.name);
  // Flags, references and times can have such a word in their names, as `token_id` and
  // `mail_sent_at` do, but have none of that content.
  if (column.kind == column_kind::boolean || column.type.text().starts_with("tinyint")
      || name.ends_with("_id") || name.ends_with("_at"))
    return {};
  for (const auto& [word, content] : words)
    if (name.find(word) != name.npos) return content;
  // These are also parts of harmless words, such as "passenger".
  const auto parts = parts_of_name(column.name);
  const auto has_word = [&](std::initializer_list<std::string_view> any) {
    return std::ranges::find_first_of(parts, any) != parts.end();
  };
  if (has_word({"pass", "pw", "pwd", "pin", "passhash", "passcode", "passphrase", "salt"}))
    return "passwords";
  if (has_word(
          {"apikey", "otp", "totp", "psk", "cookie", "sessionid", "credential", "credentials"})
      || (has_word({"key"})
          && has_word({"api", "access", "activation", "auth", "private", "reset", "session",
                       "signing"})))
    return "secrets";
  return personal_data_named(column.name);
}

std::string personal_data_in(std::string_view text) {
  constexpr std::size_t max_address_bytes = 254, min_phone_digits = 9, max_phone_digits = 15;
  if (text.size() > max_address_bytes) return {};
  if (const auto at = text.find('@'); at != text.npos && at > 0 && at == text.rfind('@')
                                      && text.find('.', at + 2) != text.npos
                                      && text.find_first_of(" /:") == text.npos)
    return "e-mail addresses";
  const auto digits = static_cast<std::size_t>(
      std::ranges::count_if(text, [](char c) { return c >= '0' && c <= '9'; }));
  const bool is_phone_number = text.starts_with('+')
                               && text.find_first_not_of("0123456789 -()", 1) == text.npos
                               && digits >= min_phone_digits && digits <= max_phone_digits;
  return is_phone_number ? "phone numbers" : "";
}

std::string secret_in(std::string_view text) {
  constexpr std::size_t max_read_bytes = 16 << 10, min_random_bytes = 16;
  text = text.substr(0, max_read_bytes);
  if (text.size() <= min_random_bytes) return {};
  for (const std::string_view mark :
       {"PRIVATE KEY-----", "PRIVATE KEY BLOCK-----", "PRIVATE KEY ----",
        "Private-key-format:", "PuTTY-User-Key-File-", "AGE-SECRET-KEY-1", "openssh-key-v1"})
    if (text.find(mark) != text.npos) return "private keys";
  const auto is_alphanumeric = [](unsigned char c) { return std::isalnum(c) != 0; };
  const auto is_random = [&](char c) {
    return is_alphanumeric(c) || std::string_view("$./+=_-:,").find(c) != text.npos;
  };
  // Whether a word begins with the prefix, and has at least `min_random_bytes` after it.
  const auto has_word = [&](std::string_view prefix) {
    for (auto at = text.find(prefix); at != text.npos; at = text.find(prefix, at + 1))
      if (const auto rest = text.substr(at + prefix.size(), min_random_bytes);
          (at == 0 || !is_alphanumeric(text[at - 1])) && rest.size() == min_random_bytes
          && std::ranges::all_of(rest, is_random))
        return true;
    return false;
  };
  const auto is_digest = [&](std::string_view prefix, std::size_t digits) {
    return text.starts_with(prefix) && text.size() == prefix.size() + digits
           && from_hex(to_lower(text.substr(prefix.size())));
  };
  static constexpr std::string_view hashes[] = {
      "$1$",     "$2a$",     "$2b$",      "$2y$",       "$5$",     "$6$",
      "$7$",     "$y$",      "$P$",       "$H$",        "$S$",     "$apr1$",
      "$argon2", "$scrypt$", "$pbkdf2",   "pbkdf2_sha", "pbkdf2:", "scrypt:",
      "scrypt$", "argon2$",  "bcrypt$",   "sha1$",      "md5$",    "SCRAM-SHA-256$",
      "{SHA}",   "{SSHA}",   "{SSHA256}", "{SSHA512}",  "{MD5}",   "{SMD5}",
      "{CRYPT}"};
  // The two digests are the password hashes of PostgreSQL ("md5") and of MySQL ("*").
  if (std::ranges::any_of(hashes, has_word) || is_digest("md5", 32) || is_digest("*", 40))
    return "passwords";
  static constexpr std::string_view tokens[] = {
      "ghp_",  "gho_",     "ghu_",     "ghs_",   "ghr_",     "github_pat_", "glpat-", "xoxb-",
      "xoxp-", "sk_live_", "rk_live_", "whsec_", "sk-proj-", "sk-ant-",     "AKIA",   "AIza",
      "ya29.", "LTAI",     "pypi-Ag",  "hvs.",   "eyJhbGci", "eyJ0eXAi"};
  return std::ranges::any_of(tokens, has_word) ? "secrets" : "";
}

} // namespace tallymesh::tally::sync
