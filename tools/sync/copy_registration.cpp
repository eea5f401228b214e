#include "tools/sync/copy_registration.hpp"

#include "contracts/builtin/copies.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "tools/common/operations.hpp"

namespace tallymesh::tally::sync {

namespace {

using contracts::erasure::copies_table;

std::set<std::string> tables_of_copy(const settings& file) {
  std::set<std::string> tables;
  if (file.files) tables.insert(file.files->tables.begin(), file.files->tables.end());
  for (const auto& table : file.tables)
    tables.insert(table.chain);
  return tables;
}

std::set<std::string> contracts_of_copy(const settings& file) {
  std::set<std::string> names;
  for (const auto& table : tables_of_copy(file))
    names.insert(table.substr(0, table.find('.')));
  return names;
}

const char* kind_of_copy(const settings& file) {
  if (file.files) return "files";
  return file.kafka ? "topics" : "database";
}

/// The place of a file in the register.
struct register_entry {
  std::string name;
  json::value row{};              ///< null if the name is free
  bool is_instance_known = false; ///< the register has it, perhaps with another account

  bool is_active() const { return text_at(row, "state") == "active"; }
  bool covers(const settings& file) const {
    return is_active()
           && std::ranges::includes(words_in(text_at(row, "contracts")),
                                    contracts_of_copy(file));
  }
};

/// The copy of this account that has the instance. Otherwise the first of NAME, NAME-2, ...
/// that is free, or that this account has and that has never run.
result<register_entry> find_register_entry(const settings& file, chain_view& chain,
                                           const std::string& instance) {
  TALLYMESH_TRY(const auto rows,
                list_table(chain.node, copies_table, {{"party", chain.self.home}}));
  const auto is_own = [&](const json::value& row) {
    return text_at(row, "account") == chain.self.name
           && text_at(row, "kind") == kind_of_copy(file);
  };
  bool is_known = false;
  for (const auto& row : rows) {
    if (instance.empty() || text_at(row, "instance") != instance) continue;
    is_known = true;
    if (is_own(row)) return register_entry{text_at(row, "name"), row, is_known};
  }
  constexpr std::size_t max_stem_bytes = 58; // leaves room for the number within a name
  std::optional<register_entry> unused;
  // We try one more name than there are rows. So at least one is free, and `unused` gets a
  // value.
  for (std::size_t number = 1; number <= rows.size() + 1; ++number) {
    const auto name = number == 1
                          ? file.name
                          : file.name.substr(0, max_stem_bytes) + "-" + std::to_string(number);
    const auto row = std::ranges::find_if(
        rows, [&](const json::value& listed) { return text_at(listed, "name") == name; });
    if (row == rows.end() && !unused) unused = register_entry{name, json::value(), is_known};
    if (row != rows.end() && is_own(*row) && member(*row, "instance") == nullptr)
      return register_entry{name, *row, is_known};
  }
  return *unused;
}

/// The file's account, or the one whose token `tally init` has saved beside the node.
std::optional<client::connection> find_administrator(const settings& file, chain_view& chain) {
  if (chain.self.admin)
    if (auto connection = connect_gateway(file)) return std::move(*connection);
  for (const auto& account : {"admin@" + chain.self.home, std::string("admin")}) {
    const auto gateway =
        find_gateway({.mesh = file.mesh.mesh, .node = file.mesh.node, .account = account});
    if (!gateway) continue;
    client::connection node(gateway->target);
    const auto caller = node.whoami();
    // The administrator must be of the copy's party. The saved account "admin" may be of
    // another one, because the host of a party can register copies for it too.
    if (caller && caller->admin && caller->chain == chain.self.chain
        && (caller->home == chain.self.home || account == "admin"))
      return node;
  }
  return std::nullopt;
}

/// Calls an action of the contract `erasure`. Errors: refused, forbidden.
result<void> call_register(client::connection& node, chain_view& chain, const char* action,
                           json::object arguments) {
  TALLYMESH_TRY(const auto receipt, node.submit({"erasure", action, std::move(arguments)}));
  if (!receipt.ok)
    return make_error(errc::refused,
                      "the register of copies refuses this: " + receipt.explanation());
  chain.node.read_after(static_cast<std::uint64_t>(receipt.height));
  return {};
}

bool is_denied(const error& failure) {
  return failure.code == errc::refused || failure.code == errc::forbidden;
}

/// Errors: bad_config, with the command for an administrator.
result<void> add_to_register(const settings& file, chain_view& chain, const std::string& name,
                             std::optional<client::connection> administrator) {
  const auto names = contracts_of_copy(file);
  std::string problem;
  if (administrator) {
    const auto done = call_register(*administrator, chain, "register_copy",
                                    {{"party", chain.self.home},
                                     {"name", name},
                                     {"account", chain.self.name},
                                     {"kind", kind_of_copy(file)},
                                     {"contracts", join(names, std::identity(), " ")}});
    if (done || !is_denied(done.error())) return done;
    problem = " (" + done.error().context + ")";
  }
  return make_error(errc::bad_config,
                    "this copy is not registered for its contracts, so erasures would miss it"
                        + problem + ". An administrator of " + chain.self.home
                        + " must run: tally copy register " + chain.self.home + "/" + name
                        + " --account " + chain.self.name + " --kind " + kind_of_copy(file)
                        + " --contracts " + join(names, std::identity(), ","));
}

} // namespace

std::string instance_of_export(const settings& file) {
  return derived_name(file.files ? file.files->location.url : file.kafka->topics);
}

result<std::string> register_copy(const settings& file, chain_view& chain,
                                  const std::string& instance,
                                  std::optional<client::http_target> administrator) {
  if (contracts_of_copy(file).empty()) return std::string();
  TALLYMESH_TRY(const auto entry, find_register_entry(file, chain, instance));
  if (entry.covers(file)) return std::string();
  const auto done =
      add_to_register(file, chain, entry.name,
                      administrator ? std::optional(client::connection(*administrator))
                                    : find_administrator(file, chain));
  if (!done && done.error().code == errc::bad_config) return done.error().context;
  TALLYMESH_CHECK(done);
  return "registered the copy " + chain.self.home + "/" + entry.name
         + ", so that erasures reach it";
}

result<std::string> end_copy(const settings& file, chain_view& chain,
                             const std::string& instance, remains left) {
  TALLYMESH_TRY(const auto entry, find_register_entry(file, chain, instance));
  if (entry.row.is_null()) return std::string();
  const auto in_file = tables_of_copy(file);
  // The register has all tables with which the copy has started, also those that have left the
  // file since. `left` says nothing about these, so they can still have rows.
  const bool is_empty =
      std::ranges::all_of(contracts::erasure::table_heights_in(text_at(entry.row, "tables")),
                          [&](const auto& table) {
                            return left == remains::nothing && in_file.contains(table.first);
                          });
  const auto name = chain.self.home + "/" + entry.name;
  auto administrator = find_administrator(file, chain);
  const auto done = administrator
                        ? call_register(*administrator, chain, "end_copy",
                                        {{"party", chain.self.home},
                                         {"name", entry.name},
                                         {"state", is_empty ? "destroyed" : "removed"}})
                        : make_error(errc::forbidden, "no administrator");
  if (!done && !is_denied(done.error())) return done.error();
  if (!done)
    return "erasures wait for this copy until an administrator of " + chain.self.home
           + " runs: tally copy end " + name + (is_empty ? " --destroyed" : "");
  if (is_empty) return std::string();
  return "the rows stay, so certificates of erasures will name the copy " + name
         + ". When they are gone: tally copy end " + name + " --destroyed";
}

copy_registration::copy_registration(const settings& file, const json::value& row)
    : name_(text_at(row, "name")), instance_(text_at(row, "instance")),
      state_(text_at(row, "state")), file_tables_(tables_of_copy(file)),
      since_(contracts::erasure::table_heights_in(text_at(row, "tables"))) {}

result<std::optional<copy_registration>>
copy_registration::find(const settings& file, chain_view& chain, const std::string& instance) {
  TALLYMESH_TRY(const auto entry, find_register_entry(file, chain, instance));
  // The register gets the instance only with the first start.
  if (member(entry.row, "instance") == nullptr) return std::optional<copy_registration>();
  return std::optional(copy_registration(file, entry.row));
}

result<copy_registration> copy_registration::start(const settings& file, chain_view& chain,
                                                   const std::string& instance,
                                                   copy_start kind) {
  const auto tables = tables_of_copy(file);
  TALLYMESH_TRY(auto entry, find_register_entry(file, chain, instance));
  if (tables.empty()) return copy_registration(file, entry.row);
  if (!entry.covers(file)) {
    // A restart must not undo the decision of a person who has ended the copy. One that was
    // declared destroyed has left the register, so only its data tells it from a new one.
    const bool was_ended = text_at(entry.row, "state") == "ended"
                           || (kind == copy_start::again && !entry.is_instance_known);
    TALLYMESH_CHECK(add_to_register(
        file, chain, entry.name, was_ended ? std::nullopt : find_administrator(file, chain)));
  }
  const auto started_tables =
      contracts::erasure::table_heights_in(text_at(entry.row, "tables"));
  if (std::ranges::all_of(tables,
                          [&](const auto& table) { return started_tables.contains(table); }))
    return copy_registration(file, entry.row);
  const auto started = call_register(chain.node, chain, "start_copy",
                                     {{"name", entry.name},
                                      {"instance", instance},
                                      {"tables", join(tables, std::identity(), " ")}});
  if (!started && is_denied(started.error()))
    return make_error(errc::bad_config, started.error().context);
  TALLYMESH_CHECK(started);
  TALLYMESH_TRY(entry, find_register_entry(file, chain, instance));
  return copy_registration(file, entry.row);
}

// Each order that this copy has not confirmed is in the state "ordered", because a node waits
// for it. So the first call reads only those, however long the chain is.
result<void> copy_registration::read_orders(chain_view& chain) {
  TALLYMESH_TRY(const auto head, head_height(chain.node, /*is_latest=*/false));
  if (read_through_ >= head) return {};
  chain.node.read_after(head);
  TALLYMESH_TRY(const auto registration,
                find_fields(chain.node, copies_table, {chain.self.home, name_}));
  if (!registration || text_at(*registration, "instance") != instance_)
    return make_error(errc::expired, "the copy " + name_ + " has left the register");
  // While the copy has ended, `confirm` forgets orders without telling the chain. If it is
  // registered again, these are awaited again. So if the state of the copy has changed, we read
  // all open orders anew.
  if (state_ != text_at(*registration, "state")) read_through_.reset();
  state_ = text_at(*registration, "state");
  std::map<operation_position, open_erasure> new_erasures;
  const auto add = [&](const client::row& order) {
    const operation_position at(number_at(order.fields, "height"),
                                number_at(order.fields, "position"));
    if (answers_for(order.text("table"), at.first) && at.first <= head)
      new_erasures.try_emplace(at, open_erasure{at.first, at.second})
          .first->second.orders.push_back(order.fields);
    return true;
  };
  TALLYMESH_CHECK(chain.node.each_row(contracts::erasure::orders_table,
                                      read_through_
                                          ? client::parameters{{"height.gt", *read_through_}}
                                          : client::parameters{{"state", "ordered"}},
                                      add));
  // An order stays in the state "ordered" until all nodes have attested it. So a first reading
  // also finds orders that this copy has confirmed in an earlier run.
  if (!read_through_ && !new_erasures.empty()) {
    TALLYMESH_CHECK(chain.node.each_row(contracts::erasure::confirmations_table,
                                        {{"party", chain.self.home},
                                         {"name", name_},
                                         {"height.gte", new_erasures.begin()->first.first}},
                                        [&](const client::row& confirmed) {
                                          new_erasures.erase(operation_position(
                                              number_at(confirmed.fields, "height"),
                                              number_at(confirmed.fields, "position")));
                                          return true;
                                        }));
  }
  open_.merge(new_erasures);
  read_through_ = head;
  return {};
}

result<std::vector<open_erasure>> copy_registration::open_erasures(chain_view& chain) {
  if (!since_.empty()) TALLYMESH_CHECK(read_orders(chain));
  std::vector<open_erasure> all;
  for (const auto& [at, open] : open_)
    all.push_back(open);
  return all;
}

result<bool> copy_registration::is_needed_by_certificates(chain_view& chain) {
  TALLYMESH_TRY(const auto open, open_erasures(chain));
  if (!open.empty()) return true;
  TALLYMESH_TRY(const auto orders, list_table(chain.node, contracts::erasure::orders_table,
                                              {{"state", "ordered"}}));
  for (const auto& order : orders) {
    TALLYMESH_TRY(
        const auto confirmed,
        find_fields(chain.node, contracts::erasure::confirmations_table,
                    {chain.self.home, name_, std::to_string(number_at(order, "height")),
                     std::to_string(number_at(order, "position"))}));
    if (confirmed && text_at(*confirmed, "result") == "kept") return true;
  }
  return false;
}

json::object copy_registration::confirmation_of(const open_erasure& open,
                                                erasure_result done) const {
  for (const auto& order : open.orders)
    if (const auto table = text_at(order, "table"); !file_tables_.contains(table)) {
      done.outcome = erasure_outcome::kept;
      done.why = "it no longer synchronises " + table;
    }
  // The chain refuses a reason with a control character.
  std::ranges::replace_if(
      done.why, [](unsigned char letter) { return letter < ' '; }, ' ');
  const auto& first = open.orders.front();
  return {{"id", text_at(first, "id")},
          {"node", text_at(first, "node")},
          {"number", number_at(first, "number")},
          {"result", done.outcome == erasure_outcome::kept ? "kept" : "erased"},
          {"why", contracts::clipped(valid_utf8(done.why), contracts::erasure::max_why_bytes)}};
}

result<void> copy_registration::confirm(chain_view& chain,
                                        std::span<const erasure_result> results) {
  while (!results.empty()) {
    const auto batch =
        results.first(std::min(results.size(), contracts::erasure::max_confirmations_at_once));
    results = results.subspan(batch.size());
    json::array erasures;
    for (const auto& done : batch)
      if (const auto open = open_.find({done.height, done.position}); open != open_.end())
        erasures.push_back(confirmation_of(open->second, done));
    if (!erasures.empty() && state_ == "active") // nothing waits for a copy that has ended
      TALLYMESH_CHECK(call_register(
          chain.node, chain, "confirm",
          {{"name", name_}, {"instance", instance_}, {"erasures", std::move(erasures)}}));
    for (const auto& done : batch)
      open_.erase({done.height, done.position});
  }
  return {};
}

result<void> copy_registration::confirm_through(chain_view& chain, std::uint64_t height) {
  TALLYMESH_TRY(const auto all, open_erasures(chain));
  std::vector<erasure_result> results;
  for (const auto& open : all)
    if (open.height <= height) results.push_back({open.height, open.position});
  return confirm(chain, results);
}

} // namespace tallymesh::tally::sync
