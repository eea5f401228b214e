// A host and a test host on plain maps, which show the effects of a run. Used by tests, the
// fuzz target and benchmarks of the VM; one thread.
#pragma once

#include "contracts/lua/host.hpp"
#include "contracts/lua/program.hpp"

#include <algorithm>
#include <functional>
#include <map>

namespace tallymesh::contracts {

class memory_gas : public gas_meter {
public:
  std::uint64_t limit = 50'000'000, used = 0;

  std::uint64_t left() const override { return limit - used; }
  result<void, refusal> charge(std::uint64_t gas) override {
    if (gas > limit - used) {
      used = limit;
      return refuse(outcome::out_of_gas, "");
    }
    used += gas;
    return {};
  }
};

class memory_host final : public host {
public:
  using rows_by_key = std::map<bytes, value_map>;

  explicit memory_host(const contract& declared) : declared_(declared) {}

  memory_gas gas;
  std::map<std::string, rows_by_key, std::less<>> rows; ///< by table name without the contract
  std::vector<std::string> effects; ///< "store orders a1", "settle {…}" …
  std::vector<std::pair<std::string, value_map>> events; ///< name and content
  value_map settled, recipients;                         ///< of the last call
  std::optional<refusal> refuse_effects; ///< if set, all further effects are refused with this
  /// Handles calls of other contracts. Without it, they fail with unknown_contract.
  std::function<result<value, refusal>(std::string_view, std::string_view, const value_map&)>
      on_call;
  std::function<result<void, refusal>(std::string_view table, const value_map& row)> on_store;
  std::string caller;

  std::uint64_t left() const override { return gas.left(); }
  result<void, refusal> charge(std::uint64_t amount) override { return gas.charge(amount); }
  run_facts facts() const override {
    run_facts facts{.author = {"clerk", "hq", tier::level1},
                    .caller = caller,
                    .height = 12,
                    .time_ms = 1'700'000'000'000};
    facts.operation.raw[0] = 0xAB;
    return facts;
  }

  result<std::optional<shared_bytes>, refusal> get(std::string_view name,
                                                   const value_list& key) override {
    const auto* table = declared_.find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);
    const auto row_key = key_of(*table, key);
    if (!row_key) return row_key.error();
    const auto& held = rows[table->name];
    const auto found = held.find(*row_key);
    if (found == held.end()) return std::optional<shared_bytes>();
    return std::optional(encode(found->second));
  }
  result<std::vector<value_map>, refusal> find(std::string_view name, const value_map& where,
                                               page wanted) override {
    const auto* table = declared_.find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);
    const auto choice = index_for(*table, where);
    if (!choice) return choice.error();
    return listed(table->name, wanted, [&](const value_map& row) {
      for (const auto& [field, given] : where) {
        const auto* held = tallymesh::find(row, field);
        if (given.is_null() ? held != nullptr : held == nullptr || !(*held == given))
          return false;
      }
      return true;
    });
  }
  result<std::vector<value_map>, refusal> range(std::string_view name, const value_list& from,
                                                const value_list& to, page wanted) override {
    const auto* table = declared_.find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);
    const auto prefix = [&](const value_list& values) {
      return encode_key(*table, std::span(table->key).first(values.size()), values);
    };
    const auto first = prefix(from), last = prefix(to);
    return listed(table->name, wanted, [&](const value_map& row) {
      const auto key = *key_of(*table, row);
      if (key < first) return false;
      return last.empty()
             || bytes(key.begin(), key.begin() + std::min(key.size(), last.size())) <= last;
    });
  }

  result<void, refusal> store(std::string_view name, const value_map& row) override {
    if (refuse_effects) return *refuse_effects;
    const auto* table = declared_.find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);
    auto key = key_of(*table, row);
    if (!key) return key.error();
    auto& held = rows[table->name][*key];
    const auto before = held.empty() ? std::nullopt : std::optional(encode(held));
    const auto after = merge(*table, row, before);
    if (!after) return after.error();
    auto merged = stored_row(*after);
    if (on_store)
      if (auto good = on_store(name, merged); !good) return good.error();
    held = std::move(merged);
    effects.push_back("store " + table->name);
    return {};
  }
  result<void, refusal> remove(std::string_view name, const value_list& key) override {
    const auto* table = declared_.find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);
    const auto row_key = key_of(*table, key);
    if (!row_key) return row_key.error();
    if (rows[table->name].erase(*row_key) == 0) return refuse(outcome::not_found, name);
    effects.push_back("delete " + table->name);
    return {};
  }
  result<void, refusal> erase(std::string_view name, const value_list& key,
                              std::string_view reason) override {
    if (auto gone = remove(name, key); !gone) return gone.error();
    effects.back() = "erase " + std::string(name) + " because " + std::string(reason);
    return {};
  }
  result<void, refusal> settle(const value_map& fields) override {
    if (refuse_effects) return *refuse_effects;
    settled = fields;
    effects.emplace_back("settle");
    return {};
  }
  result<void, refusal> distribute(std::string_view name, const value_list&,
                                   const value_map& to) override {
    recipients = to;
    effects.push_back("distribute " + std::string(name));
    return {};
  }
  result<void, refusal> emit(std::string_view name, value_map fields) override {
    events.emplace_back(name, std::move(fields));
    return {};
  }
  result<value, refusal> call(std::string_view contract_name, std::string_view action,
                              const value_map& params) override {
    if (!on_call) return refuse(outcome::unknown_contract, contract_name);
    return on_call(contract_name, action, params);
  }

