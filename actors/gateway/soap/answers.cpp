#include "actors/gateway/soap/answers.hpp"

#include "actors/gateway/routing/route.hpp"
#include "actors/gateway/soap/schema_values.hpp"
#include "actors/gateway/soap/translation.hpp"
#include "contracts/encryption/unreadable.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"

#include <algorithm>

namespace tallymesh::gateway::soap {

using text::xml_out;

namespace {

/// `status`: of the operation, if it is on the chain or may still get there.
response fault_message(const error& failure, bool is_1_2, std::string_view contract,
                       const operation_status* status = nullptr) {
  // A fault has the HTTP status 500 (WS-I Basic Profile 1.1, R1126). In SOAP 1.2 it has 400 if
  // the client has caused it (part 2, section 7.5.2). We make two exceptions: 401 if the client
  // has no valid token, and 503 if it can try again later.
  const auto cause = status_of(failure);
  const bool is_ours = cause >= 500 || cause == 429;
  const auto http_status = [&] {
    if (cause == 401) return 401u;
    if (cause == 429 || cause == 503) return 503u;
    return is_1_2 && !is_ours ? 400u : 500u;
  }();
  const auto fault_code = [&]() -> std::string {
    if (failure.reason == must_understand) return "soap:MustUnderstand";
    if (is_1_2) return is_ours ? "soap:Receiver" : "soap:Sender";
    return is_ours ? "soap:Server" : "soap:Client";
  }();
  const auto reason = text::printable_in_xml(valid_utf8(failure.context));
  const auto summary = std::string(failure.name()) + ": " + reason;
  return answer_with(is_1_2, http_status, [&](xml_out& out) {
    out.open("soap:Fault");
    if (is_1_2) {
      out.open("soap:Code").element("soap:Value", fault_code).close();
      out.open("soap:Reason").open("soap:Text").attribute("xml:lang", "en").text(summary);
      out.close().close().open("soap:Detail");
    } else {
      out.element("faultcode", fault_code).element("faultstring", summary).open("detail");
    }
    out.open("Refused").attribute("xmlns", text::printable_in_xml(space_of(contract)));
    out.element("code", failure.name()).element("reason", reason);
    if (status) out.element("id", status->id->hex());
    if (status && status->receipt) {
      out.element("height", std::to_string(status->receipt->height));
      if (status->receipt->step > 0) out.element("step", std::to_string(status->receipt->step));
    }
    out.close().close().close();
  });
}

void write_receipt(xml_out& out, const operation_status& status) {
  out.open("receipt").element("id", status.id->hex());
  out.element("status", status.receipt ? "finalized" : "accepted");
  if (const auto& executed = status.receipt) {
    out.element("height", std::to_string(executed->height));
    out.element("position", std::to_string(executed->position));
    out.element("changes", std::to_string(executed->changes));
    for (const auto& event : emitted_events(executed->events)) {
      out.open("event").element("name", event.name);
      for (const auto& [name, each] : event.fields)
        out.open("value").attribute("name", name).text(text::text_of(each)).close();
      out.close();
    }
    if (const auto* returned = result_among(executed->events))
      out.element("returned", text::text_of(*returned));
    if (executed->events_erased || has_concealed_result(executed->events))
      out.element("erased", "true");
  }
  out.close();
}

/// Clients that send rpc/encoded without the WSDL expect one plain value, and cannot read a
/// structure. So they get only the id of the operation.
void write_encoded_receipt(xml_out& out, const operation_status& status) {
  out.open("return").attribute("xmlns", "");
  out.attribute("xmlns:xsi", "http://www.w3.org/2001/XMLSchema-instance");
  out.attribute("xmlns:xsd", "http://www.w3.org/2001/XMLSchema");
  out.attribute("xsi:type", "xsd:string").text(status.id->hex()).close();
}

error not_representable(const std::string& subject) {
  return {errc::internal,
          subject + " has a character that XML cannot carry; read it by the REST interface",
          "not_representable"};
}

/// `write` fills the element of the answer. Errors: malformed, with the name of an element
/// whose text XML cannot carry.
result<response> answer_of(const answer_form& form,
                           const std::function<void(xml_out&)>& write) {
  std::string failed_element;
  auto answer = answer_with(form.is_1_2, 200, [&](xml_out& out) {
    out.open(form.element).attribute("xmlns", space_of(form.contract->name));
    write(out);
    failed_element = out.close().failed_element();
  });
  if (failed_element.empty()) return answer;
  return make_error(errc::malformed, failed_element);
}

void write_row(xml_out& out, const contracts::table& table,
               const std::vector<const contracts::field*>& fields, const visible_row& row) {
  std::vector<std::pair<std::string_view, std::string_view>> unreadable;
  out.open("row");
  for (const auto* field : fields) {
    const auto* content = find(row.fields, field->name);
    if (content == nullptr || content->is_null()) continue;
    if (const auto cause = contracts::encryption::unreadable_cause(*content); !cause.empty())
      unreadable.emplace_back(field->name, cause);
    else
      out.element(field->name, schema_text(*field, *content));
  }
  const auto element = unreadable.empty() ? std::string() : encrypted_element(table);
  for (const auto& [name, cause] : unreadable)
    out.open(element).element("field", name).element("cause", cause).close();
  out.close();
}

/// `page`: null for a single row.
response rows_answer(const answer_form& form, const std::string& table,
                     std::span<const visible_row> rows, const row_page* page) {
  const auto& declared = *form.contract->find_table(table.substr(table.find('.') + 1));
  const auto fields = in_declared_order(declared.fields);
  auto answer = answer_of(form, [&](xml_out& out) {
    if (page) out.open("page");
    for (const auto& row : rows)
      write_row(out, declared, fields, row);
    if (!page) return;
    if (!page->next.empty()) out.element("next", page->next);
    if (page->height) out.element("height", std::to_string(*page->height));
    for (const auto& row : rows) {
      const auto& [place, time_ms, author] = row.last_change;
      if (author.empty()) continue;
      out.open("last_change").element("height", std::to_string(place.height));
      out.element("time", contracts::datetime_text(time_ms)).element("author", author).close();
    }
    out.close();
  });
  if (answer) return std::move(*answer);
  // XML cannot carry one of the values. The error names only the field, so we look for the row.
  // A map is the marker of an unreadable value, whose text was not written.
  const auto& field = answer.error().context;
  const auto failed = std::ranges::find_if(rows, [&](const visible_row& row) {
    const auto* content = find(row.fields, field);
    return content && !content->as<value_map>() && !text::is_xml_text(content->to_text());
  });
  const auto key = failed == rows.end() ? std::string() : text::text_of(failed->key);
  return fault_message(not_representable("field " + field + " of the row " + key), form.is_1_2,
                       form.contract->name);
}

} // namespace

response status_answer(const answer_form& form, const operation_status& status) {
  const auto fault = [&](const error& failure) {
    return fault_message(failure, form.is_1_2, form.contract->name, &status);
  };
  if (status.state == operation_state::pending)
    return fault({errc::unavailable,
                  "the operation may still be executed; send it again with the same "
                  "wsa:MessageID, or ask for its id",
                  "pending"});
  if (const auto& executed = status.receipt; executed && !executed->ok())
    return fault(contracts::make_refusal(executed->result,
                                         std::string(tallymesh::describe(executed->result))
                                             + (executed->detail.empty() && executed->step == 0
                                                    ? ""
                                                    : ": " + detail_with_step(*executed))));
  auto answer = answer_of(form, [&](xml_out& out) {
    form.is_encoded ? write_encoded_receipt(out, status) : write_receipt(out, status);
  });
  if (answer) return std::move(*answer);
  return fault(not_representable("the operation was executed, but one of its events"));
}

response row_answer(const answer_form& form, const std::string& table, const visible_row& row) {
  return rows_answer(form, table, {&row, 1}, nullptr);
}

response page_answer(const answer_form& form, const std::string& table, const row_page& page) {
  return rows_answer(form, table, page.rows, &page);
}

response fault_answer(const error& failure, bool is_1_2, std::string_view contract) {
  return with_status_headers(fault_message(failure, is_1_2, contract));
}

} // namespace tallymesh::gateway::soap
