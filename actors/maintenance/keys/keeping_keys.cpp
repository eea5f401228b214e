#include "actors/maintenance/keys/keeping_keys.hpp"

#include "actors/runtime/log.hpp"
#include "actors/runtime/tables/encryption_keys.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::maintenance {

namespace {

namespace encryption = contracts::encryption;

constexpr char contracts_table[] = "mesh.contracts", sources_table[] = "mesh.sources";

/// Whether a contract with encrypted fields is in force, or may be soon. With the proposals,
/// the keys are published before the first value is written.
class key_demand {
public:
  result<bool> exists(const node::context& context, const contracts::contract_set& rules) {
    for (const auto& [name, entry] : rules.contracts())
      is_found_ = is_found_ || entry.declared.has_encrypted_fields();
    if (is_found_) return true;
    const auto& proposals = *rules.find_table("mesh.proposals");
    for (const value state : {"verifying", "voting", "activating"}) {
      // The first index of the proposals begins with their state.
      const auto prefix =
          contracts::encode_key(proposals, proposals.indexes[0], std::span(&state, 1));
      TALLYMESH_TRY(const auto open, context.ledger->tables.index_scan(
                                         proposals.full_name, 0, prefix, {}, max_proposals));
      for (const auto& each : open.entries)
        TALLYMESH_CHECK(
            survey_row(context, rules, contracts::row_view(each.row).value_of("digest")));
    }
    return is_found_;
  }

private:
  static constexpr std::size_t max_proposals = 256;

  /// Only searches the proposed source for the word "encrypted", and leaves parsing to the
  /// verification. A false match just publishes a key that nobody needs.
  result<void> survey_row(const node::context& context, const contracts::contract_set& rules,
                          const value& source_digest) {
    if (source_digest.is_null() || is_found_) return {};
    const auto key = *contracts::key_of(*rules.find_table(sources_table), {source_digest});
    TALLYMESH_TRY(const auto stored, context.ledger->tables.row(sources_table, key));
    is_found_ = stored.row
                && contracts::row_view(*stored.row).text("source").find("encrypted")
                       != std::string_view::npos;
    return {};
  }

  bool is_found_ = false;
};

result<std::vector<pending_operation>> publication_due(const node::context& context,
                                                       key_demand& demand) {
  const auto rules = context.in_force.current();
  TALLYMESH_TRY(const bool is_needed, demand.exists(context, *rules));
  if (!is_needed || context.keyring.empty()) return std::vector<pending_operation>();
  const auto& self = rules->mesh().parties[context.self()];
  node::key_directory directory(*context.ledger, *rules);
  TALLYMESH_TRY(const auto* published, directory.published_by(context.self()));
  auto arguments = encryption::publication(self.name, context.keyring, context.link_key);
  if (!published->valid.empty() && *find(published->row, "keys") == *find(arguments, "keys"))
    return std::vector<pending_operation>();
  // The same keys may have to be published again later. That needs a new id, so the purpose has
  // the height of the row's last change.
  auto purpose =
      fmt::format("keys {} after height {}", find(arguments, "link_proof")->to_text(),
                  published->changed.height);
  return std::vector<pending_operation>{{"encryption", "publish", std::move(arguments),
                                         std::move(purpose),
                                         encryption::may_publish_at_ms(published->row, self)}};
}

/// Counts the keys in parts. If the tables have changed during a count, it publishes the result
/// anyway, and then counts again.
class surveyor {
public:
  explicit surveyor(node::guarded<std::vector<introspection::encrypted_field_report>>& registry)
      : registry_(registry) {}

  bool is_unfinished() const { return survey_.has_value(); }

  result<std::vector<pending_operation>> run(const node::context& context) {
    if (!survey_) survey_.emplace(context.in_force.current());
    TALLYMESH_TRY(const bool has_more, survey_->advance(*context.ledger));
    if (has_more) return std::vector<pending_operation>();
    registry_.set(survey_->reports());
    survey_.reset();
    if (has_changed) survey_.emplace(context.in_force.current());
    has_changed = false;
    return std::vector<pending_operation>();
  }

  bool has_changed = false;

private:
  node::guarded<std::vector<introspection::encrypted_field_report>>& registry_;
  std::optional<node::key_survey> survey_;
};

} // namespace

task publishing_keys() {
  return {.name = "publishing keys",
          .tables = {contracts_table, "mesh.proposals", std::string(contracts::members_table),
                     std::string(encryption::readers_table)},
          .run =
              [demand = key_demand()](const node::context& context, std::size_t) mutable {
                return publication_due(context, demand);
              },
          .is_for = [](const contracts::mesh_facts::party& self) { return self.keeps_node(); },
          .rests = true};
}

task surveying_keys(node::context& context) {
  const auto state = std::make_shared<surveyor>(context.reports.data_keys);
  return {
      .name = "counting keys",
      .tables = {contracts_table, std::string(contracts::members_table),
                 std::string(contracts::parties_table), std::string(encryption::readers_table),
                 std::string(encryption::keys_table)},
      .run = [state](const node::context& shared, std::size_t) { return state->run(shared); },
      .is_unfinished = [state] { return state->is_unfinished(); },
      .rests = true,
      .on_change = [state] { state->has_changed = state->is_unfinished(); }};
}

} // namespace tallymesh::maintenance
