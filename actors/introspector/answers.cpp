#include "actors/introspector/answers.hpp"

#include "actors/audit/log.hpp"
#include "actors/runtime/inspection/inspected.hpp"
#include "actors/runtime/tables/copy_overview.hpp"
#include "actors/runtime/tables/digest_salt.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "contracts/execution/builtin_rows.hpp"

#include <fstream>
#include <unistd.h>

namespace tallymesh::introspector {

namespace fs = std::filesystem;

using namespace introspection;

static constexpr std::int64_t ns_in_us = 1000;

actor_report describe_child(const node::child& child) {
  actor_report out;
  out.name = child.name;
  out.family = child.family;
  out.id = child.id;
  out.alive = child.alive;
  out.long_jobs = child.runs_long_jobs;
  out.hung = child.is_hung;
  out.switched_off = child.is_switched_off;
  out.since_ms = child.since_ms;
  out.restarts = child.restarts;
  out.last_exit = child.last_exit;
  if (!child.meter) return out;
  const auto counts = child.meter->read();
  out.handled = counts.handled;
  out.busy_us = counts.busy_ns / ns_in_us;
  out.waiting = child.alive ? counts.waiting() : 0;
  out.oldest_us = child.alive ? counts.oldest_ns / ns_in_us : 0;
  out.oldest_at_least = child.alive && counts.oldest_at_least;
  out.in_handler_us = child.alive ? counts.in_handler_ns / ns_in_us : 0;
  out.handler = child.alive && counts.in_handler_ns > 0 ? counts.handler : "";
  out.paused = counts.paused;
  return out;
}

namespace {

process_report process_facts() {
  process_report out;
  std::ifstream statm("/proc/self/statm");
  std::int64_t total = 0, resident = 0;
  statm >> total >> resident;
  out.pid = ::getpid();
  out.resident_bytes = resident * ::sysconf(_SC_PAGESIZE);
  timespec used{};
  ::clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
  out.cpu_ms = used.tv_sec * 1000 + used.tv_nsec / 1'000'000;
  std::error_code failed;
  const fs::directory_iterator open("/proc/self/fd", failed);
  out.descriptors = failed ? 0 : std::distance(begin(open), end(open));
  return out;
}

} // namespace

hello_report hello(const node::context& context, const configs::node_operator& identity) {
  hello_report out;
  out.node = context.config.node;
  out.index = context.self();
  out.mesh = context.genesis().mesh;
  out.chain = context.genesis().chain.hex();
  out.version = this_release().name;
  out.operator_name = identity.name;
  out.role = to_string(identity.role);
  const auto rules = context.in_force.current();
  for (const auto& each : rules->mesh().parties) // also hosted ones: the position is the number
    out.nodes.push_back({.name = each.name,
                         .role = std::string(to_string(each.role)),
                         .address = each.address,
                         .link_key = each.link_key.hex()});
  out.height = context.registry.current().height;
  if (const auto& plans = context.genesis().recoveries; !plans.empty())
    out.recovery = plans.back().fingerprint();
  return out;
}

static std::vector<encrypted_field_report> keys_at_risk(const node::context& context) {
  constexpr std::size_t max_fields = 10, max_nodes = 40;
  auto fields = context.reports.data_keys.get();
  for (auto& field : fields) {
    std::erase_if(field.nodes, [](const auto& each) { return each.alone + each.missing == 0; });
    field.nodes.resize(std::min(field.nodes.size(), max_nodes));
  }
  std::erase_if(fields, [](const auto& each) { return each.lost == 0 && each.nodes.empty(); });
  fields.resize(std::min(fields.size(), max_fields));
  return fields;
}

static std::vector<expiry_report> expiring(const node::context& context) {
  constexpr std::size_t max_listed = 10; // the log has all
  std::vector<expiry_report> out;
  for (const auto& each : context.expiries.get()())
    if (each.needs_warning() && out.size() < max_listed)
      out.push_back({.account = each.account,
                     .day = configs::text_of(each.last_day()),
                     .expired = each.has_passed()});
  return out;
}

static std::vector<stale_token_report> stale_tokens(const node::context& context) {
  constexpr std::size_t max_listed = 10; // `tally account credentials` has all
  std::vector<stale_token_report> out;
  const auto mesh = context.mesh();
  for (const auto& token : context.token_uses.get()()) {
    const auto* account = mesh->find_account(token.account);
    if (token.is_stale() && account != nullptr && account->is_active && out.size() < max_listed)
      out.push_back({token.account, configs::text_of(token.unused_since())});
  }
  return out;
}

static std::vector<usage_report> usage(const node::context& context) {
  std::vector<usage_report> nodes;
  for (const auto& node : context.usage.report(*context.mesh(), node::now().wall_ms)) {
    auto& used = nodes.emplace_back();
    used.node = node.node;
    used.bytes_per_day = node.budget_bytes;
    used.budget_left_bytes = node.budget_left_bytes;
    used.deferred = node.deferred;
    for (const auto& account : node.accounts) {
      auto& each = used.accounts.emplace_back();
      each.account = account.name + "@" + node.node;
      each.gas_per_second = account.recent.gas_per_second;
      each.bytes_per_second = account.recent.bytes_per_second;
      each.deferred = account.deferred;
    }
  }
  return nodes;
}

/// The nodes against which there is evidence, except those that have got a new link key since.
/// Only a quorum can replace that key, so the members have dealt with the case. A new vote key
/// does not count, because a faulty node can get one by itself.
static std::vector<std::string> contradicting_nodes(const node::context& context) {
  const auto facts = context.mesh();
  std::vector<std::string> names;
  for (const auto& [name, link_key] : context.evidence->culprits()) {
    const auto member =
        std::ranges::find(facts->parties, name, &contracts::mesh_facts::party::name);
    const bool was_rekeyed = member != facts->parties.end() && link_key != public_key()
                             && link_key != member->link_key;
    if (!was_rekeyed) names.push_back(name);
  }
  return names;
}

static std::vector<open_erasure_report> open_erasures(const node::context& context) {
  using contracts::erasure::place_state;
  constexpr std::size_t max_reports = 10, max_names_bytes = 2000;
  const auto open =
      node::erasure_reader(*context.ledger, context.in_force.current()).open_operations();
  std::vector<open_erasure_report> reports;
  if (!open) return reports;
  for (const auto& operation : *open) {
    const auto names = [&](place_state state) {
      const auto all = operation.places.names(state);
      return all.size() <= max_names_bytes ? all
                                           : contracts::clipped(all, max_names_bytes) + "…";
    };
    const open_erasure_report report{
        operation.id.hex(), names(place_state::waiting), names(place_state::excepted),
        std::max<std::int64_t>(node::now().wall_ms - operation.ordered_ms, 0)};
    const auto is_alike = [&](const open_erasure_report& other) {
      return other.waiting == report.waiting && other.excepted == report.excepted;
    };
    if (reports.size() < max_reports && std::ranges::none_of(reports, is_alike))
      reports.push_back(report);
  }
  return reports;
}

static std::vector<copy_report> copies_out_of_step(const node::context& context) {
  constexpr std::size_t max_reports = 200;
  const auto rules = context.in_force.current();
  const auto& name = context.config.node;
  const auto viewer = contracts::principal_named(rules->mesh(), name, "admin@" + name);
  const auto list = node::list_copies(
      {*context.ledger, rules, *context.links, context.stale_for().has_value(), viewer});
  if (!list) return {{.node = name, .state = "unknown", .cause = "node_silent"}};
  std::vector<copy_report> reports;
  const auto now_ms = node::now().wall_ms;
  std::set<std::string> silent_nodes; // one copy stands for all of its node
  for (const auto& copy : list->copies) {
    const bool is_comparison = copy.kind == "comparison";
    if (copy.state == "in_sync" || (is_comparison && !copy.needs_person)) continue;
    if (copy.cause == "node_silent" && !silent_nodes.insert(copy.node).second) continue;
    if (reports.size() == max_reports) break;
    reports.push_back({copy.node, copy.name, copy.account, copy.state, copy.cause,
                       is_comparison, copy.needs_person,
                       std::max<std::int64_t>(now_ms - copy.since_ms.value_or(now_ms), 0)});
  }
  return reports;
}

tree_report tree(const node::context& context) {
  tree_report out;
  const auto registry = context.registry.current();
  out.node = context.config.node;
  out.now_ms = node::now().wall_ms;
  out.started_ms = context.started.wall_ms;
  out.halted = registry.halted;
  out.observing = registry.consensus.observing && context.epoch()->nodes.votes(context.self());
  out.bootstrapping = context.is_bootstrapping.load();
  out.observing_why = registry.observing;
  if (const auto& plans = context.genesis().recoveries;
      !plans.empty() && context.epoch()->members.epoch < plans.back().terms.next.epoch) {
    auto& awaited = out.awaited_recovery.emplace();
    awaited.plan = plans.back().fingerprint();
    awaited.height = plans.back().base_height();
    awaited.source = plans.back().source_name();
  }
  out.clock = registry.clock;
  out.expiring = expiring(context);
  out.stale_tokens = stale_tokens(context);
  out.copies = copies_out_of_step(context);
  out.encryption = keys_at_risk(context);
  out.erasure = context.reports.erasures.get();
  out.open_erasures = open_erasures(context);
  out.upgrade = context.upgrade();
  out.audit_problem = context.audit->problem();
  out.usage = usage(context);
  out.contradicting = contradicting_nodes(context);
  out.height = registry.height;
  out.operations_executed = registry.operations_executed;
  out.last_block_ms = registry.last_block_ms;
  out.process = process_facts();
  for (const auto& each : context.children.all())
    out.actors.push_back(describe_child(each));
  return out;
}

result<node::child> find_child(const node::context& context, const std::string& name) {
  std::string names;
  for (auto& each : context.children.all()) {
    if (each.name == name) return std::move(each);
    if (!names.empty()) names += ", ";
    names += each.name;
  }
  return make_error(errc::not_found, "there is no actor " + configs::in_quotes(name)
                                         + "; the actors are " + names);
}

result<actor_details> one_actor(const node::context& context, const std::string& name) {
  TALLYMESH_TRY(const auto child, find_child(context, name));
  actor_details out{describe_child(child)};
  out.now_ms = node::now().wall_ms;
  if (child.meter)
    for (const auto& each : child.meter->read().kinds) {
      auto& kind = out.kinds.emplace_back();
      kind.kind = each.name;
      kind.count = each.count;
      kind.busy_us = each.busy_ns / ns_in_us;
      static_assert(std::tuple_size_v<decltype(kind.buckets)> == latency_buckets);
      std::ranges::copy(each.buckets, kind.buckets.begin());
    }
  return out;
}

result<ledger_report> ledger(const node::context& context) {
  const auto head = context.ledger->head();
  if (!head) return head.error();
  const auto tables = context.ledger->tables.counts();
  if (!tables) return tables.error();
  ledger_report out;
  out.height = head->height;
  out.view = head->view;
  out.block = head->block.hex();
  out.execution = head->execution.hex();
  out.time_ms = head->time_ms;
  out.now_ms = node::now().wall_ms;
  out.disk = context.reports.disk.get();
  out.archive = context.reports.archive.get();
  out.checkpoint = context.checkpoints();
  out.history = context.reports.history.get();
  for (const auto& tip : head->full_cut) {
    auto& each = out.cut.emplace_back();
    each.node = tip.lane;
    each.batch = tip.seq;
    each.digest = tip.batch.short_hex();
  }
  for (const auto& each : *tables) {
    auto& table = out.tables.emplace_back();
    table.table = each.table;
    table.records = each.records;
  }
  return out;
}

namespace {

/// The key that this name stands for. None if this connection has not received the name.
std::optional<bytes> place_of(const hidden_places& hidden, const std::string& table,
                              const bytes& name) {
  // An empty name stands for the start of the table.
  if (name.empty()) return bytes{};
  if (hidden.table == table)
    for (const auto& each : hidden.known)
      if (each.name == name) return each.key;
  return std::nullopt;
}

/// Returns the name of the key: a salted digest.
bytes remember_place(hidden_places& hidden, const std::string& table, const bytes& salt,
                     const bytes& key) {
  const auto named = hash(digest_kind::record, {salt, key});
  const bytes name(named.raw.begin(), named.raw.end());
  if (hidden.table != table) {
    hidden.table = table;
    hidden.known = {};
  }
  if (hidden.known[1].name != name) {
    hidden.known[0] = std::move(hidden.known[1]);
    hidden.known[1] = {name, key};
  }
  return name;
}

struct folded_rows {
  std::size_t count = 0;
  bytes last; ///< key of the last one
  digest all;
  std::vector<row_report> each; ///< if requested
};

/// Reads 16 rows at a time, because a page of the longest rows would take 256 MiB of memory.
result<folded_rows> fold_rows(const storage::ledger& ledger, const std::string& table,
                              bytes after, std::size_t limit, const bytes& salt,
                              bool with_each) {
  constexpr std::size_t rows_per_read = 16;
  folded_rows out;
  while (out.count < limit) {
    const auto slice_rows = std::min(rows_per_read, limit - out.count);
    TALLYMESH_TRY(const auto page, ledger.tables.rows(table, after, slice_rows));
    for (const auto& row : page) {
      const auto one = hash(digest_kind::record, {salt, row.key, row.row});
      out.all = hash(digest_kind::table, {out.all.raw, one.raw});
      if (!with_each) continue;
      auto& entry = out.each.emplace_back();
      entry.key = row.key;
      entry.digest = bytes(one.raw.begin(), one.raw.begin() + 16);
      entry.height = row.last.height;
    }
    out.count += page.size();
    if (!page.empty()) after = out.last = page.back().key;
    if (page.size() < slice_rows) break;
  }
  return out;
}

} // namespace

result<rows_report> rows(const node::context& context, const rows_arguments& arguments,
                         hidden_places* hidden) {
  constexpr std::int64_t max_rows = 1000, fewest_hidden = 100;
  const auto& table = arguments.table;
  const auto limit = static_cast<std::size_t>(
      std::clamp<std::int64_t>(arguments.limit, hidden ? fewest_hidden : 1, max_rows));
  const bool each_row = arguments.rows && hidden == nullptr;
  auto salt = arguments.salt;
  const auto head = context.ledger->head();
  if (!head) return head.error();
  auto after = arguments.after;
  if (hidden != nullptr) {
    const auto place = place_of(*hidden, table, after);
    if (!place)
      return make_error(errc::not_found, "unknown position; read the table from the start");
    after = *place;
    TALLYMESH_TRY(const auto secret, digest_salt(*context.ledger, head->height));
    salt.insert(salt.end(), secret.begin(), secret.end());
  }
  auto page = fold_rows(*context.ledger, table, std::move(after), limit, salt, each_row);
  if (!page) return page.error();
  // The rows are not read in one transaction. If the height has changed meanwhile, the caller
  // sees that the page may mix two states.
  TALLYMESH_TRY(const auto head_after, context.ledger->head());
  rows_report out;
  out.height = head->height;
  out.height_after = head_after.height;
  out.count = page->count;
  out.hidden = hidden != nullptr;
  if (hidden != nullptr) {
    // The salt has the leader's signature, and a faulty leader can give nodes different
    // signatures of the same block. Equal rows would then look different, so the caller can
    // compare the salts.
    const auto named = hash(digest_kind::record, salt);
    out.salt_digest = bytes(named.raw.begin(), named.raw.end());
  }
  out.last =
      hidden && page->count > 0 ? remember_place(*hidden, table, salt, page->last) : page->last;
  out.digest = bytes(page->all.raw.begin(), page->all.raw.end());
  out.rows = std::move(page->each);
  return out;
}

contracts_report contracts(const node::context& context) {
  contracts_report out;
  const auto rules = context.in_force.current();
  for (const auto& [name, entry] : rules->contracts()) {
    const auto& each = entry.declared;
    auto& contract = out.contracts.emplace_back();
    contract.contract = each.name;
    contract.version = each.version;
    if (each.source != digest{}) contract.digest = each.source.hex(); // else built in
    for (const auto& table : each.tables)
      contract.tables.push_back(table.name);
  }
  return out;
}

evidence_report evidence(const node::context& context, std::int64_t limit) {
  constexpr std::int64_t max_count = 100;
  const auto count = static_cast<std::size_t>(std::clamp<std::int64_t>(limit, 1, max_count));
  evidence_report out;
  for (const auto& line : context.evidence->newest(count)) {
    const auto space = line.find(' ');
    const auto raw = from_hex(line.substr(std::min(space + 1, line.size())));
    const auto read = raw ? decode<tallymesh::evidence>(*raw)
                          : result<tallymesh::evidence>(make_error(errc::malformed, ""));
    if (space == line.npos || !read) continue;
    auto& each = out.evidence.emplace_back();
    each.node = line.substr(0, space);
    each.first = to_string(read->first.kind);
    each.second = to_string(read->second.kind);
    each.position = read->first.position;
    each.first_digest = read->first.subject.short_hex();
    each.second_digest = read->second.subject.short_hex();
  }
  const auto registry = context.registry.current();
  out.seen = registry.consensus.evidence + registry.mempool.evidence;
  out.file = context.evidence->file().string();
  return out;
}

config_report config(const node::context& context) {
  config_report out;
  auto in_force = context.config;
  in_force.operators = *context.admitted.all();
  in_force.link.admit_members = context.admitted.admits_members();
  for (const auto& each : configs::values_of(in_force)) {
    auto& one = out.values.emplace_back();
    one.key = each.key;
    one.value = each.value;
    one.origin = each.origin;
  }
  out.file = context.config.file.string();
  return out;
}

namespace {

void add_receipt(operation_report& out, const receipt& receipt, std::int64_t head_height) {
  out.where = "executed";
  out.height = receipt.height;
  out.head = head_height;
  out.position = receipt.position;
  out.lane = receipt.lane;
  out.batch = receipt.seq;
  out.outcome = to_string(receipt.result);
  out.detail = detail_with_step(receipt);
}

/// Searches the batches that are not final yet. Limited; `out` says if there were more.
result<bool> find_in_batches(const node::context& context, const storage::ledger_head& head,
                             const operation_id& id, operation_report& out) {
  constexpr std::size_t max_bytes = 8 * 1024 * 1024, max_batches = 256;
  std::size_t bytes_left = max_bytes, batches_left = max_batches;
  const auto seen = context.registry.current().mempool;
  for (const auto& lane : seen.lanes) {
    const auto& tip = lane.stored;
    const auto final_seq = tip.lane < head.full_cut.size() ? head.full_cut[tip.lane].seq : 0;
    if (tip.seq <= final_seq) continue;
    if (bytes_left == 0 || batches_left == 0) {
      out.unsure = "its backlog is too long to search";
      return false;
    }
    const auto found = context.batches->descend(tip, final_seq, bytes_left, batches_left);
    if (!found) {
      if (found.error().code == errc::not_found) continue; // it has just become final
      return found.error();
    }
    if (found->size() < tip.seq - final_seq) out.unsure = "its backlog is too long to search";
    for (const auto& batch : *found) {
      bytes_left -= std::min(bytes_left, batch->body.size());
      batches_left -= std::min<std::size_t>(batches_left, 1);
      for (const auto& each : batch->content.operations)
        if (each.id == id) {
          out.unsure.clear();
          out.where = "batch";
          out.lane = tip.lane;
          out.batch = batch->content.seq;
          out.available = lane.available.seq >= batch->content.seq;
          out.final = final_seq;
          return true;
        }
    }
  }
  return false;
}

/// Searches the operations that are in a final block, but deferred (S33), and so have no
/// receipt.
result<bool> find_deferred(const node::context& context, const operation_id& id,
                           operation_report& out) {
  constexpr std::size_t max_bytes = 16 << 20;
  std::size_t read_bytes = 0;
  TALLYMESH_TRY(const auto usage, context.ledger->blocks.usage());
  for (const auto& node : usage)
    for (const auto& waiting : node.backlog) {
      if (read_bytes > max_bytes) {
        out.unsure = "too many operations are deferred to search them";
        return false;
      }
      TALLYMESH_TRY(const auto batch, context.batches->get(waiting.tip));
      read_bytes += batch->body.size();
      const auto& operations = batch->content.operations;
      const auto found = std::ranges::find(operations, id, &operation::id);
      // If the batch lacks the id, we get the index behind its last operation, for which
      // `contains` is false.
      if (!waiting.contains(found - operations.begin())) continue;
      out.where = "deferred";
      return true;
    }
  return false;
}

} // namespace

result<operation_report> find_operation(const node::context& context, const operation_id& id) {
  const auto head = context.ledger->head();
  if (!head) return head.error();
  operation_report out;
  TALLYMESH_TRY(const auto found, context.ledger->receipts.with_id(id, /*limit=*/1));
  if (!found.empty()) {
    add_receipt(out, found.front(), static_cast<std::int64_t>(head->height));
    return out;
  }
  TALLYMESH_TRY(const bool is_in_batch, find_in_batches(context, *head, id, out));
  if (!is_in_batch) TALLYMESH_CHECK(find_deferred(context, id, out));
  return out;
}

} // namespace tallymesh::introspector
