#include "contracts/builtin/mesh/lifecycle.hpp"

#include "contracts/builtin/mesh/accounts.hpp"
#include "contracts/builtin/mesh/checkpoints.hpp"
#include "contracts/builtin/mesh/invalid_rows.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "contracts/builtin/mesh/parties.hpp"
#include "contracts/builtin/mesh/retention.hpp"
#include "contracts/builtin/row_id.hpp"
#include "contracts/builtin/sources.hpp"
#include "contracts/execution/activation.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/lua/loading/reading.hpp"

#include <algorithm>

namespace tallymesh::contracts::lifecycle {

namespace {

refusal refused(std::string_view code) { return refuse(outcome::refused_by_contract, code); }

bool flag_in(const value_map& row, std::string_view field) {
  const auto* found = find(row, field);
  return found != nullptr && *found->as<bool>();
}

value digest_value(const digest& x) { return bytes(x.raw.begin(), x.raw.end()); }
std::int64_t signed_height(const transaction& tx) {
  return static_cast<std::int64_t>(tx.facts().height);
}

value or_null(const value_map& row, std::string_view field) {
  const auto* found = find(row, field);
  return found == nullptr ? value() : *found;
}

/// Indexes of mesh.proposals, by their position in lifecycle.lua.
constexpr std::uint8_t proposals_by_state = 0, proposals_by_quota_and_state = 2,
                       proposals_by_quota_and_time = 3;

// --- rules

/// How many nodes a rule needs; 0 asks for a quorum. It is at least f+1, also if the mesh has
/// grown since the rule was made, so that faulty nodes cannot decide alone.
std::size_t threshold(const mesh_facts& mesh, std::int64_t asked) {
  const auto min_approvals = mesh.faulty() + 1;
  return asked == 0 ? mesh.quorum() : std::max(min_approvals, static_cast<std::size_t>(asked));
}

result<void, refusal> check_party(transaction& tx, std::string_view grantees) {
  TALLYMESH_CHECK(tx.charge(names_gas(grantees)));
  if (!is_named(grantees, tx.facts().author, tx.rules().mesh()))
    return refuse(outcome::forbidden, "mesh");
  return {};
}

// --- proposing

result<void, refusal> check_proposer(transaction& tx, std::string_view contract) {
  TALLYMESH_TRY(const auto rules, rules_for(tx, contract));
  return check_party(tx, rules.propose);
}

result<std::optional<value_map>, refusal> row_of(transaction& tx, std::string_view table,
                                                 value key) {
  return tx.get(table, value_list{std::move(key)});
}

/// No timer closes an open proposal that has expired. It takes no more votes or verdicts, but
/// keeps its state until the next proposal of the same quota closes it (`refuse_if_too_many`).
bool has_expired(const transaction& tx, const value_map& proposal) {
  return tx.facts().time_ms > number_in(proposal, "until_ms");
}

bool is_open(const value_map& proposal) {
  const auto& state = text_in(proposal, "state");
  return state == "verifying" || state == "voting";
}

bool is_activating(const value_map& proposal) {
  return text_in(proposal, "state") == "activating";
}

/// How a proposal ended. Only codes and names, which all program versions write alike.
struct decision {
  std::string_view state; ///< accepted, refused or withdrawn
  std::string code;
  activation_refusal about = {};
  std::string node = {};
};

result<void, refusal> close(transaction& tx, const value_map& proposal, decision decision) {
  // The lengths below are those that lifecycle.lua declares for these fields.
  const auto if_any = [](std::string text, std::size_t max_bytes) {
    return text.empty() ? value() : value(clipped(std::move(text), max_bytes));
  };
  // Everybody can read mesh.proposals, and a key can be confidential. So the proposal names the
  // row only if its table is public. mesh.invalid_rows shows it to those who may read it.
  if (auto& about = decision.about; about.row_key) {
    TALLYMESH_CHECK(record_invalid_rows(tx, text_in(proposal, "id"), {about}));
    if (!may_read(*tx.rules().find_table(about.table), the_public)) about.row.clear();
  }
  TALLYMESH_CHECK(
      tx.put("mesh.proposals",
             make_row({{"decided_height", signed_height(tx)},
                       {"id", text_in(proposal, "id")},
                       {"outcome", std::move(decision.code)},
                       {"outcome_cause", if_any(std::move(decision.about.cause), 64)},
                       {"outcome_detail", if_any(std::move(decision.about.detail), 64)},
                       {"outcome_node", if_any(std::move(decision.node), 64)},
                       {"outcome_row", if_any(std::move(decision.about.row), 600)},
                       {"outcome_table", if_any(std::move(decision.about.table), 130)},
                       {"state", std::string(decision.state)}})));
  const auto state = decision.state;
  return tx.emit("proposal_" + std::string(state),
                 make_row({{"contract", text_in(proposal, "contract")},
                           {"proposal", text_in(proposal, "id")}}));
}

/// Enforces the limits on open proposals, and closes the expired ones of the author's quota on
/// the way. Proposals of different accounts for the same contract do not block each other, so
/// that nobody can block a freeze or a fix. The first one that is accepted makes the others
/// outdated.
result<void, refusal> refuse_if_too_many(transaction& tx, std::string_view kind,
                                         std::string_view contract) {
  const row_quota quota(tx.rules().mesh(), tx.facts().author);
  std::size_t of_node = 0, of_account = 0;
  for (const std::string state : {"verifying", "voting"}) {
    TALLYMESH_TRY(auto all, tx.find("mesh.proposals", proposals_by_quota_and_state,
                                    value_list{quota.name, state}, max_open_of_node + 1));
    for (const auto& earlier : all) {
      if (has_expired(tx, earlier)) {
        TALLYMESH_CHECK(close(tx, earlier, {"refused", "timed_out"}));
        continue;
      }
      ++of_node;
      if (!quota.is_authors(text_in(earlier, "proposer"))) continue;
      ++of_account;
      if (text_in(earlier, "kind") == kind && text_in(earlier, "contract") == contract)
        return refused("already_open");
    }
  }
  if (of_node >= max_open_of_node || of_account >= max_open_of_account)
    return refused("too_many_open");
  return {};
}

/// The digest of the active version; null if there is none.
value base_of(const transaction& tx, std::string_view contract) {
  const auto* now = tx.rules().find_contract(contract);
  return now == nullptr ? value() : digest_value(now->source);
}

bool is_about_state(std::string_view kind) { return kind == "freeze" || kind == "unfreeze"; }

/// The proposal that set what a proposal of this kind would replace: version, state or rules.
/// Null if that dates from genesis. It distinguishes the present version from an earlier
/// activation of the same source.
result<value, refusal> base_proposal_of(transaction& tx, std::string_view kind,
                                        std::string_view contract) {
  std::string_view table = "mesh.versions", field = "proposal";
  value_list key{std::string(contract)};
  if (kind == "rules") {
    table = "mesh.rules";
  } else if (is_about_state(kind)) {
    table = "mesh.contracts";
    field = "state_proposal";
  } else {
    auto base = base_of(tx, contract);
    if (base.is_null()) return value();
    key.push_back(std::move(base));
  }
  TALLYMESH_TRY(const auto row, tx.get(table, key));
  return row ? or_null(*row, field) : value();
}

result<void, refusal> open_proposal(transaction& tx, std::string_view kind,
                                    std::string_view contract, value_map row,
                                    const value_map& arguments) {
  TALLYMESH_CHECK(refuse_if_too_many(tx, kind, contract));
  constexpr std::int64_t day_ms = 86'400'000;
  const auto& facts = tx.facts();
  const auto id = row_id(full_name(facts.author), facts.operation);
  // The chain forgets old operation ids (S42.1), so an author can use one again. The new
  // proposal would then take over the row and the votes of the old one.
  TALLYMESH_TRY(const auto taken, row_of(tx, "mesh.proposals", id));
  if (taken) return refuse(outcome::not_unique, "id");
  // Only a proposal with a source has to be verified before it can be accepted.
  const bool needs_verification = kind == "install" || kind == "rollback";
  if (needs_verification) {
    TALLYMESH_TRY(const auto limited,
                  reached_hourly_limit(
                      tx,
                      {"mesh.proposals", proposals_by_quota_and_time, "time_ms", "proposer"},
                      max_proposals_per_hour));
    if (limited) return refused("too_often");
    if (auto base = base_of(tx, contract); !base.is_null()) put(row, "base", std::move(base));
  }
  TALLYMESH_TRY(auto base_proposal, base_proposal_of(tx, kind, contract));
  if (!base_proposal.is_null()) put(row, "base_proposal", std::move(base_proposal));
  put(row, "contract", std::string(contract));
  put(row, "height", signed_height(tx));
  put(row, "id", id);
  put(row, "kind", std::string(kind));
  put(row, "party", std::string(facts.author.party));
  put(row, "position", std::int64_t{facts.position});
  put(row, "proposer", full_name(facts.author));
  put(row, "quota", row_quota(tx.rules().mesh(), facts.author).name);
  if (auto why = or_null(arguments, "reason"); !why.is_null())
    put(row, "reason", std::move(why));
  put(row, "state", needs_verification ? "verifying" : "voting");
  put(row, "time_ms", facts.time_ms);
  put(row, "until_ms", facts.time_ms + proposal_days * day_ms);
  TALLYMESH_CHECK(tx.put("mesh.proposals", row));
  // That is the size of a verdict with the longest findings, in a batch of its own.
  constexpr std::uint64_t verdict_bytes = 16'000;
  if (needs_verification)
    TALLYMESH_CHECK(tx.expect_answers(&mesh_facts::party::votes, verdict_bytes));
  return tx.emit("proposed", make_row({{"contract", std::string(contract)},
                                       {"kind", std::string(kind)},
                                       {"proposal", id}}));
}

result<void, refusal> store_source(transaction& tx, const digest& source_digest,
                                   std::string_view source) {
  return tx.put("mesh.sources", make_row({{"digest", digest_value(source_digest)},
                                          {"source", std::string(source)}}));
}

/// The source is not parsed here: gas cannot bound the time of Lua's compiler on hostile input.
/// Verification and activation check that it declares this name and version.
result<void, refusal> propose(transaction& tx, const value_map& arguments) {
  const auto &name = text_in(arguments, "contract"), &source = text_in(arguments, "source");
  TALLYMESH_CHECK(check_proposer(tx, name));
  TALLYMESH_CHECK(tx.charge(6 * prices.comparison * source.size())); // for check_source
  if (find_builtin(name) != nullptr || !check_source(source, name))
    return refused("not_parsed");
  const auto id = hash(digest_kind::contract, as_bytes(source));
  const auto version = number_in(arguments, "version");
  const auto* active = tx.rules().find_contract(name);
  if (active != nullptr && active->source == id) return refused("same_source");
  if (active != nullptr && version <= active->version) return refused("old_version");
  TALLYMESH_CHECK(store_source(tx, id, source));
  return open_proposal(tx, "install", name,
                       make_row({{"digest", digest_value(id)}, {"version", version}}),
                       arguments);
}

result<void, refusal> roll_back(transaction& tx, const value_map& arguments) {
  const auto& name = text_in(arguments, "contract");
  TALLYMESH_CHECK(check_proposer(tx, name));
  const auto* active = tx.rules().find_contract(name);
  if (active == nullptr || find_builtin(name) != nullptr) return refused("unknown_contract");
  const auto target_digest = or_null(arguments, "digest");
  if (target_digest == digest_value(active->source)) return refused("same_source");
  TALLYMESH_TRY(const auto target, tx.get("mesh.versions", value_list{name, target_digest}));
  if (!target) return refused("never_active");
  // A rollback does not undo a migration. The old code would misread the rows, and the next
  // version would migrate them again. Any later activation makes this proposal outdated.
  TALLYMESH_TRY(const auto present,
                tx.get("mesh.versions", value_list{name, digest_value(active->source)}));
  if (present && number_in(*present, "migrations") != number_in(*target, "migrations"))
    return refused("migrated_since");
  return open_proposal(
      tx, "rollback", name,
      make_row({{"digest", target_digest}, {"version", number_in(*target, "version")}}),
      arguments);
}

result<void, refusal> propose_state(transaction& tx, std::string_view kind,
                                    const value_map& arguments) {
  const auto& name = text_in(arguments, "contract");
  TALLYMESH_CHECK(check_proposer(tx, name));
  if (tx.rules().find_contract(name) == nullptr || find_builtin(name) != nullptr)
    return refused("unknown_contract");
  if (tx.rules().is_frozen(name) == (kind == "freeze")) return refused("same_state");
  return open_proposal(tx, kind, name, {}, arguments);
}

/// Whether these parties can propose and decide under the rule. The account `node` does not
/// count, as it has no token.
result<bool, refusal> can_meet(transaction& tx, const value_map& rule, const mesh_facts& mesh) {
  using party = mesh_facts::party;
  TALLYMESH_TRY(const bool can_propose,
                have_accounts(tx, mesh, text_in(rule, "propose"), &party::is_member));
  TALLYMESH_TRY(const bool can_approve,
                have_accounts(tx, mesh, text_in(rule, "approve"), &party::votes,
                              threshold(mesh, number_in(rule, "approvals"))));
  return can_propose && can_approve
         && mesh.voters() >= threshold(mesh, number_in(rule, "verdicts"));
}

/// Whether the rule can be met now, and also after the changes of nodes that are decided,
/// whether or not the candidates start.
result<bool, refusal> will_meet(transaction& tx, const value_map& rule) {
  const auto& now = tx.rules().mesh();
  TALLYMESH_CHECK(tx.charge(3 * copying_gas(now)));
  for (const auto& mesh :
       {now, projected(now, /*all_start=*/false), projected(now, /*all_start=*/true)}) {
    TALLYMESH_TRY(const auto met, can_meet(tx, rule, mesh));
    if (!met) return false;
  }
  return true;
}

result<void, refusal> propose_rules(transaction& tx, const value_map& arguments) {
  const auto& mesh = tx.rules().mesh();
  const auto& name = text_in(arguments, "contract");
  TALLYMESH_CHECK(check_proposer(tx, name));
  value_map row;
  for (const std::string_view list : {"propose", "approve"}) {
    const auto& grantees = text_in(arguments, list);
    TALLYMESH_TRY(const auto unknown, unknown_name(tx, grantees));
    if (unknown) return refused("unknown_party");
    put(row, std::string(list), grantees);
  }
  for (const std::string_view number : {"approvals", "verdicts"}) {
    const auto asked = number_in(arguments, number);
    if (asked != 0 && asked <= static_cast<std::int64_t>(mesh.faulty()))
      return refused("bad_threshold");
    put(row, std::string(number), asked);
  }
  // Rules that cannot be satisfied could never be changed again.
  TALLYMESH_TRY(const auto met, will_meet(tx, row));
  if (!met) return refused("bad_threshold");
  return open_proposal(tx, "rules", name, std::move(row), arguments);
}

// --- deciding

/// The proposal that the arguments name, if it still takes votes. One that is activating does,
/// because votes can cancel its steps.
result<value_map, refusal> open_proposal_of(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(auto found, row_of(tx, "mesh.proposals", text_in(arguments, "proposal")));
  if (!found) return refuse(outcome::not_found, "proposal");
  if (!is_activating(*found) && (!is_open(*found) || has_expired(tx, *found)))
    return refused("not_open");
  return std::move(*found);
}

struct count {
  std::size_t yes = 0, no = 0;
};
result<count, refusal> count_verdicts(transaction& tx, std::string_view proposal) {
  TALLYMESH_TRY(auto rows, tx.range("mesh.verdicts", value_list{std::string(proposal)},
                                    limits::max_members));
  TALLYMESH_CHECK(tx.charge_party_searches(rows.size()));
  count counted;
  for (const auto& each : rows) {
    if (!is_voter(tx.rules().mesh(), text_in(each, "node"))) continue;
    if (flag_in(each, "good"))
      ++counted.yes;
    else
      ++counted.no;
  }
  return counted;
}

/// Counts only accounts that may vote now, since rules and accounts may have changed.
/// `creator`: if given, an approval counts as a yes only if it also asks to delete the invalid
/// rows that this party has created.
result<count, refusal> count_votes(transaction& tx, std::string_view proposal,
                                   const approval_rules& rules, std::string_view creator = {}) {
  TALLYMESH_TRY(auto rows, tx.range("mesh.approvals", value_list{std::string(proposal)},
                                    limits::max_members));
  TALLYMESH_CHECK(tx.charge_party_searches(rows.size()));
  TALLYMESH_CHECK(tx.charge(names_gas(rules.approve) * rows.size()));
  count counted;
  for (const auto& each : rows) {
    const auto& mesh = tx.rules().mesh();
    const auto& name = text_in(each, "account");
    const auto* account = mesh.find_account(name);
    const bool may_vote =
        account != nullptr && account->is_active && is_voter(mesh, text_in(each, "node"))
        && is_named(rules.approve, *actor_named(mesh, name), account->is_admin);
    if (!may_vote) continue;
    const bool approves =
        flag_in(each, "approve")
        && (creator.empty() || text_in(each, "delete_invalid_rows") == creator);
    if (approves)
      ++counted.yes;
    else
      ++counted.no;
  }
  return counted;
}

result<void, refusal> record_version(transaction& tx, const contracts::contract& contract,
                                     value height, value proposal, value migrations = {}) {
  return tx.put("mesh.versions", make_row({{"contract", contract.name},
                                           {"digest", digest_value(contract.source)},
                                           {"height", std::move(height)},
                                           {"migrations", std::move(migrations)},
                                           {"proposal", std::move(proposal)},
                                           {"version", std::int64_t{contract.version}}}));
}

/// Stores the version from genesis before its first replacement, so that it can be restored.
result<void, refusal> store_current_version(transaction& tx, std::string_view name) {
  const auto* entry = tx.rules().find_entry(name);
  if (entry == nullptr) return {};
  const auto& now = entry->declared;
  TALLYMESH_TRY(const auto recorded,
                tx.get("mesh.versions", value_list{now.name, digest_value(now.source)}));
  if (recorded) return {};
  TALLYMESH_CHECK(store_source(tx, now.source, entry->source));
  // A version of genesis has the height 0, and no proposal.
  return record_version(tx, now, std::int64_t{0}, {});
}

result<void, refusal> record_active(transaction& tx, const contracts::contract& contract,
                                    bool frozen, const value_map& proposal) {
  auto row = make_row({{"contract", contract.name},
                       {"digest", digest_value(contract.source)},
                       {"height", signed_height(tx)},
                       {"proposal", text_in(proposal, "id")},
                       {"state", frozen ? "frozen" : "active"},
                       {"version", std::int64_t{contract.version}}});
  // A new version does not freeze or unfreeze the contract. So the row keeps the proposal that
  // last did (the kind "freeze" looks it up), and open proposals about that stay valid.
  TALLYMESH_TRY(auto state_set_by, is_about_state(text_in(proposal, "kind"))
                                       ? result<value, refusal>(text_in(proposal, "id"))
                                       : base_proposal_of(tx, "freeze", contract.name));
  if (!state_set_by.is_null()) put(row, "state_proposal", std::move(state_set_by));
  return tx.put("mesh.contracts", row);
}

/// Why a proposal has become invalid; empty if it has not. Votes count only for the situation
/// in which they were cast: not for a later freeze, nor after the base version was replaced and
/// restored.
result<std::string, refusal> why_outdated(transaction& tx, const value_map& proposal) {
  const auto& kind = text_in(proposal, "kind");
  const auto& contract = text_in(proposal, "contract");
  if (is_about_state(kind) && tx.rules().is_frozen(contract) == (kind == "freeze"))
    return std::string("same_state");
  // The proposer's party may have left the mesh.
  if (!is_member(tx.rules().mesh(), text_in(proposal, "party"))) return std::string("outdated");
  if (kind == "rules") {
    TALLYMESH_TRY(const auto met, will_meet(tx, proposal));
    if (!met) return std::string("outdated");
  }
  const bool of_version = kind == "install" || kind == "rollback";
  if (of_version && base_of(tx, contract) != or_null(proposal, "base"))
    return std::string("outdated");
  TALLYMESH_TRY(const auto base_proposal, base_proposal_of(tx, kind, contract));
  return std::string(base_proposal == or_null(proposal, "base_proposal") ? "" : "outdated");
}

result<void, refusal> accept(transaction& tx, const value_map& proposal) {
  return close(tx, proposal, {"accepted", "in_force"});
}

/// How many activations of the contract have run a migration, including that of `now`, which is
/// not recorded yet. Null if none has.
result<value, refusal> count_migrations(transaction& tx, const contracts::contract& now,
                                        const value_map& proposal) {
  if (find(proposal, "base") == nullptr) return value(); // the first version
  TALLYMESH_TRY(const auto before,
                tx.get("mesh.versions", value_list{now.name, or_null(proposal, "base")}));
  TALLYMESH_INVARIANT(before.has_value()); // see store_current_version
  // `runs_migrate` says no once the version is in mesh.versions, so it must be asked before
  // that.
  TALLYMESH_TRY(const bool has_run_function, runs_migrate(tx, now));
  const bool has_migrated =
      has_run_function
      || std::ranges::count(now.tables, number_in(*before, "version"), &table::migrates_from)
             > 0;
  const std::int64_t count = number_in(*before, "migrations") + (has_migrated ? 1 : 0);
  return count == 0 ? value() : value(count);
}

/// Records the version and closes its proposal. Call it after the version has come into force.
result<void, refusal> accept_version(transaction& tx, const value_map& proposal) {
  const auto& now = *tx.rules().find_contract(text_in(proposal, "contract"));
  TALLYMESH_TRY(auto migrations, count_migrations(tx, now, proposal));
  TALLYMESH_CHECK(record_version(tx, now, signed_height(tx), text_in(proposal, "id"),
                                 std::move(migrations)));
  TALLYMESH_CHECK(record_active(tx, now, tx.rules().is_frozen(now.name), proposal));
  return accept(tx, proposal);
}

decision refusal_for(activation_refusal why) {
  return {"refused", std::string(to_string(why.why)), std::move(why)};
}

result<void, refusal> decide(transaction& tx, value_map proposal);

/// The migration runs on behalf of the proposer, not of the account that voted last.
actor proposer_of(const transaction& tx, const value_map& proposal) {
  auto proposer = actor_named(tx.rules().mesh(), text_in(proposal, "proposer"));
  TALLYMESH_INVARIANT(proposer.has_value()); // a party that has left keeps its name
  proposer->scopes = &scope_set::all();      // the voters have approved what it does
  return *proposer;
}

/// Marks the changes that `work` makes as the migration of this proposal.
auto as_migration(transaction& tx, const value_map& proposal, const auto& work) {
  const transaction::migrating scope(tx, text_in(proposal, "contract"),
                                     static_cast<std::uint32_t>(number_in(proposal, "version")),
                                     text_in(proposal, "id"), proposer_of(tx, proposal));
  return work();
}

/// Drives the change in steps of one proposal through its tables and phases (change_steps.hpp).
/// An object lives for one operation. Between the steps, the state is in the row of
/// mesh.progress: phase, table, cursor and the number of the next step.
///
/// That row has two more phases than the tables know. `waiting` follows building if some rows
/// do not fit, and `done` ends the change. The proposal is accepted at the switch to finishing,
/// and refused at the switch to undoing.
class stepwise_change {
public:
  stepwise_change(transaction& tx, const value_map& proposal)
      : tx_(tx), proposal_(proposal), id_(text_in(proposal, "id")),
        contract_(text_in(proposal, "contract")) {}

