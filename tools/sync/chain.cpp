#include "tools/sync/chain.hpp"

#include "tools/client/declaration.hpp"
#include "tools/client/request_signer.hpp"
#include "tools/sync/model/table_diff.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <unistd.h>

namespace tallymesh::tally::sync {

static std::string contract_in(const std::string& target) {
  return target.substr(0, target.find('.'));
}

result<void> chain_view::refresh() {
  if (!is_self_assumed_) {
    TALLYMESH_TRY(self, node.whoami());
  }
  TALLYMESH_TRY(const auto all, node.contracts());
  digests_.clear();
  frozen_.clear();
  for (const auto& contract : all) {
    digests_[contract.contract] = contract.digest;
    if (contract.state == "frozen") frozen_.insert(contract.contract);
  }
  return {};
}

result<contract_ptr> chain_view::contract_of(const std::string& target) {
  const auto name = contract_in(target);
  if (draft_ && draft_->name == name) return draft_;
  if (!digests_.contains(name)) { // it can be new
    TALLYMESH_CHECK(refresh());
  }
  if (!digests_.contains(name)) return contract_ptr();
  auto& cached = parsed_[name];
  if (cached && cached->source.hex() == digests_[name]) return cached;
  TALLYMESH_TRY(auto parsed, client::contract_in_force(node, name));
  cached = std::make_shared<const contracts::contract>(std::move(parsed));
  return cached;
}

result<const contracts::table*> chain_view::table(const std::string& full_name) {
  TALLYMESH_TRY(const auto contract, contract_of(full_name));
  const auto name = table_name::from_text(full_name);
  return contract && name ? contract->find_table(name->table) : nullptr;
}

std::string chain_view::contract_digests() const {
  return join(digests_, [](const auto& contract) { return contract.second; });
}

bool chain_view::is_frozen(const std::string& target) const {
  return !frozen_.empty() && frozen_.contains(contract_in(target));
}

void chain_view::note_frozen(const std::string& target) { frozen_.insert(contract_in(target)); }

result<std::vector<api::result_line>> submit_lines(client::connection& node, std::string lines,
                                                   std::size_t count,
                                                   const client::parameters& query) {
  const auto signer = node.target().signer;
  const auto sign_and_send = [&]() -> result<client::http_response> {
    if (!signer) return node.submit_lines(std::move(lines), query, std::chrono::seconds(30));
    TALLYMESH_TRY(auto signed_lines, signer->sign(node, lines));
    return node.submit_lines(std::move(signed_lines), query, std::chrono::seconds(30));
  };
  TALLYMESH_TRY(auto response, sign_and_send());
  // The signer may have had an outdated contract. We repeat the request only if none of it was
  // executed, because the order of the operations must not change.
  if (signer && response.status == 200 && signer->note_refusals(response.body) == count) {
    TALLYMESH_TRY(response, sign_and_send());
  }
  if (response.status != 200) return client::error_in(response, node.target());
  std::vector<api::result_line> responses;
  for (std::string_view rest = response.body; !rest.empty();) {
    const auto end = std::min(rest.find('\n'), rest.size() - 1) + 1;
    TALLYMESH_TRY(responses.emplace_back(), api::parse<api::result_line>(rest.substr(0, end)));
    rest.remove_prefix(end);
  }
  if (responses.size() == count) return responses;
  return make_error(errc::malformed, node.target().url() + " has not answered each operation");
}

result<std::uint64_t> head_height(client::connection& node, bool is_latest) {
  // We need only the height that comes with a page of rows, so we ask for a single row.
  TALLYMESH_TRY(
      const auto page,
      node.row_page("mesh.accounts",
                    {{"limit", 1}, {"consistency", is_latest ? "latest" : "bounded"}}));
  const auto height = page.height.value_or(0);
  node.read_after(height);
  return height;
}

bool is_absent_or_forbidden(const error& failure) {
  return !failure.reason.empty()
         && (failure.code == errc::not_found || failure.code == errc::forbidden);
}

bool needs_archive(const error& failure) {
  return failure.reason == "archived" || failure.reason == "given_up";
}

result<void> each_change(client::connection& node, const std::string& table,
                         const client::row_key& key, std::uint64_t through,
                         const std::function<bool(const api::row_change&)>& visit) {
  std::optional<std::string> before;
  // Most callers need only the last change, so the first page is small.
  for (std::int64_t limit = 2;; limit = 500) {
    const auto page =
        node.history(table, key, {{"limit", limit}, {"before", before}, {"follow", "false"}});
    if (!page && (is_absent_or_forbidden(page.error()) || page.error().reason == "given_up"))
      return {};
    if (!page) return page.error();
    for (const auto& change : page->changes)
      if (change.height <= through && !visit(change)) return {};
    before = page->next;
    if (!before) return {};
  }
}

result<void> each_change(client::connection& node, const contracts::table& declared,
                         const row_key& key, std::uint64_t through,
                         const std::function<bool(const api::row_change&)>& visit) {
  const auto values = key_values(declared, key);
  // A key from an earlier version of the table need not fit the present key fields.
  if (!values) return {};
  return each_change(node, key.table, key_texts(declared, *values), through, visit);
}

result<std::set<row_key>> ordered_erasures(client::connection& node) {
  std::set<row_key> keys;
  TALLYMESH_CHECK(
      node.each_row("erasure.erasures", {{"state", "ordered"}}, [&](const client::row& order) {
        // An order with `fields` only anonymises its row.
        if (order.text("fields").empty())
          keys.insert({order.text("table"), order.text("row_key")});
        return true;
      }));
  return keys;
}

/// The three built-in tables have no `retire` rule. Deliveries retire by their age, and the
/// rows of the settlement together with the row that they have settled
/// (contracts/builtin/mesh/retention.cpp).
bool may_retire(const contracts::table& declared) {
  const auto& name = declared.full_name;
  return declared.retire || name == "settlement.entries" || name == "settlement.closed_rows"
         || name == "distribution.deliveries";
}

result<void> each_retired_row(
    client::connection& node, const contracts::table& declared, std::uint64_t since,
    std::uint64_t through,
    const std::function<result<void>(const std::vector<json::value>& page)>& visit) {
  if (!may_retire(declared)) return {};
  std::optional<std::string> before;
  do {
    TALLYMESH_TRY(const auto page,
                  node.changes(declared.full_name, {{"limit", 1000}, {"before", before}}));
    before = page.next;
    std::vector<json::value> rows;
    // The newest change comes first. So after one at or below `since`, we need no further page.
    for (const auto& change : page.changes)
      if (change.height <= since)
        before.reset();
      else if (change.height <= through && change.action == "retire"
               && change.before.json.is_object())
        rows.push_back(change.before.json);
    TALLYMESH_CHECK(visit(rows));
  } while (before);
  return {};
}

result<std::map<std::string, std::uint64_t>> erasure_heights(client::connection& node,
                                                             const std::string& table) {
  std::map<std::string, std::uint64_t> heights;
  TALLYMESH_CHECK(
      node.each_row("erasure.erasures", {{"table", table}}, [&](const client::row& order) {
        if (!order.text("fields").empty()) return true;
        auto& height = heights[order.text("row_key")];
        height =
            std::max(height, static_cast<std::uint64_t>(number_at(order.fields, "height")));
        return true;
      }));
  return heights;
}

std::string host_name() {
  std::array<char, 256> name{};
  ::gethostname(name.data(), name.size() - 1);
  return name.data();
}

result<last_change> last_change_of(client::connection& node, const contracts::table& declared,
                                   const row_key& key, std::uint64_t through,
                                   std::uint64_t since) {
  constexpr std::size_t max_past = 2000;
  using enum chain_row::presence;
  last_change last;
  TALLYMESH_CHECK(each_change(node, declared, key, through, [&](const api::row_change& change) {
    const auto &before = change.before.json, &after = change.after.json;
    // The first change that we visit is the last one of the row, and decides the state. Going
    // further back only adds to `past`.
    if (last.state == unknown && change.action == "retire" && before.is_object()) {
      last = {retired, before, change.height, change.author};
    } else if (last.state == unknown) {
      auto state = deleted;
      if (after.is_object())
        state = present;
      else if (change.erased && !change.new_key)
        state = erased;
      last = {state, after, change.height, change.author};
      last.is_erased_later = last.state == erased && change.action == "store";
      last.identity = change.identity;
      if (change.anonymised)
        last.anonymised = {change.anonymised->begin(), change.anonymised->end()};
    }
    if (change.height <= since) return false;
    if (before.is_object()) last.past.push_back(before);
    return last.past.size() < max_past;
  }));
  return last;
}

namespace {

/// A row has left a key, or has been stored there.
struct key_change {
  std::string operation;
  bool is_delete = false, is_erased = false;
  row_key other{}; ///< of a rekey
  /// A store that keeps its key, of a row that was created after `since`. The identity of a row
  /// begins with the height at which it was created.
  bool is_of_later_row = false;