private:
  template <class F>
  std::vector<value_map> listed(const std::string& name, page wanted, F&& fits) {
    std::vector<value_map> found;
    for (const auto& [key, row] : rows[name])
      if (fits(row)) found.push_back(row);
    if (wanted.descending) std::reverse(found.begin(), found.end());
    if (found.size() > wanted.limit) found.resize(wanted.limit);
    return found;
  }

  const contract& declared_;
};

/// A mesh with one contract, whose operations are atomic.
class memory_mesh final : public test_host {
public:
  explicit memory_mesh(program& tested) : tested_(tested), host_(tested.declared()) {}

  std::string account_name;
  std::optional<tier> level;

  void allow(std::uint64_t) override {}
  std::uint64_t take_used() override { return 0; }
  result<void, refusal> act_as(std::string_view account, std::optional<tier> at,
                               const std::optional<role_set>&) override {
    account_name = account;
    level = at;
    return {};
  }
  result<std::optional<value_map>, refusal> visible(std::string_view table,
                                                    const value_list&) override {
    return refuse(outcome::forbidden, table);
  }
  result<void, refusal> set_time(std::int64_t time_ms) override {
    time_ms_ = time_ms;
    return {};
  }
  std::int64_t time_ms() const override { return time_ms_; }
  operation_result perform(std::string_view, std::string_view action,
                           const value_map& params) override {
    auto before = host_.rows;
    operation_result came;
    if (action == "store") {
      auto done = host_.store(*tallymesh::find(params, "table")->as<std::string>(),
                              *tallymesh::find(params, "row")->as<value_map>());
      if (!done) came = {done.error().why, done.error().detail, {}};
    } else {
      auto ended = tested_.run(action, params, host_);
      came = {ended.why, ended.detail, ended.returned};
    }
    if (came.why != outcome::done) host_.rows = std::move(before);
    return came;
  }
  result<std::optional<shared_bytes>, refusal> get(std::string_view table,
                                                   const value_list& key) override {
    return host_.get(table, key);
  }
  result<std::vector<value_map>, refusal> find(std::string_view table, const value_map& where,
                                               page wanted) override {
    return host_.find(table, where, wanted);
  }
  result<std::vector<value_map>, refusal> range(std::string_view table, const value_list& from,
                                                const value_list& to, page wanted) override {
    return host_.range(table, from, to, wanted);
  }

private:
  program& tested_;
  memory_host host_;
  std::int64_t time_ms_ = 0;
};

} // namespace tallymesh::contracts
