#include "actors/gateway/queries/table_versions.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/members.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

bytes builtin_key(const query_context& context, std::string_view table, const value_list& key) {
  return *contracts::key_of(*context.rules->find_table(table), key);
}

/// Whether a past value means something else under the present declaration. An amount keeps its
/// meaning if a version only begins to declare its currency.
bool has_other_unit(const contracts::field& past, const contracts::field& present) {
  return past.kind != present.kind || past.scale != present.scale
         || (!past.currency.empty() && past.currency != present.currency);
}

/// Fills `changed` and `withheld`.
void compare_fields(const contracts::table& past, const contracts::table& present,
                    bool is_migrated, api::earlier_form& form) {
  std::map<const contracts::field*, const contracts::field*> past_fields; // by the present one
  for (const auto* field : in_declared_order(past.fields)) {
    const auto* now = present.find_renamed(field->name);
    // The field is gone, or its name now leads to another field that the past version also had.
    if (now == nullptr || (now->name != field->name && past.find_field(now->name) != nullptr))
      form.withheld.push_back(field->name);
    else
      past_fields.emplace(now, field);
  }
  for (const auto* field : in_declared_order(present.fields)) {
    const auto then = past_fields.find(field);
    const bool is_key = std::ranges::count(present.key, field - present.fields.data()) > 0;
    // A field that is new since then counts only if it is required, because past rows then lack
    // a value that the present declaration promises.
    const bool has_other_type =
        then == past_fields.end() ? !field->optional : has_other_unit(*then->second, *field);
    if (has_other_type || (is_migrated && !is_key)) form.changed.push_back(field->name);
  }
}

} // namespace

bool installs_version(const change& changed) {
  if (changed.table != "mesh.contracts" || !changed.after) return false;
  const auto after = contracts::stored_row(*changed.after);
  if (changed.before)
    return *find(contracts::stored_row(*changed.before), "digest") != *find(after, "digest");
  // A contract from genesis has no row until its first change. If that change is a freeze, it
  // sets `state_proposal` and installs nothing.
  return find(after, "state_proposal") == nullptr;
}

table_versions::table_versions(const query_context& context, const contracts::table& present)
    : context_(context), present_(present),
      contract_(context.rules->owner_of(present).declared) {}

void table_versions::add_version(const std::optional<shared_bytes>& stored,
                                 change_place written) {
  next_.reset();
  if (stored) {
    const auto row = contracts::stored_row(*stored);
    versions_.push_back({{written.height, UINT32_MAX},
                         contracts::raw_in<digest>(row, "digest"),
                         contracts::text_in(row, "proposal")});
    next_ = written;
    return;
  }
  const auto& genesis = context_.node.first_rules;
  if (const auto* first = genesis ? genesis->find_contract(contract_.name) : nullptr)
    versions_.push_back({{}, first->source, {}});
}

result<bool> table_versions::read_older() {
  if (!next_) return false;
  const auto key = builtin_key(context_, "mesh.contracts", {contract_.name});
  const auto& tables = context_.node.ledger.tables;
  if (versions_.empty()) {
    TALLYMESH_TRY(const auto present, tables.row("mesh.contracts", key));
    add_version(present.row, present.last);
    return true;
  }
  while (next_->height != 0) {
    TALLYMESH_TRY(const auto read, tables.history("mesh.contracts", key, *next_, 1));
    const auto& [place, changed, cause, time_ms] = read.entries.at(0);
    next_ = read.next;
    if (!installs_version(changed)) continue;
    versions_.back().since = {place.height, changed.position};
    add_version(changed.before, changed.previous);
    return true;
  }
  next_.reset();
  versions_.back().since = {}; // of genesis, and only frozen since
  return true;
}

result<std::size_t> table_versions::index_before(execution_point operation_at) {
  for (;;) {
    const auto found = std::ranges::find_if(
        versions_, [&](const version& each) { return each.since < operation_at; });
    const auto index = static_cast<std::size_t>(found - versions_.begin());
    if (index < versions_.size()) return index;
    TALLYMESH_TRY(const bool knows_more, read_older());
    if (!knows_more) return index;
  }
}

result<parsed_versions::version_ptr> table_versions::parsed(const digest& source) const {
  return context_.version_of(contract_, source);
}