  /// Records a new phase, and goes to its first table. Call it after the contract in force has
  /// got its change, or a new phase of it.
  result<void, refusal> begin_phase() {
    TALLYMESH_CHECK(store_layout(tx_, entry(), id_));
    TALLYMESH_TRY(const auto progress, row_of(tx_, progress_table, id_));
    TALLYMESH_CHECK(save_step(progress ? number_in(*progress, "step") + 1 : 0,
                              make_row({{"contract", contract_},
                                        {"phase", std::string(to_string(change().phase))},
                                        {"phase_ms", tx_.facts().time_ms},
                                        {"rows", std::int64_t{0}}}),
                              value()));
    // A new phase uses up a step number. If that was the number of a gate (see `advance`), the
    // voters that were ready for this gate must not count for the next one.
    TALLYMESH_CHECK(save({{"ready", value()}}));
    return continue_after("", /*has_invalid_rows=*/false);
  }

  result<void, refusal> step(const value_map& progress) {
    if (text_in(progress, "phase") == waiting_phase) return check_invalid_rows(progress);
    const auto& table = text_in(progress, "table");
    const auto visit_rows = [&] {
      return run_step(tx_, *tx_.rules().find_table(table), cursor_in(progress));
    };
    TALLYMESH_TRY(const auto done, as_migration(tx_, proposal_, visit_rows));
    TALLYMESH_TRY(const auto added, record_invalid_rows(tx_, id_, done.invalid_rows));
    const auto invalid_rows = number_in(progress, "invalid_rows") + added;
    const auto rows = number_in(progress, "rows") + static_cast<std::int64_t>(done.rows);
    TALLYMESH_CHECK(save_step(number_in(progress, "step") + 1,
                              make_row({{"invalid_rows", invalid_rows}, {"rows", rows}}),
                              done.cursor ? value(*done.cursor) : value()));
    return done.is_last ? continue_after(table, invalid_rows > 0) : result<void, refusal>();
  }

