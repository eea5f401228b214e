#include "actors/gateway/login/passwords.hpp"

#include "actors/gateway/login/totp.hpp"
#include "messages/api/json.hpp"
#include "messages/base/ascii.hpp"

#include <set>
#include <sodium.h>

namespace tallymesh::gateway::login {

namespace {

/// Names a password among the void tokens, which go on the chain. The stored hash has a random
/// salt, so nobody can test guesses against this.
configs::token_hash fingerprint_of(const stored_password& stored) {
  return configs::hash_token(stored.hash);
}

result<void> check_strength(const std::string& password, const std::string& account) {
  const auto begins_utf8_character = [](char byte) { return (byte & 0xc0) != 0x80; };
  const auto characters = std::ranges::count_if(password, begins_utf8_character);
  const auto name = account.substr(0, account.find('@'));
  const bool has_name = name.size() > 2 && to_lower(password).find(name) != name.npos;
  if (characters >= 12 && std::set<char>(password.begin(), password.end()).size() >= 6
      && !has_name)
    return {};
  return error{errc::refused,
               "choose a password of at least 12 characters, 6 of them different, without the "
               "name of the account",
               "weak_password"};
}

} // namespace

error wrong_login() {
  return {errc::unauthenticated,
          "the account, the password or the code is wrong, or the account is locked for a "
          "while; each code works once",
          "wrong_login"};
}

error invalid_invitation() {
  return {errc::unauthenticated,
          "this invitation was used or has ended; ask an administrator for a new one",
          "invalid_invitation"};
}

result<void> password_store::load() {
  const std::lock_guard lock(mutex_);
  const auto text = configs::read_private(settings_.file, max_accounts * 1024);
  if (!text) return text.error().code == errc::not_found ? result<void>() : text.error();
  const auto entries = api::parse<std::vector<stored_password>>(*text);
  if (!entries)
    return make_error(errc::bad_config,
                      settings_.file.string() + ": " + entries.error().context
                          + "; restore it, or remove it and invite everybody again");
  // We are called again when the actor `gateway` restarts. The entries in memory stay, with
  // their failures and locks.
  for (const auto& stored : *entries)
    passwords_.try_emplace(stored.account, password{stored});
  return {};
}

result<void> password_store::save() const {
  if (settings_.file.empty()) return {};
  std::vector<stored_password> entries;
  entries.reserve(passwords_.size());
  for (const auto& entry : passwords_)
    entries.push_back(entry.second);
  return configs::replace_file(settings_.file, api::to_json(entries));
}

result<std::string> password_store::hash_of(const std::string& clear) const {
  std::array<char, crypto_pwhash_argon2id_STRBYTES> encoded{};
  if (crypto_pwhash_argon2id_str(encoded.data(), clear.data(), clear.size(),
                                 crypto_pwhash_argon2id_OPSLIMIT_INTERACTIVE,
                                 settings_.hash_memory_bytes)
      != 0)
    return make_error(errc::unavailable, "the node lacks memory; try again later");
  return std::string(encoded.data());
}

result<void> password_store::erase(const std::string& account) {
  std::erase_if(invitations_,
                [&](const auto& entry) { return entry.second.account == account; });
  const auto found = passwords_.find(account);
  if (found == passwords_.end()) return {};
  // We record the password as void first. It is then refused even if the file cannot be saved,
  // or is restored from a backup.
  TALLYMESH_CHECK(settings_.make_void(account, fingerprint_of(found->second)));
  passwords_.erase(found);
  return save();
}

result<void> password_store::remove(const std::string& account) {
  cancel_invitations_by(account);
  const std::lock_guard lock(mutex_);
  return erase(account);
}

result<void> password_store::forget_moved(
    const std::function<std::uint64_t(const std::string&)>& moved_height_of) {
  const auto has_moved = [&](const auto& entry) {
    return moved_height_of(entry.second.account) > entry.second.moved_height;
  };
  const std::lock_guard lock(mutex_);
  std::erase_if(invitations_, has_moved);
  return std::erase_if(passwords_, has_moved) > 0 ? save() : result<void>();
}

void password_store::cancel_invitations_by(const std::string& inviter) {
  const std::lock_guard lock(mutex_);
  std::erase_if(invitations_,
                [&](const auto& entry) { return entry.second.inviter == inviter; });
}

result<void> password_store::invite(const invitation_terms& terms, std::string_view secret,
                                    std::int64_t now_ms) {
  const std::lock_guard lock(mutex_);
  // `list` hides expired invitations, so nobody could remove them to make room.
  std::erase_if(invitations_, [&](const auto& entry) {
    return now_ms >= entry.second.created_ms + invitation_lifetime_ms;
  });
  // Hosted parties can add an entry only while the whole store is less than half full, so that
  // they leave room for the node's own accounts. To replace an entry needs no room.
  const bool replaces = passwords_.contains(terms.account)
                        || std::ranges::any_of(invitations_, [&](const auto& entry) {
                             return entry.second.account == terms.account;
                           });
  const auto max_entries = terms.is_hosted ? max_accounts / 2 : max_accounts;
  if (!replaces && passwords_.size() + invitations_.size() >= max_entries)
    return make_error(
        errc::too_large,
        "a node keeps 10000 passwords and invitations, 5000 with hosted parties; remove "
        "one with `tally account reset-login`");
  // An invitation ends the sessions of its account. One of them may have been stolen, and have
  // invited others. Tokens stay valid, and so do the invitations that were made with them.
  std::erase_if(invitations_, [&](const auto& entry) {
    return entry.second.inviter == terms.account && entry.second.is_by_session;
  });
  TALLYMESH_CHECK(erase(terms.account));
  invitations_[configs::hash_token(secret)] = {terms, new_totp_key(), now_ms};
  return {};
}

result<password_store::invitation*> password_store::find_invitation(std::string_view secret,
                                                                    std::int64_t now_ms) {
  const auto found = invitations_.find(configs::hash_token(secret));
  if (found != invitations_.end() && now_ms < found->second.created_ms + invitation_lifetime_ms)
    return &found->second;
  return invalid_invitation();
}

result<invitation_terms> password_store::terms_of(std::string_view secret,
                                                  std::int64_t now_ms) {
  const std::lock_guard lock(mutex_);
  TALLYMESH_TRY(const auto* invited, find_invitation(secret, now_ms));
  return invitation_terms(*invited);
}

result<std::string> password_store::renew_totp_key(std::string_view secret,
                                                   std::int64_t now_ms) {
  const std::lock_guard lock(mutex_);
  TALLYMESH_TRY(auto* invited, find_invitation(secret, now_ms));
  invited->totp_key = new_totp_key();
  return invited->totp_key;
}

result<void> password_store::enrol(const api::enrolment& request, std::int64_t now_ms) {
  TALLYMESH_TRY(const auto terms, terms_of(request.secret, now_ms));
  const auto& account = terms.account;
  TALLYMESH_CHECK(check_strength(request.password, account));
  TALLYMESH_TRY(const auto encoded, hash_of(request.password));
  const std::lock_guard lock(mutex_);
  TALLYMESH_TRY(const auto* invited, find_invitation(request.secret, now_ms));
  const auto step = totp_step_of(invited->totp_key, request.code, now_ms);
  if (!step)
    return error{errc::refused,
                 "the code is wrong; check the key in the app and the clock of its device",
                 "wrong_code"};
  passwords_[account] = {{account, encoded, invited->totp_key, invited->inviter, now_ms, now_ms,
                          *step, invited->is_by_session, invited->moved_height}};
  auto saved = save();
  if (saved)
    invitations_.erase(configs::hash_token(request.secret));
  else
    passwords_.erase(account);
  return saved;
}

std::optional<stored_password> password_store::find(const std::string& account) const {
  const std::lock_guard lock(mutex_);
  const auto found = passwords_.find(account);
  if (found == passwords_.end() || settings_.is_void(fingerprint_of(found->second)))
    return std::nullopt;
  return found->second;
}

result<void> password_store::verify(const api::password_login& attempt, std::int64_t now_ms) {
  constexpr int max_doublings = 10;
  const auto stored = find(attempt.account);
  if (!stored) {
    std::ignore = hash_of(attempt.password); // takes as long as for an account that exists
    return wrong_login();
  }
  const bool knows_password =
      crypto_pwhash_argon2id_str_verify(stored->hash.c_str(), attempt.password.data(),
                                        attempt.password.size())
      == 0;
  const auto step = totp_step_of(stored->totp_key, attempt.code, now_ms);

  const std::lock_guard lock(mutex_);
  const auto found = passwords_.find(attempt.account);
  // The password may have been removed or replaced while we computed the hash.
  if (found == passwords_.end() || found->second.hash != stored->hash) return wrong_login();
  auto& entry = found->second;
  // A locked account is refused even with the right password and code. Otherwise an attacker
  // could go on guessing.
  if (now_ms < entry.locked_until_ms) return wrong_login();
  // This is false for a code that was used before. It is also false for a wrong code, because
  // an empty optional is less than any number.
  const bool has_new_code = step > entry.last_step;
  if (!knows_password || !has_new_code) {
    // A stranger has neither factor, and so cannot lock the account.
    if (!knows_password && !has_new_code) return wrong_login();
    ++entry.failures;
    if (entry.failures >= max_failures)
      entry.locked_until_ms =
          now_ms + (first_lock_ms << std::min(entry.failures - max_failures, max_doublings));
    return wrong_login();
  }
  entry.last_step = *step;
  entry.failures = 0;
  entry.last_used_ms = now_ms;
  return save();
}

api::credential_list password_store::list(std::int64_t now_ms) const {
  api::credential_list listed;
  const std::lock_guard lock(mutex_);
  for (const auto& [account, entry] : passwords_) {
    if (settings_.is_void(fingerprint_of(entry))) continue;
    listed.push_back({.account = account,
                      .kind = "password",
                      .created_ms = entry.created_ms,
                      .last_used_ms = entry.last_used_ms,
                      .invited_by = entry.invited_by});
    if (now_ms < entry.locked_until_ms) listed.back().locked_until_ms = entry.locked_until_ms;
  }
  for (const auto& [secret_hash, invited] : invitations_)
    if (const auto end_ms = invited.created_ms + invitation_lifetime_ms; now_ms < end_ms)
      listed.push_back({.account = invited.account,
                        .kind = "invitation",
                        .created_ms = invited.created_ms,
                        .expires_ms = end_ms,
                        .invited_by = invited.inviter});
  return listed;
}

} // namespace tallymesh::gateway::login