result<bool> table_versions::was_migrated(std::size_t index) const {
  TALLYMESH_TRY(auto older, parsed(versions_[index].source));
  while (index > 0) {
    --index;
    TALLYMESH_TRY(auto newer, parsed(versions_[index].source));
    const auto* table = newer->find_table(present_.name);
    if (newer->has_migrate || (table != nullptr && table->migrates_from == older->version))
      return true;
    older = std::move(newer);
  }
  return false;
}

result<row_form> table_versions::form_of(std::size_t index) {
  if (index >= versions_.size() || (index == 0 && versions_[0].source == contract_.source))
    return row_form();
  if (const auto known = forms_.find(index); known != forms_.end()) return known->second;
  TALLYMESH_TRY(const auto declared, parsed(versions_[index].source));
  TALLYMESH_TRY(const bool is_migrated, was_migrated(index));
  api::earlier_form form{.version = declared->version, .digest = declared->source.hex()};
  if (const auto* past = declared->find_table(present_.name))
    compare_fields(*past, present_, is_migrated, form);
  auto& cached = forms_[index];
  if (!form.changed.empty() || !form.withheld.empty()) cached = std::move(form);
  return cached;
}

result<std::optional<contracts::row_conversion>>
table_versions::conversion_of(std::size_t index, block_height height) const {
  if (index == 0) return present_.conversion;
  const auto& source = versions_[index].source;
  const auto key = builtin_key(context_, "mesh.layouts",
                               {value(present_.full_name), value(to_bytes(source.raw))});
  const auto stored = context_.node.ledger.tables.row_at("mesh.layouts", key, height);
  if (!stored && stored.error().code != errc::not_found) return stored.error();
  std::optional<contracts::row_conversion> conversion;
  const auto layout = stored && stored->row ? contracts::stored_row(*stored->row) : value_map();
  if (find(layout, "since_height") == nullptr) return conversion;
  conversion.emplace().since = {
      static_cast<block_height>(contracts::number_in(layout, "since_height")),
      static_cast<std::uint32_t>(contracts::number_in(layout, "since_index"))};
  if (find(layout, "until_height") != nullptr)
    conversion->until = contracts::number_in(layout, "until_height");
  return conversion;
}

result<row_form> table_versions::form_at(block_height height) {
  TALLYMESH_TRY(const auto index, index_before({height, UINT32_MAX}));
  TALLYMESH_TRY(auto form, form_of(index));
  // Queries convert rows only to the present version.
  if (index == 0 || index == versions_.size()) return form;
  const auto source = versions_[index].source;
  TALLYMESH_TRY(const auto conversion, conversion_of(index, height));
  if (!conversion || conversion->until <= height) return form;
  TALLYMESH_TRY(const auto declared, parsed(source));
  if (!form) form = api::earlier_form{.version = declared->version, .digest = source.hex()};
  form->mixed = true;
  return form;
}

/// Usually both rows have the form of the version that was in force. But a new version converts
/// the rows in steps, over several blocks. So `before` still has the form of the previous
/// version in two cases: the change is such a step, or it is a write to a row that no step has
/// reached yet.
result<std::pair<row_form, row_form>> table_versions::forms_of(const change& changed,
                                                               block_height height) {
  TALLYMESH_TRY(auto after, index_before({height, changed.position}));
  bool is_converted = false;
  if (changed.migration && changed.migration->contract == contract_.name) {
    const auto migrated_to =
        std::ranges::find(versions_, changed.migration->proposal, &version::proposal);
    after = static_cast<std::size_t>(migrated_to - versions_.begin());
    is_converted = true;
  } else if (changed.before && after < versions_.size()) {
    // The row is unconverted if it was last written before the switch, and the steps had not
    // ended.
    TALLYMESH_TRY(const auto conversion, conversion_of(after, height));
    is_converted =
        conversion && changed.previous < conversion->since && height <= conversion->until;
  }
  // `before` then belongs to the next older version, which we may not have read yet.
  if (is_converted && after + 1 == versions_.size()) TALLYMESH_CHECK(read_older());
  std::pair<row_form, row_form> forms;
  if (changed.before) {
    TALLYMESH_TRY(forms.first, form_of(is_converted ? after + 1 : after));
  }
  if (changed.after) {
    TALLYMESH_TRY(forms.second, form_of(after));
  }
  return forms;
}

} // namespace tallymesh::gateway