  /// Refuses the proposal during building or waiting. The old version stays, and further steps
  /// remove the new index entries.
  result<void, refusal> abandon(decision why) {
    TALLYMESH_CHECK(close(tx_, proposal_, std::move(why)));
    TALLYMESH_TRY(const auto progress, row_of(tx_, progress_table, id_));
    auto undoing = change();
    // Undoing must know how far building has come, to tell which rows have new index entries.
    undoing.built = {undoing.since, text_in(*progress, "table"), cursor_in(*progress)};
    undoing.phase = change_phase::undoing;
    undoing.since = tx_.next_place();
    put_in_force(version_during(undoing));
    return begin_phase();
  }

private:
  static std::optional<bytes> cursor_in(const value_map& progress) {
    const auto* cursor = find(progress, "cursor");
    return cursor ? std::optional(*cursor->as<bytes>()) : std::nullopt;
  }
  const contract_entry& entry() const { return *tx_.rules().find_entry(contract_); }
  const contract_change& change() const { return *entry().change; }

  /// This cannot fail, because `version` declares the same as the one in force.
  void put_in_force(contract_entry version) {
    auto rules = tx_.rules().with(std::move(version));
    TALLYMESH_INVARIANT(rules.has_value());
    tx_.set_rules(std::move(*rules));
  }

