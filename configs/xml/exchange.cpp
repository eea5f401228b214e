#include "configs/xml/exchange.hpp"

#include "configs/xml/documents.hpp"
#include "configs/xml/elements.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/text/xml_out.hpp"

#include <algorithm>
#include <ctime>

namespace tallymesh::configs::xml {

namespace {

/// Of elements that name a transaction or that an answer repeats.
constexpr std::size_t max_value_bytes = 1024;

std::string with_zeros(std::uint64_t number, const std::string& width) {
  auto digits = std::to_string(number);
  // `width` was checked when the mapping was read, so stoul does not throw.
  const auto min_digits = static_cast<std::size_t>(std::stoul(width));
  return std::string(min_digits - std::min(min_digits, digits.size()), '0') + digits;
}

std::string time_text(std::int64_t time_ms, const std::string& zone, const std::string& form) {
  const int offset_s = configs::utc_offset_s(zone, time_ms / 1000);
  const std::time_t seconds = time_ms / 1000 + offset_s;
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  parts.tm_gmtoff = offset_s; // for %z
  char out[128];
  return {out, std::strftime(out, sizeof out, form.c_str(), &parts)};
}

std::string as_uuid(const operation_id& id) {
  auto out = id.hex();
  for (const std::size_t at : {8u, 13u, 18u, 23u})
    out.insert(at, 1, '-');
  return out;
}

} // namespace

/// Reads a message once. The first problem decides the answer.
class exchange::reader {
public:
  reader(exchange& out, std::string_view sender)
      : out_(out), mapping_(*out.mapping_), sender_(sender) {}

  void read(std::string_view content_type, std::string_view body) {
    const auto documents = read_documents(content_type, body);
    for (const auto& root : documents.roots)
      head_.add(root);
    keep_values();
    // We take the first document for the head. If a later one cannot be read, the body is bad,
    // but a fault in the head takes precedence.
    if (documents.problem && documents.roots.empty())
      return refuse(answer_code::bad_head, documents.problem->context);
    check_head();
    if (documents.problem) refuse(answer_code::bad_body, documents.problem->context);
    if (!out_.refused_) find_transaction();
    if (!out_.refused_) read_content();
  }

private:
  void refuse(answer_code code, std::string reason) {
    if (out_.refused_) return;
    out_.refused_.emplace();
    out_.refused_->code = code;
    out_.refused_->outcome = configs::answer_codes[static_cast<std::size_t>(code)];
    out_.refused_->reason = std::move(reason);
  }

  /// The text of an element of the head, or what the mapping says about the sender.
  std::optional<std::string> head_value(const std::string& name) {
    const auto found = head_.find(name);
    if (!found) refuse(answer_code::bad_head, found.error().context);
    if (found && *found && !(**found).empty()) return std::string(**found);
    const auto sender_values = mapping_.senders.find(sender_);
    if (sender_values == mapping_.senders.end()) return std::nullopt;
    const auto at = sender_values->second.find(name);
    return at == sender_values->second.end() ? std::nullopt : std::optional(at->second);
  }

  /// Copies the elements that the answer repeats. It runs before any check, because a refusal
  /// repeats them, too. What the mapping says about the sender takes precedence over the
  /// message.
  void keep_values() {
    const auto keep = [&](const configs::answer_template& answer) {
      for (const auto& each : answer.placeholders()) {
        // These placeholders are filled by the node or from [message.codes], not from the
        // message.
        if (each.name.starts_with('$') || mapping_.codes.front().contains(each.name)) continue;
        const auto found = head_.find(each.name);
        const auto sender_values = mapping_.senders.find(sender_);
        if (sender_values != mapping_.senders.end()
            && sender_values->second.contains(each.name))
          out_.values_[each.name] = sender_values->second.find(each.name)->second;
        else if (found && *found && (**found).size() <= max_value_bytes)
          out_.values_[each.name] = **found;
      }
    };
    keep(mapping_.answer);
    for (const auto& transaction : mapping_.transactions)
      if (transaction.answer) keep(*transaction.answer);
  }

