#include "tools/tally/certificates/parts.hpp"

#include "contracts/execution/members.hpp"
#include "tools/common/operations.hpp"

#include <algorithm>
#include <fstream>
#include <sstream>

namespace tallymesh::tally {

static constexpr std::size_t max_certificate_bytes = 64 * 1024 * 1024;

error malformed_certificate(const std::string& problem) {
  return make_error(errc::malformed, "invalid certificate: " + problem);
}

error wrong_answer(const std::string& difference) {
  return make_error(errc::conflict, "the node has answered another question: " + difference
                                        + ". Ask another node, and tell the operators");
}

result<void> check_heading(const json::value& file, std::string_view kind,
                           const configs::genesis& mesh) {
  if (text_at(file, "kind") != kind)
    return malformed_certificate("its \"kind\" is not \"" + std::string(kind) + "\"");
  if (text_at(file, "chain") != mesh.chain.hex())
    return make_error(errc::conflict, "the certificate belongs to another mesh: its chain is "
                                          + text_at(file, "chain").substr(0, 16)
                                          + "…, but genesis has "
                                          + mesh.chain.hex().substr(0, 16) + "…");
  return {};
}

result<bytes> raw_at(const json::value& object, std::string_view field, std::size_t size) {
  auto raw = from_hex(text_at(object, field));
  if (!raw || raw->size() != size)
    return malformed_certificate("expected " + std::to_string(size)
                                 + " bytes in hexadecimal as \"" + std::string(field) + "\"");
  return std::move(*raw);
}

result<digest> digest_at(const json::value& object, std::string_view field) {
  digest out;
  TALLYMESH_TRY(const auto raw, raw_at(object, field, out.raw.size()));
  std::copy(raw.begin(), raw.end(), out.raw.begin());
  return out;
}

// --- trust

static constexpr std::size_t min_trusted_voters = 4;
static constexpr const char* trust_file_advice =
    "Get a current trust file from a member (`tally proof trust`), compare its fingerprint "
    "with "
    "other members, and pass it with --trust";

result<void> check_voter_count(const voter_set& signers, const trust_anchor& anchor,
                               const std::string& noun, std::vector<std::string>& trusted) {
  if (signers.voters.size() >= min_trusted_voters) return {};
  std::vector<std::string> names;
  for (const auto& each : signers.voters)
    names.push_back(each.name);
  const auto epoch = "epoch " + std::to_string(signers.epoch);
  if (!anchor.allows_few_voters)
    return make_error(errc::forbidden,
                      "cannot verify the " + noun + ": it rests on " + epoch
                          + ", which has fewer than four voters, so " + joined(names)
                          + " could have forged it. If the mesh has grown since, ask for a new "
                          + noun
                          + " and a trust file (`tally proof trust`). If you trust these "
                            "nodes, add --allow-few-voters");
  trusted.push_back("each of " + joined(names) + ", because " + epoch
                    + " has too few voters to tolerate a faulty one");
  return {};
}

/// The first phrases of proof_basis::trusted.
static std::vector<std::string> sources_of(const trust_anchor& anchor) {
  const auto epoch =
      anchor.handovers.empty() ? anchor.mesh.epoch : anchor.handovers.back().next.epoch;
  const auto source = anchor.epochs_file + " up to epoch " + std::to_string(epoch);
  if (!anchor.fingerprint.empty())
    return {source + ", with the fingerprint " + anchor.fingerprint};
  std::vector<std::string> sources{anchor.handovers.empty() ? "genesis"
                                                            : "genesis, and " + source};
  for (const auto& each : anchor.mesh.recoveries)
    sources.push_back("the recovery " + each.fingerprint() + " in genesis");
  return sources;
}

result<std::vector<std::string>> confirm_handovers(const std::vector<handover>& claimed,
                                                   const trust_anchor& anchor,
                                                   const std::string& noun) {
  const auto& known_handovers = anchor.handovers;
  auto trusted = sources_of(anchor);
  for (std::size_t i = 0; i < claimed.size(); ++i) {
    const auto epoch = std::to_string(claimed[i].next.epoch);
    // Both lists begin at genesis, so they have the same handover at the same index. Nodes can
    // have different signatures for one handover, so we compare only the block that has ended
    // the epoch. That is the first block of the proof.
    if (i < known_handovers.size()) {
      if (claimed[i].proof.blocks[0]->id == known_handovers[i].proof.blocks[0]->id) continue;
      return make_error(errc::conflict, "invalid " + noun + ": its handover to epoch " + epoch
                                            + " contradicts " + anchor.epochs_file
                                            + "; old keys have signed another history");
    }
    // A recovery has no signatures that we would have to trust. The handovers were verified
    // before, and that accepts only the recoveries that the anchor has.
    if (claimed[i].proof.blocks[0]->content.is_recovery()) continue;
    if (!anchor.fingerprint.empty())
      return make_error(errc::forbidden, "cannot verify the " + noun + ": " + anchor.epochs_file
                                             + " does not have the voters of epoch " + epoch
                                             + ". " + trust_file_advice);
    const auto before = i == 0 ? anchor.mesh.first_voter_set() : claimed[i - 1].next;
    std::vector<std::string> signers;
    for (const auto number : claimed[i].proof.finalization.signers())
      signers.push_back(before.find(number)->name);
    // The anchor ends before this handover, so we have only its signatures. If the mesh had a
    // single voter, that voter could hand over to four nodes that it has invented. Its
    // forgeries would then look as if a quorum of independent nodes had signed them.
    if (signers.size() == 1 && claimed[i].next.voters.size() > 1)
      return make_error(errc::forbidden, "cannot verify the " + noun + ": " + signers[0]
                                             + " alone has appointed the voters of epoch "
                                             + epoch + ", and could have invented them. "
                                             + trust_file_advice);
    TALLYMESH_CHECK(check_voter_count(before, anchor, noun, trusted));
    trusted.push_back("that the vote keys of " + joined(signers)
                      + " have signed the true voters of epoch " + epoch
                      + " (--trust checks this)");
  }
  return trusted;
}

bool proof_basis::is_proven(const std::string& node) const {
  return std::ranges::count(proven, node) > 0;
}

bool proof_basis::counts(const std::string& node) const {
  return is_proven(node) || std::ranges::count(vouched, node) > 0;
}

void proof_basis::add_to(json::object& output) const {
  output["epoch"] = epoch;
  output["voters"] = voters;
  output["proven"] = json::array(proven.begin(), proven.end());
  output["vouched"] = json::array(vouched.begin(), vouched.end());
  output["trusted"] = json::array(trusted.begin(), trusted.end());
}

void proof_basis::add_to(std::vector<std::vector<cell>>& lines) const {
  lines.push_back({"proven", "signatures of " + joined(proven) + ", as voters of epoch "
                                 + std::to_string(epoch)});
  for (const auto& each : trusted)
    lines.push_back({"trusted", each});
}

// --- signers

result<signer_list::signer> signer_list::signer_at(const json::value& object) const {
  const auto name = text_at(object, "node");
  const auto at = std::ranges::find(nodes, name, &entry::name);
  if (at == nodes.end())
    return make_error(errc::conflict, "the certificate names node " + name.substr(0, 64)
                                          + ", which was not asked to sign it");
  signer out{static_cast<std::size_t>(at - nodes.begin()), {}};
  TALLYMESH_TRY(const auto raw, raw_at(object, "signature", out.signed_by.raw.size()));
  std::copy(raw.begin(), raw.end(), out.signed_by.raw.begin());
  return out;
}

result<void> signer_list::check(signer& signatory, const verifier& matches) const {
  const auto& node = nodes[signatory.index];
  const auto is_by = [&](const public_key& key) {
    credentials keys;
    keys.domain = domain;
    keys.verify = [&](node_index, bytes_view message, const signature& signature) {
      return tallymesh::verify(key, message, signature);
    };
    return matches(node.number, signatory.signed_by, keys);
  };
  // An observer has no proven key. Its signature is valid if it matches the key in the list,
  // and `basis` decides whether that key counts.
  signatory.is_proven = std::ranges::any_of(node.proven, is_by);
  if (signatory.is_proven || is_by(node.key)) return {};
  return make_error(errc::bad_signature,
                    "invalid certificate: the signature of " + node.name + " does not match");
}

result<proof_basis> signer_list::basis(const std::vector<signer>& checked, block_height height,
                                       std::int64_t time_ms) const {
  const auto name = "epoch " + std::to_string(epoch);
  // If a recovery has ended the epoch, `last_block` is the recovery's own block. It has
  // replaced the block that the old voters had at this height, so this height is void, too.
  if (last_block && last_block->content.is_recovery() && height >= last_block->content.height)
    return make_error(errc::conflict, "void certificate: the recovery "
                                          + last_block->id.fingerprint()
                                          + " has given up its height");
  if (last_block
      && (height > last_block->content.height || time_ms > last_block->content.time_ms))
    return make_error(errc::conflict, "invalid certificate: the voters of " + name
                                          + " have signed it, but this epoch had ended before");
  // The quorum is n - f.
  proof_basis out{epoch, voters, voters - (voters - 1) / 3, {}, {}, trusted};
  for (const auto& each : checked) {
    auto& names = each.is_proven ? out.proven : out.vouched;
    names.push_back(nodes[each.index].name);
  }
  if (out.proven.empty())
    return make_error(errc::not_found, "the certificate has no valid signature of a voter yet");
  // No voter set has the keys of observers, so only the list of signers names them. A few
  // faulty voters could sign a list with false keys. So a key that only the list names counts
  // only if a quorum has signed the list.
  if (out.proven.size() < out.quorum) out.vouched.clear();
  out.trusted.push_back(last_block
                            ? "that their link keys were not misused after " + name + " ended"
                            : "that " + name + " had not ended, and no link key was stolen");
  if (!out.vouched.empty())
    out.trusted.push_back("these voters, for the keys of " + joined(out.vouched));
  return out;
}

/// Reads lines of number, name and link key, and finds the keys that the voter sets prove. A
/// voter can be rekeyed between the order and its signature, so its keys in later voter sets
/// count, too. `voter_sets`: from the epoch of the list on.
static result<signer_list> parse_signers(const std::string& text,
                                         std::span<const voter_set> voter_sets) {
  signer_list out;
  out.epoch = voter_sets[0].epoch;
  std::istringstream lines(text);
  std::string name, hex;
  for (node_index number = 0; lines >> number >> name >> hex;) {
    const auto key = public_key::from_hex(hex);
    if (!key || number >= limits::max_members
        || (!out.nodes.empty() && number <= out.nodes.back().number))
      return malformed_certificate("expected signers with ascending numbers and their keys");
    out.nodes.push_back({number, name, *key});
    // The list also names the observers. Their `proven` stays empty, and they are not counted
    // as voters.
    const auto* voter = voter_sets[0].find(number);
    if (voter == nullptr || voter->name != name) continue;
    auto& node = out.nodes.back();
    ++out.voters;
    if (voter->link_key == node.key) node.proven.insert(node.key);
    for (const auto& later : voter_sets.subspan(1))
      if (const auto* same = later.find(number)) node.proven.insert(same->link_key);
  }
  if (out.voters != voter_sets[0].voters.size())
    return malformed_certificate("its signers lack a voter of epoch "
                                 + std::to_string(out.epoch));
  return out;
}

result<signer_lists> read_signers(const json::value& members, const trust_anchor& anchor) {
  const auto& mesh = anchor.mesh;
  std::vector<voter_set> voter_sets{mesh.first_voter_set()};
  const auto handovers =
      read_handovers(text_at(members, "handovers"), voter_sets[0], mesh.chain, mesh.recoveries);
  if (!handovers)
    return make_error(handovers.error().code,
                      "invalid certificate: handovers, " + handovers.error().context);
  TALLYMESH_TRY(const auto trusted, confirm_handovers(*handovers, anchor, "certificate"));
  // A forger would leave out the handover that ends its epoch. So we take the ends of epochs
  // from the longer history; `confirm_handovers` has shown that the two agree.
  const auto& ended =
      handovers->size() > anchor.handovers.size() ? *handovers : anchor.handovers;
  for (const auto& each : *handovers)
    voter_sets.push_back(each.next);
  signer_lists out;
  for (const auto& each : list_at(members, "signers")) {
    const auto epoch = number_at(each, "epoch");
    if (epoch < mesh.epoch || epoch > voter_sets.back().epoch)
      return malformed_certificate("it does not prove the voters of epoch "
                                   + std::to_string(epoch));
    const auto text = text_at(each, "nodes");
    const auto index = static_cast<std::size_t>(epoch - mesh.epoch);
    TALLYMESH_TRY(auto list, parse_signers(text, std::span(voter_sets).subspan(index)));
    if (index < ended.size()) list.last_block = ended[index].proof.blocks[0];
    // A recovery in the anchor has ended this epoch, even if neither list of handovers has it
    // yet.
    if (const auto* plan = find_plan(mesh.recoveries, list.epoch))
      list.last_block = plan->block;
    list.trusted = trusted;
    TALLYMESH_CHECK(check_voter_count(voter_sets[index], anchor, "certificate", list.trusted));
    const auto id = contracts::signers_digest(epoch, text);
    list.domain = contracts::certificate_domain(mesh.chain, id);
    out.emplace(id.hex(), std::move(list));
  }
  return out;
}

result<void> append_handovers(client::connection& client, std::int64_t& epoch,
                              std::string& lines) {
  for (;;) {
    TALLYMESH_TRY(const auto page, client.epochs(epoch));
    if (page.epochs.empty()) return {};
    for (const auto& each : page.epochs) {
      lines += each.handover + "\n";
      ++epoch;
    }
    if (lines.size() > max_certificate_bytes)
      return make_error(errc::too_large, "the handovers are larger than 64 MiB");
  }
}

result<json::value> fetch_signers(client::connection& client,
                                  const std::vector<json::value>& orders,
                                  const configs::genesis& mesh) {
  json::array lists;
  std::set<std::string> seen;
  std::int64_t needed = 0, epoch = mesh.epoch;
  for (const auto& each : orders) {
    const auto id = text_at(each, "signers");
    if (!seen.insert(id).second) continue;
    TALLYMESH_TRY(const auto row, find_fields(client, contracts::signers_table, {id}));
    if (!row)
      return make_error(errc::malformed, "the node has no list of signers for this order");
    needed = std::max(needed, number_at(*row, "epoch"));
    lists.push_back({{"epoch", number_at(*row, "epoch")}, {"nodes", text_at(*row, "nodes")}});
  }
  std::string lines;
  result<void> fetched;
  // An order can be in one of the last blocks of an epoch, after the next voter set was sealed.
  // Its list of signers is then that of the next epoch, whose handover does not exist yet. So
  // we wait for it.
  poll_until(std::chrono::seconds(10), std::chrono::milliseconds(100), [&] {
    fetched = append_handovers(client, epoch, lines);
    return !fetched || epoch >= needed;
  });
  if (!fetched) return fetched.error();
  return json::value{{"handovers", lines}, {"signers", std::move(lists)}};
}

// --- files

result<std::string> read_certificate(const std::string& file) {
  std::error_code failed;
  const auto size = std::filesystem::file_size(file, failed);
  if (failed) return make_error(errc::not_found, file + ": " + failed.message());
  if (size > max_certificate_bytes)
    return make_error(errc::too_large, file + " is larger than 64 MiB");
  std::ifstream in(file, std::ios::binary);
  return std::string(std::istreambuf_iterator<char>(in), {});
}

result<void> write_certificate(const std::string& file, const std::string& text) {
  std::ofstream out(file, std::ios::binary);
  out << text;
  if (!out.flush()) return make_error(errc::storage, "cannot write " + file);
  return {};
}

} // namespace tallymesh::tally
