#include "contracts/execution/test_runner.hpp"

#include "contracts/encryption/unreadable.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/transaction_host.hpp"
#include "contracts/lua/program_values.hpp"
#include "contracts/model/table_change.hpp"
#include "contracts/rows/dates.hpp"
#include "contracts/rows/memory_source.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::contracts {

namespace {

// The author and time of operations until the test changes them
constexpr std::string_view default_account = "tester@tester";
constexpr std::int64_t default_time_ms = 1'767'225'600'000; // 2026-01-01

/// The nodes and accounts of the mesh: all to which a contract gives a right, since
/// contract_set requires them to exist, and those that the test uses.
class parties {
public:
  void add(const contract& declared) {
    for_each_rights(declared,
                    [&](const std::string&, const std::vector<grantee>& list) { add(list); });
  }

  void add_node(std::string_view name, std::optional<tier> at) {
    if (!mesh_.index_of(name))
      mesh_.parties.push_back({std::string(name), at.value_or(tier{})});
  }
  /// Whether there are more parties than a mesh can have. No further ones are added then, so
  /// the contracts can name some that are missing here.
  bool has_too_many() const { return mesh_.parties.size() > limits::max_members; }
  void add_account(std::string_view full) {
    const auto at_sign = full.find('@');
    if (mesh_.find_account(full)) return;
    mesh_.put_account(*mesh_.index_of(full.substr(at_sign + 1)),
                      std::string(full.substr(0, at_sign)), {.granted = scope_set::all()});
    ++accounts_;
  }
  /// False if the account has these roles already.
  bool set_roles(std::string_view full, role_set roles) {
    const auto at_sign = full.find('@');
    auto changed = *mesh_.find_account(full);
    changed.is_admin = roles.erase(std::string(admin_role)) > 0;
    changed.roles = std::move(roles);
    if (changed == *mesh_.find_account(full)) return false;
    mesh_.put_account(*mesh_.index_of(full.substr(at_sign + 1)),
                      std::string(full.substr(0, at_sign)), std::move(changed));
    return true;
  }

  const mesh_facts& mesh() const { return mesh_; }
  std::size_t count() const { return mesh_.parties.size() + accounts_; }
  bool has_tier(std::string_view node) const { return tiers_.contains(node); }
  /// The first tier that the test gives to a node counts.
  void set_tier(std::string_view node, tier at) {
    for (auto& each : mesh_.parties)
      if (each.name == node && tiers_.emplace(node).second) each.at = at;
  }

private:
  void add(const std::vector<grantee>& list) {
    for (const auto& each : list) {
      if (has_too_many()) return;
      if (each.type == grantee::kind::party) add_node(each.name, {});
      if (each.parties)
        for (const auto& [text, node] : *each.parties)
          if (!has_too_many()) add_node(node, {});
      if (each.type != grantee::kind::account) continue;
      add_node(std::string_view(each.name).substr(each.name.find('@') + 1), {});
      add_account(each.name);
    }
  }

  mesh_facts mesh_;
  std::size_t accounts_ = 0;
  std::set<std::string, std::less<>> tiers_;
};

/// The mesh of one test. It executes like a node, with one operation per block.
class test_mesh final : public test_host {
public:
  /// `code` is shared by all tests, so that each contract is compiled once.
  test_mesh(const contract_entry& tested, const std::vector<contract_entry>& others,
            engine& code)
      : tested_(tested.declared.name), code_(code) {
    entries_ = builtin_entries();
    for (const auto& each : others)
      if (each.native == nullptr && each.declared.name != tested_)
        entries_.push_back(without_history(each));
    entries_.push_back(tested);
    for (const auto& each : entries_)
      parties_.add(each.declared);
  }

  result<void> start() { return set_author(default_account, tier::level1, {}); }

  void allow(std::uint64_t gas) override { allowed_ = gas; }
  std::uint64_t take_used() override { return std::exchange(used_, 0); }

