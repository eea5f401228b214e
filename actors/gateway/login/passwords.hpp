// Passwords with their TOTP keys, and the invitations that set them. README.md explains the
// rules. Invitations and failures are kept in memory only. Accounts have their full names. For
// workers, because hashing and writing take long.
//
// An account has an invitation, a password, or neither. `invite` removes what it had, and
// `enrol` turns the invitation into a password.
//
// A hash takes long, so `enrol` and `verify` compute it without the mutex, and check their
// entry again afterwards. Otherwise two requests could both use one invitation or one code, or
// a login could succeed with a password that an administrator has just removed.
#pragma once

#include "configs/tokens.hpp"
#include "messages/api/logins.hpp"

#include <mutex>

namespace tallymesh::gateway::login {

struct password_settings {
  std::filesystem::path file{}; ///< empty: nothing is stored
  std::size_t hash_memory_bytes = std::size_t{64} << 20;
  // A removed password is recorded like a replaced token, so that no backup brings it back.
  std::function<result<void>(const std::string& account, const configs::token_hash&)>
      make_void = [](const auto&, const auto&) { return result<void>(); };
  std::function<bool(const configs::token_hash&)> is_void = [](const auto&) { return false; };
};

/// Who has invited whom. It is checked again when the invitation is used.
struct invitation_terms {
  std::string account, inviter;
  std::uint32_t account_times_disabled = 0, inviter_times_disabled = 0;
  bool is_by_session = false;     ///< which may have been stolen
  std::uint64_t moved_height = 0; ///< of the account
  bool is_hosted = false;
};

/// An entry of the file.
struct stored_password {
  std::string account, hash, totp_key, invited_by;
  std::int64_t created_ms = 0, last_used_ms = 0;
  std::int64_t last_step = 0; ///< codes up to this step are used up
  bool invited_by_session = false;
  std::uint64_t moved_height = 0; ///< of the account; the password is void when that grows
};
BOOST_DESCRIBE_STRUCT(stored_password, (),
                      (account, hash, totp_key, invited_by, created_ms, last_used_ms, last_step,
                       invited_by_session, moved_height))

class password_store {
public:
  static constexpr std::int64_t invitation_lifetime_ms = 86'400'000, first_lock_ms = 60'000;
  static constexpr int max_failures = 5;
  static constexpr std::size_t max_accounts = 10'000; ///< hosted parties leave half of it free

  explicit password_store(password_settings settings) : settings_(std::move(settings)) {}

  /// Errors: bad_config, too_large; forbidden, if others can read the file.
  result<void> load();

  /// Replaces the account's password or invitation. Errors: too_large, and those of `remove`.
  result<void> invite(const invitation_terms& terms, std::string_view secret,
                      std::int64_t now_ms);
  /// Removes both. Errors: storage, and those of `make_void`.
  result<void> remove(const std::string& account);
  /// Removes both where the account's party has moved since. Errors: storage.
  result<void>
  forget_moved(const std::function<std::uint64_t(const std::string&)>& moved_height_of);
  /// Call it when the credentials of `inviter` are replaced. They may have been stolen, and the
  /// thief may have invited accounts in order to keep access.
  void cancel_invitations_by(const std::string& inviter);

  // Errors of these three: "invalid_invitation".
  result<invitation_terms> terms_of(std::string_view secret, std::int64_t now_ms);
  /// A new TOTP key each time, so whoever has seen the link before does not know it.
  result<std::string> renew_totp_key(std::string_view secret, std::int64_t now_ms);
  /// Uses up the invitation. Further errors: "weak_password", "wrong_code", storage.
  result<void> enrol(const api::enrolment& request, std::int64_t now_ms);

  /// Uses up the code. Errors: "wrong_login", storage.
  result<void> verify(const api::password_login& attempt, std::int64_t now_ms);

  std::optional<stored_password> find(const std::string& account) const;
  api::credential_list list(std::int64_t now_ms) const;

private:
  struct invitation : invitation_terms {
    std::string totp_key;
    std::int64_t created_ms = 0;
  };
  struct password : stored_password {
    int failures = 0;
    std::int64_t locked_until_ms = 0;
  };

  result<std::string> hash_of(const std::string& clear) const;
  // The caller of these holds the mutex.
  result<invitation*> find_invitation(std::string_view secret, std::int64_t now_ms);
  result<void> erase(const std::string& account);
  result<void> save() const;

  const password_settings settings_;
  mutable std::mutex mutex_; // guards all below; not held while hashing
  std::map<std::string, password> passwords_;
  std::map<configs::token_hash, invitation> invitations_;
};

/// Does not say which of account, password and code is wrong.
error wrong_login();
error invalid_invitation();

} // namespace tallymesh::gateway::login
