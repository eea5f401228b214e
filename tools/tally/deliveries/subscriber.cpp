#include "tools/tally/deliveries/subscriber.hpp"

#include "tools/common/cli.hpp"
#include "tools/common/decryption.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

constexpr int page_rows = 100;
constexpr std::chrono::seconds wait_for_deliveries{20};
/// Characters of the chain digest that identify the mesh.
constexpr std::size_t chain_letters = 16;

/// The part of the line that follows number and inbox. `number` is the first member of
/// api::delivery, so this is its JSON from the first comma on.
std::string rest_of(const api::delivery& delivery) {
  const auto text = api::to_json(delivery);
  return text.substr(text.find(','));
}

} // namespace

subscriber::subscriber(subscription subscription, client::http_target target)
    : subscription_(std::move(subscription)),
      client_(std::move(target),
              {.retry_for = subscription_.give_up, .on_waiting = report_waiting}) {}

result<void> subscriber::run() {
  TALLYMESH_CHECK(identify());
  if (!subscription_.file.empty()) {
    TALLYMESH_TRY(auto opened, inbox_file::open(subscription_.file, inbox_));
    file_.emplace(std::move(opened));
  }
  // Always start with the oldest open delivery. It may have been written but not acknowledged,
  // or skipped by a run with another table.
  for (;;) {
    TALLYMESH_TRY(const auto received, next_page());
    if (!received.deliveries.empty()) {
      TALLYMESH_CHECK(write_deliveries(received.deliveries));
      TALLYMESH_CHECK(acknowledge(received.deliveries));
    }
    // An empty page is not the end while the cursor still moves: the page may have had only
    // deliveries that we leave open.
    const bool is_at_end = received.deliveries.empty() && after_ == received.next;
    after_ = received.next;
    if (!subscription_.follow) {
      if (is_at_end) return outcome();
    } else if (first_left_ && clock::now() >= next_retry_ && *after_ >= last_left_) {
      // Go back to the deliveries that stayed open, because the node may have their keys by
      // now. We have read past all of them first, so they do not hold up the others.
      after_ = *first_left_ - 1;
      first_left_.reset();
      next_retry_ = clock::now() + wait_for_deliveries;
    }
  }
}

result<void> subscriber::identify() {
  TALLYMESH_TRY(const auto self, client_.whoami());
  account_ = self.account;
  inbox_ = self.home + " of " + self.chain.substr(0, chain_letters);
  return {};
}

/// Notes a delivery with a value that was not decrypted. It is not acknowledged, and must not
/// hold up the others, because any sender can store such a value. It is not written either: the
/// file takes each number only once, so a readable version could never follow.
void subscriber::leave_open(const api::delivery& delivery, const std::string& cause) {
  if (!first_left_) first_left_ = delivery.number;
  // A retry meets the same deliveries again, but each is reported and counted only once.
  if (delivery.number <= last_left_) return;
  last_left_ = delivery.number;
  const auto text = "the delivery " + std::to_string(delivery.number) + " of " + delivery.table
                    + " stays open: " + cause;
  if (subscription_.follow) std::cerr << printable(text) << '\n';
  if (left_count_ == 0) first_cause_ = text;
  ++left_count_;
}

result<void> subscriber::outcome() const {
  if (left_count_ == 0) return {};
  return make_error(
      errc::forbidden,
      first_cause_
          + (left_count_ == 1 ? "" : "; " + grouped(left_count_) + " stay open in all"));
}

/// Returns when the deliveries are on disk, or written to standard output.
result<void> subscriber::write_deliveries(const std::vector<inbox_file::delivery>& all) {
  if (file_) return file_->append(all);
  for (const auto& each : all)
    std::cout << harmless_json(inbox_file::line_of(inbox_, each)) << '\n';
  std::cout.flush();
  if (std::cout) return {};
  return make_error(errc::storage, "cannot write to standard output");
}

/// Acknowledges exactly these deliveries, because others in the inbox may belong to other
/// subscribers.
result<void> subscriber::acknowledge(const std::vector<inbox_file::delivery>& all) {
  std::vector<std::int64_t> numbers;
  for (const auto& each : all)
    numbers.push_back(each.number);
  TALLYMESH_TRY(const auto receipt, client_.acknowledge(numbers));
  if (receipt.ok) return {};
  return make_error(errc::forbidden,
                    "the mesh refused the acknowledgement: " + receipt.description);
}

result<subscriber::page> subscriber::next_page() {
  const client::parameters query{
      {"limit", page_rows}, {"after", after_}, {"table", unless_empty(subscription_.table)}};
  TALLYMESH_TRY(const auto answer,
                client_.deliveries(query, subscription_.follow ? wait_for_deliveries
                                                               : std::chrono::seconds(0)));
  page fetched;
  for (const auto& each : answer.deliveries) {
    const auto number = each.number;
    if (number <= 0) return make_error(errc::malformed, "a delivery has no number");
    if (const auto why = why_undecrypted(account_, each.table, each.row.json); !why.empty())
      leave_open(each, why);
    else
      fetched.deliveries.push_back({number, rest_of(each)});
  }
  fetched.next = answer.next;
  return fetched;
}

} // namespace tallymesh::tally
