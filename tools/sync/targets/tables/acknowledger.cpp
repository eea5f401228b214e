#include "tools/sync/targets/tables/acknowledger.hpp"

#include "contracts/builtin/distribution.hpp"
#include "tools/common/decryption.hpp"
#include "tools/sync/model/table_diff.hpp"
#include "tools/sync/operation_text.hpp"
#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

namespace {

/// The applier waits while a page is examined.
constexpr int deliveries_per_page = 200;
constexpr std::chrono::seconds min_pass_pause{1}, max_pass_pause{30};

} // namespace

result<void> acknowledger::advance(heights applied) {
  const auto started = clock::now();
  // Begin a new pass over the deliveries that were left open. They must not take much of the
  // applier's time, so the pause is at least ten times as long as the last pass (D1).
  if (first_left_ && finished_at_
      && started >= pass_end_ + std::max(retry_pause_, 10 * pass_time_)) {
    after_ = *first_left_ - 1;
    first_left_.reset();
    retry_pause_ = std::min<clock::duration>(2 * retry_pause_, max_pass_pause);
    pass_time_ = {};
    finished_at_.reset();
    is_repeating_ = true;
  }
  if (finished_at_ == applied) return {};
  finished_at_.reset();
  TALLYMESH_TRY(const bool has_more, handle_page(applied));
  if (is_repeating_) {
    pass_end_ = clock::now();
    pass_time_ += pass_end_ - started;
  }
  if (has_more) return {};
  finished_at_ = applied;
  is_repeating_ = false;
  return {};
}

result<void> acknowledger::drain(heights applied, const std::function<bool()>& is_stopping) {
  after_.reset();
  for (bool has_more = true; has_more;) {
    if (is_stopping()) return make_error(errc::unavailable, "stopped by a signal");
    TALLYMESH_TRY(has_more, handle_page(applied));
  }
  return {};
}

result<bool> acknowledger::handle_page(heights applied) {
  TALLYMESH_TRY(const auto page, chain_.node.deliveries(
                                     {{"limit", deliveries_per_page}, {"after", after_}}, {}));
  std::vector<std::int64_t> stored;
  auto reached = page.next;
  for (const auto& delivery : page.deliveries) {
    const auto* binding = plan_.receiver_of(delivery.table);
    // We can never acknowledge these: we do not receive the table, cannot find a row without a
    // key, or lack the scope. So they cause no further pass.
    if (binding == nullptr || binding->rules.is_keyless
        || !binding->account.require(contracts::permission::write, binding->contract->name))
      continue;
    const auto height = binding->settings.is_mirror() ? applied.of_mirrors : applied.of_others;
    // The database has not applied this block yet, and later deliveries are no older. So we
    // stop here, and begin with this delivery next time.
    if (std::cmp_greater(delivery.height, height)) {
      reached = delivery.number - 1;
      break;
    }
    TALLYMESH_TRY(const auto found, examine(*binding, delivery, height));
    if (found.type == finding::kind::stored) stored.push_back(delivery.number);
    if (found.type == finding::kind::not_stored) leave_open(delivery, found.cause);
  }
  TALLYMESH_CHECK(acknowledge(stored));
  const bool has_advanced = after_ != reached;
  after_ = reached;
  return has_advanced && reached == page.next;
}

/// D1. The delivery has the newest row, which the database need not have yet. So the local row
/// is compared with the chain's row at the height of the database.
result<acknowledger::finding> acknowledger::examine(const table_binding& binding,
                                                    const api::delivery& delivery,
                                                    std::uint64_t height) {
  const auto& declared = *binding.declared;
  const auto key_parts = typed_key(declared, list_of(delivery.key.json));
  const auto key = key_parts ? row_key_of(declared, *key_parts) : key_parts.error();
  if (!key || !binding.has_constants(*key_parts, /*only_key=*/true))
    return finding{finding::kind::foreign};
  TALLYMESH_TRY(
      const bool is_waiting,
      local_.exists("inbox_rows_of_keys", {{"keys", local_.sql().key_list(std::array{*key})}}));
  if (is_waiting) return finding{};

  const auto found = chain_.node.row_details(delivery.table, key_texts(declared, *key_parts),
                                             {{"at", height}});
  if (found) return compare_row(binding, *key, found->row.json);
  if (!is_absent_or_forbidden(found.error())) return found.error();
  TALLYMESH_TRY(const auto last, last_change_of(chain_.node, declared, *key, height));
  using enum chain_row::presence;
  if (last.state == retired) return compare_row(binding, *key, last.row);
  // The chain has no such row, so the database must lack it too. But that proves something only
  // if the chain has removed the row. If a constant outside the key selects our rows, we cannot
  // tell whether the removed row was one of them.
  if ((last.state != deleted && last.state != erased) || last.is_erased_later
      || !binding.has_constants(*key_parts, /*only_key=*/false))
    return finding{};
  return compare_row(binding, *key, nullptr);
}