  result<void, refusal> act_as(std::string_view account, std::optional<tier> level,
                               const std::optional<role_set>& roles) override {
    const auto at_sign = account.find('@');
    if (at_sign == account.npos || at_sign == 0 || at_sign + 1 == account.size()
        || account.size() > 2 * limits::max_name_bytes)
      return refuse(outcome::unknown_account, account);
    if (!set_author(account, level, roles)) return refuse(outcome::unknown_account, account);
    return {};
  }

  result<void, refusal> set_time(std::int64_t time_ms) override {
    if (time_ms < 0 || time_ms > max_datetime_ms) return refuse(outcome::out_of_range, "time");
    time_ms_ = time_ms;
    return {};
  }
  std::int64_t time_ms() const override { return time_ms_; }

  operation_result perform(std::string_view contract, std::string_view action,
                           const value_map& given) override {
    if (below_.size_bytes() > max_test_rows_bytes)
      return {.why = outcome::out_of_memory, .detail = "rows", .returned = {}};
    auto params = with_declared_bytes(contract, action, given);
    if (const auto done = encrypt(contract, action, params); !done)
      return {.why = done.error().why,
              .detail = done.error().detail,
              .returned = {},
              .step = done.error().step};
    over_.begin_block(++height_);
    operation_result outcome;
    contract_set_ptr next;
    {
      transaction tx(*rules_, over_, below_, facts(),
                     std::min(allowed_, default_operation_gas));
      tx.limit_activation(allowed_);
      tx.set_code_runner(&code_);
      auto returned = code_.perform(tx, contract, action, params);
      if (returned) {
        outcome.returned = std::move(*returned);
        next = tx.new_rules();
      } else {
        tx.rewind();
        outcome.why = returned.error().why;
        outcome.detail = returned.error().detail;
        outcome.step = returned.error().step;
      }
      used_ += tx.gas_used();
    }
    if (next != nullptr) use_rules(std::move(next));
    const auto written = over_.end_block();
    below_.apply(height_, written.changes, written.indexes);
    over_.stored(height_);
    return outcome;
  }

  result<std::optional<shared_bytes>, refusal> get(std::string_view table,
                                                   const value_list& key) override {
    TALLYMESH_TRY(const auto stored, read([&](host& host) { return host.get(table, key); }));
    if (!stored || table_named(table).encrypted.empty()) return stored;
    return std::optional(shared_bytes(encode(decrypted(table, {stored_row(*stored)}).front())));
  }
  result<std::optional<value_map>, refusal> visible(std::string_view name,
                                                    const value_list& key) override {
    const auto* table = rules_->find_contract(tested_)->find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);
    TALLYMESH_TRY(const auto stored, get(name, key));
    const auto reader = facts().author;
    const auto owners = owners_in(*table, key);
    used_ += prices.visited * max_grantees * (1 + table->hidden.size());
    if (!stored || !may_read(*table, reader, owners)) return std::optional<value_map>();
    auto row = stored_row(*stored);
    hide_fields(*table, row, reader, /*is_author=*/false, owners);
    for (const auto& each : table->encrypted)
      if (const auto& field = table->fields[each.number].name;
          tallymesh::find(row, field) && !each.has_reader(reader.party, reader.at, owners))
        put(row, field, encryption::unreadable(encryption::not_a_reader));
    return std::optional(std::move(row));
  }

  result<std::vector<value_map>, refusal> find(std::string_view table, const value_map& where,
                                               page wanted) override {
    TALLYMESH_TRY(auto rows, read([&](host& host) { return host.find(table, where, wanted); }));
    return decrypted(table, std::move(rows));
  }
  result<std::vector<value_map>, refusal> range(std::string_view table, const value_list& from,
                                                const value_list& to, page wanted) override {
    TALLYMESH_TRY(auto rows,
                  read([&](host& mesh) { return mesh.range(table, from, to, wanted); }));
    return decrypted(table, std::move(rows));
  }

private:
  /// Lua cannot tell bytes from text, so the declarations decide.
  value_map with_declared_bytes(std::string_view contract, std::string_view action,
                                value_map arguments) const {
    if (action != transaction_action)
      return arguments_as_declared(rules_->find_contract(contract), action,
                                   std::move(arguments));
    for (auto& [name, content] : arguments) {
      auto* steps = name == "steps" ? content.as<value_list>() : nullptr;
      if (steps == nullptr) continue;
      for (auto& each : *steps) {
        auto* step = each.as<value_list>(); // see make_step
        auto* given =
            step != nullptr && step->size() == 3 ? step->back().as<value_map>() : nullptr;
        if (given == nullptr) continue;
        *given = arguments_as_declared(rules_->find_contract((*step)[0].to_text()),
                                       (*step)[1].to_text(), std::move(*given));
      }
    }
    return arguments;
  }

