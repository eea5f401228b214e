#include "tools/sync/chain.hpp"

#include "tools/client/declaration.hpp"
#include "tools/client/request_signer.hpp"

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
  auto& known = parsed_[name];
  if (known && known->source.hex() == digests_[name]) return known;
  TALLYMESH_TRY(auto parsed, client::contract_in_force(node, name));
  return known = std::make_shared<const contracts::contract>(std::move(parsed));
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
  if (const auto signer = node.target().signer) {
    TALLYMESH_TRY(lines, signer->sign(node, lines));
  }
  TALLYMESH_TRY(const auto response,
                node.submit_lines(std::move(lines), query, std::chrono::seconds(30)));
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
  for (std::int64_t limit = 2;; limit = 500) {
    const auto page =
        node.history(table, key, {{"limit", limit}, {"before", before}, {"follow", "false"}});
    if (!page && (is_absent_or_forbidden(page.error()) || page.error().reason == "given_up"))
      return {};
    if (!page) return page.error();
    for (const auto& change : page->changes)
      if (change.height <= through && !visit(change)) return {};
    if (!(before = page->next)) return {};
  }
}

result<void> each_change(client::connection& node, const contracts::table& declared,
                         const row_key& key, std::uint64_t through,
                         const std::function<bool(const api::row_change&)>& visit) {
  const auto values = key_values(declared, key);
  if (!values) return {}; // of an earlier version
  return each_change(node, key.table, key_texts(declared, *values), through, visit);
}

result<std::set<row_key>> ordered_erasures(client::connection& node) {
  std::set<row_key> keys;
  TALLYMESH_CHECK(
      node.each_row("erasure.erasures", {{"state", "ordered"}}, [&](const client::row& order) {
        if (order.text("fields").empty())
          keys.insert({order.text("table"), order.text("row_key")});
        return true;
      }));
  return keys;
}

result<std::set<std::string>> anonymised_keys(client::connection& node,
                                              const std::string& table) {
  std::set<std::string> keys;
  TALLYMESH_CHECK(
      node.each_row("erasure.erasures", {{"table", table}}, [&](const client::row& order) {
        if (!order.text("fields").empty()) keys.insert(order.text("row_key"));
        return true;
      }));
  return keys;
}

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
    if (last.state == unknown && change.action == "retire" && before.is_object()) {
      last = {retired, before, change.height, change.author};
    } else if (last.state == unknown) {
      last = {after.is_object()               ? present
              : change.erased.value_or(false) ? erased
                                              : deleted,
              after, change.height, change.author};
      last.is_erased_later = last.state == erased && change.action == "store";
    }
    if (change.height <= since) return false;
    if (before.is_object()) last.past.push_back(before);
    return last.past.size() < max_past;
  }));
  return last;
}

} // namespace tallymesh::tally::sync
