#include "contracts/execution/activation.hpp"

#include "contracts/encryption/arguments.hpp"
#include "contracts/lua/loading/reading.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "messages/encoding.hpp"

#include <algorithm>

namespace tallymesh::contracts {

std::string_view to_string(activation_fault x) {
  static constexpr std::string_view names[] = {
      "not_parsed",       "other_contract",     "built_in",         "cannot_run",
      "closed_rows",      "contradicts_others", "table_has_rows",   "row_does_not_fit",
      "key_would_change", "too_much_work",      "migration_failed", "encryption_changed"};
  return names[static_cast<std::size_t>(x)];
}

namespace {

using fault = std::optional<activation_refusal>; ///< nothing: no fault

/// The values of the row's key as URLs and command lines write them: "2026,17".
std::string key_of_row(const table& table, const value_map& row) {
  std::string text;
  for (const auto number : table.key) {
    const auto* held = find(row, table.fields[number].name);
    text += (text.empty() ? "" : ",") + (held == nullptr ? "?" : held->to_text());
  }
  return text;
}

std::string text_of(const refusal& cause) {
  const auto about = cause.detail.empty() ? "" : " (" + cause.detail + ")";
  return std::string(to_string(cause.why)) + about;
}

fault refused(activation_fault why, std::string text) {
  return activation_refusal{.why = why, .text = std::move(text)};
}

fault refused(activation_fault why, const refusal& cause, const std::string& text) {
  return activation_refusal{.why = why,
                            .cause = std::string(to_string(cause.why)),
                            .detail = cause.detail,
                            .text = text + ": " + text_of(cause)};
}

fault refused_row(activation_fault why, const table& table, const value_map& row,
                  const std::string& problem) {
  const auto key = key_of_row(table, row);
  return activation_refusal{.why = why,
                            .table = table.full_name,
                            .row = key,
                            .text = table.full_name + " row " + key + problem};
}

fault refused_row(activation_fault why, const table& table, const value_map& row,
                  const refusal& cause) {
  const bool fits = why != activation_fault::row_does_not_fit;
  auto x = refused_row(why, table, row, (fits ? ": " : " does not fit: ") + text_of(cause));
  x->cause = to_string(cause.why);
  x->detail = cause.detail;
  return x;
}

std::vector<std::string> names_of(const table& table, const field_numbers& fields) {
  std::vector<std::string> names;
  for (const auto number : fields)
    names.push_back(table.fields[number].name);
  return names;
}

std::vector<std::vector<std::string>> index_names(const table& table) {
  std::vector<std::vector<std::string>> all;
  for (const auto& index : table.indexes)
    all.push_back(names_of(table, index));
  return all;
}

bool same_fields(const table& a, const table& b) {
  return std::equal(a.fields.begin(), a.fields.end(), b.fields.begin(), b.fields.end(),
                    [](const field& x, const field& y) {
                      return x.name == y.name && x.type_text() == y.type_text();
                    });
}

bool same_references(const table& a, const table& b) {
  return std::equal(a.references.begin(), a.references.end(), b.references.begin(),
                    b.references.end(), [&](const reference& x, const reference& y) {
                      return x.table == y.table && x.index == y.index
                             && names_of(a, x.fields) == names_of(b, y.fields);
                    });
}

/// Whether all rows of `a` are valid rows of `b`. A check is code, so it may have changed.
bool same_rows(const table& a, const table& b) {
  return same_fields(a, b) && names_of(a, a.key) == names_of(b, b.key)
         && index_names(a) == index_names(b) && a.unique == b.unique && same_references(a, b)
         && !b.has_check;
}

std::vector<bytes> index_keys(const table& table, const row_view& row) {
  std::vector<bytes> keys;
  keys.reserve(table.indexes.size());
  for (const auto& index : table.indexes)
    keys.push_back(index_key(table, index, row));
  return keys;
}

result<void, refusal> check_key_lengths(const table& table, const std::vector<bytes>& keys) {
  for (std::size_t i = 0; i < keys.size(); ++i)
    if (keys[i].size() > limits::max_ordered_index_key_bytes)
      return refuse(outcome::key_too_long, table.fields[table.indexes[i].front()].name);
  return {};
}

/// `before` and `after` can have different lengths, since the versions declare different
/// indexes.
std::vector<index_change> entries_moved(const std::string& table, const bytes& row_key,
                                        std::vector<bytes> before, std::vector<bytes> after) {
  std::vector<index_change> changes;
  for (std::size_t i = 0; i < std::max(before.size(), after.size()); ++i) {
    if (i < before.size() && i < after.size() && before[i] == after[i]) continue;
    const auto number = static_cast<std::uint8_t>(i);
    if (i < before.size())
      changes.push_back({table, number, std::move(before[i]), row_key, false});
    if (i < after.size())
      changes.push_back({table, number, std::move(after[i]), row_key, true});
  }
  return changes;
}

/// The gas for copying all contracts into a new set, which checks every grantee.
std::uint64_t linking_gas(const contract_set& rules, const contract& next) {
  const auto declaration =
      vm_prices.declaration + prices.comparison * rules.mesh().nodes.size();
  auto gas = declaration * count_declarations(next);
  for (const auto& [name, entry] : rules.contracts())
    gas += declaration * count_declarations(entry.declared) + prices.byte * entry.source.size();
  return gas;
}

/// One activation. Each step returns the first fault that it finds.
class activation {
public:
  explicit activation(transaction& tx) : tx_(tx) {}

