#include "actors/gateway/soap/adapter.hpp"

#include "actors/gateway/soap/answers.hpp"
#include "actors/gateway/soap/schema_values.hpp"
#include "actors/gateway/soap/translation.hpp"

namespace tallymesh::gateway::soap {

response refuse(const error& failure, const url_parameters& parameters, const request& received,
                const principal*) {
  return fault_answer(failure, uses_1_2(received), parameters.path.at(0));
}

/// The elements of the message override the query of the URL: they come first in the list, and
/// a lookup takes the first entry with its name.
static result<freshness> freshness_of(const call& handled, const message& received,
                                      const contracts::contract& contract,
                                      const std::string& table) {
  const auto& declared = *contract.find_table(table.substr(table.find('.') + 1));
  url_parameters named_parameters;
  for (const auto& each : received.operation().children) {
    if (!is_freshness_element(declared, each.name)) continue;
    const auto kind =
        each.name == "min_height" ? contracts::field_kind::int64 : contracts::field_kind::text;
    if (auto text = plain_text({.kind = kind}, received.target(each)); !text.empty())
      named_parameters.query.emplace_back(each.name, std::move(text));
  }
  named_parameters.query.insert(named_parameters.query.end(), handled.query.begin(),
                                handled.query.end());
  return named_parameters.freshness();
}

result<response> adapter::get_wsdl(const call& handled) {
  TALLYMESH_TRY(const auto contract, published_.find(handled.context(), handled.path[0], {}));
  return describe(*contract, handled.request);
}

result<void> adapter::take_message(const call_ptr& handled, const responder& respond) {
  // Parsing a former version of the contract would hold up this worker's other requests, so
  // such a message moves to the workers for pages.
  if (!published_.must_load(handled->context(), handled->path[0], handled->find("digest")))
    return perform(handled, respond);
  continue_on(workload::page, handled, respond,
              [=, this] { return perform(handled, respond); });
  return {};
}

result<void> adapter::perform(const call_ptr& handled, const responder& respond) {
  const auto context = handled->context();
  TALLYMESH_TRY(const auto contract,
                published_.find(context, handled->path[0], handled->find("digest")));
  TALLYMESH_TRY(const auto received, message::read(handled->request));
  TALLYMESH_TRY(const auto translated, translate(received, *contract, *context.rules));
  const answer_form form{received.is_1_2(), received.is_encoded(),
                         received.operation().name + "Response", contract};
  if (const auto* name = std::get_if<row_name>(&translated)) {
    TALLYMESH_TRY(const auto required,
                  freshness_of(*handled, received, *contract, name->table));
    const auto read = [=, name = *name](const call_ptr& fresh) -> result<void> {
      TALLYMESH_TRY(const auto row, get_row(fresh->context(), name));
      respond(row_answer(form, name.table, row));
      return {};
    };
    return when_fresh(required, workload::quick, handled, respond, read);
  }
  if (const auto* list = std::get_if<row_query>(&translated)) {
    TALLYMESH_TRY(const auto required,
                  freshness_of(*handled, received, *contract, list->table));
    const auto read = [=, query = *list](const call_ptr& fresh) -> result<void> {
      TALLYMESH_TRY(const auto page, list_rows(fresh->context(), query));
      respond(page_answer(form, query.table, page));
      return {};
    };
    continue_on(workload::page, handled, respond,
                [=] { return when_fresh(required, workload::page, handled, respond, read); });
    return {};
  }
  TALLYMESH_TRY(const auto wait, handled->wait(wait_for::finalized));
  const auto reader = handled->api.make_reader(handled->caller, /*blank_is_missing=*/true);
  handled->api.submit_one(
      handled->caller, reader.check(std::get<contracts::unchecked_operation>(translated)), wait,
      respond.after<operation_status>(std::bind_front(status_answer, form)));
  return {};
}

} // namespace tallymesh::gateway::soap