/// `on_chain`: null if the row was removed.
result<acknowledger::finding> acknowledger::compare_row(const table_binding& binding,
                                                        const row_key& key,
                                                        const json::value& on_chain) {
  using presence = applying::local_row::presence;
  using enum finding::kind;
  if (auto why = why_undecrypted(chain_.self.account, key.table, on_chain); !why.empty())
    return finding{not_stored, std::move(why)};
  const auto local = read_local_row(local_, binding, key, "");
  if (!local && local.error().code != errc::refused) return local.error();
  if (!local) return finding{not_stored, local.error().context};
  const finding differing{not_stored, "its row in " + binding.settings.local + " differs"};
  if (on_chain.is_null()) return local->state == presence::absent ? finding{stored} : differing;
  const auto values = typed_row(*binding.declared, on_chain);
  if (!values) return finding{not_stored, values.error().context};
  if (!binding.has_constants(*values, /*only_key=*/false)) return finding{};
  const bool is_equal =
      local->state == presence::present
      && comparable(binding, local->values) == comparable(binding, binding.project(*values));
  return is_equal ? finding{stored} : differing;
}

/// `numbers`: ascending, and of one page, so that one operation can name them.
result<void> acknowledger::acknowledge(const std::vector<std::int64_t>& numbers) {
  if (numbers.empty()) return {};
  // D2: the applier can commit asynchronously, and a crash must not lose an acknowledged row.
  TALLYMESH_CHECK(local_.execute("make_batches_durable"));
  const auto first = numbers.front(), last = numbers.back();
  if (!std::ranges::is_sorted(numbers) || first <= 0
      || last - first >= contracts::distribution::max_at_once)
    return make_error(errc::malformed, "the node has sent an invalid page of deliveries");
  // A bitmap of the deliveries from `first` on, because some in between can stay open.
  bytes only(static_cast<std::size_t>(last - first) / 8 + 1);
  for (const auto number : numbers) {
    const auto bit = static_cast<std::size_t>(number - first);
    only[bit / 8] = static_cast<std::uint8_t>(only[bit / 8] | 1u << bit % 8);
  }
  // Not connection::acknowledge, which waits without a limit, and would hold up the applier.
  const step call{entry_action::call, "distribution.hand_over",
                  value_map{{"first", first}, {"last", last}, {"only", std::move(only)}}};
  TALLYMESH_TRY(const auto responses,
                submit_lines(chain_.node, operation_text(client::new_operation_id(), {&call}),
                             1, {{"wait", "finalized"}, {"timeout_ms", 5000}}));
  const auto receipt = receipt_in(responses.front());
  using enum sending::receipt::outcome;
  if (receipt.result == done || receipt.result == no_change) return {};
  if (receipt.result == unknown || receipt.result == postponed)
    return make_error(errc::overloaded, "the mesh has not executed an acknowledgement yet");
  return make_error(errc::refused, "the mesh refuses to acknowledge deliveries: "
                                       + receipt.reason + " " + receipt.detail);
}

/// Notes where the next pass must begin. Only a delivery that is left for the first time is
/// logged, and shortens the pause again.
void acknowledger::leave_open(const api::delivery& delivery, const std::string& cause) {
  const bool is_first = !first_left_;
  first_left_ = std::min(first_left_.value_or(delivery.number), delivery.number);
  if (delivery.number <= last_left_) return;
  last_left_ = delivery.number;
  retry_pause_ = min_pass_pause;
  if (is_first) pass_end_ = clock::now();
  if (!cause.empty())
    log_("the delivery " + std::to_string(delivery.number) + " of " + delivery.table
         + " stays open: " + cause);
}

} // namespace tallymesh::tally::sync
