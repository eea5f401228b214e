#include "configs/mapping/mapping.hpp"

#include <algorithm>

namespace tallymesh::configs {

namespace {

constexpr std::size_t max_files = 256;

std::vector<bound_rule> bound(const std::vector<field_rule>& rules) {
  std::vector<bound_rule> out;
  for (const auto& each : rules)
    out.push_back({each, 0});
  return out;
}

std::vector<std::string> read_names(section& section, std::string_view key) {
  std::vector<std::string> out;
  const auto* content = section.find(key);
  const auto* names = content == nullptr ? nullptr : std::get_if<toml_array>(&content->data);
  if (names != nullptr)
    for (const auto& each : *names)
      if (const auto* name = std::get_if<std::string>(&each.data)) out.push_back(*name);
  if (content != nullptr && (names == nullptr || out.size() != names->size()))
    section.fail(key, "expected a list of names");
  return out;
}

std::optional<fixed_form> read_form(section& section, std::string_view key, presence need) {
  std::string text;
  section.text(key, text, need, 1024);
  if (text.empty()) return std::nullopt;
  auto form = fixed_form::parse(text);
  if (!form)
    section.fail(key, "is " + in_quotes(text)
                          + ", expected parts with their width, such as {day:8}");
  return form;
}

void read_file_columns(section& section, file_form& out) {
  out.record = read_form(section, "record", presence::optional);
  if (out.record) {
    if (section.has("separator") || section.has("columns"))
      section.fail("record", "expected either record, or separator with columns");
    for (const auto& each : out.record->parts())
      // A part without a width is literal text between the columns.
      if (each.width > 0) out.columns.push_back(each.text);
  } else {
    section.text("separator", out.separator, presence::required, 8);
    if (out.separator.empty()) section.fail("separator", "expected at least one character");
    out.columns = read_names(section, "columns");
  }
  if (out.columns.empty()) section.fail("columns", "expected the names of the columns");
  // "_" is a column to skip, and there can be several. Each gets a name of its own that begins
  // with "#". By this sign, `use_for` puts them on the list of ignored columns.
  for (std::size_t i = 0; i < out.columns.size(); ++i)
    if (out.columns[i] == "_") out.columns[i] = "#" + std::to_string(i);
}

/// `transactions`: a file can have the same fields as the messages of one of them.
file_form read_file_form(section& section, const std::vector<transaction_rule>& transactions,
                         const translations& tables) {
  file_form out;
  if (auto name = read_form(section, "name", presence::required)) out.name = std::move(*name);
  out.header = read_form(section, "header", presence::optional);
  out.trailer = read_form(section, "trailer", presence::optional);
  read_file_columns(section, out);
  if (const auto* where = section.find("where"))
    out.where = read_texts(section.state(), "file.where", *where);
  for (const auto& [field, part] : out.where)
    if (!out.name.has(part))
      section.fail("where", "the name of the file has no part " + in_quotes(part));
  if (const auto* fields = section.find("fields"))
    out.fields = read_rules(section.state(), "file.fields", *fields, tables);
  std::string transaction_name;
  section.text("transaction", transaction_name, presence::optional);
  const auto transaction =
      std::find_if(transactions.begin(), transactions.end(),
                   [&](const auto& x) { return x.name == transaction_name; });
  if (transaction != transactions.end())
    out.fields = transaction->arguments;
  else if (!transaction_name.empty())
    section.fail("transaction",
                 "there is no [[transaction]] with the name " + in_quotes(transaction_name));
  if (out.fields.empty() || (section.has("fields") && section.has("transaction")))
    section.fail("fields", "expected either fields, or transaction, which has the same fields");
  return out;
}

} // namespace

result<mapping> mapping::open(const std::filesystem::path& file) {
  TALLYMESH_TRY(const auto text, read_file(file));
  return parse(text, file);
}

result<mapping> mapping::parse(std::string_view text, const std::string& file,
                               const file_source& read) {
  TALLYMESH_TRY(const auto document, parse_toml(text, file));
  reading state{file, {}};
  section root(state, document, "", 1,
               {"ignore", "comment", "mark", "footer_rows", "fields", "tables", "message",
                "transaction", "file"});
  mapping out;
  out.file_ = file;
  translations tables;
  if (const auto* node = root.find("tables")) tables = read_translations(state, *node, read);
  if (const auto* node = root.find("fields"))
    out.rules_ = bound(read_rules(state, "fields", *node, tables));
  out.ignored_ = read_names(root, "ignore");
  root.text("comment", out.layout_.comment, presence::optional);
  root.text("mark", out.layout_.mark, presence::optional);
  root.number("footer_rows", out.layout_.footer_rows, 0, max_footer_rows);
  std::vector<transaction_rule> transactions;
  for (const auto& each :
       root.tables("transaction", max_transactions,
                   {"name", "match", "action", "store", "arguments", "codes", "answer"}))
    transactions.push_back(read_transaction(each, tables));
  for (auto& each : root.tables("file", max_files,
                                {"name", "header", "trailer", "separator", "columns", "record",
                                 "where", "fields", "transaction"}))
    out.files_.push_back(read_file_form(each, transactions, tables));
  if (root.has("message")) {
    auto messages =
        read_messages(root.table("message", {"id", "content", "expect", "wait_ms", "zone",
                                             "senders", "codes", "answer"}));
    messages.transactions = std::move(transactions);
    out.messages_ = std::make_shared<const message_mapping>(std::move(messages));
  }
  if (out.rules_.empty() && out.files_.empty() && !out.messages_)
    root.fail("fields", "expected a table [fields] with a line per field");
  if (state.failure) return *state.failure;
  return out;
}

const file_form* mapping::use_for(std::string_view file_name) {
  const auto found = std::find_if(files_.begin(), files_.end(), [&](const auto& x) {
    return x.name.match(file_name).has_value();
  });
  if (found == files_.end()) return nullptr;
  rules_ = bound(found->fields);
  ignored_ = found->columns;
  std::erase_if(ignored_, [](const auto& name) { return !name.starts_with('#'); });
  return &*found;
}

result<void> mapping::bind(const std::vector<std::string>& columns) {
  std::vector<std::string_view> unused(columns.begin(), columns.end());
  std::erase_if(unused, text::is_remark);
  for (const auto& each : ignored_)
    std::erase(unused, each);
  for (auto& [rule, column] : rules_) {
    if (rule.column.empty()) continue;
    const auto found = std::find(columns.begin(), columns.end(), rule.column);
    if (found == columns.end())
      return make_error(errc::bad_config, file_ + ": fields." + rule.field
                                              + ": the data has no column "
                                              + in_quotes(rule.column));
    column = static_cast<std::size_t>(found - columns.begin());
    std::erase(unused, rule.column);
  }
  if (unused.empty()) return {};
  return make_error(errc::bad_config,
                    file_ + ": the column " + in_quotes(unused.front())
                        + " is not mapped; add it to [fields], or to `ignore`");
}

} // namespace tallymesh::configs
