#include "configs/genesis.hpp"

#include "messages/base/limits.hpp"
#include "messages/encoding/encoding_archive.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::configs {

static const std::vector<std::pair<std::string_view, tier>> tiers = {
    {"level1", tier::level1},
    {"level2", tier::level2},
    {"level3", tier::level3},
    {"service", tier::service}};

std::string_view to_string(tier party_tier) {
  return tiers[static_cast<std::size_t>(party_tier)].first;
}

std::optional<tier> tier_from_text(std::string_view text) {
  for (const auto& [name, each] : tiers)
    if (name == text) return each;
  return std::nullopt;
}

std::optional<node_index> genesis::index_of(std::string_view node) const {
  for (std::size_t i = 0; i < nodes.size(); ++i)
    if (nodes[i].name == node) return static_cast<node_index>(i);
  return std::nullopt;
}

const genesis_account* genesis::find_account(std::string_view name,
                                             std::string_view node) const {
  for (const auto& each : accounts)
    if (each.name == name && each.node == node) return &each;
  return nullptr;
}

voter_set genesis::first_voter_set() const {
  voter_set out{epoch, vm, static_cast<std::uint16_t>(nodes.size()), {}};
  for (node_index i = 0; i < nodes.size(); ++i)
    // The address stays empty, which stands for the one in the genesis file. Addresses are not
    // part of `chain`, so that file can have other addresses at another node.
    out.voters.push_back({i, nodes[i].name, {}, nodes[i].link_key, nodes[i].vote_key});
  return out;
}

bool genesis::has_accepted(const recovery_plan& plan) const {
  return std::ranges::count(accepted_plans, plan.block->id) > 0;
}

digest chain_digest(const genesis& mesh) { return hash(digest_kind::genesis, encode(mesh)); }