  result<void, refusal> save(value_map fields) {
    put(fields, "proposal", id_);
    return tx_.put(progress_table, fields);
  }

  result<void, refusal> save_step(std::int64_t next_step, value_map fields, value cursor) {
    put(fields, "cursor", std::move(cursor));
    put(fields, "height", signed_height(tx_));
    put(fields, "step", next_step);
    put(fields, "time_ms", tx_.facts().time_ms);
    return save(std::move(fields));
  }

  /// Goes on to the next table after `table` (empty: to the first). After the last one, the
  /// phase ends.
  result<void, refusal> continue_after(std::string_view table, bool has_invalid_rows) {
    if (const auto* next = next_table_to_visit(entry().declared, table))
      return save({{"cursor", value()}, {"table", next->full_name}});
    if (change().phase != change_phase::building) return end();
    if (!has_invalid_rows) return switch_versions();
    TALLYMESH_CHECK(
        tx_.put(changes_table, make_row({{"contract", contract_}, {"waits", true}})));
    return save(make_row({{"phase", std::string(waiting_phase)}}));
  }

  /// A step of the phase `waiting`. `table` and `cursor` stay where building has ended, because
  /// `abandon` needs to know which rows have new index entries.
  result<void, refusal> check_invalid_rows(const value_map& progress) {
    TALLYMESH_TRY(auto left, as_migration(tx_, proposal_,
                                          [&] { return recheck_invalid_rows(tx_, progress); }));
    TALLYMESH_CHECK(save_step(
        number_in(progress, "step") + 1,
        make_row({{"first_invalid_row", std::move(left.first)}, {"invalid_rows", left.count}}),
        or_null(progress, "cursor")));
    return left.count == 0 ? switch_versions() : result<void, refusal>();
  }

