#include "actors/gateway/soap/answers.hpp"

#include <boost/json.hpp>

namespace tallymesh::gateway::soap {

namespace json = boost::json;
using text::xml_out;

namespace {

std::string text_of(const json::value& x) {
  if (const auto* text = x.if_string()) return std::string(std::string_view(*text));
  return x.is_null() ? std::string() : json::serialize(x);
}

std::string member(const json::object& of, std::string_view name) {
  const auto* held = of.if_contains(name);
  return held == nullptr ? std::string() : text_of(*held);
}

void write_member(xml_out& out, const json::object& of, std::string_view name) {
  if (const auto* held = of.if_contains(name); held != nullptr && !held->is_null())
    out.element(name, text_of(*held));
}

/// What a client learns about an error, also as a typed exception.
struct fault {
  unsigned status; ///< as in REST
  std::string code, reason;
  const json::object* receipt = nullptr; ///< if the operation is on the chain, or may still be
};

void write_refused(xml_out& out, const fault& x, const std::string& space) {
  out.open("Refused").attribute("xmlns", text::printable_in_xml(space));
  out.element("code", x.code).element("reason", text::printable_in_xml(x.reason));
  if (x.receipt != nullptr) {
    write_member(out, *x.receipt, "id");
    write_member(out, *x.receipt, "height");
  }
  out.close();
}

response fault_message(const fault& x, bool is_1_2, const std::string& space) {
  // WS-I Basic Profile 1.1, R1126; SOAP 1.2 part 2, section 7.5.2.
  const bool is_ours = x.status >= 500 || x.status == 429;
  const unsigned status = x.status == 401                      ? 401u
                          : x.status == 429 || x.status == 503 ? 503u
                          : is_1_2 && !is_ours                 ? 400u
                                                               : 500u;
  const std::string side = x.code == "must_understand" ? "soap:MustUnderstand"
                           : is_1_2 ? (is_ours ? "soap:Receiver" : "soap:Sender")
                                    : (is_ours ? "soap:Server" : "soap:Client");
  const auto summary = x.code + ": " + text::printable_in_xml(x.reason);
  return answer_with(is_1_2, status, [&](xml_out& out) {
    out.open("soap:Fault");
    if (is_1_2) {
      out.open("soap:Code").element("soap:Value", side).close();
      out.open("soap:Reason").open("soap:Text").attribute("xml:lang", "en").text(summary);
      out.close().close().open("soap:Detail");
    } else {
      out.element("faultcode", side).element("faultstring", summary).open("detail");
    }
    write_refused(out, x, space);
    out.close().close();
  });
}

void write_receipt(xml_out& out, const json::object& x) {
  out.open("receipt");
  for (const auto* name : {"id", "status", "height", "position", "changes"})
    write_member(out, x, name);
  const auto* events = x.if_contains("events");
  if (events == nullptr || !events->is_array()) return void(out.close());
  for (const auto& each : events->get_array()) {
    out.open("event").element("name", member(each.as_object(), "name"));
    for (const auto& held : each.as_object().at("what").as_object())
      out.open("value").attribute("name", held.key()).text(text_of(held.value())).close();
    out.close();
  }
  out.close();
}

/// Clients that send encoded messages by hand cannot read a structure.
void write_encoded_receipt(xml_out& out, const json::object& x) {
  out.open("return").attribute("xmlns", "");
  out.attribute("xmlns:xsi", "http://www.w3.org/2001/XMLSchema-instance");
  out.attribute("xmlns:xsd", "http://www.w3.org/2001/XMLSchema");
  out.attribute("xsi:type", "xsd:string").text(member(x, "id")).close();
}

void write_row(xml_out& out, const json::object& row, const contracts::table& table) {
  out.open("row");
  for (const auto& field : table.fields)
    write_member(out, row, field.name);
  out.close();
}

/// Nothing if it is no JSON object.
std::optional<json::object> tree_of(const response& from) {
  json::error_code failure;
  auto tree = json::parse(from.body, failure);
  if (failure || !tree.is_object()) return std::nullopt;
  return std::move(tree.as_object());
}
response damaged(bool is_1_2, const std::string& space) {
  return fault_message({500, "damaged", "the response of the node is not readable"}, is_1_2,
                       space);
}

/// `answer`: a receipt, a row or a page.
fault not_representable(const json::object& answer, const std::string& element) {
  const std::string rest =
      " has a character that XML cannot carry; read it by the REST interface";
  if (answer.contains("id"))
    return {500, "not_representable",
            "the operation was executed, but one of its events" + rest, &answer};
  auto key = member(answer, "key");
  if (const auto* rows = answer.if_contains("rows"))
    for (const auto& each : rows->as_array())
      if (key.empty() && !text::is_xml_text(member(each.at("row").as_object(), element)))
        key = member(each.as_object(), "key");
  return {500, "not_representable", "field " + element + " of the row " + key + rest};
}

/// `write` gets the JSON of a response and fills the element of the answer.
answer_maker answer_of(answer_form form,
                       std::function<void(xml_out&, const json::object&)> write) {
  return [form = std::move(form), write = std::move(write)](const response& from) {
    const auto tree = tree_of(from);
    if (!tree) return damaged(form.is_1_2, space_of(form.of->name));
    std::string failed_element;
    auto answer = answer_with(form.is_1_2, 200, [&](xml_out& out) {
      out.open(form.element).attribute("xmlns", space_of(form.of->name));
      write(out, *tree);
      failed_element = out.close().failed_element();
    });
    if (failed_element.empty()) return answer;
    return fault_message(not_representable(*tree, failed_element), form.is_1_2,
                         space_of(form.of->name));
  };
}

} // namespace

answer_maker receipt_answer(answer_form form) {
  const bool is_1_2 = form.is_1_2;
  const auto space = space_of(form.of->name);
  const auto write = form.is_encoded ? write_encoded_receipt : write_receipt;
  return [is_1_2, space,
          made = answer_of(std::move(form), write)](const response& from) -> response {
    const auto tree = tree_of(from);
    if (!tree) return damaged(is_1_2, space);
    const auto& x = *tree;
    // Nobody overlooks a fault.
    if (const auto* ok = x.if_contains("ok"); ok != nullptr && !ok->as_bool()) {
      const auto detail = member(x, "detail");
      return fault_message({422, member(x, "result"),
                            member(x, "description") + (detail.empty() ? "" : ": " + detail),
                            &x},
                           is_1_2, space);
    }
    if (member(x, "status") == "pending")
      return fault_message({503, "pending",
                            "the operation may still be executed; send it again with the same "
                            "wsa:MessageID, or ask for its id",
                            &x},
                           is_1_2, space);
    return made(from);
  };
}

answer_maker row_answer(answer_form form, const contracts::table& table) {
  return answer_of(std::move(form), [&table](xml_out& out, const json::object& x) {
    write_row(out, x.at("row").as_object(), table);
  });
}

answer_maker page_answer(answer_form form, const contracts::table& table) {
  return answer_of(std::move(form), [&table](xml_out& out, const json::object& x) {
    out.open("page");
    for (const auto& each : x.at("rows").as_array())
      write_row(out, each.at("row").as_object(), table);
    write_member(out, x, "next");
    write_member(out, x, "height");
    out.close();
  });
}

response as_fault(const call& what, const request& from, response made) {
  if (made.content_type != "application/problem+json") return made;
  const auto space = space_of(what.path.empty() ? "" : what.path[0]);
  const auto tree = tree_of(made);
  if (!tree) return damaged(uses_1_2(from), space);
  const auto& x = *tree;
  auto out = fault_message({made.status, member(x, "code"), member(x, "detail")},
                           uses_1_2(from), space);
  out.headers = std::move(made.headers);
  out.close = made.close;
  return out;
}

answer_function with_faults(const call& what, const request& from, answer_function answer) {
  // Without the text of the body, which is only needed to find the version.
  request head;
  head.content_type = uses_1_2(from) ? "application/soap+xml" : "text/xml";
  return [what, head = std::move(head), answer = std::move(answer)](response made) {
    answer(as_fault(what, head, std::move(made)));
  };
}

} // namespace tallymesh::gateway::soap
