#include "actors/runtime/vote_keys.hpp"

#include "actors/runtime/bootstrap.hpp"
#include "actors/runtime/log.hpp"
#include <fcntl.h>
#include <fstream>
#include <unistd.h>

namespace tallymesh::node {

std::filesystem::path vote_keys::file_of(std::uint32_t epoch) const {
  return directory_ / (std::to_string(epoch) + ".key");
}

result<void> vote_keys::add(std::uint32_t epoch, const signing_key& key) {
  return configs::replace_file(file_of(epoch), to_hex(key.seed()) + "\n");
}

result<signing_key> vote_keys::offer(std::uint32_t epoch) {
  const std::lock_guard guard(lock_);
  const auto known = signing_key::load(file_of(epoch));
  if (known) return known;
  std::error_code missing;
  // The chain may have the offer of a key that cannot be opened now, so we must keep it.
  if (known.error().code == errc::not_found && exists(file_of(epoch), missing))
    return known.error();
  std::filesystem::remove(file_of(epoch), missing); // otherwise a wrong mode would stay
  const auto key = signing_key::generate();
  TALLYMESH_CHECK(add(epoch, key));
  return key;
}

result<std::optional<signing_key>> vote_keys::keep_only(const std::optional<public_key>& named,
                                                        std::uint32_t epoch) {
  const std::lock_guard guard(lock_);
  std::optional<signing_key> found;
  bool removed = false;
  std::error_code failed;
  for (const auto& each : std::filesystem::directory_iterator(directory_, failed)) {
    const auto& file = each.path();
    if (file.extension() != ".key" || std::atoll(file.stem().c_str()) > epoch) continue;
    auto key = signing_key::load(file);
    // A file that cannot be read now may have the key that we need, so it must not be removed.
    if (!key && named && key.error().code != errc::malformed) return key.error();
    if (key && key->public_part() == named)
      found = std::move(*key);
    else
      removed = std::filesystem::remove(file, failed);
    if (failed) break;
  }
  // Without the sync, a power loss could bring a destroyed key back.
  if (removed) {
    const int opened = ::open(directory_.c_str(), O_RDONLY | O_CLOEXEC);
    if (::fsync(opened) != 0) failed.assign(errno, std::generic_category());
    ::close(opened);
  }
  if (!failed || failed == std::errc::no_such_file_or_directory) return found;
  return make_error(errc::storage, "cannot remove old vote keys from " + directory_.string()
                                       + ": " + failed.message());
}

result<void> vote_keys::destroy_all() {
  TALLYMESH_CHECK(keep_only(std::nullopt, UINT32_MAX));
  return {};
}

bool vote_keys::has(std::uint32_t epoch, const public_key& named) const {
  const auto key = signing_key::load(file_of(epoch));
  return key && key->public_part() == named;
}

std::filesystem::path statement_file(const configs::node_config& config) {
  return config.file.parent_path() / (config.node + ".statement");
}

/// None if the node has never started.
static std::optional<std::uint64_t> starts_of(const configs::node_config& config) {
  std::ifstream file(config.starts_file());
  if (!file && errno == ENOENT) return std::nullopt;
  std::uint64_t starts = 0;
  file >> starts;
  return file ? starts : 0; // unreadable: it has started, but the number is unknown
}

/// `tally backup restore` and `tally node join` write one of two words behind the number.
static std::string planned_loss(const configs::node_config& config) {
  std::ifstream file(config.starts_file());
  std::string starts, word;
  file >> starts >> word;
  if (word == "restored") return "this node was restored from a backup";
  if (word == "rekeyed") return "this node's keys were replaced";
  return "";
}

result<opened_votes> open_votes(const configs::node_config& config, std::uint32_t epoch,
                                const std::optional<signing_key>& first, bool has_blocks) {
  const auto directory = config.data_directory / "votes";
  std::error_code unknown;
  if (exists(config.starts_file(), unknown) && !is_regular_file(config.starts_file(), unknown))
    return make_error(errc::bad_config,
                      config.starts_file().string() + ": is not a regular file");
  const auto earlier_starts = starts_of(config);
  const bool has_run = has_blocks || earlier_starts;
  vote_keys keys(config);
  opened_votes out;
  const auto begin = [&](bool expect_existing) -> result<std::uint64_t> {
    TALLYMESH_TRY(out.log, storage::vote_log::open(directory, {config.mesh.chain, epoch},
                                                   expect_existing, config.mesh.vm.number()));
    TALLYMESH_CHECK(out.log->load());
    return out.log->begin(config.self, earlier_starts.value_or(0));
  };
  // If the log is missing, an empty one is created below. The keys must be gone before that, or
  // they could sign again without the record of their earlier votes.
  if (!exists(directory / "data.mdb", unknown)) TALLYMESH_CHECK(keys.destroy_all());
  auto starts = begin(has_run);
  if (!starts
      && (starts.error().code == errc::not_found || starts.error().code == errc::damaged)) {
    // S16.7: the node may lack blocks, too. We record that first, because the new log hides the
    // loss from the next start if this one fails.
    TALLYMESH_CHECK(require_bootstrap(config));
    const auto planned = planned_loss(config);
    out = {.log = nullptr,
           .lost = planned.empty() ? starts.error().context : planned,
           .is_expected = !planned.empty()};
    TALLYMESH_CHECK(keys.destroy_all());
    for (const auto& each : std::filesystem::directory_iterator(directory, unknown))
      std::filesystem::remove(each, unknown);
    starts = begin(/*expect_existing=*/false);
  } else if (starts && !has_run && first) {
    TALLYMESH_CHECK(keys.add(config.mesh.epoch, *first));
  }
  if (!starts) return starts.error();
  const auto noted = configs::replace_file(
      config.starts_file(),
      std::to_string(*starts)
          + " starts of this node. Keep this file next to its keys: without it, a node whose "
            "data was lost or restored may contradict its earlier votes.\n");
  if (!noted)
    spdlog::warn(
        "{}. Back up the key only after this is fixed: a restored node needs this file",
        noted.error().context);
  return out;
}

} // namespace tallymesh::node
