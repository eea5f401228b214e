// `tally node`: adds, removes, rekeys and moves the nodes of a running mesh (OPERATIONS.md).
#include "configs/mapping/field_rule.hpp"
#include "messages/base/file_descriptor.hpp"
#include "tools/admin/founding.hpp"
#include "tools/admin/groups.hpp"
#include "tools/admin/membership/change.hpp"
#include "tools/admin/tls.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/encrypted_fields.hpp"
#include "tools/common/membership/invitation.hpp"
#include "tools/common/operations.hpp"
#include "tools/common/processes.hpp"

#include <csignal>
#include <iostream>
#include <netdb.h>
#include <spdlog/fmt/fmt.h>
#include <sys/socket.h>
#include <unistd.h>

namespace tallymesh::tally::membership {

using namespace std::chrono_literals;

namespace {

const std::string default_tier = "level3";

std::string tier_or(const change_options& options, const std::string& otherwise) {
  return options.tier.empty() ? otherwise : options.tier;
}

/// Whether `test` succeeds for one of the host's addresses. It gets a new socket for each.
bool any_address(const configs::endpoint& at,
                 bool (*test)(int socket, const addrinfo& address)) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_socktype = SOCK_STREAM;
  if (::getaddrinfo(at.host.c_str(), std::to_string(at.port).c_str(), &hints, &found) != 0)
    return false;
  bool has_passed = false;
  for (const auto* each = found; each != nullptr && !has_passed; each = each->ai_next) {
    const file_descriptor probe(::socket(each->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    has_passed = probe && test(probe.get(), *each);
  }
  ::freeaddrinfo(found);
  return has_passed;
}

/// Waits up to 3 s for each address of the host.
bool accepts_connections(const configs::endpoint& at) {
  return any_address(at, [](int probe, const addrinfo& address) {
    const timeval limit{3, 0};
    ::setsockopt(probe, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    return ::connect(probe, address.ai_addr, address.ai_addrlen) == 0;
  });
}

/// Whether the address belongs to this host, and nothing answers there.
bool is_unused_local_address(const configs::endpoint& at) {
  const auto can_bind = [](int probe, const addrinfo& address) {
    const int yes = 1; // as the node does, so that a closed connection is no obstacle
    ::setsockopt(probe, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    return ::bind(probe, address.ai_addr, address.ai_addrlen) == 0;
  };
  return any_address(at, can_bind) && !accepts_connections(at);
}

/// Peers know a node by its link key, but clients by the names in its certificate. So after a
/// move the mesh works, while clients can be locked out. Clients may also use another name than
/// peers do, so we only warn. Empty if the certificate fits, or cannot be read here.
std::string certificate_warning(const fs::path& node_directory, const std::string& new_host) {
  const auto config = configs::load_node(node_directory / "node.toml");
  if (!config || !config->gateway.uses_tls()) return "";
  const auto fits = certificate_names(config->gateway.tls_certificate, new_host);
  if (!fits || *fits) return "";
  return fmt::format("the certificate {} does not name {}, so clients that connect there will "
                     "refuse it; see \"Add, remove or move a node\" in OPERATIONS.md",
                     config->gateway.tls_certificate.string(), new_host);
}

/// The commands that vote on a node. Each shows its plan, votes unless the mesh has decided
/// already, and waits until the change is in force.
///
/// `add` and `rekey` work in two ways. With --invitation, the node is on another host: its
/// operator has made the keys, and gets a welcome file. Without it, the node is in this mesh
/// directory, and the command also prepares, joins and starts it.
class node_command : public node_change {
public:
  node_command(const change_options& options, const invocation& args)
      : node_change(options, args), options_(options), name_(options.name),
        mesh_(options.where.mesh), directory_(mesh_ / name_) {}

  result<bool> add() {
    TALLYMESH_TRY(const auto all, client().parties());
    const auto party = std::ranges::find(all.parties, name_, &api::party_summary::party);
    const bool is_known = party != all.parties.end();
    const auto host = is_known ? party->host.value_or("") : "";
    TALLYMESH_TRY(auto invitation,
                  invitation_for(options_.observer ? "observer" : "voter",
                                 tier_or(options_, host.empty() ? default_tier : party->tier)));
    // A name is free for a new node if no party has it, or if it is that of a hosted party
    // which has no node now. Otherwise the plan is refused, unless the mesh has the key of our
    // invitation, which means that the command is being repeated.
    const bool is_new = !is_known || (!host.empty() && (role().empty() || role() == "retired"));
    const bool votes = invitation.purpose == "voter";
    const auto make_plan = [&] {
      std::int64_t new_voters = votes && !is_voter(subject());
      std::vector<std::string> stopped;
      // Candidates that have offered a key join in the same epoch, also if they have stopped
      // since.
      for (const auto& each : now().nodes())
        if (const auto other = each.node; votes && other != name_ && each.role == "candidate"
                                          && may_have_field(other, "offered")) {
          ++new_voters;
          if (!each.up) stopped.push_back(other);
        }
      plan out{fmt::format("add the {} {} ({}) at {}", invitation.purpose, name_,
                           invitation.tier, invitation.address),
               now().voters() + new_voters, now().alive() + new_voters - std::ssize(stopped)};
      if (!host.empty())
        out.warning = host + " hosts " + name_
                      + " until this node works. Then its accounts need new tokens, logins and "
                        "webhooks there";
      if (!host.empty() && invitation.tier != party->tier)
        out.refusal = name_ + " keeps its tier; use --tier " + party->tier;
      if (!stopped.empty())
        out.refusal =
            "these stopped candidates would become voters, too; start or remove them first: "
            + joined(stopped);
      // If the mesh has our key already, an earlier run was decided. It must have been for the
      // same node as this one. The role differs if we ask for a voter and it is an observer, or
      // the reverse.
      const bool is_admitted_as_observer = role() == "invited" || role() == "observer";
      const bool has_other_role = votes == is_admitted_as_observer;
      if (has_key_of(invitation)
          && (invitation.tier != subject().tier || invitation.address != subject().address
              || has_other_role))
        out.refusal =
            "the voters have admitted " + name_ + " with another role, tier or address";
      if (!is_new && (!has_key_of(invitation) || role() == "retired" || role() == "leaving"))
        out.refusal = "the name " + name_ + " is taken; names are never used again";
      return out;
    };
    const auto encryption = [&] {
      return decryption_lines(invitation.tier, name_ + " can decrypt new values of ",
                              "earlier values need `tally encryption share " + name_
                                  + "` at another reader");
    };
    if (!show_plan(make_plan, encryption)) return false;
    if (const auto done =
            admit(invitation, "add_node", {{"tier", invitation.tier}, {"observer", !votes}});
        !done || !*done)
      return done;
    // S19.3: a mesh of one voter cannot grow to two or three, so no new epoch begins until
    // there are enough candidates. We say so instead of waiting for it. Two or three voters, as
    // a recovery can leave them, grow one by one.
    const auto planned_voters =
        now().voters() + std::ranges::count_if(now().nodes(), [](const auto& each) {
          return each.role == "candidate";
        });
    if (votes && now().voters() == 1 && planned_voters < now().answer.min_voters)
      return end(
          "waiting",
          fmt::format("Decided, but a mesh needs {} voters: add {} more, and keep all running",
                      now().answer.min_voters, now().answer.min_voters - planned_voters));
    if (!wait([&] { return awaited_for_work(); })) return false;
    forget_tokens(host, name_);
    return end("in_force", name_ + (votes ? " votes" : " observes"));
  }

  result<bool> rekey() {
    if (!is_member()) return false;
    TALLYMESH_TRY(auto invitation, invitation_for("rekey", default_tier));
    const auto make_plan = [&] {
      plan out{
          "replace the keys of " + name_
              + (invitation.address.empty() ? "" : ", and move it to " + invitation.address),
          now().voters(), others_alive() + is_voter(subject())};
      if (has_key_of(invitation) && !invitation.address.empty()
          && invitation.address != subject().address)
        out.refusal = "the voters have accepted this key with another address";
      if (const auto quorum = now().answer.quorum; others_alive() < quorum)
        out.refusal = fmt::format("{} cannot vote during the change, so {} other voters must "
                                  "be alive, but only {} are",
                                  name_, quorum, others_alive());
      return out;
    };
    const auto encryption = [&] {
      return with_sole_keys(
          decryption_lines(subject().tier, "whoever has the new key can decrypt new values of ",
                           "whoever has the old key can still decrypt the earlier values"));
    };
    if (!show_plan(make_plan, encryption)) return false;
    if (const auto done = admit(invitation, "rekey_node", {}); !done || !*done) return done;
    return wait([&] { return awaited_for_work(); })
           && end(
               "in_force",
               name_
                   + " works with new keys, and the mesh refuses its old ones. After a theft, "
                     "also replace its tokens, operator.key and the gateway's TLS key");
  }

  result<bool> remove() {
    // `is_member` refuses a retired node, but a repeated command must still finish its removal.
    if (role() != "retired" && !is_member()) return false;
    const auto encryption = [&] {
      return with_sole_keys(
          decryption_lines(subject().tier, name_ + " gets no more keys for ",
                           "it can still decrypt the values that it can decrypt now"));
    };
    if (!show_plan([&] { return plan_removal(); }, encryption)) return false;
    if (role() != "retired" && role() != "leaving")
      if (const auto done = vote("remove_node", {{"name", name_}, {"force", options_.force}});
          !done || !*done)
        return done;
    if (!wait([&] { return awaited_for_leaving(); })) return false;
    if (role() != "retired") return end("refused", "the voters have taken the removal back");
    if (is_here())
      TALLYMESH_CHECK(configs::replace_file(
          retired_file(directory_),
          "This node has left the mesh. `tally` uses it only with --node.\n"));
    return end("in_force", name_ + " has left the mesh and may be switched off now");
  }

  result<bool> keep() {
    if (!is_member()) return false;
    const auto make_plan = [&] {
      return plan{"take back the removal of " + name_, now().voters(), now().alive(),
                  role() == "leaving" ? "" : name_ + " is not leaving"};
    };
    if (!show_plan(make_plan)) return false;
    TALLYMESH_TRY(const bool decided, vote("keep_node", {{"name", name_}}));
    return decided && end("in_force", name_ + " stays a voter");
  }

  result<bool> set_budget() {
    TALLYMESH_TRY(const auto bytes, bytes_in(options_.budget));
    if (bytes < 1 << 20) return make_error(errc::malformed, "a budget is at least 1MiB");
    if (name_ != "*" && !is_member()) return false;
    const auto rule = fmt::format("{} may add {} a day", name_ == "*" ? "each node" : name_,
                                  bytes_text(bytes));
    if (!show_plan([&] { return plan{rule, now().voters(), now().alive()}; })) return false;
    TALLYMESH_TRY(const bool decided,
                  vote("set_budget", {{"name", name_}, {"bytes_per_day", bytes}}));
    return decided && end("in_force", rule);
  }

  result<bool> give_up_history() {
    // For this command, `name_` has the argument HEIGHT. With up to 18 digits, it fits into 64
    // bits.
    if (!configs::is_digits(name_) || name_.size() > 18 || std::stoll(name_) == 0)
      return make_error(errc::malformed, "the height is " + configs::in_quotes(name_)
                                             + ", expected the one that `why` names");
    const std::int64_t height = std::stoll(name_);
    const auto make_plan = [&] {
      plan out{fmt::format("give up the history up to height {}", height), now().voters(),
               now().alive()};
      out.warning =
          "this cannot be undone. Nodes keep the blocks that they have, but never fetch "
          "one of these again, and delete what is left of them in a damaged segment";
      const auto& lost = now().answer.lost_blocks;
      if (!options_.force && (!lost || lost->last < height))
        out.refusal =
            (lost ? fmt::format("only blocks up to height {} are known to be lost", lost->last)
                  : "no block is known to be lost, or it is given up already")
            + "; start all voters, so that they tell what they hold, or use --force";
      return out;
    };
    if (!show_plan(make_plan)) return false;
    TALLYMESH_TRY(const bool decided, vote("give_up_history", {{"height", height}}));
    return decided
           && end("in_force",
                  fmt::format("No node needs the blocks up to height {} any more. New nodes "
                              "need a later checkpoint; see `tally node checkpoint`",
                              height));
  }

  result<bool> move() {
    const auto address = configs::endpoint::from_text(options_.address);
    if (!address)
      return make_error(errc::malformed, "the address is "
                                             + configs::in_quotes(options_.address)
                                             + ", expected HOST:PORT");
    if (!is_member()) return false;
    const auto from = subject().address, to = address->to_text();
    const auto make_plan = [&] {
      plan out{fmt::format("move {} from {} to {}", name_, from, to), now().voters(),
               now().alive()};
      // The node is away while it moves, so the others must be a quorum. A single voter could
      // never meet this, and may move anyway.
      if (now().voters() > 1 && others_alive() < now().answer.quorum)
        out.refusal = "the mesh would have no quorum while " + name_
                      + " moves; start the missing voters first";
      out.warning = certificate_warning(directory_, address->host);
      return out;
    };
    if (!show_plan(make_plan)) return false;
    if (from != to)
      if (const auto done = vote("move_node", {{"name", name_}, {"address", to}});
          !done || !*done)
        return done;
    const auto moved = "all nodes look for " + name_ + " at " + to;
    // Links to the old address stay up, so they prove nothing about the new one.
    const auto try_address = [&](const std::string& advice) {
      if (accepts_connections(*address))
        return wait([&] { return awaited_for_work(); }) && end("in_force", moved);
      return end("waiting", "Decided: " + moved
                                + ", but this host cannot connect to that address. " + advice
                                + ", then repeat this command");
    };
    // Behind NAT or a proxy, a node listens at another address than the one that its peers use,
    // and only its operator knows the new one. So we change link.listen only if it has the old
    // address, or if the new one is on this host and nothing serves it. The second test is for
    // a move that was decided earlier, because `from` is then the new address already.
    const auto config = configs::load_node(directory_ / "node.toml");
    if (!is_here() || !config
        || (config->link.listen.to_text() != from && !is_unused_local_address(*address)))
      return try_address("Check its link.listen and restart it there");
    TALLYMESH_CHECK(listen_at(directory_, *address));
    if (options_.no_start || !node_process::find(directory_))
      return try_address("Restart it there");
    TALLYMESH_CHECK(stop());
    TALLYMESH_CHECK(start());
    return wait([&] { return awaited_for_work(); }) && end("in_force", moved);
  }

private:
  std::string role() const { return subject().role; }
  std::int64_t others_alive() const { return now().alive() - subject().votes; }
  bool has_key_of(const invitation& invited) const {
    return subject().link_key == invited.link_key.hex();
  }
  bool is_here() const {
    return options_.where.url.empty() && exists(directory_ / "node.toml");
  }

  /// Whether the node's row in mesh.members has a value in this field. The field `offered` has
  /// the vote key that the node has offered for the next epoch. `rekeyed` is set from the
  /// decision on a new link key until an epoch with a new vote key is sealed.
  result<bool> has_field(const std::string& node, const char* field) {
    TALLYMESH_TRY(const auto row, find_fields(client(), "mesh.members", {node}));
    const auto* found = row ? member(*row, field) : nullptr;
    return found != nullptr && !found->is_null();
  }

  /// Also true if the row cannot be read. That is the cautious answer for callers that then
  /// count a candidate, or keep waiting.
  bool may_have_field(const std::string& node, const char* field) {
    const auto answer = has_field(node, field);
    return !answer || *answer;
  }

  bool is_member() {
    if (subject().node.empty())
      return end("refused", "there is no node " + name_ + "; see `tally node list`");
    if (role() == "retired") return end("refused", name_ + " has left the mesh");
    return true;
  }

  /// A line for each encrypted field that the node may read, and then `conclusion`. Errors are
  /// ignored, because they must not stop the replacement of a stolen key.
  std::vector<std::string> decryption_lines(const std::string& tier, const std::string& prefix,
                                            const std::string& conclusion) {
    std::vector<std::string> lines;
    const auto at = contracts::tier_named(tier);
    const auto listed = client().contracts();
    if (!at || !listed) return lines;
    for (const auto& entry : *listed) {
      if (entry.builtin) continue;
      const auto contract_name = entry.contract;
      const auto in_force = client().contract(contract_name);
      if (!in_force) continue;
      const auto declared = check_contract(in_force->source, contract_name);
      if (!declared) continue;
      has_encrypted_fields_ |= declared->has_encrypted_fields();
      for (const auto& table : declared->tables)
        for (const auto& each : table.encrypted)
          if (const auto rows = decryptable_rows_text(each, name_, *at); !rows.empty())
            lines.push_back(prefix + table.full_name + "." + table.fields[each.number].name
                            + " (" + rows + ")");
    }
    if (!lines.empty()) lines.push_back(conclusion);
    return lines;
  }

  /// Adds the data keys that no other node has. Call it after `decryption_lines`.
  std::vector<std::string> with_sole_keys(std::vector<std::string> lines) {
    if (!has_encrypted_fields_) return lines;
    const auto status = client().encryption();
    if (!status) {
      lines.push_back("cannot tell which data keys only " + name_
                      + " has: " + status.error().context);
      return lines;
    }
    for (const auto& field : status->fields)
      for (const auto& each : field.nodes)
        if (each.node == name_ && each.alone > 0)
          lines.push_back(
              fmt::format("warning: only {0} can decrypt some values of {1} (data keys: {2}); "
                          "first run `tally "
                          "encryption share` at {0} for another reader, or they can be lost",
                          name_, field.field, each.alone));
    return lines;
  }

  plan plan_removal() const {
    plan out{"remove " + name_};
    for (const auto& each : now().nodes())
      if (each.role == "voter" && each.node != name_) {
        ++out.voters;
        out.alive += each.votes;
      }
    if (const auto blocks = subject().last_copy) {
      const auto loss = fmt::format("no other voter is known to hold the blocks {} to {}",
                                    blocks->first, blocks->last);
      // Only the removal of a voter that is not decided yet can still be refused for this.
      if (options_.force || role() != "voter")
        out.warning = loss + "; keep " + name_ + "'s data directory and archive";
      else
        out.refusal =
            loss + "; wait until `why` no longer says so, or accept their loss with --force";
    }
    if (role() != "voter" || !out.refusal.empty()) return out;
    const auto needed = out.voters - faulty_of(out.voters);
    if (out.voters < now().answer.min_voters)
      out.refusal = "a mesh needs at least " + std::to_string(now().answer.min_voters)
                    + " voters; add one first, or replace a lost host "
                      "with `tally node rekey`";
    else if (out.alive < needed)
      out.refusal = fmt::format("{} of the remaining voters must be alive, but only {} are; "
                                "start or remove the missing ones first",
                                needed, out.alive);
    return out;
  }

  /// The invitation to vote on: that of --invitation, that of an earlier run, or a new one. A
  /// new one has no key yet; `admit` creates it.
  result<invitation> invitation_for(const std::string& purpose, const std::string& tier) {
    if (!options_.invitation.empty()) return given_invitation(purpose == "rekey");
    if (!options_.fingerprint.empty())
      return make_error(errc::bad_config, "--fingerprint needs --invitation");
    // An earlier run may have been interrupted after the decision. The mesh has its key then,
    // so we continue with its invitation. A rekey that is complete does not count, because the
    // user then wants another key.
    if (auto earlier = read_invitation(invitation_file(mesh_, name_));
        earlier && has_key_of(*earlier) && earlier->purpose == purpose) {
      if (purpose != "rekey" || is_prepared(directory_)) return earlier;
      TALLYMESH_TRY(const bool is_unfinished, has_field(name_, "rekeyed"));
      if (is_unfinished) return earlier;
    }
    invitation invitation{"", purpose, name_, tier, options_.address};
    // Without --address: a node whose directory is not here gets a new one, which needs an
    // address, so we take the one that the mesh knows. A new node gets a free port on the host
    // of the node that has answered us.
    if (invitation.address.empty() && !is_here()) invitation.address = subject().address;
    if (invitation.address.empty() && purpose != "rekey") {
      TALLYMESH_TRY(const auto ports, find_free_ports(1));
      const auto neighbor = now().node(now().answer.node).address;
      invitation.address =
          neighbor.substr(0, neighbor.rfind(':') + 1) + std::to_string(ports[0]);
    }
    TALLYMESH_CHECK(invitation.check());
    return invitation;
  }

  result<invitation> given_invitation(bool is_rekey) {
    const auto& file = options_.invitation;
    TALLYMESH_TRY(auto invitation, read_invitation(file));
    if (invitation.purpose == "founder")
      return make_error(
          errc::conflict,
          file + " is for a new mesh; ask for one that is prepared without --founder");
    if (invitation.chain != now().answer.chain)
      return make_error(errc::conflict, file + " is for another mesh");
    if (invitation.node != name_ || is_rekey != (invitation.purpose == "rekey"))
      return make_error(errc::conflict,
                        fmt::format("{} is for `tally node {} {}`", file,
                                    invitation.purpose == "rekey" ? "rekey" : "add",
                                    invitation.node));
    if (options_.observer || !options_.address.empty() || !options_.tier.empty())
      return make_error(errc::bad_config,
                        "the invitation names role, tier and address; leave these options out");
    // Anyone can sign an invitation, so only the fingerprint shows who has made it.
    if (options_.fingerprint.empty() && !options_.dry_run)
      return make_error(
          errc::bad_config,
          "ask the operator of " + name_
              + " for the fingerprint, for example by phone, and give it with --fingerprint");
    if (!options_.fingerprint.empty() && options_.fingerprint != invitation.fingerprint())
      return make_error(errc::conflict, file
                                            + " has another fingerprint; check it for typing "
                                              "errors, or ask for the file again");
    return invitation;
  }

  /// Lets the voters accept the key, and gives the node what it needs to start.
  result<bool> admit(invitation& invitation, std::string_view action, json::object arguments) {
    const bool is_local = options_.invitation.empty();
    if (!is_local && has_key_of(invitation) && subject().up) return true; // it has joined
    if (is_local && !has_key_of(invitation)) {
      if (!can_decide())
        return end("refused", "too few voters run in this mesh directory to decide; use `tally "
                              "node prepare` and --invitation");
      TALLYMESH_TRY(invitation, prepare(mesh_, invitation));
    }
    arguments["name"] = name_;
    arguments["link_key"] = invitation.link_key.hex();
    if (!invitation.address.empty()) arguments["address"] = invitation.address;
    if (!has_key_of(invitation))
      if (const auto done = vote(action, arguments); !done || !*done) return done;
    TALLYMESH_TRY(const auto epochs, read_epochs(client()));
    const auto welcome = welcome_for(invitation, subject().number, epochs);
    if (!is_local) {
      const auto file = name_ + ".welcome";
      TALLYMESH_CHECK(configs::replace_file(file, json::serialize(welcome) + "\n"));
      note("welcome", file,
           fmt::format("Decided. Send {0} to the operator of {1}, for `tally node join`.", file,
                       name_));
      const auto fingerprint = fingerprint_of(json::serialize(welcome));
      note("fingerprint", fingerprint, "Tell its fingerprint by phone: " + fingerprint);
      return true;
    }
    if (is_prepared(directory_)) {
      TALLYMESH_CHECK(stop());
      TALLYMESH_CHECK(join(mesh_, welcome));
    }
    if (options_.no_start)
      return end("waiting", "Decided, but not in force until " + name_ + " is started");
    TALLYMESH_CHECK(start());
    return true;
  }

  result<void> stop() const {
    const auto running = node_process::find(directory_);
    if (running) running->send(SIGTERM);
    if (!running || running->wait_for_end(60s)) return {};
    return make_error(
        errc::unavailable,
        name_ + " did not stop; use `tally down --force`, then repeat this command");
  }

  result<void> start() {
    if (!node_process::find(directory_)) TALLYMESH_CHECK(node_process::start(directory_));
    auto where = options_.where;
    where.node = name_;
    TALLYMESH_TRY(const auto at, find_gateway(where));
    started_.emplace(at.target);
    note("gateway", at.target.url(),
         "Started " + name_ + " with the gateway " + at.target.url() + ".");
    return {};
  }

  /// What is missing until the node votes or observes, for `wait`. Empty if nothing is.
  std::string awaited_for_work() {
    const auto node = subject();
    if (started_ && !node_process::find(directory_))
      return name_ + ", which has stopped; see " + log_file(directory_).string();
    if (!node.up) return name_ + " to start at " + node.address;
    // An observer works as soon as it is connected. A voter must vote with its new key. The
    // mark `rekeyed` is removed at the sealing, so we also wait for the sealed epoch to begin.
    if (role() != "observer"
        && (!node.votes || may_have_field(name_, "rekeyed") || now().answer.sealed)) {
      if (node.lag > 0)
        return fmt::format("{} to catch up, {} blocks", name_, grouped(*node.lag));
      if (role() == "invited") return name_ + " to report its start";
      return "an epoch with the new vote key of " + name_;
    }
    if (!started_) return "";
    return started_->is_ready() ? "" : name_ + " to be ready";
  }

  /// What is missing until the node may be switched off, for `wait`. Empty if nothing is.
  ///
  /// S28.4: a retired voter may be the only node that has the finalization of its last block.
  /// Without it, the others could not begin the next epoch. So it must run until a quorum of
  /// them has done so.
  std::string awaited_for_leaving() const {
    if (role() == "leaving")
      return "the other voters to offer new keys; keep " + name_ + " running";
    const auto last = subject().last_epoch.value_or(0);
    const auto arrived = std::ranges::count_if(
        now().nodes(), [&](const auto& x) { return is_voter(x) && x.epoch > last; });
    const auto needed = now().voters() - faulty_of(now().voters());
    // A node without a last epoch has never voted, so nobody needs a finalization from it.
    if (last == 0 || arrived >= needed) return "";
    return fmt::format("{} more voters to begin epoch {}; keep {} running", needed - arrived,
                       last + 1, name_);
  }

  const change_options& options_;
  const std::string name_;
  const fs::path mesh_, directory_;
  std::optional<client::connection> started_; ///< of the node, if this command has started it
  bool has_encrypted_fields_ = false;
};

using options_ptr = std::shared_ptr<change_options>;

command& declare_change(command& to, const options_ptr& options,
                        result<bool> (node_command::*run)(), const char* subject = "NAME",
                        const char* meaning = "Name of the node") {
  to.argument(subject, options->name, meaning);
  declare_voting(to, *options);
  to.on_run([options, run](const invocation& args) {
    node_command change(*options, args);
    if (const auto connected = change.connect(); !connected) return report(connected.error());
    const auto done = (change.*run)();
    return done ? change.code() : report(done.error());
  });
  return to;
}

/// Gives a node on a new host the gateway of a founder. Returns its URL; empty if it stays as
/// it is. `earlier` is the address in the previous invitation. If it is the same, the settings
/// stay unless a port is chosen, because the operator may have edited them since.
result<std::string> prepare_gateway(const change_options& options, const invitation& own,
                                    const std::string& earlier) {
  const auto directory = fs::path(options.where.mesh) / own.node;
  const auto address = configs::endpoint::from_text(own.address);
  const auto chosen = static_cast<std::uint16_t>(options.gateway_port);
  // Only a directory that `prepare` has created has `next_config`. In the directory of an
  // existing node, the gateway stays as it is.
  if (!address || !exists(directory / next_config)) return "";
  if (chosen == 0 && (address->is_loopback() || own.address == earlier)) return "";
  return configure_gateway(directory, own, chosen, earlier);
}

exit_code run_prepare(const change_options& options, const invocation& args) {
  if (options.founder && (options.rekey || options.observer))
    return report(make_error(errc::bad_config,
                             "a founder is a new voter; add observers when the mesh runs"));
  if (options.founder)
    return prepare_founder(
        options.where.mesh,
        {"", "founder", options.name, tier_or(options, default_tier), options.address},
        static_cast<std::uint16_t>(options.gateway_port), args);
  if (options.gateway_port != 0
      && (options.address.empty()
          || exists(fs::path(options.where.mesh) / options.name / "node.toml")))
    return report(make_error(errc::bad_config,
                             "--gateway-port is only for a new host, with --address; "
                             "otherwise change gateway.listen in node.toml"));
  const auto earlier = read_invitation(invitation_file(options.where.mesh, options.name));
  const char* purpose = options.observer ? "observer" : "voter";
  if (options.rekey) purpose = "rekey";
  const auto invitation =
      prepare(options.where.mesh,
              {"", purpose, options.name, tier_or(options, default_tier), options.address});
  if (!invitation) return report(invitation.error());
  const auto url = prepare_gateway(options, *invitation, earlier ? earlier->address : "");
  if (!url) return report(url.error());
  if (!url->empty() && !args.json()) std::cout << "Gateway:     " << *url << '\n';
  const auto file = invitation_file(options.where.mesh, options.name).string();
  if (args.json())
    print_json({{"node", options.name},
                {"invitation", file},
                {"fingerprint", invitation->fingerprint()}});
  else
    std::cout << fmt::format(
        "Invitation:  {0} (contains no secrets)\nFingerprint: {1}\n\nNext:\n"
        "  1. Send the file to the administrators of the voters. Tell them the fingerprint by "
        "phone.\n"
        "  2. Each runs: tally node {2} {3} --invitation {3}.invitation --fingerprint ...\n"
        "  3. One sends you a file. Ask another one for the voter set that `tally node list` "
        "shows.\n"
        "  4. Run: tally node join {3}.welcome --fingerprint ... --voter-set ... --mesh {4}\n",
        file, invitation->fingerprint(), options.rekey ? "rekey" : "add", options.name,
        options.where.mesh);
  return exit_code::ok;
}

exit_code run_join(const change_options& options, const std::string& file,
                   const invocation& args) {
  const auto text = configs::read_bounded(file, std::size_t{1} << 30);
  if (!text) return report(text.error());
  const auto welcome = parse_json(*text);
  // If the file is not JSON, the three checks below are skipped. Its error then takes the place
  // of the result of `join`, so that both are reported with the name of the file.
  if (welcome && member(*welcome, "founders")) {
    const auto code = join_as_founder(options.where.mesh, *welcome, options.fingerprint, args);
    return code ? *code
                : report(make_error(code.error().code, file + ": " + code.error().context));
  }
  if (welcome && (options.fingerprint.empty() || options.voter_set.empty()))
    return report(
        make_error(errc::bad_config,
                   "a running mesh needs --fingerprint, which the sender of " + file
                       + " tells you, and --voter-set, which a second organisation does"));
  // Former voters could forge epochs, so the file must come from someone whom the operator
  // trusts.
  if (welcome && fingerprint_of(json::serialize(*welcome)) != options.fingerprint)
    return report(make_error(errc::conflict, file
                                                 + " has another fingerprint; check it for "
                                                   "typing errors, or ask for the file again"));
  const auto& mesh = options.where.mesh;
  const auto done =
      welcome ? join(mesh, *welcome, options.voter_set) : result<void>(welcome.error());
  if (!done) return report(make_error(done.error().code, file + ": " + done.error().context));
  const auto name = text_at(*welcome, "node");
  if (args.json())
    print_json({{"node", name}});
  else
    std::cout << fmt::format("{0} is configured. Start it with `tally up {1} {0}` or "
                             "`systemctl restart tallyd@{0}`.\n",
                             name, mesh);
  return exit_code::ok;
}

} // namespace

} // namespace tallymesh::tally::membership

namespace tallymesh::tally {

void add_node(command& program) {
  using namespace membership;
  const auto options = std::make_shared<change_options>();
  auto& node =
      program.add("node",
                  "Add, remove, upgrade and recover nodes; their usage and webhooks.\nA quorum "
                  "of voters decides on changes of nodes. The exit code is 0 when the change "
                  "is in force, and 1 if it is\n"
                  "refused or not in force yet. Repeat a command to continue it.",
                  {"tally node list", "tally node add east", "tally node remove hq --dry-run"});

  auto& list =
      node.add("list",
               "Show who votes, observes or lags, and how many may fail.\nVerifies all changes "
               "of voters since genesis. The exit code is 1 without a quorum.",
               {"tally node list", "tally node list --node coop -o json"});
  options->where.declare_for_nodes(list, /*with_node=*/true);
  list.on_run([options](const invocation& args) {
    const auto code = list_nodes(options->where, args);
    return code ? *code : report(code.error());
  });

  auto& add = declare_change(
      node.add("add",
               "Vote for a new node.\nWithout --invitation, creates and starts the node in "
               "this mesh directory.\nWith the name of a hosted party, that party gets the "
               "node, and keeps its rows and balance.",
               {"tally node add east --tier level2", "tally node add shop --observer",
                "tally node add east --invitation east.invitation --fingerprint 3f2a-..."}),
      options, &node_command::add);
  declare_change(node.add("remove",
                          "Vote to remove a node for good.\nKeep it running until this command "
                          "says that it may be switched off.",
                          {"tally node remove hq --dry-run", "tally node remove hq"}),
                 options, &node_command::remove)
      .flag("--force", options->force,
            "Also if it has unsettled money, which stays in the books, the last copy of old "
            "blocks, or hosts parties, which are suspended until they move");
  declare_change(node.add("give-up-history",
                          "Vote that no node needs old blocks that are lost for good.\nNodes "
                          "that lack them stop fetching them, and their erasures and backups "
                          "work again.\n`why` names the height.",
                          {"tally node give-up-history 4711 --dry-run",
                           "tally node give-up-history 4711"}),
                 options, &node_command::give_up_history, "HEIGHT",
                 "Of the last block that is lost")
      .flag("--force", options->force, "Also if a voter says that it holds them, or is down");
  declare_change(node.add("keep", "Vote to take back a removal that is not in force yet.",
                          {"tally node keep hq"}),
                 options, &node_command::keep);
  declare_change(
      node.add("budget",
               "Vote on how many bytes a node may add to the chain in a day.\nThe "
               "default is 16GiB. NAME '*' stands for all present nodes. `tally node usage` "
               "shows what is left.",
               {"tally node budget coop 100GiB", "tally node budget '*' 2GiB"}),
      options, &node_command::set_budget)
      .argument("SIZE", options->budget, "Such as 500MiB or 2GiB");
  auto& rekey = declare_change(
      node.add("rekey",
               "Vote to replace the keys of a node, if they are stolen or lost.\nWithout "
               "--invitation, creates them and restarts the node in this mesh directory.\nA "
               "node that has only lost its data needs no command.",
               {"tally node rekey coop",
                "tally node rekey coop --invitation coop.invitation --fingerprint 3f2a-..."}),
      options, &node_command::rekey);
  auto& moving = declare_change(
      node.add("move",
               "Change the address of a node.\nIts own administrator decides alone; a quorum "
               "can, too. Also sets link.listen if the node is in\nthis mesh directory, and "
               "restarts it if `tally up` has started it.\nSucceeds only when the new address "
               "accepts connections.",
               {"tally node move coop 10.0.0.7:7400"}),
      options, &node_command::move);
  moving.argument("ADDRESS", options->address, "HOST:PORT where the other nodes will reach it");

  const auto display_name = std::make_shared<std::string>();
  auto& naming = node.add("display-name",
                          "Give your node a name for people, which lists show beside its "
                          "own.\nIts own administrator decides alone.",
                          {"tally node display-name 'Head office' --node hq"});
  naming.optional_argument("TEXT", *display_name,
                           "Up to 64 characters, and no @; without it, the name is removed");
  const auto naming_gateway = std::make_shared<gateway_options>();
  naming_gateway->declare(naming, /*with_node=*/true);
  naming.on_run([naming_gateway, display_name](const invocation& args) {
    json::object arguments;
    if (!display_name->empty()) arguments["display_name"] = *display_name;
    return act(*naming_gateway, "mesh", "set_display_name", std::move(arguments), args);
  });

  auto& preparing =
      node.add("prepare",
               "On the host of a node: create its keys and an invitation file.\nTo join a "
               "running mesh, the mesh "
               "directory needs copies of genesis.toml and `contracts`.",
               {"tally node prepare hq --founder --address hq.example:7400 --tier level1",
                "tally node prepare east --address east.example:7400 --tier level2",
                "tally node prepare coop --rekey"});
  preparing.argument("NAME", options->name, "Name of the node");
  preparing.flag("--rekey", options->rekey, "New keys for a node of the mesh");
  preparing.flag("--founder", options->founder, "For a new mesh; see `tally node found`");
  preparing.option("--gateway-port", options->gateway_port,
                   "Port for clients (0: that of --address plus 1300, such as 8700; a free one "
                   "for a node that joins on loopback)",
                   0, 65'535);
  preparing.on_run([options](const invocation& args) { return run_prepare(*options, args); });

  add_found(node);

  const auto file = std::make_shared<std::string>();
  auto& joining =
      node.add("join",
               "On the host of a prepared node: read its welcome file, and finish its "
               "directory.\nFor a new mesh, it "
               "shows members, contracts and the fingerprint, and asks for your "
               "consent.\nWithout consent, the exit code is 1.",
               {"tally node join group.welcome",
                "tally node join east.welcome --fingerprint 81c0-... --voter-set 5d07-..."});
  joining.argument("FILE", *file, "Welcome file from `tally node found`, `add` or `rekey`");
  joining.option(
      "--fingerprint", options->fingerprint,
      "Its fingerprint, as its sender tells it; for a new mesh, as all other founders do");
  joining.option("--voter-set", options->voter_set,
                 "For a running mesh: the line Voter set of `tally node list`, as a second "
                 "organisation tells it");
  joining.on_run(
      [options, file](const invocation& args) { return run_join(*options, *file, args); });

  for (auto* each : {&add, &rekey}) {
    each->option("--invitation", options->invitation, "File from `tally node prepare`");
    each->option("--fingerprint", options->fingerprint,
                 "Its fingerprint, as the node's operator tells it");
  }
  for (auto* each : {&add, &rekey, &preparing})
    each->option("--address", options->address,
                 "HOST:PORT where the other nodes will reach it");
  for (auto* each : {&add, &preparing}) {
    each->option("--tier", options->tier,
                 "level1, level2, level3 (default) or service; a hosted party keeps its own");
    each->flag("--observer", options->observer, "A full copy without a vote");
  }
  for (auto* each : {&add, &rekey, &moving})
    each->flag("--no-start", options->no_start, "Do not start the node");
  for (auto* each : {&preparing, &joining})
    each->option("--mesh", options->where.mesh, "Mesh directory", "TALLYMESH_MESH");
}

} // namespace tallymesh::tally
