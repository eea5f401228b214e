#include "configs/mapping/message_mapping.hpp"

#include "messages/text/xml.hpp"

#include <algorithm>

namespace tallymesh::configs {

namespace {

constexpr std::size_t max_template_bytes = 64 * 1024;

translation texts_at(section& section, const std::string& name, std::string_view key) {
  const auto* node = section.find(key);
  return node == nullptr ? translation()
                         : read_texts(section.state(), name + std::string(key), *node);
}

std::optional<std::string> fault_of(const placeholder& used) {
  constexpr std::string_view plain[] = {"$id", "$uuid", "$reason", "$code", "$content"};
  if (!used.name.starts_with('$')) return std::nullopt;
  if (used.name == "$height" || used.name == "$position") {
    if (is_digits(used.form) && used.form.size() <= 2) return std::nullopt;
    return "{" + used.name + "} needs its number of digits, such as {" + used.name + ":20}";
  }
  if (used.name == "$time") {
    if (used.form.find('%') != used.form.npos) return std::nullopt;
    return "{$time} needs its form, such as {$time:%Y%m%d%H%M%S}";
  }
  if (std::find(std::begin(plain), std::end(plain), used.name) != std::end(plain)
      || used.name.starts_with("$event.") || used.name == "$returned"
      || used.name.starts_with("$returned."))
    return std::nullopt;
  return "there is no {" + used.name + "}";
}

std::optional<answer_template> template_at(section& section, std::string_view key) {
  const auto* node = section.find(key);
  if (node == nullptr) return std::nullopt;
  const auto* text = std::get_if<std::string>(&node->data);
  if (text == nullptr || text->size() > max_template_bytes) {
    section.fail(key, "expected an XML text with placeholders, at most 64 KiB");
    return std::nullopt;
  }
  auto parsed_template = answer_template::parse(*text);
  if (!parsed_template) {
    section.fail(key, parsed_template.error().context);
    return std::nullopt;
  }
  for (const auto& each : parsed_template->placeholders())
    if (const auto fault = fault_of(each)) section.fail(key, *fault);
  // We try the template with a dummy value, so that broken XML is found now, and not by a
  // sender.
  const auto filled = parsed_template->fill([](const auto&) { return "x"; });
  if (const auto parsed = text::parse_xml(filled); !parsed)
    section.fail(key, "is not a well-formed document: " + parsed.error().context);
  return std::move(*parsed_template);
}

void read_senders(section& section, message_mapping& out) {
  const auto* node = section.find("senders");
  if (node == nullptr) return;
  const auto* accounts = std::get_if<toml_table>(&node->data);
  if (accounts == nullptr)
    return section.fail("senders", "expected a table with the accounts that may send messages");
  for (const auto& [account, texts] : *accounts)
    out.senders.emplace(account,
                        read_texts(section.state(), "message.senders." + account, texts));
}

/// All codes must set the same names. A placeholder that is no name of a code takes its value
/// from the request. So if one code lacked a name, the sender could choose that part of the
/// answer.
void read_codes(section& section, message_mapping& out) {
  const auto* content = section.find("codes");
  const auto* codes = content == nullptr ? nullptr : std::get_if<toml_table>(&content->data);
  if (codes == nullptr)
    return section.fail("codes", "expected a table [message.codes] with a line per result");
  std::array<std::size_t, answer_codes.size()> lines;
  lines.fill(content->line);
  for (const auto& [key, texts] : *codes) {
    const auto at = std::find(answer_codes.begin(), answer_codes.end(), key);
    if (at == answer_codes.end())
      return section.state().fail(texts.line, "message.codes." + key,
                                  "unknown result, expected one of: done, refused, bad_head, "
                                  "bad_body, reused_id, unknown, busy, pending");
    const auto index = static_cast<std::size_t>(at - answer_codes.begin());
    out.codes[index] = read_texts(section.state(), "message.codes." + key, texts);
    lines[index] = texts.line;
  }
  const auto& first = out.codes.front();
  for (std::size_t i = 0; i < out.codes.size(); ++i) {
    const auto& each = out.codes[i];
    const bool same =
        std::equal(each.begin(), each.end(), first.begin(), first.end(),
                   [](const auto& a, const auto& b) { return a.first == b.first; });
    if (each.empty() || !same)
      section.state().fail(lines[i], "message.codes." + std::string(answer_codes[i]),
                           "expected texts with the same names as in done");
  }
}

std::vector<std::string> names_at(section& section, std::string_view key) {
  constexpr std::size_t max_names = 8;
  std::vector<std::string> out;
  const auto* node = section.find(key);
  const auto* list = node == nullptr ? nullptr : std::get_if<toml_array>(&node->data);
  if (list != nullptr)
    for (const auto& each : *list)
      if (const auto* name = std::get_if<std::string>(&each.data); name && !name->empty())
        out.push_back(*name);
  if (list == nullptr || out.empty() || out.size() != list->size() || out.size() > max_names)
    section.fail(key, "expected a list of 1 to 8 names of elements");
  return out;
}

void read_action(section& section, transaction_rule& out) {
  std::string target;
  const auto* key = section.has("store") ? "store" : "action";
  section.text(key, target, presence::required);
  if (section.state().failure) return;
  const auto dot = target.find('.');
  if (dot == 0 || dot == target.npos || dot + 1 == target.size()
      || (section.has("store") && section.has("action")))
    return section.fail(key, "expected either action = \"contract.action\" or store = "
                             "\"contract.table\"");
  out.contract = target.substr(0, dot);
  if (section.has("store")) {
    out.table = target.substr(dot + 1);
    out.action = "store";
  } else {
    out.action = target.substr(dot + 1);
  }
}

} // namespace

message_mapping read_messages(section section) {
  message_mapping out;
  out.id = names_at(section, "id");
  section.text("content", out.content, presence::optional);
  out.expect = texts_at(section, "message.", "expect");
  std::int64_t wait_ms = out.wait.count();
  section.number("wait_ms", wait_ms, 1, 300'000);
  out.wait = std::chrono::milliseconds(wait_ms);
  read_zone(section, out.zone);
  read_senders(section, out);
  read_codes(section, out);
  if (auto answer = template_at(section, "answer"))
    out.answer = std::move(*answer);
  else
    section.fail("answer", "is missing, expected the XML of an answer with placeholders");
  return out;
}

transaction_rule read_transaction(section section, const translations& tables) {
  transaction_rule out;
  section.text("name", out.name, presence::required);
  out.match = texts_at(section, "transaction.", "match");
  if (out.match.empty())
    section.fail("match",
                 "expected the elements that select it, such as { BIPCode = \"BIP9T001\" }");
  read_action(section, out);
  if (const auto* arguments = section.find("arguments"))
    out.arguments = read_rules(section.state(), "transaction.arguments", *arguments, tables);
  out.codes = texts_at(section, "transaction.", "codes");
  out.answer = template_at(section, "answer");
  if (out.answer)
    for (const auto& each : out.answer->placeholders())
      // This template is what {$content} stands for, so filling it would never end.
      if (each.name == "$content")
        section.fail("answer", "cannot contain {$content}: it is that");
  return out;
}

} // namespace tallymesh::configs
