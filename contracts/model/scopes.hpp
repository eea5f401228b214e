// The scopes of an account, which cap the rights that contracts give it. The administrators of
// its node set them, and all nodes enforce them. Value types; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace tallymesh::contracts {

/// `read` includes `metrics`, and each later permission includes both.
enum class permission : std::uint8_t { metrics, read, decrypt, write, settle, erase };

/// Written "write" for all contracts, and "write:crm" for one.
struct account_scope {
  permission kind{};
  std::string contract = {}; ///< empty: all contracts

  /// Nothing if the text is no scope.
  static std::optional<account_scope> from_text(std::string_view text);
  std::string to_text() const;
};

class scope_set {
public:
  static constexpr std::size_t max_scopes = 64;

  scope_set() = default;
  scope_set(std::initializer_list<account_scope> scopes);
  /// All scopes. Administrators and the node's own software have these.
  static const scope_set& all();
  /// Skips texts that are no scopes.
  template <class Texts>
  static scope_set from_texts(const Texts& texts) {
    scope_set scopes;
    for (const auto& text : texts)
      if (const auto parsed = account_scope::from_text(text)) scopes.add(*parsed);
    return scopes;
  }

  /// `contract`: empty asks for the permission in any contract. All clients need the tables of
  /// the built-in contracts, so whoever may read anything may read these, except `settlement`
  /// and `audit`.
  bool allows(permission kind, std::string_view contract = {}) const;
  /// Whether it has this scope, or one that includes it.
  bool includes(const account_scope& part) const;

  void add(const account_scope& added);
  /// "write" also removes "write:crm". False if nothing was removed.
  bool remove(const account_scope& removed);
  /// The scopes that were added. A scope that is only included in another one, as "read" is in
  /// "write", is not listed.
  std::vector<std::string> texts() const;
  std::size_t named_contracts() const { return by_contract_.size(); }

  bool operator==(const scope_set&) const = default;

private:
  std::uint8_t everywhere_ = 0; ///< a bit for each permission
  std::map<std::string, std::uint8_t, std::less<>> by_contract_;
};

/// What an operation or a step needs before its action runs. The action can need more. An empty
/// contract in the result stands for any contract.
account_scope scope_of_action(std::string_view contract, std::string_view action);

/// Says that the account lacks the scope, and how it gets it. `account`: name@node.
std::string missing_scope_text(std::string_view account, std::string_view scope_text);

} // namespace tallymesh::contracts