  /// Refuses the message if one of these elements has another text. A missing element is
  /// allowed.
  void expect(const configs::translation& texts) {
    for (const auto& [name, text] : texts) {
      const auto found = head_value(name);
      if (found && *found != text)
        refuse(answer_code::bad_head, name + " is " + configs::in_quotes(*found) + ", expected "
                                          + configs::in_quotes(text));
    }
  }

  void check_head() {
    const auto known_sender = mapping_.senders.find(sender_);
    if (!mapping_.senders.empty() && known_sender == mapping_.senders.end())
      return refuse(answer_code::bad_head,
                    "the mapping does not list the account " + std::string(sender_));
    if (known_sender != mapping_.senders.end()) expect(known_sender->second);
    expect(mapping_.expect);
    value_map parts;
    for (const auto& name : mapping_.id) {
      auto text = head_value(name);
      if (!text || text->size() > max_value_bytes)
        return refuse(answer_code::bad_head, name + (text ? " is too long" : " is missing")
                                                 + "; it names the transaction");
      put(parts, name, std::move(*text));
    }
    const auto whole = hash(digest_kind::request, encode(parts));
    auto& id = out_.id_.emplace();
    std::copy_n(whole.raw.begin(), id.raw.size(), id.raw.begin());
  }

  void find_transaction() {
    for (const auto& each : mapping_.transactions) {
      const bool fits = std::all_of(each.match.begin(), each.match.end(), [&](const auto& x) {
        return head_value(x.first) == x.second;
      });
      if (!fits) continue;
      out_.transaction_ = &each;
      return;
    }
    refuse(answer_code::unknown, "no transaction of the mapping fits this message");
  }

  /// The content can be a document of its own, or part of the message.
  void read_content() {
    const auto inner = mapping_.content.empty()
                           ? result<std::optional<std::string_view>>(std::nullopt)
                           : head_.find(mapping_.content);
    if (!inner) return refuse(answer_code::bad_body, inner.error().context);
    // The mapping names no element for the content, or that element is missing or empty. The
    // arguments are then looked up in the message itself.
    if (!*inner || (**inner).empty()) return write_operation(head_);
    const auto root = read_inner_document(**inner);
    if (!root)
      return refuse(answer_code::bad_body, mapping_.content + ": " + root.error().context);
    elements content;
    content.add(*root);
    write_operation(content);
    // A column can be a path, of which only the last name is compared.
    for (const auto name : content.leaves())
      if (std::none_of(
              out_.transaction_->arguments.begin(), out_.transaction_->arguments.end(),
              [&](const auto& x) { return x.column.substr(x.column.rfind('/') + 1) == name; }))
        out_.unused_.emplace_back(name);
  }

  void write_operation(const elements& content) {
    const auto& transaction = *out_.transaction_;
    value_map fields;
    for (const auto& rule : transaction.arguments) {
      // "/TransIDOTime" is not in the content, but in the message around it.
      const bool is_outside = rule.column.starts_with('/');
      const auto path = std::string_view(rule.column).substr(is_outside ? 1 : 0);
      const auto found = is_outside ? head_.find(path) : content.find(path);
      if (!found) return refuse(answer_code::bad_body, found.error().context);
      // A rule without a column is a constant. An element that is absent gives null, whatever
      // the rule says about blank texts.
      auto mapped = rule.column.empty() || *found ? mapped_value(rule, found->value_or(""))
                                                  : std::optional<std::string>();
      if (!mapped)
        return refuse(answer_code::bad_body, rule.column + ": " + mapped.error().context);
      put(fields, rule.field, *mapped ? value(std::move(**mapped)) : value());
    }
    if (!transaction.table.empty())
      fields = value_map{{"row", std::move(fields)}, {"table", transaction.table}};
    out_.operation_ = {out_.id_, transaction.contract, transaction.action, std::move(fields)};
  }

