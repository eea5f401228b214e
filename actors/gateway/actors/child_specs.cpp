// Builds the `backend` and the settings of the gateway from the context of a node. Much of this
// file decides whether a token is valid, for which the tokens file is not enough: the chain
// knows which tokens were replaced, and which parties have moved to another host.
#include "actors/gateway/actors/child_specs.hpp"

#include "actors/gateway/actors/assembly.hpp"
#include "actors/gateway/actors/live_tokens.hpp"
#include "actors/runtime/log.hpp"
#include "actors/runtime/wiring.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway {

namespace {

using tokens_ptr = std::shared_ptr<live_tokens>;

constexpr std::size_t min_waiting_operations = 40'000;

void refresh_or_log(live_tokens& tokens) {
  if (const auto read = tokens.refresh(); !read)
    spdlog::error("gateway: {}; the tokens read before stay valid", read.error().context);
}

/// Whether the chain says that this token was replaced. The tokens file can still list it, if
/// it was restored from a backup that is older than the replacement.
bool is_void(const node::context& context, const configs::token_hash& hash) {
  return node::value_or_end(context.is_token_void(configs::void_digest(hash)), "ledger");
}

/// The tokens file names the node's own accounts without their party.
std::string name_in_file(const node::context& context, const std::string& account) {
  return party_of(account) == context.config.node ? account.substr(0, account.find('@'))
                                                  : account;
}

/// A hosted party renews its own tokens; its host issues only that of admin@party. So the
/// node's warnings about age and expiry leave them out.
bool is_of_hosted_party(const node::context& context, const std::string& account) {
  const auto mesh = context.mesh();
  const auto party = mesh->index_of(party_of(account));
  return party && mesh->parties[*party].host == context.self();
}

/// Deletes the tokens of the parties that have moved to another host since they got them.
///
/// A party can move away and return while this node is down. Its host is then the same as
/// before, but its former tokens must not be valid again. So the tokens file notes the height
/// of the last move of each party that may have tokens here, and we compare it with the height
/// on the chain.
result<void> forget_moved_tokens(const node::context_ptr& context, const tokens_ptr& tokens) {
  refresh_or_log(*tokens);
  const auto listed = tokens->current();
  const auto mesh = context->mesh();
  const auto& here = context->config.node;
  std::set<std::string_view> with_tokens;
  for (const auto& entry : listed->entries())
    with_tokens.insert(party_of(entry.account));
  const auto is_admitted = [&](const auto& account) {
    return account.second.admitted.contains(here);
  };
  const auto may_have_tokens = [&](const auto& party) {
    return party.host == context->self() || with_tokens.contains(party.name)
           || std::ranges::any_of(*party.accounts, is_admitted);
  };
  configs::party_moves moves;
  for (const auto& party : mesh->parties)
    if (party.name != here && party.moved_height > listed->moved_height_of(party.name)
        && may_have_tokens(party))
      moves.emplace(party.name, party.moved_height);
  if (moves.empty()) return {};
  TALLYMESH_CHECK(configs::note_moves(context->config.gateway.tokens_file, moves));
  for (const auto& [party, height] : moves)
    if (with_tokens.contains(party))
      spdlog::info("gateway: deleted the tokens of {}, whose host has changed at height {}",
                   party, height);
  return {};
}

result<std::string> renew_token(const node::context_ptr& context, const tokens_ptr& tokens,
                                const std::string& account,
                                std::optional<configs::token_day> last_day,
                                configs::renewed_by renewer) {
  // We note the moves first, because a later call would delete the new token, too.
  TALLYMESH_CHECK(forget_moved_tokens(context, tokens));
  // Hosted parties must leave the node room to replace its own tokens.
  const auto max_bytes = is_of_hosted_party(*context, account)
                             ? configs::max_config_bytes / 4 * 3
                             : configs::max_config_bytes;
  return tokens->renew(name_in_file(*context, account), last_day, renewer, max_bytes);
}

bool has_recorded_void_tokens(const node::context_ptr& context, const tokens_ptr& tokens,
                              const std::string& account) {
  const auto name = name_in_file(*context, account);
  refresh_or_log(*tokens);
  const auto current = tokens->current();
  return std::ranges::all_of(current->void_tokens(), [&](const configs::void_token& each) {
    return each.account != name
           || node::value_or_end(context->is_token_void(each.fingerprint), "ledger");
  });
}

std::optional<principal> authenticate(const node::context_ptr& context,
                                      const tokens_ptr& tokens, configs::credential kind,
                                      std::string_view token) {
  refresh_or_log(*tokens);
  const auto listed = tokens->current();
  const auto name = listed->account_of(token, wall_clock(), kind);
  if (!name) return std::nullopt;
  const auto presented_hash = configs::hash_token(token);
  if (is_void(*context, presented_hash)) return std::nullopt;
  const auto& here = context->config.node;
  auto owner = principal_named(*context->mesh(), here, qualified(*name, here));
  owner.token_hash = presented_hash;
  // The file could name one account both as "anna" and as "anna@hq". A new token for one
  // spelling would not end the token of the other, so only the short one is valid.
  if (name->ends_with("@" + here))
    owner.barred = "the tokens file must name " + *name + " without its node";
  // The party has moved, and forget_moved_tokens is about to delete this token. We report it as
  // unknown rather than barred. Otherwise `tally sync` would think that its account has lost
  // its rights, and empty its mirrors.
  if (owner.moved_height > listed->moved_height_of(owner.party)) return std::nullopt;
  if (owner.barred.empty()) tokens->history.note_use(presented_hash, wall_clock_ms());
  return owner;
}

std::vector<node::token_use> token_uses(const node::context& context, live_tokens& tokens) {
  using namespace std::chrono;
  refresh_or_log(tokens);
  std::vector<node::token_use> uses;
  const auto current = tokens.current();
  for (const auto& entry : current->entries()) {
    const auto times = tokens.history.times_of(entry.hash);
    if (!times || is_void(context, entry.hash)) continue;
    node::token_use use{qualified(entry.account, context.config.node),
                        entry.kind == configs::credential::certificate,
                        times->first_seen_ms,
                        times->last_used_ms,
                        {}};
    // A token is valid until the end of its last day.
    if (entry.last_day)
      use.expires_ms =
          milliseconds(sys_days(*entry.last_day).time_since_epoch() + days(1)).count();
    if (use.expires_ms.value_or(INT64_MAX) > wall_clock_ms()) uses.push_back(std::move(use));
  }
  return uses;
}

login::password_settings password_settings_of(const node::context_ptr& context,
                                              const tokens_ptr& tokens) {
  login::password_settings settings{context->config.passwords_file()};
  settings.make_void = [context, tokens](const std::string& account, const auto& hash) {
    auto added = configs::add_void(context->config.gateway.tokens_file,
                                   name_in_file(*context, account), hash);
    refresh_or_log(*tokens); // tells `maintenance`
    return added;
  };
  settings.is_void = [context](const auto& hash) { return is_void(*context, hash); };
  return settings;
}

void ask_introspector(const node::context_ptr& context, const callback<report_ptr>& done) {
  const auto no_answer =
      make_error(errc::unavailable, "the node's introspector does not answer");
  const auto introspector_actor = context->children.find("introspector");
  if (!introspector_actor) return done(no_answer);
  // Only an actor can receive the reply, and the caller must not block. So we spawn one for
  // this request.
  introspector_actor->home_system().spawn(
      [=](caf::event_based_actor* self, const caf::actor& introspector) {
        self->request(introspector, std::chrono::seconds(3), node::report_atom::value)
            .then([done](const report_ptr& report) { done(report); },
                  [done, no_answer](const caf::error&) { done(no_answer); });
      },
      introspector_actor);
}

backend backend_of(const node::context_ptr& context, const tokens_ptr& tokens) {
  const auto& genesis = context->genesis();
  backend node{*context->ledger, context->batches.get(), genesis.chain, context->config.node,
               context->self()};
  for (const auto& each : genesis.nodes)
    node.first_addresses.push_back(each.address.to_text());
  node.recoveries = genesis.recoveries;
  node.first_voter_set = genesis.first_voter_set();
  node.first_rules = context->executor.base();
  // Derived from a secret of the node, so that cursors stay valid after a restart.
  node.cursors = hash(digest_kind::record, {as_bytes("cursors"), context->link_key.seed()}).raw;
  node.keys = std::make_shared<unwrapped_keys>(context->keyring);
  node.audit = context->audit;
  node.rules = [context] { return context->in_force.current(); };
  node.authenticate =
      std::bind_front(authenticate, context, tokens, configs::credential::token);
  node.owner_of_certificate =
      std::bind_front(authenticate, context, tokens, configs::credential::certificate);
  node.is_token_valid = [context, tokens](const configs::token_hash& hash) {
    refresh_or_log(*tokens);
    tokens->history.note_use(hash, wall_clock_ms()); // by a webhook
    return tokens->current()->account_of(hash, wall_clock(), configs::credential::token)
           && !is_void(*context, hash);
  };
  node.token_uses = [context, tokens] { return token_uses(*context, *tokens); };
  node.renew_token = std::bind_front(renew_token, context, tokens);
  node.forget_moved_parties = std::bind_front(forget_moved_tokens, context, tokens);
  node.has_recorded_void_tokens = std::bind_front(has_recorded_void_tokens, context, tokens);
  node.status = [context] { return context->status(); };
  node.inspect = std::bind_front(ask_introspector, context);
  node.comparisons = std::make_shared<comparison_registry>(context->config.data_directory
                                                           / "comparisons.json");
  node.expiries = [context] { return context->expiries.get()(); };
  node.usage = [context] { return context->usage.report(*context->mesh(), wall_clock_ms()); };
  // These two point into the context, and keep the whole context alive.
  node.syncs = {context, &context->syncs};
  node.observed_syncs = {context, &context->observed_syncs};
  context->comparisons.set([registry = node.comparisons] { return registry->reports(); });
  node.saved_syncs =
      std::make_shared<sync_memory>(context->config.data_directory / "syncs.json", node.syncs);
  node.links = context->links;
  node.height = [context] { return context->registry.height(); };
  node.stale_for = [context] { return context->stale_for(); };
  node.signed_head = [context] { return context->registry.signed_head(); };
  node.is_replaying = [context] {
    constexpr block_height far_blocks = 256;
    if (context->epoch()->has_key) return false;
    const auto seen = context->registry.current();
    return seen.consensus.claimed_height > seen.height + far_blocks;
  };
  node.is_bootstrapping = [context] { return context->is_bootstrapping.load(); };
  return node;
}

void publish_expiries(node::context& context, const tokens_ptr& tokens,
                      const http_front& front) {
  context.token_uses.set([&context, tokens] {
    auto uses = token_uses(context, *tokens);
    std::erase_if(uses,
                  [&](const auto& use) { return is_of_hosted_party(context, use.account); });
    return uses;
  });
  context.expiries.set([&context, tokens, tls = front.certificate_expiry()] {
    using namespace std::chrono;
    std::vector<node::expiry> all;
    // An expiry without an account is that of the TLS certificate.
    if (tls) all.push_back({"", *tls});
    refresh_or_log(*tokens);
    for (const auto& [day, name] : tokens->current()->last_days())
      if (const node::expiry end{name, sys_days(day) + days(1) - seconds(1)};
          !end.has_passed() && !is_of_hosted_party(context, name))
        all.push_back(end);
    return all;
  });
}

void log_expiries(const node::context& context) {
  for (const auto& expiry : context.expiries.get()()) {
    if (!expiry.needs_warning()) continue;
    const auto day = configs::text_of(expiry.last_day());
    if (expiry.account.empty())
      spdlog::warn("gateway: the TLS certificate {} on {}; replace {} and send HUP to tallyd",
                   expiry.has_passed() ? "expired" : "expires", day,
                   context.config.gateway.tls_certificate.string());
    else
      spdlog::warn("gateway: the token of {0} expires on {1}; run `tally account token {0}`",
                   expiry.account, day);
  }
}

gateway_settings settings_of(const node::context_ptr& context, const tokens_ptr& tokens) {
  const auto& config = context->config;
  const auto& gateway_config = config.gateway;
  gateway_settings settings;
  auto& front = settings.front;
  front.host = gateway_config.listen.host;
  front.port = gateway_config.listen.port;
  front.tls_certificate = gateway_config.tls_certificate;
  front.tls_key = gateway_config.tls_key;
  front.client_certificates = gateway_config.client_certificates;
  front.is_trusted_proxy = [proxies = gateway_config.trusted_proxies](std::string_view text) {
    const auto address = configs::ip_address_from_text(text);
    return address
           && std::ranges::any_of(proxies, [&](auto& each) { return each.contains(*address); });
  };
  front.connections = gateway_config.max_connections;
  front.request_bytes = gateway_config.max_request_bytes;
  // As many as fit into the mempool's queue, and at least enough for any single request.
  settings.limits.submissions.waiting_operations =
      std::max(config.mempool.queue_operations, min_waiting_operations);
  settings.limits.max_staleness = gateway_config.max_staleness;
  settings.webhooks = {config.webhooks_file(), config.mesh.mesh, gateway_config.webhook_targets,
                       gateway_config.hosted_webhook_targets};
  settings.hosts = gateway_config.hosts;
  settings.hosts.push_back(gateway_config.listen.host);
  settings.messages = config.xml;
  settings.logins = config.login;
  settings.passwords = password_settings_of(context, tokens);
  settings.save_state = [tokens] {
    if (const auto saved = tokens->history.save(); !saved)
      spdlog::warn("gateway: cannot save the last use of tokens: {}", saved.error().context);
  };
  settings.before_listening = [tokens] { return tokens->load(); };
  settings.while_listening = [context, tokens](const http_front& listening) {
    publish_expiries(*context, tokens, listening);
    log_expiries(*context);
    caf::anon_send(context->children.find("node"), node::listening_atom::value);
  };
  return settings;
}

} // namespace

std::vector<node::child_spec> child_specs(node::context_ptr context,
                                          const std::filesystem::path& job_program) {
  // The context will own `tokens` through `expiries`, so a strong pointer here would be a
  // cycle.
  const auto tell_maintenance = [weak = std::weak_ptr<node::context>(context)] {
    if (const auto owner = weak.lock())
      if (const auto maintenance = owner->children.find("maintenance"))
        caf::anon_send(maintenance, node::tokens_atom::value);
  };
  const auto tokens = std::make_shared<live_tokens>(
      context->config.gateway.tokens_file,
      context->config.data_directory / "token_history.json", tell_maintenance);
  auto settings = settings_of(context, tokens);
  settings.jobs = {job_program, context->config.data_directory / "jobs"};
  auto node = backend_of(context, tokens);
  node.check_jobs = std::bind_front(check_jobs_possible, job_program);
  return child_specs(std::make_shared<assembly>(std::move(settings), std::move(node)));
}

} // namespace tallymesh::gateway
