// The places that have had an erased value, and the verdict that follows from them.
// Certificates, `why`, the metrics and the console all get their list from here. Pure; any
// thread.
#pragma once

#include "messages/results/erasure.hpp"

#include <map>
#include <set>
#include <span>

namespace tallymesh::contracts::erasure {

enum class place_kind : std::uint8_t {
  node,
  former_member,
  database, ///< this and the next two are copies (copies.hpp)
  files,
  topics,
  spared_rows,
  other_owner,
};
/// Of several states of one place, `waiting` is the worst and `erased` the best.
enum class place_state : std::uint8_t { erased, excepted, waiting };
enum class verdict : std::uint8_t { complete, complete_except, waiting };

std::string_view to_string(place_kind kind);
std::string_view to_string(place_state state);
std::string_view to_string(verdict outcome);
std::optional<place_kind> place_kind_named(std::string_view name);

struct place {
  place_kind kind = place_kind::node;
  std::string name; ///< of a node, "party/name" of a copy, a table or an owner
  place_state state = place_state::erased;
  std::string why = {}; ///< one line, if it is excepted
  bool operator==(const place&) const = default;
};

/// No verdict covers these.
constexpr std::string_view standing_limit =
    "backups, exports, and the free space and logs of database servers";

/// The text of an attestation: a line for each former member and each copy. None is waiting.
/// If the text would be too long, a line stands for all copies of a party, or else for all.
std::string to_text(std::vector<place> places);
/// Nothing if it is no result of `to_text`.
std::optional<std::vector<place>> places_in(std::string_view text);

/// What the nodes that have attested an order say, by their names.
using attested_places = std::map<std::string, std::vector<place>>;

/// The places of the orders of one operation. Each has the worst state that anything gives it,
/// so one faulty node cannot hide what another one has named.
class place_list {
public:
  /// `signers`: the nodes at the time of the order. Attestations of others do not count.
  void add_order(const tallymesh::erasure& order, std::span<const std::string> signers,
                 const attested_places& attested);
  /// For a copy that has not confirmed. No signature says so, and the verdict does not depend
  /// on it, because a node waits for each such copy.
  void add_awaited(const place& copy);

  verdict outcome() const;
  /// By kind, then by name.
  std::vector<place> places() const;
  /// Such as "hq, database sd/erp"; empty if there is none.
  std::string names(place_state state) const;

private:
  void add(const place& added);

  std::map<std::pair<place_kind, std::string>, place> places_;
  std::set<std::pair<bytes, change_place>> ordered_rows_; ///< earlier keys, with the identity
};

/// "hq" for a node, and "database sd/erp" or "former member east" for others.
std::string title_of(const place& named);

} // namespace tallymesh::contracts::erasure
