#include "tools/sync/adoption/contract_text.hpp"

#include "messages/base/unicode.hpp"
#include "tools/cli/output.hpp"
#include "tools/sync/dialects/dialect.hpp"
#include "tools/tables/contract_draft.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally::sync {

namespace {

using contracts::field_kind;

const std::string table_indent(4, ' '), entry_indent(6, ' '), item_indent(8, ' ');

/// Short names for frequent types. A contract defines only those that it uses.
constexpr std::pair<std::string_view, std::string_view> named_types[] = {
    {"int8", "int64{min=-128, max=127}"},
    {"uint8", "int64{min=0, max=255}"},
    {"int16", "int64{min=-32768, max=32767}"},
    {"uint16", "int64{min=0, max=65535}"},
    {"int32", "int64{min=-2147483648, max=2147483647}"},
    {"uint32", "int64{min=0, max=4294967295}"},
    {"long_text", "text{max=262144}"},
    {"long_bytes", "bytes{max=262144}"}};

std::string definition_of(const std::pair<std::string_view, std::string_view>& type) {
  return "local " + std::string(type.first) + " = " + std::string(type.second) + "\n";
}

std::string lua_string(std::string_view text) {
  std::string quoted = "\"";
  while (!text.empty()) {
    const auto [code, size] = first_code_point(text);
    char escape[16];
    std::snprintf(escape, sizeof escape, "\\u{%X}", code);
    if (code == '"' || code == '\\') quoted += '\\';
    if (size == 0) // not UTF-8
      quoted += '?';
    else if (code < ' ' || is_unsafe(code))
      quoted += escape;
    else
      quoted += text.substr(0, size);
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return quoted + '"';
}

std::string lua_list(const name_list& texts) { return "{ " + join(texts, lua_string) + " }"; }

/// "name = ", also for a keyword.
std::string lua_key(const std::string& name) {
  return (field_name_for(name) == name ? name : "[" + lua_string(name) + "]") + " = ";
}

std::string lua_map(const auto& texts) {
  return "{ "
         + join(texts,
                [](const auto& pair) { return lua_key(pair.first) + lua_string(pair.second); })
         + " }";
}

std::string lua_comment(const std::string& text) { return "-- " + cli::printable(text); }

std::string lua_owners(const contracts::party_map& owners, bool are_numbers) {
  const auto pair = [&](const auto& owner) {
    const bool is_number =
        are_numbers && owner.first.find_first_not_of("-0123456789") == owner.first.npos;
    return "[" + (is_number ? owner.first : lua_string(owner.first))
           + "] = " + lua_string(owner.second);
  };
  return owners.empty() ? "" : ", { " + join(owners, pair) + " }";
}

std::string lua_reader(const contracts::table& declared, const contracts::grantee& reader) {
  using enum contracts::grantee::kind;
  if (reader.type != party_in)
    return lua_string(reader.type == tier ? to_string(reader.at) : reader.name);
  return "party_in(" + lua_string(reader.name)
         + (reader.parties ? lua_owners(*reader.parties, declared.find_field(reader.name)->kind
                                                             == field_kind::int64)
                           : "")
         + ")";
}

/// The type as Lua text, without `optional(…)` and `encrypted(…)` around it.
std::string plain_type(contracts::field type) {
  if (type.kind == field_kind::one_of) return "one_of{" + join(type.choices, lua_string) + "}";
  type.optional = type.is_encrypted = false;
  auto text = type.type_text();
  return text.ends_with("{}") ? text.substr(0, text.size() - 2) : text;
}

/// `head`: the text in front of the tables, which can give names to types.
std::string lua_type(const field_draft& field, const std::string& head) {
  auto text = plain_type(field.type);
  for (const auto& named : named_types)
    if (text == named.second && head.find(definition_of(named)) != head.npos)
      text = named.first;
  if (field.type.is_encrypted) text = "encrypted(" + text + ", " + field.readers + ")";
  return field.type.optional ? "optional(" + text + ")" : text;
}

std::string lua_value(const value& content) {
  return content.as<bool>() || content.as<std::int64_t>() ? content.to_text()
                                                          : lua_string(content.to_text());
}

std::string entry_line(std::string_view name, const std::string& content) {
  return entry_indent + std::string(name) + " = " + content + ",\n";
}

/// These entries of a table are written from its draft.
constexpr std::string_view drafted_entries[] = {
    "key",     "fields",  "index", "unique", "defaults", "counters", "append_only",
    "renamed", "aliases", "sql",   "label",  "labels",   "dropped",  "personal"};

std::string declarations_of(const table_draft& table, const std::string& head) {
  std::string text, fields, labels;
  const auto add = [&](std::string_view name, bool is_needed, const std::string& content) {
    if (is_needed) text += entry_line(name, content);
  };
  name_list defaults, personal, aliases, sql;
  for (const auto& field : table.fields) {
    fields += item_indent + lua_key(field.type.name) + lua_type(field, head)
              + (field.comment.empty() ? "," : ", " + lua_comment(field.comment)) + "\n";
    if (field.is_personal) personal.push_back(field.type.name);
    if (!field.type.default_value.is_null())
      defaults.push_back(lua_key(field.type.name) + lua_value(field.type.default_value));
  }
  for (const auto& [subject, label] : table.labels)
    if (!subject.empty() && !subject.starts_with('!')) // labels with "!" are in `refusals`
      labels += item_indent + lua_key(subject) + lua_map(label) + ",\n";
  for (const auto& [alias, field] : table.aliases)
    aliases.push_back(alias);
  if (!table.sql.table.empty()) sql.push_back("table = " + lua_string(table.sql.table));
  if (!table.sql.serial.empty()) sql.push_back("serial = " + lua_string(table.sql.serial));
  if (table.sql.is_cleaned) sql.emplace_back("cleaned = true");
  if (!table.sql.columns.empty()) sql.push_back("columns = " + lua_map(table.sql.columns));
  // A reference is left out if one of its fields is not in the draft.
  name_list references;
  for (const auto& [referring, parent] : table.references)
    if (std::ranges::all_of(referring, [&](const std::string& name) {
          return std::ranges::any_of(
              table.fields, [&](const field_draft& field) { return field.type.name == name; });
        }))
      references.push_back("{ fields = " + lua_list(referring)
                           + ", table = " + lua_string(parent) + " }");
  if (!references.empty()) sql.push_back("references = { " + joined(references) + " }");
  add("dropped", table.is_dropped, "true");
  add("label", table.labels.contains(""),
      table.labels.contains("") ? lua_map(table.labels.at("")) : "");
  add("key", /*is_needed=*/true, lua_list(table.key));
  add("append_only", table.is_append_only, "true");
  add("fields", /*is_needed=*/true, "{\n" + fields + entry_indent + "}");
  add("defaults", !defaults.empty(), "{ " + joined(defaults) + " }");
  add("counters", !table.counters.empty(), lua_list(table.counters));
  add("personal", !personal.empty(), lua_list(personal));
  add("unique", !table.unique.empty(), "{ " + join(table.unique, lua_list) + " }");
  add("index", !table.indexes.empty(), "{ " + join(table.indexes, lua_list) + " }");
  add("labels", !labels.empty(), "{\n" + labels + entry_indent + "}");
  add("renamed", !table.renamed.empty(), lua_map(table.renamed));
  add("aliases", !aliases.empty(), lua_list(aliases));
  add("sql", !sql.empty(), "{ " + joined(sql) + " }");
  return text;
}

const std::string erasers_start = "\nlocal erasers = ",
                  owning_erasers_start = "\nlocal function owning_erasers(field)";

/// Empty unless the head of the file says who erases.
std::string erase_entry(const table_draft& table, const std::string& head) {
  if (table.has_owner && head.find(owning_erasers_start) != head.npos)
    return " erase = owning_erasers(" + lua_string(table.key.front()) + "),";
  return head.find(erasers_start) != head.npos ? " erase = erasers," : "";
}

std::string table_text(const table_draft& table, const std::string& head) {
  auto text = table_indent + lua_key(table.name) + "{\n";
  for (const auto& comment : table.comments)
    text += entry_indent + lua_comment(comment) + "\n";
  const auto writers =
      table.has_owner ? "owners(" + lua_string(table.key.front()) + ")" : "writers";
  return text + declarations_of(table, head) + entry_indent + "read = readers, store = "
         + writers + (table.is_append_only ? "" : ", delete = " + writers) + ","
         + erase_entry(table, head) + "\n" + table_indent + "},\n";
}

/// The lines of a table's block, with `declarations` in place of the first drafted entry, and
/// without the other drafted ones. An entry ends where the next line with its indentation
/// begins a word or a comment.
std::string with_declarations(std::string_view block, std::string declarations) {
  std::string text;
  bool is_drafted = false;
  while (!block.empty()) {
    const auto line = block.substr(0, block.find('\n') + 1);
    block.remove_prefix(line.size());
    if (line.find_first_not_of(' ') == entry_indent.size()
        && line[entry_indent.size()] != '}') {
      const auto rest = line.substr(entry_indent.size());
      is_drafted =
          std::ranges::count(drafted_entries, rest.substr(0, rest.find_first_of(" ="))) > 0;
    }
    if (is_drafted) {
      text += declarations;
      declarations.clear();
    } else {
      text += line;
    }
  }
  return text;
}

const std::string writers_start = "\nlocal writers = ",
                  last_keys_start = "\nlocal last_keys = { -- of the former writer, for `tally "
                                    "sync take-over`";

const std::string owners_start =
    "local function owners(field) -- who writes a row, by the value of this field";

std::string key_holders_line(const std::string& nodes) {
  return "local key_holders = " + nodes + " -- only these nodes can decrypt\n";
}

/// The nodes that decrypt the first encrypted field of a later version, in Lua. As in
/// `contract_text`, these are the readers, or the writers if anyone may read. An account has no
/// key, so its node takes its place. Empty if `head` lacks the line.
std::string key_holders_in(const std::string& head) {
  const auto rest_of_line = [&](const std::string& start) {
    const auto at = head.find(start);
    if (at == head.npos) return std::string();
    const auto first = at + start.size();
    return head.substr(first, head.find('\n', first) - first);
  };
  auto nodes = rest_of_line("\nlocal readers = ");
  if (nodes.find(lua_string("anyone")) != nodes.npos) nodes = rest_of_line(writers_start);
  for (auto at = nodes.find('@'); at != nodes.npos; at = nodes.find('@')) {
    const auto account = nodes.rfind('"', at) + 1;
    nodes.erase(account, at + 1 - account);
  }
  return nodes;
}

std::string last_key_start(const std::string& generator) {
  return "\n  [" + lua_string(generator) + "] = ";
}

error lost_layout(const contracts::contract& present, const std::string& part) {
  return make_error(errc::bad_config,
                    "the contract " + present.name
                        + " no longer has the layout that `tally sync adopt` gave it: " + part
                        + " is missing. Write the next version by hand, from `tally contract "
                          "show "
                        + present.name + "`");
}

} // namespace

field_draft* table_draft::find(std::string_view field) {
  const auto found = std::ranges::find(
      fields, field, [](const field_draft& drafted) -> auto& { return drafted.type.name; });
  return found == fields.end() ? nullptr : &*found;
}

table_draft draft_of(const contracts::table& declared) {
  const auto names = [&](const contracts::field_numbers& numbers) {
    name_list list;
    for (const auto number : numbers)
      list.push_back(declared.fields[number].name);
    return list;
  };
  table_draft table{declared.name,
                    {},
                    names(declared.key),
                    names(declared.counters),
                    {},
                    {},
                    declared.labels,
                    declared.renamed,
                    declared.aliases,
                    declared.sql,
                    declared.is_append_only,
                    declared.is_dropped};
  for (const auto* field : in_declared_order(declared.fields)) {
    auto& drafted = table.fields.emplace_back(field_draft{*field});
    // The loader makes a personal field optional, and notes in `is_required` that it was not
    // declared so. A draft has the type as it was declared.
    drafted.type.optional = !field->needs_value();
    drafted.type.is_required = false;
    drafted.is_personal = std::exchange(drafted.type.is_personal, false);
    if (const auto* encrypted = declared.find_encrypted(field->name))
      drafted.readers =
          "{ " + join(encrypted->readers, std::bind_front(lua_reader, std::cref(declared)))
          + " }";
  }
  for (std::size_t i = 0; i < declared.indexes.size(); ++i)
    (std::ranges::count(declared.unique, i) > 0 ? table.unique : table.indexes)
        .push_back(names(declared.indexes[i]));
  for (const auto& reference : declared.sql.references)
    table.references.push_back(
        {names(reference.fields), reference.table.substr(reference.table.find('.') + 1)});
  return table;
}

std::string contract_text(const std::string& name, const std::vector<table_draft>& tables,
                          const rights_draft& rights, const contracts::serial_ranges& ranges) {
  const auto any_field = [&](const auto& matches) {
    return std::ranges::any_of(tables, [&](const table_draft& table) {
      return std::ranges::any_of(table.fields, matches);
    });
  };
  auto text =
      "-- " + name
      + ": tables of a database. `tally sync adopt` has written this from its catalog.\n"
        "-- `tally sync draft` writes the next version, if each entry of a table still begins "
        "a line.\n\n"
        "local readers = "
      + lua_list(rights.readers.empty() ? name_list{"anyone"} : rights.readers)
      + "\nlocal writers = "
      + lua_list(rights.only_account.empty() ? rights.writers : name_list{rights.only_account});
  auto erasers = rights.erasers;
  const bool owners_erase = std::erase(erasers, row_owners) > 0;
  text += (erasers.empty() ? "" : erasers_start + lua_list(erasers)) + "\n";
  if (any_field([](const field_draft& field) { return field.type.is_encrypted; }))
    text +=
        key_holders_line(lua_list(rights.readers.empty() ? rights.writers : rights.readers));
  if (const auto owned = std::ranges::find(tables, true, &table_draft::has_owner);
      owned != tables.end()) {
    // The draft is copied only because `find` is not const.
    const bool are_numbers =
        table_draft(*owned).find(owned->key.front())->type.kind == field_kind::int64;
    const auto with_owner = [&](const name_list& others) {
      return "\n  return { "
             + join(
                 others, [](const auto& node) { return lua_string(node) + ", "; }, "")
             + "party_in(field" + lua_owners(rights.owners, are_numbers) + ") }\nend";
    };
    text += owners_start + with_owner(rights.unlimited)
            + (owners_erase ? owning_erasers_start + with_owner(erasers) : "") + "\n";
  }
  text += '\n';
  for (const auto& named : named_types)
    if (any_field(
            [&](const field_draft& field) { return plain_type(field.type) == named.second; }))
      text += definition_of(named);
  text += std::string(text.ends_with("\n\n") ? "" : "\n")
          + "return {\n  contract = " + lua_string(name) + ", version = 1,\n";
  const auto head = text;
  if (ranges.step > 0)
    text += "  serial_keys = { step = " + std::to_string(ranges.step)
            + ", nodes = " + lua_list(ranges.nodes) + " },\n";
  return text + "  tables = {\n"
         + join(
             tables, [&](const auto& table) { return table_text(table, head); }, "\n")
         + "  },\n}\n";
}

result<std::string> next_version_text(std::string source, const contracts::contract& present,
                                      const std::vector<table_draft>& tables) {
  const auto lacks = [&](const std::string& part) { return lost_layout(present, part); };
  const auto version = "version = " + std::to_string(present.version) + ",";
  // The last `version = N,` before the tables is that of the contract. The loop changes only
  // text after it, so `start` and `at` stay valid.
  const auto start = source.find("\n  tables = {\n"), at = source.rfind(version, start);
  if (start == source.npos || at == source.npos)
    return lacks(start == source.npos ? "`tables = {`" : "`" + version + "`");
  const auto head = source.substr(0, start);
  for (const auto& table : tables) {
    if (present.find_table(table.name) == nullptr) {
      const auto end = source.find("\n  },\n", start);
      if (end == source.npos) return lacks("the end of its tables");
      source.insert(end + 1, "\n" + table_text(table, head));
      continue;
    }
    const auto opening = "\n" + table_indent + lua_key(table.name) + "{\n";
    const auto first = source.find(opening, start),
               last = source.find("\n" + table_indent + "},\n", first);
    if (last == source.npos) return lacks("the block of " + table.name);
    const auto block =
        std::string_view(source).substr(0, last + 1).substr(first + opening.size());
    source.replace(first + opening.size(), block.size(),
                   with_declarations(block, declarations_of(table, head)));
  }
  const bool lacks_key_holders = source.find(", key_holders)", start) != source.npos
                                 && head.find("key_holders") == head.npos;
  const bool lacks_owners = source.find("store = owners(", start) != source.npos
                            && head.find("function owners") == head.npos
                            && head.find("owners =") == head.npos;
  source.replace(at, version.size(), "version = " + std::to_string(present.version + 1) + ",");
  // If a person has removed what we need here, `draft` asks them to correct the text.
  const auto end = head.rfind("\nreturn {");
  if (end == head.npos) return source;
  if (const auto holders = key_holders_in(head); lacks_key_holders && !holders.empty())
    source.insert(end, "\n" + key_holders_line(holders));
  if (lacks_owners)
    source.insert(end, "\n" + owners_start + "\n  return { party_in(field) }\nend\n");
  return source;
}

result<std::string> handed_over_text(std::string source, const contracts::contract& present,
                                     const std::string& account,
                                     const std::map<std::string, std::int64_t>& last_keys) {
  // An earlier hand-over has left its last keys, which the new ones replace.
  if (const auto start = source.find(last_keys_start), end = source.find("\n}", start);
      end != source.npos)
    source.erase(start, end + 2 - start);
  const auto start = source.find(writers_start);
  if (start == source.npos) return lost_layout(present, "`local writers`");
  auto text = writers_start + lua_list({account}) + last_keys_start;
  for (const auto& [generator, key] : last_keys)
    text += last_key_start(generator) + std::to_string(key) + ",";
  source.replace(start, source.find('\n', start + 1) - start, text + "\n}");
  return next_version_text(std::move(source), present, {});
}

bool has_last_keys_for(const std::string& source, const std::string& account) {
  return source.find(writers_start + lua_list({account}) + last_keys_start) != source.npos;
}

std::optional<std::int64_t> last_key_in(const std::string& source,
                                        const std::string& generator) {
  const auto start = last_key_start(generator);
  const auto at = source.find(start, source.find(last_keys_start));
  std::int64_t key = 0;
  if (at == source.npos
      || std::from_chars(source.data() + at + start.size(), source.data() + source.size(), key)
                 .ec
             != std::errc())
    return std::nullopt;
  return key;
}

} // namespace tallymesh::tally::sync