  bool operator==(const key_change&) const = default;
};

/// The oldest first.
result<std::vector<key_change>> key_changes_since(client::connection& node,
                                                  const table_binding& binding,
                                                  const row_key& key, std::uint64_t since,
                                                  std::uint64_t through) {
  std::vector<key_change> changes;
  TALLYMESH_CHECK(
      each_change(node, *binding.declared, key, through, [&](const api::row_change& change) {
        if (change.height <= since) return false;
        const bool is_delete = change.action != "store";
        const auto& other = is_delete ? change.new_key : change.old_key;
        changes.push_back(
            {.operation = change.author + " " + change.operation,
             .is_delete = is_delete,
             .is_erased = !other && change.erased.value_or(false),
             .other = other ? key_of(binding, other->json).value_or(row_key()) : row_key(),
             .is_of_later_row = !other && !is_delete && number_in(change.identity) > since});
        return true;
      }));
  std::ranges::reverse(changes);
  return changes;
}

} // namespace

/// The history is kept by key, and shows a rekey as a departure under one key and an arrival
/// under the other. So this finds the row's first departure, looks for its arrival in the
/// history of the new key, and goes on from there. One operation can move several rows between
/// the same two keys. They arrive in the order in which they have left.
result<row_key> present_key_of(client::connection& node, const table_binding& binding,
                               row_key key, std::uint64_t since, std::uint64_t through) {
  TALLYMESH_TRY(auto changes, key_changes_since(node, binding, key, since, through));
  // If the first change puts a row under the key, by a move or as a new row, then the key had
  // no row at `since`.
  if (!changes.empty() && !changes[0].is_delete
      && (!changes[0].other.empty() || changes[0].is_of_later_row))
    return row_key();
  for (std::size_t index = 0; index < changes.size(); ++index) {
    const auto departure = changes[index];
    if (!departure.is_delete) continue;
    if (departure.other.empty()) {
      if (!departure.is_erased) return row_key();
      // If the same operation stores the row again under this key, it was only anonymised, and
      // can still move later.
      const bool is_anonymised = index + 1 < changes.size() && changes[index + 1].other.empty()
                                 && changes[index + 1].operation == departure.operation;
      if (is_anonymised) continue;
      return key;
    }
    // These are the rows that the same operation has moved to the same key before this one.
    // Their arrivals look like that of this row, so we must skip as many.
    auto earlier_moves = std::ranges::count(std::span(changes).first(index), departure);
    const key_change arrival{.operation = departure.operation, .other = key};
    key = departure.other;
    TALLYMESH_TRY(changes, key_changes_since(node, binding, key, since, through));
    // The outer loop goes on after this row's arrival in the history of the new key.
    for (index = 0; index < changes.size(); ++index) {
      if (changes[index] != arrival) continue;
      if (earlier_moves == 0) break;
      --earlier_moves;
    }
  }
  return key;
}

result<void>
each_chain_row(client::connection& node, const table_binding& binding, std::uint64_t height,
               const std::function<result<void>(std::size_t)>& on_page,
               const std::function<result<void>(row_key, const value_map&)>& visit) {
  const auto& table = binding.settings.chain;
  const auto visit_page = [&](const table_page& page) -> result<void> {
    if (on_page) TALLYMESH_CHECK(on_page(page.rows.size()));
    for (const auto& stored : page.rows) {
      const auto& key = stored.key;
      TALLYMESH_TRY(auto row, decode<value_map>(stored.row));
      if (!stored.anonymised.empty()) put(row, anonymised_mark, true);
      if (binding.has_constants(row, /*only_key=*/false))
        TALLYMESH_CHECK(visit({table, to_hex(key)}, row));
    }
    return {};
  };
  TALLYMESH_CHECK(read_snapshot(node, table, height, visit_page,
                                /*with_last_change=*/!binding.settings.is_mirror()));
  return {};
}

} // namespace tallymesh::tally::sync
