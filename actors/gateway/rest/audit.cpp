// The audit log, for the auditors of this node. Those of a hosted party can search the entries
// of its accounts. No route changes the log.
#include "contracts/builtin/audit.hpp"
#include "actors/gateway/rest/forms.hpp"
#include "messages/base/clock.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway::rest {

namespace {

/// Called when a search has found nothing. An auditor would take that for "nobody has read it",
/// although the question may only have a typing error. So we return an error if no entry could
/// have matched. We cannot check this before the search, because the log outlasts versions of a
/// contract, and can name tables that are gone.
result<void> check_unanswered(const query_context& context, const audit::filter& selection) {
  if (const auto& name = selection.account;
      name && !context.mesh().find_account(qualified(*name, context.reader.party)))
    return make_error(errc::not_found, "the mesh has no such account; write account@party");
  if (!selection.table) return {};
  TALLYMESH_TRY(const auto* table, context.table(*selection.table));
  if (!selection.key) return {};
  if (table->encrypted.empty())
    return error{errc::refused,
                 "the log names keys only for decryptions, and " + table->full_name
                     + " has no encrypted field; ask without the key",
                 "no_encrypted_field"};
  TALLYMESH_TRY(const auto key, encoded_key(*table, contracts::key_parts(*selection.key)));
  // Only an account that may read the row may learn whether it exists.
  if (!contracts::visible_rows(context.rights, *table).has_key(key)) return {};
  const auto stored = context.node.ledger.tables.row(table->full_name, key);
  // A key without a last change was never used, or its row has retired.
  if (stored && stored->last.height == 0) return no_such_row(*table);
  return {};
}

result<audit::filter> audit_filter_in(const call& handled, const query_context& context) {
  audit::filter selection{handled.find("table"), handled.find("account"), handled.find("kind"),
                          handled.find("key")};
  TALLYMESH_TRY(selection.since_ms, handled.number("since_ms", 0, 0, INT64_MAX));
  TALLYMESH_TRY(selection.until_ms, handled.number("until_ms", INT64_MAX, 0, INT64_MAX));
  if (selection.kind && std::ranges::count(api::audit_kind::choices, *selection.kind) == 0)
    return make_error(errc::malformed,
                      "kind must be read, search, sql, export, comparison, subscription, "
                      "write, login, refusal, administration or shell");
  if (selection.since_ms >= selection.until_ms)
    return make_error(errc::malformed, "the period ends before it begins");
  if (handled.caller.is_hosted()) selection.party = handled.caller.party;
  if (selection.party && selection.account
      && party_of(qualified(*selection.account, *selection.party)) != *selection.party)
    return make_error(errc::forbidden,
                      "an auditor of " + *selection.party + " sees only its accounts");
  if (!selection.key) return selection;
  if (!selection.table) return make_error(errc::malformed, "a key needs its table");
  if (const auto* table = context.rules->find_table(*selection.table)) {
    TALLYMESH_TRY(const auto key, encoded_key(*table, contracts::key_parts(*selection.key)));
    selection.key = logged_key(*table, key);
  }
  return selection;
}

} // namespace

result<api::audit_page> get_audit_entries(const call& handled) {
  const auto context = handled.context();
  auto& log = *context.node.audit;
  TALLYMESH_TRY(const auto selection, audit_filter_in(handled, context));
  TALLYMESH_TRY(auto request, page_in(handled, "before"));
  // The last page can be empty although the search has found entries. So the cursor tells us
  // whether an earlier page had any.
  constexpr std::string_view found_mark = "found-";
  const bool found_earlier = request.cursor && request.cursor->starts_with(found_mark);
  if (found_earlier) request.cursor->erase(0, found_mark.size());
  log.flush_for(handled.caller.full_name());
  TALLYMESH_TRY(auto page,
                audit::search(log.directory, selection, request.cursor, request.limit));
  const bool has_found = found_earlier || !page.entries.empty();
  if (has_found && page.next) page.next = std::string(found_mark) + *page.next;
  if (!has_found && !page.next) TALLYMESH_CHECK(check_unanswered(context, selection));
  return page;
}

result<api::audit_file_list> get_audit_files(const call& handled) {
  const auto& node = handled.api.node;
  api::audit_file_list list{node.name, node.height()};
  node.audit->flush_for(handled.caller.full_name());
  TALLYMESH_TRY(list.files, audit::list_files(node.audit->directory));
  return list;
}

result<response> get_audit_file(const call& handled) {
  TALLYMESH_TRY(const auto start, handled.number("start", 0, 0, INT64_MAX));
  TALLYMESH_TRY(auto text,
                audit::read_span(handled.api.node.audit->directory, handled.path[0], start));
  return response{200, "application/octet-stream", std::move(text)};
}

result<api::audit_verification> verify_audit_log(const call& handled) {
  const auto context = handled.context();
  const row_query query{.table = contracts::audit::anchors_table,
                        .conditions = {condition::from_text("node", context.node.name)},
                        .page = {.cursor = handled.find("after")}};
  TALLYMESH_TRY(auto anchors, list_rows(context.for_checks(), query));
  api::audit_verification report{.next = if_set(anchors.next)};
  for (const auto& anchor : anchors.rows) {
    // anchor::from_row takes the row in the form in which a client gets it, as JSON.
    const auto expected =
        audit::anchor::from_row(*text::parse_json(api::to_json(anchor.fields)));
    TALLYMESH_CHECK(
        audit::verify(context.node.audit->directory, expected, wall_clock_ms(), report));
  }
  return report;
}

result<api::nothing> post_comparison_result(const call& handled,
                                            api::comparison_result compared) {
  TALLYMESH_CHECK(handled.context().readable_table(handled.path[0]));
  if (compared.name && !is_name(*compared.name, /*underscores=*/true))
    return make_error(errc::malformed, "the name must have up to 64 of a-z, 0-9, - and _");
  // The node keeps comparisons for /v1/copies. One with a name arrives by a request of its own
  // (post_comparison), which also has the causes. So here we note only those without a name.
  if (!compared.name && compared.is_partial != true && handled.caller.is_at_home())
    TALLYMESH_CHECK(handled.api.node.comparisons->note_ad_hoc(
        handled.caller.full_name(), handled.path[0], compared.differences));
  handled.caller.trail->set_result(compared);
  return api::nothing();
}

} // namespace tallymesh::gateway::rest
