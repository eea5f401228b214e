#include "tools/admin/recovery/stopped_node.hpp"

#include "actors/runtime/bootstrap.hpp"
#include "contracts/execution/members.hpp"
#include "messages/base/overload.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/processes.hpp"

#include <sys/stat.h>

namespace tallymesh::tally {

stopped_node::stopped_node(configs::node_config config, signing_key link_key)
    : config_(std::move(config)), link_key_(std::move(link_key)),
      prepared_key_file_(node::vote_keys(config_).prepared_key_file()) {}

result<stopped_node> stopped_node::open(configs::node_config config) {
  if (node_process::find(config.file.parent_path()))
    return make_error(errc::conflict, config.node
                                          + " is running; stop it first with `tally down` or "
                                            "`systemctl stop`");
  TALLYMESH_TRY(auto link_key, signing_key::load(config.link_key_file));
  // Opening a missing ledger creates an empty one, which the node would later take for its
  // data. This call leaves a mark in that case, so that the node bootstraps (S16.7). We do not
  // need its answer.
  TALLYMESH_CHECK(node::must_bootstrap(config));
  const auto data = config.data_directory;
  const auto domain = config.mesh.domain();
  const auto version = config.mesh.vm.number();
  stopped_node out(std::move(config), std::move(link_key));
  storage::allow_archive_reads();
  TALLYMESH_TRY(out.ledger_, storage::ledger::open(data / "ledger", domain,
                                                   out.config_.archive.place, version));
  TALLYMESH_TRY(out.batches_, storage::batch_store::open(data / "batches", domain,
                                                         out.ledger_.get(), version));
  TALLYMESH_TRY(out.head_, out.ledger_->head());
  TALLYMESH_TRY(out.handovers_, out.ledger_->blocks.handovers());
  return out;
}

voter_set stopped_node::members() const {
  return handovers_.empty() ? config_.mesh.first_voter_set() : handovers_.back().next;
}

bool stopped_node::has_key_for(const recovery_plan& plan) const {
  const auto& next = plan.terms.next;
  // A node needs no key of the plan if it is not among its voters, or is in a later epoch.
  const auto* local_voter = next.find(config_.self);
  return !local_voter || epoch() > next.epoch
         || node::vote_keys(config_).has(next.epoch, local_voter->vote_key);
}

const recovery_plan* stopped_node::awaited_plan() const {
  if (config_.mesh.recoveries.empty()) return nullptr;
  const auto& plan = config_.mesh.recoveries.back();
  const auto& next = plan.terms.next;
  return epoch() < next.epoch && next.find(config_.self) && has_key_for(plan) ? &plan : nullptr;
}

// Opening the log finds out whether votes are lost, and destroys the vote keys if so (S16.2).
// Such a node may also lack blocks, so it must bootstrap at its next start (S16.7).
result<std::unique_ptr<storage::vote_log>> stopped_node::open_vote_log() const {
  TALLYMESH_TRY(auto votes, node::open_votes(config_, epoch(), std::nullopt, head_.height > 0));
  return std::move(votes.log);
}

// --- prepare

/// Destroys the vote keys, and returns whether the node is intact (S30.1): whether it had the
/// key of its epoch, and therefore all its votes.
///
/// A repeated `prepare` finds no key any more, and would call an intact node lost. So the first
/// call leaves a note for this epoch, and all calls answer from that note.
result<bool> stopped_node::give_up_vote_keys() const {
  const auto voters = members();
  const auto* local_voter = voters.find(config_.self);
  node::vote_keys keys(config_);
  TALLYMESH_TRY(
      const auto key,
      keys.keep_only(local_voter ? std::optional(local_voter->vote_key) : std::nullopt,
                     epoch()));
  const auto note = "The votes of epoch " + std::to_string(epoch()) + " are complete.\n";
  // The note is written first, so that a crash cannot leave us with neither note nor key. If
  // both remain and the node starts with its key, it removes the note.
  if (key) TALLYMESH_CHECK(configs::replace_file(keys.intact_file(), note));
  TALLYMESH_CHECK(keys.destroy_all());
  const auto noted = configs::read_bounded(keys.intact_file());
  return noted && *noted == note;
}

result<std::string> stopped_node::address_in_tables() const {
  TALLYMESH_TRY(const auto rows,
                ledger_->tables.rows(contracts::members_table, {}, limits::max_members));
  for (const auto& each : rows)
    if (const auto row = contracts::stored_row(each.row);
        contracts::text_in(row, "name") == config_.node)
      return std::string(contracts::text_in(row, "address"));
  return std::string();
}

/// Adds the end of the ledger, back to the newest block that has a finalization of its own, or
/// else to the start of the epoch.
result<void> stopped_node::add_ledger(statement& out) const {
  const auto start = handovers_.empty() ? 0 : handovers_.back().height();
  for (auto height = head_.height; height > start; --height) {
    TALLYMESH_TRY(const auto stored, ledger_->blocks.at(height));
    out.executed.insert(out.executed.begin(), stored.block);
    if (!stored.finalization) continue;
    out.certificates.push_back(*stored.finalization);
    break;
  }
  return {};
}

/// Adds what the vote log has above the ledger: certificates, blocks, and the batches that
/// these blocks need. Such a block can be final at a node that is lost, so a client may have
/// its receipts (S30.3).
result<void> stopped_node::add_votes(statement& out, const storage::vote_log& votes) const {
  TALLYMESH_TRY(const auto records, votes.load());
  for (const auto& record : records) {
    // Certificates count from the view of the ledger's last block, because the ledger may lack
    // the certificate of that block. Other records count from the next view.
    const bool is_certificate = std::holds_alternative<certificate>(record);
    if (storage::view_of(record) < head_.view + (is_certificate ? 0 : 1)) continue;
    std::visit(overload{[](const vote&) {},
                        [&](const certificate& each) {
                          // A certificate without votes stands for an earlier plan.
                          if (each.kind != item_kind::nullify && !each.votes.empty())
                            out.certificates.push_back(each);
                        },
                        [&](const auto& each) { out.pending.push_back(each.block); }},
               record);
  }
  const auto final_cut = with_all_lanes(head_.full_cut, limits::max_members);
  std::map<digest, batch_ptr> added;
  for (const auto& block : out.pending)
    for (const auto& tip : block->content.cut) {
      if (tip.seq <= final_cut[tip.lane].seq || added.contains(tip.batch)) continue;
      const auto lane =
          batches_->descend(tip, final_cut[tip.lane].seq, max_statement_bytes, SIZE_MAX);
      if (!lane && lane.error().code == errc::not_found) continue; // others may have them
      if (!lane) return lane.error();
      for (const auto& each : *lane)
        added.emplace(each->id, each);
    }
  for (const auto& each : added)
    out.batches.push_back(each.second);
  return {};
}

result<statement> stopped_node::prepare(const std::string& address, bool renews_key) {
  TALLYMESH_TRY(const auto votes, open_vote_log());
  statement out{.chain = config_.mesh.chain,
                .author = {config_.self, config_.node, address, link_key_.public_part(), {}},
                .handovers = handovers_,
                .epoch = epoch(),
                .height = head_.height,
                .cut = head_.full_cut};
  // The vote log must be opened before this. If it is an old copy, opening it has destroyed the
  // keys, and the node is not taken for intact.
  TALLYMESH_TRY(out.is_intact, give_up_vote_keys());
  if (renews_key || !exists(prepared_key_file_))
    TALLYMESH_CHECK(configs::replace_file(prepared_key_file_,
                                          to_hex(signing_key::generate().seed()) + "\n"));
  TALLYMESH_TRY(const auto key, signing_key::load(prepared_key_file_));
  out.author.vote_key = key.public_part();
  // The time of a statement is that of its key (S30.1). So a repeated `prepare` does not make
  // an old statement look new (S30.2).
  struct stat key_file {};
  if (::stat(prepared_key_file_.c_str(), &key_file) != 0)
    return make_error(errc::storage, "cannot read the time of " + prepared_key_file_.string());
  out.prepared_ms = key_file.st_mtim.tv_sec * 1000 + key_file.st_mtim.tv_nsec / 1'000'000;
  if (address.empty()) {
    TALLYMESH_TRY(out.author.address, address_in_tables());
  }
  TALLYMESH_CHECK(add_ledger(out));
  TALLYMESH_CHECK(add_votes(out, *votes));
  const auto file = sign_statement(out, link_key_);
  // The other operators must be able to read the statement, which has limits of size. We find
  // out here, where the operator can still do something about it.
  if (const auto readable = open_statement(file); !readable)
    return make_error(readable.error().code,
                      config_.node + " would write " + readable.error().context
                          + "; let it run until it has executed its blocks, and try again");
  TALLYMESH_CHECK(configs::replace_file(node::statement_file(config_), as_text(file)));
  return out;
}

// --- accept

bool stopped_node::has_executed(const recovery_plan& plan) const {
  return std::ranges::any_of(handovers_, [&](const handover& each) {
    return each.proof.blocks[0]->id == plan.block->id;
  });
}

std::optional<signing_key> stopped_node::prepared_key_in(const recovery_plan& plan) const {
  const auto* local_voter = plan.terms.next.find(config_.self);
  const auto key = signing_key::load(prepared_key_file_);
  if (!local_voter || !key || key->public_part() != local_voter->vote_key) return std::nullopt;
  return *key;
}

result<std::string> stopped_node::describe_loss(block_height first) const {
  std::uint64_t operations = 0;
  std::map<std::string, std::uint64_t> changes;
  for (auto height = first; height <= head_.height; ++height) {
    TALLYMESH_TRY(const auto executed, ledger_->blocks.execution_of(height));
    operations += executed.receipts.size();
    for (const auto& each : executed.changes)
      ++changes[each.table];
  }
  std::vector<std::string> tables;
  for (const auto& [table, count] : changes)
    tables.push_back(table + " " + grouped(count));
  return (first == head_.height ? "height " : "heights " + grouped(first) + " to ")
         + grouped(head_.height) + " with " + grouped(operations)
         + (operations == 1 ? " operation" : " operations")
         + (tables.empty() ? "" : " (changed rows: " + joined(tables) + ")");
}

result<void> stopped_node::check(const recovery::computed_plan& computed,
                                 std::span<const handover> history) const {
  const auto& plan = computed.plan;
  if (has_executed(plan)) return {};
  // S30.7: a ledger never goes back. So the plan must continue every block that this node has
  // executed; otherwise the operator must choose between these blocks and the plan.
  bool must_rewind = std::ranges::any_of(handovers_, [&](const handover& each) {
    return each.next.epoch > plan.block->content.epoch
           || departs_from(history, *each.proof.blocks[0]);
  });
  if (!must_rewind && head_.height > 0) {
    TALLYMESH_TRY(const auto head, ledger_->blocks.at(head_.height));
    must_rewind = !computed.continues(*head.block) || departs_from(history, *head.block);
  }
  if (must_rewind) { // S30.7
    TALLYMESH_TRY(const auto loss,
                  describe_loss(std::min(plan.block->content.height, head_.height)));
    const std::string to_keep = is_voter() ? "run `tally node recover prepare` here"
                                           : "copy `ledger`, `batches` and `archive` from its "
                                             "data directory to a stopped voter, with the "
                                             "files at its archive.url in `archive`, "
                                             "run `tally node recover prepare --again` there";
    return make_error(
        errc::conflict,
        config_.node + " has blocks that this plan would lose: " + loss
            + ". They can be kept only while no voter has started with the plan: " + to_keep
            + ", and let all operators accept a plan with that statement. To give "
              "them up, move "
            + config_.data_directory.string() + " away and accept again");
  }
  // A voter of the plan needs the key that `prepare` has made. A repeated `accept` does not,
  // because `finish` has removed that file after genesis got the plan.
  if (plan.terms.next.find(config_.self) && !prepared_key_in(plan)
      && !config_.mesh.has_accepted(plan))
    return make_error(
        errc::conflict,
        config_.node
            + " does not have the vote key of its statement. Run `tally node recover "
              "prepare`, and send the new statement to all. If the mesh already "
              "runs with this plan, copy genesis.toml from another node instead");
  return {};
}

result<void> stopped_node::install(const recovery::computed_plan& computed,
                                   std::span<const handover> history) {
  const auto& plan = computed.plan;
  if (has_executed(plan)) return {};
  const auto last_epoch = plan.block->content.epoch;
  TALLYMESH_TRY(const auto votes, open_vote_log());
  TALLYMESH_CHECK(node::require_bootstrap(config_));

  node::vote_keys keys(config_);
  const auto key = prepared_key_in(plan);
  // If a voter of the plan has no prepared key, this repeats an `accept` that has finished. Its
  // vote keys must then stay, because they include the only copy of its key of the plan.
  if (key || !plan.terms.next.find(config_.self)) TALLYMESH_CHECK(keys.destroy_all());
  if (key) TALLYMESH_CHECK(keys.add(last_epoch + 1, *key));

  // S30.4: the plan ends `last_epoch`, and the numbers of lost later epochs are used again.
  // Votes and batches of the lost epochs would be taken for those of the new ones.
  votes->enter(last_epoch);
  TALLYMESH_CHECK(votes->forget_later_epochs());
  TALLYMESH_TRY(const auto stored, batches_->headers_after(head_.full_cut));
  std::vector<lane_tip> lost;
  for (const auto& each : stored)
    if (each.epoch > last_epoch) lost.push_back(each.tip);
  if (!lost.empty()) TALLYMESH_CHECK(batches_->replace(lost, {}));

  // The source must execute blocks that it may know only from the statements of others, so it
  // stores them with their batches. The other nodes fetch them from it afterwards.
  if (config_.self == plan.terms.source) {
    TALLYMESH_CHECK(batches_->put(computed.batches));
    std::vector<vote_record> records;
    for (const auto& each : computed.pending)
      records.emplace_back(kept_block{each});
    TALLYMESH_CHECK(votes->append(records));
  }
  return configs::replace_file(config_.epochs_file(), write_handovers(history));
}

result<void> stopped_node::finish() const {
  std::error_code failed;
  std::filesystem::remove(prepared_key_file_, failed);
  if (!failed) return {};
  return make_error(errc::storage,
                    "cannot remove " + prepared_key_file_.string() + ": " + failed.message());
}

} // namespace tallymesh::tally