  fault run(std::string_view source, const actor& proposer,
            const std::optional<proposed_version>& proposed) {
    std::uint64_t load_gas = 0;
    auto declared = parse_metered(source, load_gas);
    if (auto why = charge(load_gas)) return why;
    if (!declared) return refused(activation_fault::not_parsed, declared.error().context);
    if (proposed)
      if (auto text = mismatch(*proposed, *declared))
        return refused(activation_fault::other_contract, std::move(*text));
    // A program loads the file up to twice. A cached one costs the same, as on other nodes.
    const auto program_gas = declared->has_code() ? 2 * load_gas : 0;
    if (auto why = charge(program_gas + linking_gas(tx_.rules(), *declared))) return why;
    return install({std::move(*declared), std::string(source), nullptr}, proposer);
  }

private:
  fault charge(std::uint64_t gas) {
    const auto paid = tx_.charge(gas);
    if (paid) return std::nullopt;
    return refused(activation_fault::too_much_work, paid.error(), "it cannot be loaded");
  }

  fault install(contract_entry next, const actor& proposer) {
    const auto name = next.declared.name;
    if (auto why = check_code(next)) return why;
    const auto now = tx_.rules().find_entry(name);
    const contract none;
    const auto& before = now == nullptr ? none : now->declared;
    for (const auto& each : builtins())
      if (each.check_upgrade != nullptr)
        if (const auto good = each.check_upgrade(before, next.declared); !good)
          return refused(activation_fault::closed_rows, good.error().context);
    if (auto obstacle = encryption::upgrade_obstacle(before, next.declared))
      return refused(activation_fault::encryption_changed, std::move(*obstacle));
    if (auto why = check_dropped_tables(before, next.declared)) return why;
    auto rules = tx_.rules().with(std::move(next));
    if (!rules) return refused(activation_fault::contradicts_others, rules.error().context);
    tx_.set_rules(std::move(*rules));
    return convert(before, *tx_.rules().find_entry(name), proposer);
  }

  fault check_code(const contract_entry& next) {
    if (find_builtin(next.declared.name) != nullptr)
      return refused(activation_fault::built_in,
                     next.declared.name + " is built into the program");
    if (!next.declared.has_code()) return std::nullopt;
    TALLYMESH_INVARIANT(tx_.runner() != nullptr);
    if (const auto good = tx_.runner()->compile(next); !good)
      return refused(activation_fault::cannot_run, good.error().context);
    return std::nullopt;
  }

  /// Indexes first, so that the migration can use those of the new version.
  fault convert(const contract& before, const contract_entry& after, const actor& proposer) {
    std::vector<const table*> changed;
    for (const auto& each : after.declared.tables) {
      const auto* old = before.find_table(each.name);
      if (old == nullptr || same_rows(*old, each)) continue;
      changed.push_back(&each);
      if (auto why = update_indexes(*old, each)) return why;
    }
    if (after.declared.has_migrate)
      if (auto why = migrate(after, proposer)) return why;
    for (const auto* each : changed)
      if (auto why = convert_rows(*each)) return why;
    // Constraints can depend on other rows, so all rows are converted before.
    for (const auto* each : changed)
      if (auto why = check_rows(*each)) return why;
    return std::nullopt;
  }

  fault migrate(const contract_entry& to, const actor& proposer) {
    const transaction::on_behalf_of scope(tx_, proposer);
    const auto done = tx_.runner()->migrate(tx_, to);
    if (done) return std::nullopt;
    return refused(activation_fault::migration_failed, done.error(), "its migration failed");
  }

  /// Also charges for what the visitors do: they decode, check and index each row.
  result<std::vector<transaction::keyed_row>, refusal>
  scan(const table& table, const key_range& range, std::size_t limit) {
    TALLYMESH_TRY(auto page, tx_.scan(table, range, limit));
    for (const auto& [key, held] : page) {
      TALLYMESH_CHECK(tx_.charge_validation(table.fields));
      TALLYMESH_CHECK(tx_.charge(prices.value * row_view(*held.row).size()
                                 * (1 + table.indexes.size() / 2)));
    }
    return page;
  }