  /// Tests give and get clear values, like clients. Key and salt are fixed, so that tests are
  /// repeatable, and equal values have equal ciphertexts.
  result<void, refusal> encrypt(std::string_view contract, std::string_view action,
                                value_map& arguments) {
    const auto author = facts().author;
    const auto find_contract = [&](std::string_view name) {
      return rules_->find_contract(name);
    };
    for (const auto& argument :
         encryption::find_arguments(find_contract, contract, action, arguments)) {
      auto clear = convert(argument.type(), *argument.content);
      // An expected value would confirm a guess, so only a reader of the field may give one.
      if (argument.member == "expect"
          && !argument.column->has_reader(author.party, author.at,
                                          owners_in(*argument.table, argument.row_key)))
        clear = refuse(outcome::forbidden, argument.name);
      if (!clear)
        return refusal{clear.error().why, std::string(argument.name),
                       static_cast<std::uint16_t>(argument.step)};
      *argument.content = encryption::encrypt({}, argument.place_on({}), *clear, {});
      used_ += cipher_gas(*argument.content->as<bytes>());
    }
    return {};
  }

  std::vector<value_map> decrypted(std::string_view name, std::vector<value_map> rows) {
    const auto& table = table_named(name);
    const digest chain;
    for (auto& row : rows)
      for (const auto& each : table.encrypted) {
        const auto& type = table.fields[each.number];
        const auto* stored = tallymesh::find(row, type.name);
        if (stored == nullptr) continue;
        const auto& ciphertext = *stored->as<bytes>();
        const auto key = *key_of(table, row);
        const encryption::place where{chain, table.full_name, type.name, key};
        used_ += cipher_gas(ciphertext);
        put(row, type.name,
            encryption::decrypt(encryption::value_key_of({}, where, ciphertext), where, type,
                                ciphertext)
                .value_or(value()));
      }
    return rows;
  }

  static std::uint64_t cipher_gas(const bytes& ciphertext) {
    return 4'000 + 4 * ciphertext.size();
  }

  /// Only for a name that a read has accepted.
  const table& table_named(std::string_view name) const {
    const auto* other = rules_->find_table(name);
    return other ? *other : *rules_->find_contract(tested_)->find_table(name);
  }

  void use_rules(contract_set_ptr next) {
    rules_ = std::move(next);
    entries_.clear();
    for (const auto& [name, entry] : rules_->contracts())
      entries_.push_back(entry);
    const auto prepared = code_.prepare(*rules_);
    TALLYMESH_INVARIANT(prepared.has_value()); // activation has compiled them
  }

  /// Sets the author of the next operations. A contract set contains all parties, so a new
  /// party needs a new set.
  result<void> set_author(std::string_view account, std::optional<tier> level,
                          const std::optional<role_set>& roles) {
    author_ = account;
    node_ = std::string(account.substr(account.find('@') + 1));
    const bool new_account = !parties_.mesh().find_account(account);
    if (!parties_.has_too_many()) parties_.add_node(node_, level);
    if (parties_.has_too_many())
      return make_error(errc::too_large, "the contracts name more than "
                                             + std::to_string(limits::max_members)
                                             + " parties, which no mesh can have");
    parties_.add_account(account);
    const bool new_tier = level && !parties_.has_tier(node_);
    if (new_tier) parties_.set_tier(node_, *level);
    const bool new_roles = roles && parties_.set_roles(account, *roles);
    if (rules_ != nullptr && !new_account && !new_tier && !new_roles) return {};
    used_ += price_of_rules();
    if (used_ > allowed_) return {}; // the caller ends the test
    TALLYMESH_TRY(auto rules, contract_set::make(parties_.mesh(), entries_));
    if (rules_ != nullptr)
      for (const auto& each : entries_)
        if (rules_->is_frozen(each.declared.name))
          rules = rules->with_frozen(each.declared.name, /*frozen=*/true);
    rules_ = std::move(rules);
    return code_.prepare(*rules_);
  }