  /// Puts the new version in force. Its rows still have the old form, so each table that
  /// converts gets a row_conversion, by which readers convert them until they are rewritten.
  result<void, refusal> switch_versions() {
    auto finishing = change();
    finishing.phase = change_phase::finishing;
    finishing.since = tx_.next_place();
    auto next = std::make_shared<contract_entry>(*finishing.after);
    for (const auto& plan : plans_for(finishing.before->declared, finishing.after->declared))
      if (plan.converts)
        std::ranges::find(next->declared.tables, plan.after->name, &table::name)->conversion = {
            .since = finishing.since, .migrates = plan.migrates};
    finishing.after = std::move(next);
    auto rules = tx_.rules().with(version_during(finishing));
    if (!rules) // another contract has changed meanwhile
      return abandon(refusal_for({activation_fault::contradicts_others}));
    tx_.set_rules(std::move(*rules));
    TALLYMESH_CHECK(accept_version(tx_, proposal_));
    return begin_phase();
  }

  result<void, refusal> end() {
    const bool has_switched = change().phase == change_phase::finishing;
    auto version = has_switched ? *change().after : *change().before;
    // After finishing, all rows are rewritten. The conversion stays on record for reads at
    // earlier heights.
    for (auto& each : version.declared.tables)
      if (has_switched && each.conversion) each.conversion->until = tx_.facts().height;
    put_in_force(std::move(version));
    TALLYMESH_CHECK(store_layout(tx_, entry(), id_));
    TALLYMESH_CHECK(save({{"cursor", value()}, {"phase", "done"}, {"table", value()}}));
    return decide_waiting();
  }

