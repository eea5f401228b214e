// TLS 1.3 without a socket: converts between encrypted and plain bytes. Both sides authenticate
// with self-signed certificates, of which only the Ed25519 key matters; the caller decides
// which keys are admitted. Used by one thread.
#pragma once

#include "messages/base/keys.hpp"

#include <functional>
#include <memory>
#include <optional>

struct ssl_st;
struct ssl_ctx_st;

namespace tallymesh::peer_link {

enum class tls_role { accepting, dialing };

/// The `error::reason` if the other side has ended the session with an alert.
inline constexpr char tls_alert[] = "tls_alert";

/// The holder of a member's link key says that another key is its operator's.
struct delegation {
  public_key member;
  signature signed_by;

  static delegation make(const signing_key& member_key, const public_key& operator_key);
  bool is_for(const public_key& operator_key) const;
};

/// This side's key, and a certificate that is created from it.
class tls_context {
public:
  /// The certificate has the `delegation`, if there is one. Errors: unsupported (OpenSSL lacks
  /// a feature).
  static result<tls_context> make(const signing_key& link_key,
                                  const std::optional<delegation>& delegated = {});

private:
  friend class tls_session;
  explicit tls_context(std::shared_ptr<ssl_ctx_st> context) : context_(std::move(context)) {}
  std::shared_ptr<ssl_ctx_st> context_;
};

class tls_session {
public:
  /// Says whether a key is admitted. Called once, inside `receive`.
  using admission = std::function<bool(const public_key&)>;

  /// Regular handshakes are much shorter.
  static constexpr std::size_t max_handshake_bytes = 16 * 1024;

  tls_session(const tls_context& identity, tls_role role, admission admit);
  ~tls_session();
  tls_session(const tls_session&) = delete;
  tls_session& operator=(const tls_session&) = delete;

  /// Begins the handshake of a dialing session. Call it once, before anything else.
  result<void> start();

  /// Decrypts received bytes and appends the result to `plain`. After an error, there may still
  /// be output to send: the alert with the reason. Errors: forbidden (no key, or not admitted),
  /// malformed, unsupported (another version of TLS), too_large (handshake), unavailable
  /// (refused or closed by the other side), overloaded (no memory).
  result<void> receive(bytes_view wire, bytes& plain);

  /// Encrypts. Only after `established()`.
  result<void> send(bytes_view plain);

  /// Moves the encrypted output to the end of `out`.
  void drain(std::vector<char>& out);

  /// The handshake is complete. For a dialing session, the other side may still refuse our key;
  /// its first plain bytes show that it has not.
  bool established() const { return established_; }

  /// The other side's key, once admitted.
  const std::optional<public_key>& peer() const { return peer_; }

  /// The delegation in the other side's certificate. It is set before `admission` is called,
  /// and is not verified.
  const std::optional<delegation>& peer_delegation() const { return delegation_; }

  /// Used by OpenSSL's verification callback.
  bool judge(const public_key& key, std::optional<delegation> delegated);

private:
  result<void> advance_handshake();
  error explain_failure(int status) const;

  std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;
  admission admit_;
  std::optional<public_key> peer_;
  std::optional<delegation> delegation_;
  std::size_t handshake_bytes_ = 0;
  bool refused_ = false;
  bool established_ = false;
};

} // namespace tallymesh::peer_link
