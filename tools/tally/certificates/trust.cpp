#include "tools/tally/certificates/trust.hpp"

#include "tools/common/membership/directory.hpp"

namespace tallymesh::tally {

namespace {

constexpr const char* trust_kind = "tallymesh trust file";

/// Users compare the fingerprint with other members, so it must be the same at all nodes. Nodes
/// can have different signatures for the same handover, so the fingerprint covers only the
/// block of each handover. That is enough, because this block names the next voters.
std::string fingerprint_of(const trust_anchor& anchor) {
  auto covered = anchor.mesh.first_voter_set().id().hex();
  for (const auto& each : anchor.handovers)
    covered += " handover " + each.proof.blocks[0]->id.hex();
  for (const auto& each : anchor.mesh.recoveries)
    covered += " recovery " + each.block->id.hex();
  return hash(digest_kind::record, {anchor.mesh.chain.raw, as_bytes(covered)}).fingerprint();
}

result<configs::genesis> genesis_in(const json::value& file) {
  configs::genesis mesh;
  TALLYMESH_TRY(mesh.chain, digest_at(file, "chain"));
  const auto encoded = from_hex(text_at(file, "first_voters")).value_or(bytes());
  TALLYMESH_TRY(const auto first, decode<voter_set>(encoded));
  if (first.voters.empty() || first.voters.size() > limits::max_members)
    return make_error(errc::malformed, "an impossible number of voters");
  mesh.epoch = first.epoch;
  mesh.vm = first.vm;
  for (const auto& each : first.voters)
    mesh.nodes.push_back({each.name, {}, {}, each.link_key, each.vote_key});
  for (const auto& each : list_at(file, "recoveries")) {
    TALLYMESH_TRY(auto plan,
                  recovery_plan::open(from_hex(text_at(each, "block")).value_or(bytes())));
    mesh.recoveries.push_back(std::move(plan));
  }
  return mesh;
}

result<trust_anchor> anchor_in(std::string_view text) {
  TALLYMESH_TRY(const auto file, parse_json(text));
  if (text_at(file, "kind") != trust_kind)
    return make_error(errc::malformed, "it is of another kind");
  TALLYMESH_TRY(auto mesh, genesis_in(file));
  const auto lines = text_at(file, "handovers");
  // We write the file again from the parts that we have read. Any other member would look as if
  // the fingerprint confirmed it.
  if (*parse_json(write_trust_file(mesh, lines)) != file)
    return make_error(errc::malformed, "it has parts that its fingerprint does not cover");
  TALLYMESH_TRY(auto handovers,
                read_handovers(lines, mesh.first_voter_set(), mesh.chain, mesh.recoveries));
  return trust_anchor{std::move(mesh), std::move(handovers)};
}

/// `genesis`: the file or a mesh directory. `epochs`: a file; if empty, the newest one in the
/// directory of genesis, if any.
result<trust_anchor> load_anchor(const std::filesystem::path& genesis, std::string epochs) {
  std::error_code unknown;
  const auto file = is_directory(genesis, unknown) ? genesis / "genesis.toml" : genesis;
  TALLYMESH_TRY(auto mesh, configs::load_genesis(file));
  if (epochs.empty())
    epochs = membership::newest_epochs_file(file.has_parent_path() ? file.parent_path() : ".");
  else if (!std::filesystem::exists(epochs, unknown))
    return make_error(errc::not_found, "--epochs: there is no file " + epochs);
  TALLYMESH_TRY(auto handovers, configs::load_epochs(epochs, mesh));
  return trust_anchor{std::move(mesh), std::move(handovers), std::move(epochs)};
}

result<trust_anchor> load_trust_file(const std::string& file) {
  TALLYMESH_TRY(const auto text, read_certificate(file));
  return read_trust_file(text, file);
}

} // namespace

std::string write_trust_file(const configs::genesis& mesh, std::string_view handovers) {
  json::array recoveries;
  for (const auto& each : mesh.recoveries)
    recoveries.push_back(json::object{{"block", to_hex(each.block->body)}});
  const json::value file{{"kind", trust_kind},
                         {"chain", mesh.chain.hex()},
                         {"first_voters", to_hex(encode(mesh.first_voter_set()))},
                         {"handovers", std::string(handovers)},
                         {"recoveries", std::move(recoveries)}};
  return json::serialize(file) + "\n";
}

result<trust_anchor> read_trust_file(std::string_view text, const std::string& name) {
  auto anchor = anchor_in(text);
  if (!anchor)
    return make_error(errc::malformed, name + " is not a valid trust file ("
                                           + anchor.error().context
                                           + "); `tally proof trust` makes one");
  anchor->epochs_file = name;
  anchor->fingerprint = fingerprint_of(*anchor);
  return anchor;
}

void trust_options::declare(command& to) {
  to.option("--trust", trust_file,
            "Accept only the voters in this file from `tally proof trust`");
  to.option("--genesis", genesis, "Without --trust: genesis file; default: that of --mesh");
  to.option("--epochs", epochs,
            "Without --trust: a member's file `epochs`; default: the newest beside genesis");
  if (!allows_few_voters)
    to.flag("--allow-few-voters", allows_few_voters,
            "Accept an epoch with fewer than four voters, although they can forge anything");
}

bool trust_options::is_given() const {
  return allows_few_voters || !trust_file.empty() || !genesis.empty() || !epochs.empty();
}

result<trust_anchor> trust_options::load(const std::string& mesh) const {
  if (!trust_file.empty() && !(genesis.empty() && epochs.empty()))
    return make_error(errc::bad_config,
                      "--trust replaces --genesis and --epochs; leave them out");
  auto anchor = trust_file.empty() ? load_anchor(genesis.empty() ? mesh : genesis, epochs)
                                   : load_trust_file(trust_file);
  if (anchor) anchor->allows_few_voters = allows_few_voters;
  return anchor;
}

} // namespace tallymesh::tally
