#include "contracts/builtin/erasure_places.hpp"

#include <algorithm>
#include <array>

namespace tallymesh::contracts::erasure {

static constexpr std::array place_kind_names{"node",   "former_member", "database",   "files",
                                             "topics", "spared_rows",   "other_owner"};

std::string_view to_string(place_kind kind) {
  return place_kind_names[static_cast<std::size_t>(kind)];
}

std::string_view to_string(place_state state) {
  return std::array{"erased", "excepted", "waiting"}[static_cast<std::size_t>(state)];
}

std::string_view to_string(verdict outcome) {
  return std::array{"complete", "complete_except",
                    "waiting"}[static_cast<std::size_t>(outcome)];
}

std::optional<place_kind> place_kind_named(std::string_view name) {
  const auto found = std::ranges::find(place_kind_names, name);
  if (found == place_kind_names.end()) return std::nullopt;
  return static_cast<place_kind>(found - place_kind_names.begin());
}

std::string title_of(const place& named) {
  constexpr std::array titles{"",        "former member ",  "database ", "files ",
                              "topics ", "spared rows of ", "keys of "};
  return titles[static_cast<std::size_t>(named.kind)] + named.name;
}

static bool is_worse(place_state state, place_state than) {
  if (than == place_state::erased) return state != place_state::erased;
  return than == place_state::excepted && state == place_state::waiting;
}

// --- the text of an attestation

static std::string lines_of(const std::vector<place>& places) {
  std::string text;
  for (const auto& each : places) {
    text += std::string(to_string(each.kind)) + " " + each.name + " "
            + std::string(to_string(each.state));
    text += (each.why.empty() ? "" : " ") + each.why + "\n";
  }
  return text;
}

/// One place for each kind and result of `group_of`, with the worst state of its members.
static std::vector<place> grouped_places(const std::vector<place>& places,
                                         std::string (*group_of)(const place&)) {
  std::map<std::pair<place_kind, std::string>, place_state> worst;
  for (const auto& each : places) {
    auto& state = worst.try_emplace({each.kind, group_of(each)}, each.state).first->second;
    if (is_worse(each.state, state)) state = each.state;
  }
  std::vector<place> groups;
  for (const auto& [group, state] : worst)
    groups.push_back({group.first, group.second, state});
  return groups;
}

std::string to_text(std::vector<place> places) {
  constexpr std::size_t max_bytes = 65536; // erasure.lua
  if (auto text = lines_of(places); text.size() <= max_bytes) return text;
  places = grouped_places(places, [](const place& each) {
    const auto slash = each.name.find('/');
    return slash == std::string::npos ? each.name : each.name.substr(0, slash) + "/*";
  });
  if (auto text = lines_of(places); text.size() <= max_bytes) return text;
  return lines_of(grouped_places(places, [](const place&) { return std::string("*"); }));
}

/// Removes the text up to the separator, and the separator.
static std::string_view take_until(std::string_view& text, char separator) {
  const auto taken = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(taken.size() + 1, text.size()));
  return taken;
}

std::optional<std::vector<place>> places_in(std::string_view text) {
  std::vector<place> places;
  while (!text.empty()) {
    auto line = take_until(text, '\n');
    const auto kind = place_kind_named(take_until(line, ' '));
    const auto name = take_until(line, ' ');
    const auto state = take_until(line, ' ');
    const bool is_erased = state == to_string(place_state::erased);
    const bool is_attested_kind = kind == place_kind::former_member
                                  || kind == place_kind::database || kind == place_kind::files
                                  || kind == place_kind::topics;
    if (!is_attested_kind || name.empty()
        || (!is_erased && state != to_string(place_state::excepted)))
      return std::nullopt;
    places.push_back({*kind, std::string(name),
                      is_erased ? place_state::erased : place_state::excepted,
                      std::string(line)});
  }
  return places;
}

// --- the list

void place_list::add(const place& added) {
  auto& listed = places_.try_emplace({added.kind, added.name}, added).first->second;
  if (is_worse(added.state, listed.state)) listed = added;
}

// A signer that is removed before it has attested never will. The other nodes then attest anew
// and name it as a former member, with the copies for which it has answered. It counts as one
// only on the word of f + 1 nodes. Otherwise a faulty node could turn "waiting" into an
// exception, and hide the copies of a node that is only slow.
void place_list::add_order(const tallymesh::erasure& order,
                           std::span<const std::string> signers,
                           const attested_places& attested) {
  const auto is_signer = [&](const std::string& node) {
    return std::ranges::count(signers, node) > 0;
  };
  std::map<std::string, std::map<std::string, place>> removed_signers; // then by who says so
  for (const auto& [node, places] : attested) {
    if (!is_signer(node)) continue;
    for (const auto& each : places)
      if (each.kind == place_kind::former_member && is_signer(each.name))
        removed_signers[each.name].emplace(node, each);
      else
        add(each);
  }
  for (const auto& node : signers) {
    const auto max_faulty = (signers.size() - 1) / 3;
    const auto& witnesses = removed_signers[node];
    if (attested.contains(node))
      add({place_kind::node, node});
    else if (witnesses.size() > max_faulty)
      add({place_kind::former_member, node, place_state::excepted,
           witnesses.begin()->second.why});
    else
      add({place_kind::node, node, place_state::waiting});
  }
  // If a former owner erases its part of a row, that row has an order of its own. It comes
  // before the order for the key, which lists the row as spared. Such a row is no exception.
  if (order.is_earlier_key && order.identity) ordered_rows_.emplace(order.key, *order.identity);
  if (std::ranges::any_of(order.spared, [&](change_place row) {
        return !ordered_rows_.contains({order.key, row});
      }))
    add({place_kind::spared_rows, order.table, place_state::excepted,
         "rows that have left this key for another one keep their history under it"});
  for (const auto& omitted : order.omitted)
    add({place_kind::other_owner, omitted.owner.empty() ? "further owners" : omitted.owner,
         place_state::excepted,
         "the row has or had keys of this owner, who must erase it there"});
}

void place_list::add_awaited(const place& copy) {
  if (copy.state != place_state::erased && outcome() == verdict::waiting) add(copy);
}

verdict place_list::outcome() const {
  auto worst = place_state::erased;
  for (const auto& [key, each] : places_)
    if (is_worse(each.state, worst)) worst = each.state;
  if (worst == place_state::waiting) return verdict::waiting;
  return worst == place_state::excepted ? verdict::complete_except : verdict::complete;
}

std::vector<place> place_list::places() const {
  std::vector<place> all;
  for (const auto& [key, each] : places_)
    all.push_back(each);
  return all;
}

std::string place_list::names(place_state state) const {
  std::string text;
  for (const auto& [key, each] : places_)
    if (each.state == state) text += (text.empty() ? "" : ", ") + title_of(each);
  return text;
}

} // namespace tallymesh::contracts::erasure
