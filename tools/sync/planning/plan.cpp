#include "tools/sync/planning/plan.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

std::string problem::text() const {
  return (table.empty() ? "" : table + ": ") + cause
         + (consent.empty() ? "" : "add this to its [[table]]: " + consent);
}

static const table_binding* named_among(const std::vector<table_binding>& tables,
                                        std::string_view local) {
  const auto found = std::ranges::find(
      tables, local,
      [](const table_binding& binding) -> auto& { return binding.settings.local; });
  return found == tables.end() ? nullptr : &*found;
}

static const table_binding* receiver_among(const std::vector<table_binding>& tables,
                                           std::string_view chain) {
  const auto found = std::ranges::find_if(tables, [&](const table_binding& binding) {
    return binding.receives && binding.settings.chain == chain;
  });
  return found == tables.end() ? nullptr : &*found;
}

const table_binding* plan::of_local(std::string_view local) const {
  return named_among(tables, local);
}

const table_binding* plan::blocked_table(std::string_view local) const {
  return named_among(blocked, local);
}

const table_binding* plan::receiver_of(std::string_view chain) const {
  return receiver_among(tables, chain);
}

const table_binding* plan::follower_of(std::string_view chain) const {
  const auto* binding = receiver_of(chain);
  return binding != nullptr ? binding : receiver_among(blocked, chain);
}

const table_binding* plan::sender_of(std::string_view chain) const {
  const auto found = std::ranges::find_if(tables, [&](const table_binding& binding) {
    return binding.settings.sends() && binding.settings.chain == chain;
  });
  return found == tables.end() ? nullptr : &*found;
}

bool plan::is_loaded(const sync_state& state) const {
  const auto is_loading = [&](const auto& table) {
    return blocked_table(table.first) == nullptr
           && (table.second.receiving == receiving_phase::loading
               || table.second.sending == sending_phase::snapshot
               || table.second.sending == sending_phase::repairing);
  };
  return set_up.empty() && std::ranges::none_of(state.tables, is_loading)
         && (std::ranges::none_of(tables, &table_binding::receives)
             || state.loaded_for == load_version);
}

std::vector<advised_text> plan::failed_preconditions(const std::string& file) const {
  std::vector<advised_text> all;
  for (const auto& found : problems)
    all.push_back({found.code, found.text()});
  if (!grants.empty())
    all.push_back(
        {advice::missing_grants,
         "the user of the database lacks rights; an administrator can grant them with "
         "`tally sync check "
             + file + " --sql`"});
  return all;
}

std::string plan::why_incomplete(const std::string& file) const {
  return join(failed_preconditions(file), &advised_text::text, "; ");
}

bool refers_to(const table_binding& child, const table_binding& parent) {
  return std::ranges::any_of(child.parents, [&](const link& reference) {
    return std::ranges::count(parent.identities, reference.target, &link::target) > 0;
  });
}

sql_fragment load_order(const dialect& sql, const table_binding& binding) {
  if (refers_to(binding, binding)) return {};
  std::vector<sql_fragment> parts;
  for (const auto& field : binding.rules.key)
    if (const auto* shared = binding.column_of(field))
      parts.push_back(sql.sort_key(shared->column, "tally_row"));
  std::erase(parts, sql_fragment());
  return parts.empty() ? "" : "order by " + join(parts, std::identity());
}

/// It sorts by the number of ancestors, which includes the table itself. A table has fewer
/// ancestors than its children, and as many as the other tables of its cycle. So cycles need no
/// special case.
std::vector<const table_binding*> parents_first(std::vector<const table_binding*> tables) {
  std::map<const table_binding*, std::vector<const table_binding*>> parents;
  for (const auto* child : tables)
    std::ranges::copy_if(tables, std::back_inserter(parents[child]),
                         [&](const auto* parent) { return refers_to(*child, *parent); });
  std::map<const table_binding*, std::size_t> depths;
  for (const auto* table : tables) {
    std::vector ancestors{table};
    for (std::size_t i = 0; i < ancestors.size(); ++i)
      for (const auto* parent : parents[ancestors[i]])
        if (std::ranges::count(ancestors, parent) == 0) ancestors.push_back(parent);
    depths[table] = ancestors.size();
  }
  std::ranges::stable_sort(tables, {},
                           [&](const table_binding* table) { return depths.at(table); });
  return tables;
}

result<std::string> script_of(const dialect& sql, const plan& planned) {
  for (const auto& binding : planned.tables)
    for (const auto& column : binding.table.columns)
      if (!sql.is_safe_in_script(column.name + binding.table.name)) // R5.1
        return advised_error(errc::bad_config, advice::unsafe_script,
                             "the client of the database could misread the name "
                                 + configs::in_quotes(column.name) + " of " + binding.table.name
                                 + " in a script; let `tally sync run` do the set-up");
  auto script = sql.fill("script_start").text() + "\n";
  const auto add = [&](const set_up_step& step) {
    // R5.1: reading the application's rows can run code of their table's owner, so an
    // administrator must not do it. The steps for a file of the state do not belong to this
    // database at all.
    if (step.action == set_up_step::kind::read_rows
        || (planned.log.has_state_file && step.is_for_our_tables()))
      return;
    if (!step.description.empty()) script += "\n-- " + printable(step.description) + "\n";
    for (const auto* part : {&step.grants, &step.sql})
      for (const auto& statement : *part)
        script += sql.in_script(sql.with_literals(statement));
  };
  for (const auto* grants : {&planned.grants, &planned.later_grants})
    if (!grants->empty())
      add({set_up_step::kind::alter_table,
           "rights for the user of `tally sync`",
           {grants->begin(), grants->end()}});
  for (const auto* steps : {&planned.set_up, &planned.with_load, &planned.after_load})
    std::ranges::for_each(*steps, add);
  return script;
}

} // namespace tallymesh::tally::sync
