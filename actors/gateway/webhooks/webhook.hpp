// What a node keeps of its webhooks, and when it tries a delivery again. Value types; any
// thread.
#pragma once

#include "actors/gateway/events/event_reader.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/keys.hpp"

#include <algorithm>
#include <chrono>
#include <filesystem>

namespace tallymesh::gateway {

/// How often deliveries failed since the last success.
struct retry_count {
  static constexpr std::chrono::hours give_up{75};
  static constexpr std::chrono::hours max_pause{1};

  std::uint32_t failures = 0;
  std::int64_t waited_ms = 0; ///< sum of the pauses

  /// Counts a failure. Returns the pause before the next attempt: 1 s, which doubles up to an
  /// hour, or longer if the target asks for it. Nothing if all pauses together reach `give_up`.
  /// `jitter`: from 0 to 1, changes the pause by up to a fifth.
  std::optional<std::chrono::milliseconds>
  failed(double jitter, std::optional<std::chrono::seconds> asked_for);

  template <class Archive>
  void serialize(Archive& a) {
    a(failures, waited_ms);
  }
};

struct webhook_key {
  std::optional<signing_key> signer; ///< always there, except while it is read from the file

  template <class Archive>
  void serialize(Archive& a) {
    std::array<std::uint8_t, 32> seed{};
    if (signer) std::ranges::copy(signer->seed(), seed.begin());
    a(seed);
    if (!signer) signer = signing_key::from_seed(seed);
  }
};

struct webhook {
  std::string id, url;
  std::string account;              ///< whose rights it has, such as li-na@hq
  configs::token_hash token_hash{}; ///< it ends with this token of the account
  event_filter filter;
  event_place at;                       ///< all events up to here were delivered, if wanted
  digest last_recovery{};               ///< its block, as known when `at` was saved
  std::int64_t oldest_ms = 0;           ///< time of the first undelivered event; 0: none known
  std::vector<webhook_key> keys;        ///< the newest first; the second one is the former one
  std::int64_t former_key_until_ms = 0; ///< until when both sign
  retry_count retries;
  std::string disabled;          ///< why it gets no events any more; empty: it does
  block_height moved_height = 0; ///< of its account; it is removed when that grows

  template <class Archive>
  void serialize(Archive& a) {
    a(id, url, account, token_hash, filter, at, last_recovery, oldest_ms, keys,
      former_key_until_ms, retries, disabled, moved_height);
  }
};

/// None if there is no such file. Errors: damaged; those of read_bounded.
result<std::vector<webhook>> load_webhooks(const std::filesystem::path& file);
/// Errors: those of replace_file.
result<void> save_webhooks(const std::filesystem::path& file, const std::vector<webhook>& all);

} // namespace tallymesh::gateway
