#include "tools/common/membership/invitation.hpp"

#include "tools/common/processes.hpp"

namespace tallymesh::tally::membership {

// The signature and the fingerprint cover these fields in this order. The console builds the
// same text (`fingerprintOf` in membership.js), so change both together.
static json::object fields_of(const invitation& invited) {
  json::object fields{{"chain", invited.chain},     {"purpose", invited.purpose},
                      {"node", invited.node},       {"tier", invited.tier},
                      {"address", invited.address}, {"link_key", invited.link_key.hex()}};
  if (invited.purpose != "founder") return fields;
  fields["vote_key"] = invited.vote_key.hex();
  return fields;
}

static std::string signed_text(const invitation& invited) {
  return "tallymesh invitation 1\n" + json::serialize(fields_of(invited));
}

result<void> invitation::check() const {
  const auto wrong = [](const std::string& label, const std::string& actual,
                        const char* expected) {
    return make_error(errc::malformed, "the " + label + " is " + configs::in_quotes(actual)
                                           + ", expected " + expected);
  };
  if (!is_name(node)) return wrong("name", node, "a-z, 0-9 and -, starting with a letter");
  if (purpose != "voter" && purpose != "observer" && purpose != "rekey" && purpose != "founder")
    return wrong("purpose", purpose, "voter, observer, rekey or founder");
  if (!configs::tier_from_text(tier))
    return wrong("tier", tier, "level1, level2, level3 or service");
  // A node that gets a new key keeps its address unless it names another.
  if (purpose == "rekey" && address.empty()) return {};
  if (const auto at = configs::endpoint::from_text(address);
      !at || at->host == "0.0.0.0" || at->host == "::")
    return wrong("address", address, "HOST:PORT where the other nodes reach this one");
  return {};
}

std::string invitation::fingerprint() const { return fingerprint_of(signed_text(*this)); }

/// Uses SHA-256, because the console computes it, too.
std::string fingerprint_of(std::string_view text) {
  return plain_sha256(as_bytes(text)).fingerprint();
}

result<invitation> parse_invitation(std::string_view text, const fs::path& file) {
  const auto parsed = parse_json(text);
  const auto field = [&](const char* name) { return parsed ? text_at(*parsed, name) : ""; };
  const auto key = public_key::from_hex(field("link_key"));
  const auto raw = from_hex(field("signature"));
  signature signature;
  if (!key || !raw || raw->size() != signature.raw.size())
    return make_error(errc::malformed,
                      file.string() + " is not an invitation from `tally node prepare`");
  std::ranges::copy(*raw, signature.raw.begin());
  invitation invitation{field("chain"), field("purpose"), field("node"),
                        field("tier"),  field("address"), *key};
  if (const auto vote = public_key::from_hex(field("vote_key"))) invitation.vote_key = *vote;
  if (const auto valid = invitation.check(); !valid)
    return make_error(errc::malformed, file.string() + ": " + valid.error().context);
  if (invitation.purpose == "founder" && invitation.vote_key == public_key{})
    return make_error(errc::malformed, file.string() + " lacks a valid vote key");
  if (!verify(*key, as_bytes(signed_text(invitation)), signature))
    return make_error(errc::bad_signature,
                      file.string() + " was changed after it was signed; ask for it again");
  return invitation;
}

result<invitation> read_invitation(const fs::path& file) {
  TALLYMESH_TRY(const auto text, configs::read_bounded(file, max_invitation_bytes));
  return parse_invitation(text, file);
}

fs::path invitation_file(const fs::path& mesh, const std::string& node) {
  return mesh / node / (node + ".invitation");
}

bool is_prepared(const fs::path& node_directory) { return exists(node_directory / next_key); }

static result<signing_key> load_or_generate(const fs::path& file) {
  if (!exists(file)) TALLYMESH_CHECK(signing_key::generate().save(file));
  return signing_key::load(file);
}

bool operator_may_act(const fs::path& mesh, const public_key& key) {
  const auto names = nodes_here(mesh);
  if (!names) return false;
  const auto config = configs::load_node(mesh / names->front() / "node.toml");
  return config && std::ranges::any_of(config->operators, [&](const auto& listed_operator) {
           return listed_operator.key == key
                  && listed_operator.role == introspection::role::control;
         });
}

static result<void> create_node(const fs::path& mesh, const invitation& invitation) {
  const auto directory = mesh / invitation.node;
  const auto address = configs::endpoint::from_text(invitation.address);
  if (!address) return make_error(errc::bad_config, "a new host needs --address HOST:PORT");
  if (exists(directory) && !fs::is_empty(directory))
    return make_error(errc::conflict,
                      directory.string() + " is not empty; choose another name or remove it");
  TALLYMESH_TRY(const auto key, load_or_generate(mesh / "operator.key"));
  // The gateway needs one port. We find two, because one can be the link port.
  TALLYMESH_TRY(auto ports, find_free_ports(2));
  std::erase(ports, address->port);
  TALLYMESH_CHECK(make_directory(directory, fs::perms::owner_all));
  TALLYMESH_CHECK(make_token(directory));
  return write_file(directory / next_config,
                    node_toml(invitation.node, ports[0])
                        + operator_toml("operator", key.public_part(),
                                        operator_may_act(mesh, key.public_part())),
                    0644);
}

/// Returns the id of the chain, if this node may ask to join it.
static result<std::string> chain_to_join(const fs::path& mesh, const invitation& request) {
  const auto genesis = configs::load_genesis(mesh / "genesis.toml");
  if (!genesis)
    return make_error(
        genesis.error().code,
        genesis.error().context
            + "; copy genesis.toml and the directory `contracts` from any node into "
            + mesh.string() + ", or add --founder if the mesh does not exist yet");
  if (request.purpose != "rekey"
      && (exists(mesh / request.node / "node.toml") || genesis->index_of(request.node)))
    return make_error(
        errc::conflict,
        "the name " + request.node
            + " is taken; choose another one, or use --rekey to replace the key of this node");
  return genesis->chain.hex();
}

result<invitation> prepare(const fs::path& mesh, invitation request) {
  TALLYMESH_CHECK(request.check());
  const bool is_founder = request.purpose == "founder";
  if (!is_founder) {
    TALLYMESH_TRY(request.chain, chain_to_join(mesh, request));
  } else if (exists(mesh / "genesis.toml")) {
    return make_error(errc::conflict,
                      mesh.string()
                          + " already contains a mesh; leave out --founder to join it, "
                            "or choose another directory with --mesh");
  } else if (!exists(mesh)) {
    TALLYMESH_CHECK(make_directory(mesh, fs::perms(0755)));
  }
  const auto directory = mesh / request.node;
  if (!exists(directory / "node.toml") && !exists(directory / next_config))
    TALLYMESH_CHECK(create_node(mesh, request));
  // A founder's vote key goes into genesis, so it is needed now. Any other node creates its
  // vote key when it runs, and offers it to the voters (S21.1).
  if (is_founder) {
    TALLYMESH_TRY(const auto vote_key, load_or_generate(directory / "vote.key"));
    request.vote_key = vote_key.public_part();
  }
  TALLYMESH_TRY(const auto key, load_or_generate(directory / next_key));
  request.link_key = key.public_part();
  auto fields = fields_of(request);
  fields["signature"] = to_hex(key.sign(as_bytes(signed_text(request))).raw);
  TALLYMESH_CHECK(configs::replace_file(invitation_file(mesh, request.node),
                                        json::serialize(fields) + "\n"));
  return request;
}

json::value welcome_for(const invitation& invited, std::int64_t number,
                        const std::string& epochs) {
  return {{"node", invited.node},
          {"fingerprint", invited.fingerprint()},
          {"number", number},
          {"epochs", epochs}};
}

result<void> join(const fs::path& mesh, const json::value& welcome,
                  const std::optional<std::string>& confirmed_voter_set) {
  const auto name = text_at(welcome, "node"), epochs = text_at(welcome, "epochs");
  if (!is_name(name) || !member(welcome, "number"))
    return make_error(errc::malformed,
                      "expected a welcome file from `tally node add` or `tally node rekey`");
  const auto directory = mesh / name, file = directory / "node.toml";
  if (!is_prepared(directory))
    return make_error(errc::conflict,
                      directory.string()
                          + " has joined already, or was not prepared here; check --mesh");
  TALLYMESH_TRY(const auto sent, read_invitation(invitation_file(mesh, name)));
  if (sent.fingerprint() != text_at(welcome, "fingerprint"))
    return make_error(errc::conflict, "the voters have accepted another invitation than "
                                          + sent.fingerprint() + "; tell their administrators");
  const bool is_new = !exists(file);
  const auto source = is_new ? directory / next_config : file;
  TALLYMESH_TRY(auto text, configs::read_bounded(source));
  const auto before = configs::parse_node(text, file);
  // A node that systemd has started has no pid file, so we also try the port of its gateway.
  if (node_process::find(directory)
      || (!is_new && before && is_listening(before->gateway.listen.port)))
    return make_error(errc::conflict,
                      name
                          + " is running; stop it first with `tally down` or `systemctl stop`");
  // The old config can be parsed only if the node has a number already, from genesis or from an
  // earlier `join`. It then keeps that number, whatever the welcome file says.
  text = with_setting(text, "", "number",
                      std::to_string(before ? before->self : number_at(welcome, "number", -1)));
  if (is_new && text.find("[link]") == text.npos)
    text = with_setting(text, "link", "listen", toml_quoted(sent.address));
  TALLYMESH_TRY(const auto config, configs::parse_node(text, file));
  const auto first = config.mesh.first_voter_set();
  const auto proven = read_handovers(epochs, first, config.mesh.chain, config.mesh.recoveries);
  if (!proven)
    return make_error(proven.error().code,
                      "the epochs in the welcome file do not follow from genesis: "
                          + proven.error().context);
  const auto& newest = proven->empty() ? first : proven->back().next;
  if (confirmed_voter_set && *confirmed_voter_set != newest.id().fingerprint())
    return make_error(errc::conflict,
                      "it leads to another voter set than --voter-set, in epoch "
                          + std::to_string(newest.epoch)
                          + ". If `tally node list` shows a later epoch, ask "
                            "for a new file; otherwise it may be forged");
  TALLYMESH_TRY(const auto key, configs::read_bounded(directory / next_key));

  // All checks have passed, and the changes begin. Each can be repeated after an interruption.
  // `next_key` is removed last, because the node counts as prepared while it exists.
  if (sent.purpose == "rekey")
    TALLYMESH_CHECK(reject_old_votes(config.starts_file(), "rekeyed"));
  // This file can only have a vote key of genesis, which a node with a new link key must not
  // use. The node creates a new one when it runs.
  fs::remove(config.vote_key_file);
  // The file grows with each epoch, and a node that gets a new key may know later ones than the
  // welcome.
  if (!exists(config.epochs_file()) || file_size(config.epochs_file()) < epochs.size())
    TALLYMESH_CHECK(configs::replace_file(config.epochs_file(), epochs));
  if (const auto old = configs::read_bounded(config.link_key_file); old && *old != key)
    TALLYMESH_CHECK(configs::replace_file(config.link_key_file.string() + ".old", *old));
  TALLYMESH_CHECK(configs::replace_file(config.link_key_file, key));
  TALLYMESH_CHECK(configs::replace_file(source, text));
  fs::rename(source, file);
  if (const auto address = configs::endpoint::from_text(sent.address))
    TALLYMESH_CHECK(listen_at(directory, *address));
  fs::remove(directory / next_key);
  return {};
}

} // namespace tallymesh::tally::membership