  exchange& out_;
  const configs::message_mapping& mapping_;
  std::string_view sender_;
  elements head_;
};

exchange::exchange(mapping_ptr mapping, std::string_view sender, std::string_view content_type,
                   std::string_view body)
    : mapping_(std::move(mapping)) {
  reader(*this, sender).read(content_type, body);
}

answer_document exchange::answer(const verdict& verdict) const {
  answer_document out;
  auto printable = verdict;
  printable.reason = text::printable_in_xml(verdict.reason);
  // The operation was executed, so the code must say so: after `busy`, the sender would repeat
  // the message for ever, or take the change for not made. A value must be exact, so we leave
  // out those that XML cannot carry, and mark the answer as incomplete.
  if (const auto placeholder = unwritable_placeholder(verdict)) {
    out.is_complete = false;
    printable.reason += ", but " + *placeholder + " has a character that XML cannot carry";
    const auto is_unwritable = [](const auto& each) { return !text::is_xml_text(each.second); };
    std::erase_if(printable.events, is_unwritable);
    std::erase_if(printable.returned, is_unwritable);
  }
  out.text = mapping_->answer.fill([&](const auto& x) { return value_of(x, printable); });
  return out;
}

std::optional<std::string> exchange::unwritable_placeholder(const verdict& result) const {
  auto placeholders = mapping_->answer.placeholders();
  if (transaction_ != nullptr && transaction_->answer)
    std::ranges::copy(transaction_->answer->placeholders(), std::back_inserter(placeholders));
  for (const auto& each : placeholders)
    if ((each.name.starts_with("$event.") || each.name.starts_with("$returned"))
        && !text::is_xml_text(value_of(each, result).value_or("")))
      return each.name;
  return std::nullopt;
}

std::optional<std::string> exchange::value_of(const configs::placeholder& placeholder,
                                              const verdict& verdict) const {
  if (placeholder.name.starts_with('$')) return node_value_of(placeholder, verdict);
  const auto& codes = mapping_->codes[static_cast<std::size_t>(verdict.code)];
  if (const auto at = codes.find(placeholder.name); at != codes.end()) {
    constexpr std::string_view reason = "{$reason}";
    auto text = at->second;
    if (const auto offset = text.find(reason); offset != text.npos)
      text.replace(offset, reason.size(), verdict.reason);
    return text;
  }
  const auto at = values_.find(placeholder.name);
  return at == values_.end() ? std::nullopt : std::optional(at->second);
}

std::optional<std::string> exchange::node_value_of(const configs::placeholder& placeholder,
                                                   const verdict& verdict) const {
  if (placeholder.name == "$reason") return verdict.reason;
  if (placeholder.name == "$time")
    return time_text(verdict.time_ms, mapping_->zone, placeholder.form);
  if (placeholder.name == "$id" && id_) return id_->hex();
  if (placeholder.name == "$uuid" && id_) return as_uuid(*id_);
  if (placeholder.name == "$height" && verdict.height)
    return with_zeros(*verdict.height, placeholder.form);
  if (placeholder.name == "$position" && verdict.height)
    return with_zeros(verdict.position, placeholder.form);
  if (const auto found = verdict.returned.find(placeholder.name);
      found != verdict.returned.end())
    return found->second;
  constexpr std::string_view event = "$event.";
  if (placeholder.name.starts_with(event)) {
    const auto at =
        verdict.events.find(std::string_view(placeholder.name).substr(event.size()));
    return at == verdict.events.end() ? std::nullopt : std::optional(at->second);
  }
  // From here on, only {$content} and {$code} can get a value. They tell the result of a
  // transaction, and a message that is `busy` or `pending` has none yet.
  if (transaction_ == nullptr || verdict.code == answer_code::busy
      || verdict.code == answer_code::pending)
    return std::nullopt;
  if (placeholder.name == "$content" && transaction_->answer)
    return transaction_->answer->fill(
        [&](const auto& each) { return value_of(each, verdict); });
  if (placeholder.name != "$code") return std::nullopt;
  auto at = transaction_->codes.find(verdict.outcome);
  // "*" is the code for all other failures, so a success must never get it.
  if (at == transaction_->codes.end() && verdict.code != answer_code::done)
    at = transaction_->codes.find("*");
  return at == transaction_->codes.end() ? std::nullopt : std::optional(at->second);
}

} // namespace tallymesh::configs::xml
