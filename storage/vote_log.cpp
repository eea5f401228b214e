#include "storage/vote_log.hpp"

#include "messages/base/overload.hpp"
#include "storage/lmdb/journaled.hpp"

namespace tallymesh::storage {

namespace {

constexpr database records = journaled::records, owners = 2;
constexpr std::string_view owner_key = "owner";

enum class entry_kind : std::uint8_t {
  own_vote = 1,
  own_proposal = 2,
  block = 3,
  certificate = 4
};

std::string view_name(bytes_view key) {
  field_reader in{key};
  in.integer<std::uint32_t>();
  return "view " + std::to_string(in.integer<std::uint64_t>());
}

constexpr record_kind vote_kind{"vote_log", "vote", view_name};
constexpr record_kind proposal_kind{"vote_log", "proposal", view_name};
constexpr record_kind kept_block_kind{"vote_log", "block", view_name};
constexpr record_kind certificate_kind{"vote_log", "certificate", view_name};
constexpr record_kind unknown_kind{"vote_log", "unknown", view_name};
constexpr record_kind owner_kind{"vote_log", "owner", hex_name};

struct owner_record {
  node_index node = 0;
  std::uint64_t starts = 0;
};

std::optional<owner_record> read_owner(const transaction& tx) {
  const auto key = as_bytes(owner_key);
  const auto value = tx.get(owners, key);
  if (!value) return std::nullopt;
  field_reader in{open_record(owner_kind, key, *value)};
  owner_record owner;
  owner.node = in.integer<node_index>();
  owner.starts = in.integer<std::uint64_t>();
  if (!in.ok) fail_damaged(owner_kind, key, "too short");
  return owner;
}

void write_owner(write_transaction& tx, const owner_record& owner) {
  const auto key = as_bytes(owner_key);
  bytes content;
  put_integer(content, owner.node);
  put_integer(content, owner.starts);
  tx.put(owners, key, checksummed_record(owner_kind, key, content));
}

struct stored_record {
  bytes key, value;
  /// The name of the record, if a different one with this key is a conflict. Otherwise empty.
  std::string_view only_one;
};

/// The beginning of the keys of one kind. No record has the default kind 0, so that key sorts
/// before all records of the view, and serves as the bound of a range.
bytes start_key(std::uint32_t epoch, view_number view, entry_kind kind = {}) {
  bytes key;
  put_integer(key, epoch);
  put_integer(key, view);
  put_integer(key, static_cast<std::uint8_t>(kind));
  return key;
}

stored_record to_stored(std::uint32_t epoch, const vote& own_vote) {
  auto key = start_key(epoch, own_vote.position, entry_kind::own_vote);
  put_integer(key, static_cast<std::uint8_t>(own_vote.kind));
  auto value = checksummed_record(vote_kind, key, encode(own_vote));
  return {std::move(key), std::move(value), to_string(own_vote.kind)};
}

stored_record to_stored(std::uint32_t epoch, const own_proposal& proposed) {
  auto key = start_key(epoch, proposed.block->content.view, entry_kind::own_proposal);
  auto value = checksummed_record(proposal_kind, key, encode(record_of(*proposed.block)));
  return {std::move(key), std::move(value), "proposal"};
}

stored_record to_stored(std::uint32_t epoch, const kept_block& kept) {
  auto key = start_key(epoch, kept.block->content.view, entry_kind::block);
  put_bytes(key, kept.block->id.raw);
  auto value = checksummed_record(kept_block_kind, key, encode(record_of(*kept.block)));
  return {std::move(key), std::move(value), {}};
}

stored_record to_stored(std::uint32_t epoch, const certificate& certified) {
  auto key = start_key(epoch, certified.view, entry_kind::certificate);
  put_integer(key, static_cast<std::uint8_t>(certified.kind));
  put_bytes(key, certified.block.raw);
  auto value = checksummed_record(certificate_kind, key, encode(certified));
  return {std::move(key), std::move(value), {}};
}

/// `existing`: the value that the log has for the key of `stored`.
void check_repetition(const stored_record& stored, bytes_view existing) {
  if (stored.only_one.empty() || as_text(existing) == as_text(stored.value)) return;
  fail(errc::conflict, "vote_log: a second, different " + std::string(stored.only_one) + " of "
                           + view_name(stored.key) + " was refused; nothing was stored");
}

vote_record to_record(bytes_view key, bytes_view value) {
  field_reader in{key};
  in.integer<std::uint32_t>();
  in.integer<std::uint64_t>();
  switch (static_cast<entry_kind>(in.integer<std::uint8_t>())) {
  case entry_kind::own_vote:
    return decode_record<vote>(vote_kind, key, open_record(vote_kind, key, value));
  case entry_kind::own_proposal:
    return own_proposal{
        open_block_record(proposal_kind, key,
                          decode_record<block_record>(proposal_kind, key,
                                                      open_record(proposal_kind, key, value)))};
  case entry_kind::block:
    return kept_block{
        open_block_record(kept_block_kind, key,
                          decode_record<block_record>(
                              kept_block_kind, key, open_record(kept_block_kind, key, value)))};
  case entry_kind::certificate:
    return decode_record<certificate>(certificate_kind, key,
                                      open_record(certificate_kind, key, value));
  }
  fail_damaged(unknown_kind, key, "its key names no kind");
}

void erase_before(write_transaction& tx, bytes_view end) {
  cursor at(tx, records);
  while (at.seek({}) && order_of(at.key(), end) < 0)
    at.erase();
}

} // namespace

view_number view_of(const vote_record& record) {
  return std::visit(overload{[](const vote& y) { return y.position; },
                             [](const own_proposal& y) { return y.block->content.view; },
                             [](const kept_block& y) { return y.block->content.view; },
                             [](const certificate& y) { return y.view; }},
                    record);
}

vote_log::vote_log(std::unique_ptr<environment> env, const std::filesystem::path& directory,
                   std::uint32_t epoch)
    : env_(std::move(env)), records_(std::make_unique<journaled>(*env_, directory)),
      epoch_(epoch) {}
vote_log::~vote_log() = default;

result<std::unique_ptr<vote_log>> vote_log::open(const std::filesystem::path& directory,
                                                 const signing_domain& domain,
                                                 bool expect_existing, mesh_version version) {
  environment::description about;
  about.version = version;
  about.store = "vote_log";
  about.databases = {"records", "journal", "owner"};
  about.chain = domain.chain;
  about.may_create = !expect_existing;
  about.if_missing = "This node may have voted before";
  TALLYMESH_TRY(auto env, environment::open(directory, std::move(about)));
  return std::unique_ptr<vote_log>(new vote_log(std::move(env), directory, domain.epoch));
}

result<std::unique_ptr<rewrite>> vote_log::begin_rewrite(mesh_version version) {
  return rewrite::begin(*env_, version);
}
std::uint32_t vote_log::format() const { return env_->format(); }

result<std::uint64_t> vote_log::begin(node_index owner, std::uint64_t used) {
  std::uint64_t starts = 0;
  const std::lock_guard lock(writing_);
  const auto done = records_->commit([&](write_transaction& tx) {
    // A new log takes over the count of the key's file, so it does not look like an old copy.
    // Whether a log may be new at all was decided in `open`.
    auto state = read_owner(tx).value_or(owner_record{owner, used});
    if (state.node != owner)
      fail(errc::conflict, env_->where() + " holds the votes of another node, number "
                               + std::to_string(state.node)
                               + "; put this node's own votes there, or remove that directory");
    if (state.starts < used)
      fail(errc::not_found,
           env_->where() + " is an older copy: this key was last used by start "
               + std::to_string(used) + " of the node, the copy ends with start "
               + std::to_string(state.starts) + ", and the votes since are lost");
    ++state.starts;
    starts = state.starts;
    write_owner(tx, state);
  });
  if (!done) return done.error();
  return starts;
}

void vote_log::enter(std::uint32_t epoch) {
  if (epoch_.exchange(epoch) != epoch) pruned_through_ = 0;
}

result<void> vote_log::forget_later_epochs() {
  const std::lock_guard lock(writing_);
  return records_->commit([&](write_transaction& tx) {
    cursor at(tx, records);
    while (at.seek(start_key(epoch_ + 1, 0)))
      at.erase();
  });
}

result<void> vote_log::append(std::span<const vote_record> added) {
  if (added.empty()) return {};
  const std::lock_guard lock(writing_);
  journaled::record_map fresh;
  TALLYMESH_CHECK(records_->read([&](const journaled::snapshot& now) {
    for (const auto& each : added) {
      const auto stored = std::visit([&](const auto& y) { return to_stored(epoch_, y); }, each);
      if (const auto existing = now.get(stored.key)) {
        check_repetition(stored, *existing);
      } else {
        // `added` can have a key twice. Then `emplace` returns the first of its values.
        const auto first = fresh.emplace(stored.key, stored.value).first;
        check_repetition(stored, bytes_view(first->second));
      }
    }
  }));
  // The journal cannot delete. So pruned views go only when this write needs a commit anyway.
  // The keys begin with the epoch, so all earlier epochs go with them.
  return records_->add(fresh, [&](write_transaction& tx) {
    if (const auto through = pruned_through_.load(); through > 0)
      erase_before(tx, start_key(epoch_, through + 1));
  });
}

result<std::vector<vote_record>> vote_log::load() const {
  return records_->read([&](const journaled::snapshot& now) {
    const auto first = start_key(epoch_, pruned_through_ + 1), end = start_key(epoch_ + 1, 0);
    // The map merges the journal with LMDB in the order of keys, which is that of views.
    journaled::record_map stored(now.newest.lower_bound(first), now.newest.end());
    cursor at(now.committed, records);
    for (bool found = at.seek(first); found; found = at.next())
      stored.emplace(to_bytes(at.key()), at.value());
    std::vector<vote_record> all;
    for (const auto& [key, value] : stored)
      if (key < end) all.push_back(to_record(key, value));
    return all;
  });
}

void vote_log::prune(view_number through) {
  auto before = pruned_through_.load();
  while (before < through && !pruned_through_.compare_exchange_weak(before, through)) {
  }
}

} // namespace tallymesh::storage