  /// The gas for copying and checking all contracts.
  std::uint64_t price_of_rules() const {
    constexpr std::uint64_t contract_gas = 20'000, party_gas = 1'000;
    std::uint64_t price = party_gas * parties_.count();
    for (const auto& each : entries_)
      price += contract_gas + each.source.size();
    return price;
  }

  call_facts facts() {
    const auto& nodes = rules_->mesh().parties;
    const auto at = std::find_if(nodes.begin(), nodes.end(),
                                 [&](const auto& each) { return each.name == node_; });
    // Each operation has a block of its own, so the height serves as its id.
    operation_id id;
    for (std::size_t i = 0; i < sizeof height_; ++i)
      id.raw[id.raw.size() - 1 - i] = static_cast<std::uint8_t>(height_ >> (8 * i));
    return {.author = *actor_named(rules_->mesh(), author_),
            .caller = {},
            .operation = id,
            .lane = static_cast<node_index>(at - nodes.begin()),
            .position = 0,
            .height = height_,
            .time_ms = time_ms_};
  }

  /// Tests can read all rows of their own contract. For others the author's rights apply.
  template <class F>
  auto read(F call) -> decltype(call(std::declval<host&>())) {
    // A read needs a transaction, and so a block. That block stays empty, and the next
    // operation uses its height again.
    over_.begin_block(height_ + 1);
    transaction tx(*rules_, over_, below_, facts(), std::min(allowed_, default_operation_gas));
    transaction_host through(code_, tx, *rules_->find_entry(tested_),
                             transaction_host::reader::author);
    auto found = call(through);
    used_ += tx.gas_used();
    tx.rewind();
    over_.end_block();
    over_.stored(height_ + 1);
    return found;
  }

  std::string tested_;
  engine& code_; ///< not the program that runs the test, since a program cannot call itself
  std::vector<contract_entry> entries_;
  parties parties_;
  contract_set_ptr rules_;
  memory_source below_;
  overlay over_;
  block_height height_ = 0;
  std::int64_t time_ms_ = default_time_ms;
  std::string author_, node_; ///< "clerk@hq" and "hq"
  std::uint64_t allowed_ = UINT64_MAX, used_ = 0;
};

class compiled_tests final : public test_runner {
public:
  compiled_tests(std::unique_ptr<program> tester, contract_entry tested,
                 std::vector<contract_entry> others, const vm_limits& limits)
      : tester_(std::move(tester)), tested_(std::move(tested)), others_(std::move(others)),
        code_(limits) {}

  const contract& declared() const override { return tested_.declared; }

  run_outcome run(std::string_view test_name, std::uint64_t& gas) override {
    test_mesh mesh(tested_, others_, code_);
    if (const auto started = mesh.start(); !started)
      return {outcome::contract_error, {}, {}, started.error().context};
    return tester_->run_test(test_name, mesh, gas);
  }

  result<void> try_mesh() {
    test_mesh mesh(tested_, others_, code_);
    return mesh.start();
  }

private:
  std::unique_ptr<program> tester_;
  contract_entry tested_;
  std::vector<contract_entry> others_;
  engine code_;
};

} // namespace

result<std::unique_ptr<test_runner>>
test_runner::make(std::string_view source, std::string_view file_name,
                  const std::vector<contract_entry>& others, const vm_limits& limits) {
  TALLYMESH_TRY(auto tester, program::make(source, file_name, limits));
  auto declared = tester->declared();
  auto tests = std::make_unique<compiled_tests>(
      std::move(tester), contract_entry{std::move(declared), std::string(source), nullptr},
      others, limits);
  TALLYMESH_CHECK(tests->try_mesh());
  return std::unique_ptr<test_runner>(std::move(tests));
}

} // namespace tallymesh::contracts