namespace {

constexpr std::size_t max_accounts = 4096;
constexpr std::size_t max_contracts = 256;

void read_key(section& section, std::string_view name, public_key& out) {
  std::string text;
  section.text(name, text, presence::required, 256);
  if (section.state().failure) return;
  auto key = public_key::from_hex(text);
  if (!key)
    return section.fail(name, "is " + in_quotes(text)
                                  + ", expected a public key of 64 hexadecimal characters");
  out = *key;
}

void read_limits(section section, genesis_limits& out) {
  // An operation must fit into one batch, so `batch_bytes` also limits the size of operations.
  // That is why it cannot be arbitrarily small.
  section.number("batch_bytes", out.batch_bytes, 64 * 1024, limits::max_batch_bytes);
  section.number("block_batches", out.block_batches, 1, limits::max_block_batches);
  section.number("block_payload_bytes", out.block_payload_bytes, 64 * 1024,
                 limits::max_block_payload_bytes);
  if (out.block_payload_bytes < out.batch_bytes)
    section.fail("block_payload_bytes", "is " + std::to_string(out.block_payload_bytes)
                                            + ", expected at least batch_bytes, "
                                            + std::to_string(out.batch_bytes));
}

void read_vm(section section, vm_id& out) {
  std::string prices;
  section.text("version", out.version, presence::required, 64);
  section.text("digest", prices, presence::required, 64);
  if (section.state().failure) return;
  const auto read = from_hex(prices);
  if (!read || read->size() != out.prices.raw.size())
    return section.fail("digest", "is " + in_quotes(prices)
                                      + ", expected a digest of 64 hexadecimal characters");
  std::copy(read->begin(), read->end(), out.prices.raw.begin());
}

/// In the rights of a contract, these words have their own meaning.
bool is_word_of_rights(std::string_view name) {
  return name == "admins" || name == "anyone" || name == "author" || tier_from_text(name);
}

void read_nodes(const section& root, genesis& out) {
  std::set<std::string> names;
  std::set<public_key> keys;
  for (auto& entry : root.tables("node", limits::max_nodes,
                                 {"name", "tier", "address", "link_key", "vote_key"})) {
    genesis_node node;
    entry.name("name", node.name);
    entry.choice("tier", node.tier, presence::required, tiers);
    entry.address("address", node.address, presence::required);
    read_key(entry, "link_key", node.link_key);
    read_key(entry, "vote_key", node.vote_key);
    if (root.state().failure) return;
    // A node may have the name of its own tier, like the node `service` that `tally init`
    // makes. A right for that name goes to the whole tier, and so still includes the node.
    if (is_word_of_rights(node.name) && node.name != to_string(node.tier))
      entry.fail("name",
                 in_quotes(node.name)
                     + " has a meaning in the rights of contracts, expected another name");
    if (!names.insert(node.name).second)
      entry.fail("name", in_quotes(node.name) + " is named twice, expected names that differ");
    for (const auto& [name, key] :
         {std::pair{"link_key", node.link_key}, {"vote_key", node.vote_key}})
      if (!keys.insert(key).second)
        entry.fail(name, "is used twice, expected keys of one node and one purpose each");
    out.nodes.push_back(std::move(node));
  }
  if (root.state().failure) return;
  // A mesh needs four nodes to tolerate one fault. Two or three would be no safer than one.
  if (out.nodes.empty() || out.nodes.size() == 2 || out.nodes.size() == 3)
    root.fail("node", "there are " + std::to_string(out.nodes.size())
                          + " nodes, expected 1 (for development) or 4 to "
                          + std::to_string(limits::max_nodes));
}

void read_parties(const section& root, genesis& out) {
  std::set<std::string> names;
  for (auto& entry : root.tables("party", limits::max_members - limits::max_nodes,
                                 {"name", "tier", "host", "key"})) {
    genesis_party party;
    entry.name("name", party.name);
    entry.choice("tier", party.tier, presence::required, tiers);
    entry.name("host", party.host);
    if (entry.has("key")) read_key(entry, "key", party.key.emplace());
    if (root.state().failure) return;
    if (out.index_of(party.name) || is_word_of_rights(party.name)
        || !names.insert(party.name).second)
      return entry.fail("name",
                        in_quotes(party.name)
                            + " is taken, expected a name that no node, party or tier has");
    if (!out.index_of(party.host))
      return entry.fail("host",
                        "is " + in_quotes(party.host) + ", expected the name of a [[node]]");
    out.parties.push_back(std::move(party));
  }
}

void read_accounts(const section& root, genesis& out) {
  std::set<std::string> names, administered;
  for (auto& account_section :
       root.tables("account", max_accounts, {"name", "node", "role", "key"})) {
    genesis_account account;
    account_section.name("name", account.name);
    account_section.name("node", account.node);
    account_section.choice("role", account.role, presence::optional,
                           {{"user", account_role::user}, {"admin", account_role::admin}});
    if (account_section.has("key")) read_key(account_section, "key", account.key.emplace());
    if (root.state().failure) return;
    if (!out.index_of(account.node))
      return account_section.fail("node", "is " + in_quotes(account.node)
                                              + ", expected the name of a [[node]]");
    if (!names.insert(account.full_name()).second)
      return account_section.fail(
          "name", account.full_name() + " is named twice, expected accounts that differ");
    if (account.role == account_role::admin) administered.insert(account.node);
    out.accounts.push_back(std::move(account));
  }
  for (const auto& each : out.accounts)
    if (!administered.contains(each.node))
      return root.fail("account", "node " + in_quotes(each.node)
                                      + " has accounts, but none with role = \"admin\", who "
                                        "could add others later");
  // `chain` must not depend on the order of the accounts in the file.
  std::sort(out.accounts.begin(), out.accounts.end(), [](const auto& a, const auto& b) {
    return std::tie(a.node, a.name) < std::tie(b.node, b.name);
  });
}

void read_contract(section& section, genesis_contract& out, const file_source& read) {
  std::string expected;
  section.name("name", out.name, /*underscores=*/true);
  section.path("file", out.file, presence::required);
  section.text("digest", expected, presence::required, 64);
  if (section.state().failure) return;
  auto source = read(out.file);
  if (!source) return section.fail("file", source.error().context);
  if (!is_utf8(*source)) return section.fail("file", out.file.string() + ": is not UTF-8 text");
  out.source = std::move(*source);
  out.source_digest = hash(digest_kind::contract, as_bytes(out.source));
  if (out.source_digest.hex() != expected)
    section.fail("digest", "is " + in_quotes(expected) + ", but " + out.file.string()
                               + " has the digest " + out.source_digest.hex()
                               + "; expected the contract that the mesh was made with");
}

void read_contracts(const section& root, genesis& out, const file_source& read) {
  std::set<std::string> names;
  for (auto& each : root.tables("contract", max_contracts, {"name", "file", "digest"})) {
    genesis_contract contract;
    read_contract(each, contract, read);
    if (root.state().failure) return;
    if (!names.insert(contract.name).second)
      return each.fail("name", in_quotes(contract.name)
                                   + " is named twice, expected names that differ");
    out.contracts.push_back(std::move(contract));
  }
  // `chain` must not depend on the order of the contracts in the file.
  std::sort(out.contracts.begin(), out.contracts.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
}

/// Each plan names the recovery before it. If operators have accepted a plan and then another
/// one in its place, the file has both. So a plan replaces the earlier ones that it does not
/// follow. They stay only in `accepted_plans`.
void read_recoveries(const section& root, genesis& out) {
  constexpr std::size_t max_recoveries = 256;
  for (auto& recovery_section : root.tables("recovery", max_recoveries, {"block"})) {
    std::string text;
    // A byte of the block takes two hexadecimal digits.
    recovery_section.text("block", text, presence::required, 2 * limits::max_block_bytes);
    if (root.state().failure) return;
    const auto body = from_hex(text);
    auto plan = recovery_plan::open(body ? *body : bytes());
    if (!plan)
      return recovery_section.fail("block",
                                   "is not what `tally node recover accept` has written");
    auto& chain = out.recoveries;
    while (!chain.empty() && chain.back().block->id != plan->terms.previous)
      chain.pop_back();
    if (chain.empty() && !plan->terms.previous.is_zero())
      return recovery_section.fail("block",
                                   "follows the recovery " + plan->terms.previous.fingerprint()
                                       + ", which is missing; copy genesis.toml from a node");
    out.accepted_plans.push_back(plan->block->id);
    chain.push_back(std::move(*plan));
  }
}

} // namespace

result<genesis> parse_genesis(std::string_view text, const std::filesystem::path& file,
                              const file_source& read) {
  TALLYMESH_TRY(const auto document, parse_toml(text, file.string()));
  reading state{file.string(), {}};
  section root(state, document, "", 1,
               {"mesh", "epoch", "created", "crypto_suite", "limits", "vm", "node", "party",
                "account", "contract", "recovery", "survivors"});
  genesis out;
  root.name("mesh", out.mesh);
  root.number("epoch", out.epoch, 1, INT32_MAX);
  root.text("created", out.created, presence::optional, 64);
  root.text("crypto_suite", out.crypto_suite, presence::optional, 64);
  if (out.crypto_suite != default_crypto_suite)
    root.fail("crypto_suite", "is " + in_quotes(out.crypto_suite) + ", but release "
                                  + this_release().name + " has only "
                                  + in_quotes(default_crypto_suite));
  read_limits(root.table("limits", {"batch_bytes", "block_batches", "block_payload_bytes"}),
              out.limits);
  read_nodes(root, out);
  read_parties(root, out);
  read_accounts(root, out);
  read_contracts(root, out, read);
  read_recoveries(root, out);
  if (root.has("survivors"))
    root.fail("survivors",
              "is no longer supported; remove these lines, and run `tally node recover` "
              "if the mesh has lost its quorum");
  read_vm(root.table("vm", {"version", "digest"}), out.vm);
  if (state.failure) return std::move(*state.failure);
  out.chain = chain_digest(out);
  return out;
}

result<genesis> load_genesis(const std::filesystem::path& file) {
  TALLYMESH_TRY(const auto text, read_file(file));
  return parse_genesis(text, file);
}

result<void> add_recovery(const std::filesystem::path& file, const recovery_plan& plan) {
  TALLYMESH_TRY(auto text, read_file(file));
  TALLYMESH_TRY(const auto before, parse_genesis(text, file));
  if (before.has_accepted(plan)) return {};
  text += "\n# The recovery " + plan.fingerprint() + " after height "
          + std::to_string(plan.base_height()) + ". Never remove it.\n[[recovery]]\nblock = \""
          + to_hex(plan.block->body) + "\"\n";
  if (text.size() > max_config_bytes)
    return make_error(errc::too_large, file.string() + ": would be larger than 1 MiB");
  // Never write a file with which the node could not start, such as one that lacks the recovery
  // before this plan.
  TALLYMESH_CHECK(parse_genesis(text, file));
  return replace_file(file, text);
}

} // namespace tallymesh::configs

namespace tallymesh {
TALLYMESH_ENCODING(configs::genesis);
} // namespace tallymesh