  /// Reads pages, since the visitor may write to the table.
  template <class F>
  fault for_each_row(const table& table, F visit) {
    constexpr std::size_t page_rows = 256;
    key_range rest;
    for (;;) {
      const auto page = scan(table, rest, page_rows);
      if (!page) {
        auto why = refused(activation_fault::too_much_work, page.error(),
                           table.full_name + " has too many rows");
        why->table = table.full_name;
        return why;
      }
      for (const auto& [key, held] : *page)
        if (fault why = visit(key, held)) return why;
      if (page->size() < page_rows) return std::nullopt;
      rest.from = page->back().key;
      rest.from.push_back(0); // the smallest key after it
    }
  }

  fault check_dropped_tables(const contract& before, const contract& after) {
    for (const auto& each : before.tables) {
      if (after.find_table(each.name) != nullptr) continue;
      auto why = for_each_row(each, [&](const bytes&, const held_row& held) {
        auto found = refused_row(activation_fault::table_has_rows, each, stored_row(*held.row),
                                 " is there");
        found->text.insert(0, "it no longer declares " + each.full_name + ", and ");
        return found;
      });
      if (why) return why;
    }
    return std::nullopt;
  }

  /// Replaces a row by the same values in another encoding, or with other index entries.
  result<void, refusal> rewrite(const table& table, const bytes& key, const held_row& held,
                                shared_bytes after, std::vector<index_change> moved) {
    if (after.size() > limits::max_row_bytes) return refuse(outcome::too_large, table.name);
    return tx_.write(table, key, held, std::move(after), moved);
  }

  fault update_indexes(const table& before, const table& after) {
    return for_each_row(after, [&](const bytes& key, const held_row& held) -> fault {
      const row_view row(*held.row);
      auto fresh = index_keys(after, row);
      // Index entries with long keys are not ordered. The migration would skip them without
      // paying for it.
      if (const auto fits = check_key_lengths(after, fresh); !fits)
        return refused_row(activation_fault::row_does_not_fit, after, stored_row(*held.row),
                           fits.error());
      auto moved =
          entries_moved(after.full_name, key, index_keys(before, row), std::move(fresh));
      if (moved.empty()) return std::nullopt;
      if (const auto done = rewrite(after, key, held, *held.row, std::move(moved)); !done)
        return refused_row(activation_fault::too_much_work, before, stored_row(*held.row),
                           done.error());
      return std::nullopt;
    });
  }

  fault convert_rows(const table& table) {
    return for_each_row(table, [&](const bytes& key, const held_row& held) -> fault {
      const auto row = stored_row(*held.row);
      auto after = merge(table, row, std::nullopt);
      if (!after)
        return refused_row(activation_fault::row_does_not_fit, table, row, after.error());
      const auto key_now = key_of(table, stored_row(*after));
      if (!key_now || *key_now != key)
        return refused_row(activation_fault::key_would_change, table, row,
                           " does not fit: its key would change");
      if (*after == *held.row) return std::nullopt;
      auto moved = entries_moved(table.full_name, key, index_keys(table, row_view(*held.row)),
                                 index_keys(table, row_view(*after)));
      if (const auto done = rewrite(table, key, held, std::move(*after), std::move(moved));
          !done)
        return refused_row(activation_fault::too_much_work, table, row, done.error());
      return std::nullopt;
    });
  }

  fault check_rows(const table& table) {
    if (table.unique.empty() && table.references.empty() && !table.has_check)
      return std::nullopt;
    return for_each_row(table, [&](const bytes& key, const held_row& held) -> fault {
      const auto good = tx_.check_constraints(table, key, *held.row);
      if (good) return std::nullopt;
      return refused_row(activation_fault::row_does_not_fit, table, stored_row(*held.row),
                         good.error());
    });
  }

  transaction& tx_;
};

} // namespace

std::optional<std::string> mismatch(const proposed_version& proposed,
                                    const contract& declared) {
  if (declared.name == proposed.contract && declared.version == proposed.version)
    return std::nullopt;
  return "the file declares " + declared.name + " version " + std::to_string(declared.version)
         + ", but was proposed as " + proposed.contract + " version "
         + std::to_string(proposed.version);
}

result<fault, refusal> activate(transaction& tx, std::string_view source, const actor& proposer,
                                const std::optional<proposed_version>& proposed) {
  const auto before = tx.mark();
  fault why;
  {
    const transaction::separate_gas budget(tx, tx.gas_of_activation());
    why = activation(tx).run(source, proposer, proposed);
  }
  if (!why) return why;
  tx.rewind(before);
  // The refusal is stored in a table that everyone can read.
  if (const auto* table = tx.rules().find_table(why->table);
      table && !may_read(*table, the_public))
    why->row.clear();
  // Earlier operations may have filled the block. Then the version is not at fault.
  if (before.writes.bytes > limits::max_block_change_bytes / 2
      && why->cause == to_string(outcome::block_full))
    return refuse(outcome::block_full, "");
  return why;
}

} // namespace tallymesh::contracts