  /// A version that was approved during this change could not be installed, and may get no
  /// further vote. So such proposals are decided now.
  result<void, refusal> decide_waiting() {
    std::size_t left = 4; // each emits an event; later ones are decided by their next vote
    TALLYMESH_TRY(const auto rules, rules_for(tx_, contract_));
    TALLYMESH_TRY(const auto open,
                  tx_.find("mesh.proposals", proposals_by_state, value_list{"voting"},
                           max_open_of_node * tx_.rules().mesh().parties.size()));
    for (const auto& each : open) {
      if (left == 0 || text_in(each, "contract") != contract_ || has_expired(tx_, each))
        continue;
      TALLYMESH_TRY(const auto votes, count_votes(tx_, text_in(each, "id"), rules));
      if (votes.yes < rules.approvals) continue;
      --left;
      // The end of this change must not depend on another proposal.
      if (const auto before = tx_.mark(); !decide(tx_, each)) tx_.rewind(before);
    }
    return {};
  }

  transaction& tx_;
  const value_map& proposal_;
  const std::string &id_, &contract_;
};

result<void, refusal> install(transaction& tx, const value_map& proposal) {
  const auto& name = text_in(proposal, "contract");
  if (const auto* now = tx.rules().find_entry(name); now && now->change)
    return {}; // see decide_waiting
  TALLYMESH_TRY(const auto source_row,
                tx.get("mesh.sources", value_list{or_null(proposal, "digest")}));
  TALLYMESH_INVARIANT(source_row.has_value()); // stored with the proposal and never removed
  const auto before = tx.mark();
  TALLYMESH_CHECK(store_current_version(tx, name));
  TALLYMESH_CHECK(tx.allow_long_work());
  const auto activate_source = [&] {
    return activate(tx, text_in(*source_row, "source"), proposer_of(tx, proposal),
                    proposed_version{name, number_in(proposal, "version")},
                    on_invalid_row::begin_steps);
  };
  TALLYMESH_TRY(auto why, as_migration(tx, proposal, activate_source));
  if (why) {
    // This also takes back what `store_current_version` has written.
    tx.rewind(before);
    return close(tx, proposal, refusal_for(std::move(*why)));
  }
  const auto& id = text_in(proposal, "id");
  if (const auto& now = *tx.rules().find_entry(name); !now.change) {
    TALLYMESH_CHECK(store_layout(tx, now, id));
    return accept_version(tx, proposal);
  }
  TALLYMESH_CHECK(tx.put("mesh.proposals", make_row({{"id", id}, {"state", "activating"}})));
  return stepwise_change(tx, proposal).begin_phase();
}

result<void, refusal> set_frozen(transaction& tx, const value_map& proposal, bool frozen) {
  const auto& name = text_in(proposal, "contract");
  TALLYMESH_CHECK(store_current_version(tx, name));
  TALLYMESH_CHECK(tx.charge(copying_gas(tx.rules().mesh())));
  tx.set_rules(tx.rules().with_frozen(name, frozen));
  TALLYMESH_CHECK(record_active(tx, *tx.rules().find_contract(name), frozen, proposal));
  return accept(tx, proposal);
}

result<void, refusal> set_rules(transaction& tx, const value_map& proposal) {
  TALLYMESH_CHECK(
      tx.put("mesh.rules", make_row({{"approvals", number_in(proposal, "approvals")},
                                     {"approve", text_in(proposal, "approve")},
                                     {"contract", text_in(proposal, "contract")},
                                     {"proposal", text_in(proposal, "id")},
                                     {"propose", text_in(proposal, "propose")},
                                     {"verdicts", number_in(proposal, "verdicts")}})));
  return accept(tx, proposal);
}

result<void, refusal> execute(transaction& tx, const value_map& proposal) {
  const auto& kind = text_in(proposal, "kind");
  if (kind == "rules") return set_rules(tx, proposal);
  if (kind == "freeze") return set_frozen(tx, proposal, /*frozen=*/true);
  if (kind == "unfreeze") return set_frozen(tx, proposal, /*frozen=*/false);
  return install(tx, proposal);
}

/// The first node with a negative verdict; mesh.verdicts has its findings.
result<std::string, refusal> first_negative_verdict(transaction& tx,
                                                    std::string_view proposal) {
  TALLYMESH_TRY(auto rows, tx.range("mesh.verdicts", value_list{std::string(proposal)},
                                    limits::max_members));
  for (const auto& each : rows)
    if (!flag_in(each, "good") && is_voter(tx.rules().mesh(), text_in(each, "node")))
      return text_in(each, "node");
  return std::string();
}

/// Called after each verdict and vote. Executes or refuses the proposal once that is certain.
result<void, refusal> decide(transaction& tx, value_map proposal) {
  const auto& id = text_in(proposal, "id");
  TALLYMESH_TRY(const auto rules, rules_for(tx, text_in(proposal, "contract")));
  TALLYMESH_TRY(const auto votes, count_votes(tx, id, rules));
  const auto nodes = tx.rules().mesh().voters();
  // It is rejected if the voters that have not said no are too few to approve it.
  const bool is_rejected = votes.no + rules.approvals > nodes;
  if (is_activating(proposal))
    return is_rejected ? stepwise_change(tx, proposal).abandon({"refused", "cancelled"})
                       : result<void, refusal>();
  TALLYMESH_TRY(auto outdated, why_outdated(tx, proposal));
  if (!outdated.empty()) return close(tx, proposal, {"refused", std::move(outdated)});
  if (is_rejected) return close(tx, proposal, {"refused", "voted_against"});
  if (text_in(proposal, "state") == "verifying") {
    TALLYMESH_TRY(const auto verdicts, count_verdicts(tx, id));
    // In the same way, too few voters can be left for the required good verdicts.
    if (verdicts.no + rules.verdicts > nodes) {
      TALLYMESH_TRY(auto node, first_negative_verdict(tx, id));
      return close(tx, proposal, {"refused", "verification_failed", {}, std::move(node)});
    }
    if (verdicts.yes < rules.verdicts) return {};
    put(proposal, "state", "voting");
    TALLYMESH_CHECK(tx.put("mesh.proposals", proposal));
  }
  if (votes.yes < rules.approvals) return {};
  return execute(tx, proposal);
}

/// A node submits its verdict even if the proposal is already decided.
result<void, refusal> verdict(transaction& tx, const value_map& arguments) {
  const auto& facts = tx.facts();
  if (facts.author.account != node_account) return refuse(outcome::forbidden, "verdict");
  const auto& id = text_in(arguments, "proposal");
  const std::string node(facts.author.party);
  TALLYMESH_TRY(const auto proposal, row_of(tx, "mesh.proposals", id));
  if (!proposal) return refuse(outcome::not_found, "proposal");
  if (has_expired(tx, *proposal)) return refused("not_open");
  TALLYMESH_TRY(const auto verdict, tx.get("mesh.verdicts", value_list{id, node}));
  if (verdict) return refused("has_verdict");
  auto row = arguments;
  put(row, "node", node);
  put(row, "time_ms", facts.time_ms);
  TALLYMESH_CHECK(tx.put("mesh.verdicts", row));
  return is_open(*proposal) ? decide(tx, *proposal) : result<void, refusal>();
}

/// Called after each vote. Notes the party whose invalid rows the steps shall delete. That
/// takes as many votes as the version itself. Only a change that waits accepts such votes, so
/// that the voters have seen the rows.
result<void, refusal> decide_on_invalid_rows(transaction& tx, const std::string& proposal,
                                             const approval_rules& rules,
                                             const std::string& asked_for) {
  TALLYMESH_TRY(const auto progress, row_of(tx, progress_table, proposal));
  if (!progress || text_in(*progress, "phase") != waiting_phase)
    return asked_for.empty() ? result<void, refusal>() : refused("not_waiting");
  if (!asked_for.empty() && !tx.rules().mesh().index_of(asked_for))
    return refused("unknown_party");
  // The earlier decision lasts only while it has enough votes. The party that this vote names
  // replaces it if that one has enough.
  value decided;
  for (const auto& node : {text_in(*progress, "deletes_invalid_rows"), asked_for}) {
    TALLYMESH_TRY(const auto votes, count_votes(tx, proposal, rules, node));
    if (!node.empty() && votes.yes >= rules.approvals) decided = node;
  }
  return tx.put(progress_table, {{"deletes_invalid_rows", decided}, {"proposal", proposal}});
}

result<void, refusal> vote(transaction& tx, bool approve, const value_map& arguments) {
  TALLYMESH_TRY(auto proposal, open_proposal_of(tx, arguments));
  TALLYMESH_TRY(const auto rules, rules_for(tx, text_in(proposal, "contract")));
  TALLYMESH_CHECK(check_party(tx, rules.approve));
  const auto& facts = tx.facts();
  if (!is_voter(tx.rules().mesh(), facts.author.party))
    return refuse(outcome::forbidden, "mesh");
  // Null removes the reason of an earlier vote.
  auto row = make_row({{"account", full_name(facts.author)},
                       {"approve", approve},
                       {"node", std::string(facts.author.party)},
                       {"proposal", text_in(arguments, "proposal")},
                       {"time_ms", facts.time_ms}});
  put(row, "reason", or_null(arguments, "reason"));
  put(row, "delete_invalid_rows", or_null(arguments, "delete_invalid_rows"));
  TALLYMESH_CHECK(tx.put("mesh.approvals", row));
  TALLYMESH_CHECK(decide_on_invalid_rows(tx, text_in(proposal, "id"), rules,
                                         text_in(arguments, "delete_invalid_rows")));
  return decide(tx, std::move(proposal));
}

result<void, refusal> withdraw(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(auto proposal, open_proposal_of(tx, arguments));
  if (text_in(proposal, "proposer") != full_name(tx.facts().author))
    return refused("not_proposer");
  if (is_activating(proposal)) return refused("not_open"); // only votes can cancel it
  return close(tx, proposal, {"withdrawn", "withdrawn"});
}

/// S33.7. Any voter's request runs the next step, unless its block has one already. If a step
/// had to wait for the requests that the previous one has caused, each would cost two blocks
/// and a round trip. But the pace must still be that of the honest machines, or faulty nodes
/// could pile up steps before other operations. So every fourth step is a gate: it runs only
/// when a quorum has stored the previous gate, which their requests show by naming a later
/// step. These come in while the steps between run, so a healthy mesh finds the gate open.
result<void, refusal> advance(transaction& tx, const value_map& arguments) {
  constexpr std::int64_t gate_steps = 4;
  const auto& author = tx.facts().author;
  const auto& mesh = tx.rules().mesh();
  if (author.account != node_account || !is_voter(mesh, author.party))
    return refuse(outcome::forbidden, "advance");
  const auto& id = text_in(arguments, "proposal");
  TALLYMESH_TRY(const auto progress, row_of(tx, progress_table, id));
  if (!progress) return refuse(outcome::not_found, "proposal");
  if (text_in(*progress, "phase") == "done") return {};
  const auto step = number_in(*progress, "step"), asked = number_in(arguments, "step");
  if (asked > step) return refuse(outcome::wrong_state, "step");
  // The gates are the multiples of `gate_steps`, so this rounds the next step up.
  const auto gate = (step + gate_steps - 1) / gate_steps * gate_steps;
  const auto names = names_in(text_in(*progress, "ready"));
  TALLYMESH_CHECK(tx.charge_party_searches(names.size()));
  std::set<std::string_view> ready;
  std::ranges::copy_if(names, std::inserter(ready, ready.end()),
                       [&](std::string_view each) { return is_voter(mesh, each); });
  // `gate` is the next gate, and `ready` has the voters that have stored the one before it.
  const bool has_stored_previous_gate = asked > gate - gate_steps;
  bool is_newly_ready = false;
  if (has_stored_previous_gate && ready.size() < mesh.quorum())
    is_newly_ready = ready.insert(author.party).second;
  const bool block_has_step = number_in(*progress, "height") == signed_height(tx);
  const bool runs_step = !block_has_step && (step < gate || ready.size() >= mesh.quorum());
  const bool passes_gate = runs_step && step == gate;
  if (is_newly_ready || passes_gate) {
    std::string list;
    for (const auto each : ready)
      list.append(list.empty() ? "" : ",").append(each);
    auto still_ready = passes_gate ? value() : value(std::move(list));
    TALLYMESH_CHECK(
        tx.put(progress_table, {{"proposal", id}, {"ready", std::move(still_ready)}}));
  }
  if (!runs_step) return {};
  TALLYMESH_CHECK(tx.allow_long_work());
  const transaction::separate_gas budget(tx, tx.gas_of_activation());
  // After this step, each voter asks for the next one, up to `max_requests_for_step` times.
  for (int request = 0; request < max_requests_for_step; ++request)
    TALLYMESH_CHECK(tx.expect_answers(&mesh_facts::party::votes, 0));
  TALLYMESH_TRY(const auto proposal, row_of(tx, "mesh.proposals", id));
  return stepwise_change(tx, *proposal).step(*progress);
}

result<void, refusal> perform(transaction& tx, std::string_view action,
                              const value_map& arguments) {
  // Contracts cannot propose or vote on behalf of their caller.
  if (!tx.facts().caller.empty()) return refuse(outcome::forbidden, action);
  if (action == "add_account") return accounts::add(tx, arguments);
  if (action == "change_account") return accounts::change(tx, arguments);
  if (action == "void_token") return accounts::void_token(tx, arguments);
  if (action == "set_display_name") return accounts::set_display_name(tx, arguments);
  if (action == "limit_party") return parties::limit(tx, arguments);
  if (action == "propose") return propose(tx, arguments);
  if (action == "roll_back") return roll_back(tx, arguments);
  if (action == "propose_freeze") return propose_state(tx, "freeze", arguments);
  if (action == "propose_unfreeze") return propose_state(tx, "unfreeze", arguments);
  if (action == "propose_rules") return propose_rules(tx, arguments);
  if (action == "verdict") return verdict(tx, arguments);
  if (action == "advance") return advance(tx, arguments);
  if (action == "checkpoint") return checkpoints::begin(tx);
  if (action == "confirm_checkpoint") return checkpoints::confirm(tx, arguments);
  if (action == "retire") return retiring::step(tx, arguments);
  if (action == "approve") return vote(tx, /*approve=*/true, arguments);
  if (action == "reject") return vote(tx, /*approve=*/false, arguments);
  if (action == "withdraw") return withdraw(tx, arguments);
  return membership::perform(tx, action, arguments);
}

} // namespace

builtin contract() {
  return {.name = "mesh",
          .source = lifecycle_source,
          .perform = perform,
          .check_upgrade = retiring::check_upgrade};
}

result<approval_rules, refusal> rules_for(transaction& tx, std::string_view contract) {
  for (const std::string_view name : {contract, std::string_view("*")}) {
    TALLYMESH_TRY(auto row, row_of(tx, "mesh.rules", std::string(name)));
    const auto& mesh = tx.rules().mesh();
    if (row)
      return approval_rules{text_in(*row, "propose"), text_in(*row, "approve"),
                            threshold(mesh, number_in(*row, "approvals")),
                            threshold(mesh, number_in(*row, "verdicts"))};
  }
  approval_rules defaults;
  defaults.approvals = defaults.verdicts = tx.rules().mesh().quorum();
  return defaults;
}

result<bool, refusal> breaks_rules(transaction& tx, const mesh_facts& before,
                                   const mesh_facts& after) {
  TALLYMESH_TRY(const auto all, tx.range("mesh.rules", {}, SIZE_MAX));
  for (const auto& rule : all) {
    TALLYMESH_TRY(const auto met_after, can_meet(tx, rule, after));
    if (met_after) continue;
    TALLYMESH_TRY(const auto met_before, can_meet(tx, rule, before));
    if (met_before) return true;
  }
  return false;
}

/// Adds proposals in this state that have a source, have not expired, and lack a verdict of
/// `node`.
static result<void, refusal> add_waiting(transaction& tx, const std::string& state,
                                         std::string_view node, std::int64_t now_ms,
                                         std::vector<value_map>& into) {
  // All open proposals are read, the oldest first; of the refused ones, only the latest.
  const bool open = state != "refused";
  constexpr std::size_t max_refused = 64;
  const auto max_examined =
      open ? max_open_of_node * tx.rules().mesh().parties.size() : max_refused;
  TALLYMESH_TRY(auto found, tx.find("mesh.proposals", proposals_by_state, value_list{state},
                                    max_examined, /*descending=*/!open));
  for (auto& each : found) {
    if (find(each, "digest") == nullptr || now_ms > number_in(each, "until_ms")) continue;
    if (text_in(each, "outcome") == "outdated") continue;
    TALLYMESH_TRY(const auto verdict,
                  tx.get("mesh.verdicts", value_list{text_in(each, "id"), std::string(node)}));
    if (!verdict) into.push_back(std::move(each));
  }
  return {};
}

result<std::vector<waiting_proposal>, refusal>
unverified(transaction& tx, std::string_view node, std::int64_t now_ms, std::size_t max_count) {
  std::vector<value_map> all;
  for (const std::string state : {"verifying", "voting", "refused"})
    TALLYMESH_CHECK(add_waiting(tx, state, node, now_ms, all));
  // The first proposal of each quota goes to the front, so that the many proposals of one node
  // cannot delay those of the others.
  std::set<std::string> quotas;
  std::vector<const value_map*> ordered, later;
  for (const auto& each : all) {
    const bool is_first_of_quota = quotas.insert(text_in(each, "quota")).second;
    (is_first_of_quota ? ordered : later).push_back(&each);
  }
  ordered.insert(ordered.end(), later.begin(), later.end());
  ordered.resize(std::min(ordered.size(), max_count));
  std::vector<waiting_proposal> waiting;
  for (const auto* each : ordered) {
    TALLYMESH_TRY(const auto source, row_of(tx, "mesh.sources", or_null(*each, "digest")));
    TALLYMESH_INVARIANT(source.has_value()); // kept when it was proposed
    waiting.push_back({text_in(*each, "id"),
                       text_in(*source, "source"),
                       text_in(*each, "proposer"),
                       {text_in(*each, "contract"), number_in(*each, "version")}});
  }
  return waiting;
}

} // namespace tallymesh::contracts::lifecycle
