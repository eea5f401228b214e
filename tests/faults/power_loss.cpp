#include "tests/faults/power_loss.hpp"

#include "messages/base/file_descriptor.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::faults {

namespace fs = std::filesystem;

namespace {

constexpr std::uint64_t max_write_bytes = 256 * 1024 * 1024;
constexpr const char* main_file = "data.mdb";
/// LMDB creates this file again when no process uses it, so it is ignored.
constexpr std::string_view lock_file = "lock.mdb";
/// Modification time of a copy that has not changed since it was written.
constexpr timespec untouched{1, 0};

std::string parent_of(const std::string& name) {
  const auto slash = name.rfind('/');
  return slash == name.npos ? "." : name.substr(0, slash);
}

bool is_below(const std::string& name, const std::string& directory) {
  return name.starts_with(directory + '/');
}

error failed_to(const std::string& action, const fs::path& where) {
  return make_error(errc::storage,
                    where.string() + ": cannot be " + action + ": " + std::strerror(errno));
}

class open_file {
public:
  explicit open_file(const fs::path& path)
      : file_(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)) {}

  explicit operator bool() const { return bool(file_); }
  bool write(std::int64_t offset, std::string_view content) const {
    while (!content.empty()) {
      const auto done = ::pwrite(file_.get(), content.data(), content.size(), offset);
      if (done <= 0) return false;
      content.remove_prefix(static_cast<std::size_t>(done));
      offset += done;
    }
    return true;
  }
  bool resize(std::uint64_t size) const {
    return ::ftruncate(file_.get(), static_cast<off_t>(size)) == 0;
  }
  bool mark_untouched() const {
    const timespec times[2] = {untouched, untouched};
    return ::futimens(file_.get(), times) == 0;
  }

private:
  file_descriptor file_;
};

} // namespace

result<std::vector<disk_record>> read_disk_log(const fs::path& file) {
  std::ifstream in(file, std::ios::binary);
  if (!in) return make_error(errc::storage, file.string() + ": cannot be read");
  std::vector<disk_record> records;
  for (disk_record next; in.read(reinterpret_cast<char*>(&next.head), sizeof next.head);) {
    if (next.head.size > max_write_bytes)
      return make_error(errc::malformed, file.string() + ": a write of impossible size");
    next.content.resize(next.head.size);
    if (!in.read(next.content.data(), static_cast<std::streamsize>(next.head.size)))
      return make_error(errc::malformed, file.string() + ": ends in the middle of a record");
    next.head.name[sizeof next.head.name - 1] = '\0';
    records.push_back(next);
  }
  return records;
}

std::string store_of(std::string_view name) {
  const auto slash = name.find('/');
  return slash == name.npos ? std::string() : std::string(name.substr(0, slash));
}

// --- disk_replay

void disk_replay::put(file& to, std::int64_t offset, const std::string& content) {
  const auto begin = static_cast<std::size_t>(offset);
  if (to.synced.size() < begin + content.size()) to.synced.resize(begin + content.size());
  std::copy(content.begin(), content.end(), to.synced.begin() + offset);
  const auto end = offset + static_cast<std::int64_t>(content.size());
  for (auto page = offset / page_bytes; page * page_bytes < end; ++page)
    to.settled.push_back(page);
}

void disk_replay::add(file& to, std::int64_t offset, const std::string& content) {
  for (std::size_t at = 0; at < content.size();) {
    const auto here = offset + static_cast<std::int64_t>(at);
    const auto left = static_cast<std::size_t>(page_bytes - here % page_bytes);
    to.pending.emplace_back(here, content.substr(at, left));
    at += left;
  }
}

/// False if there was nothing to sync.
bool disk_replay::sync(file& target) {
  const bool some = !target.pending.empty() || target.size != target.size_asked;
  for (const auto& [offset, content] : target.pending)
    put(target, offset, content);
  target.pending.clear();
  target.size = target.size_asked;
  return some;
}

/// Syncs the names in a directory. Returns the stores whose names have changed on the disk.
std::set<std::string> disk_replay::sync_names(const std::string& directory) {
  const auto within = [&](const auto& x) { return parent_of(x.first) == directory; };
  std::set<std::string> changed;
  for (auto at = durable_.begin(); at != durable_.end();)
    if (within(*at) && !visible_.contains(at->first)) {
      changed.insert(store_of(at->first));
      at = durable_.erase(at);
    } else {
      ++at;
    }
  for (const auto& each : visible_) {
    if (within(each) && std::exchange(durable_[each.first], each.second) != each.second)
      changed.insert(store_of(each.first));
    for (auto holder = parent_of(each.first); holder != "."; holder = parent_of(holder))
      if (parent_of(holder) == directory && directories_.insert(holder).second)
        changed.insert(store_of(each.first));
  }
  std::erase_if(moved_, [&](const auto& move) { return parent_of(move.second) == directory; });
  std::erase_if(removed_, [&](const std::string& name) {
    if (parent_of(name) != directory) return false;
    std::erase_if(durable_, [&](const auto& each) {
      const auto now = visible_.find(each.first);
      return is_below(each.first, name)
             && (now == visible_.end() || now->second != each.second);
    });
    return true;
  });
  return changed;
}

/// `write_to` can take it back.
void disk_replay::move_directory(const std::string& source, const std::string& target) {
  for (auto* listing : {&visible_, &durable_}) {
    std::erase_if(*listing, [&](const auto& each) { return is_below(each.first, target); });
    for (const auto& [name, entry] : names(*listing))
      if (is_below(name, source)) {
        listing->erase(name);
        (*listing)[target + name.substr(source.size())] = entry;
      }
  }
  for (const auto& name : std::set(directories_))
    if (name == source || is_below(name, source)) {
      directories_.erase(name);
      directories_.insert(target + name.substr(source.size()));
    }
  moved_.emplace_back(source, target);
}

disk_replay::file& disk_replay::named(const std::string& name) {
  auto& found = visible_[name];
  if (!found) found = std::make_shared<file>();
  return *found;
}

disk_replay::difference disk_replay::step() {
  const auto& record = log_[next_++];
  const std::string name = record.head.name;
  difference changed{{store_of(name)}};
  switch (static_cast<recorded>(record.head.kind)) {
  case recorded::write:
    changed.all = true;
    changed.none = record.head.is_synced != 0;
    // With O_DSYNC, only this write is on the disk.
    if (changed.none)
      put(named(name), record.head.offset, record.content);
    else
      add(named(name), record.head.offset, record.content);
    break;
  case recorded::sync:
    if (visible_.contains(name)) {
      changed.none = sync(named(name));
      break;
    }
    changed.stores = sync_names(name);
    changed.none = !changed.stores.empty();
    break;
  case recorded::truncate: {
    auto& to = named(name);
    changed.all = true;
    to.size_asked = static_cast<std::uint64_t>(record.head.offset);
    if (to.synced.size() > to.size_asked) { // LMDB never shrinks a file
      to.synced.resize(static_cast<std::size_t>(to.size_asked));
      to.size = to.size_asked;
      changed.none = true;
    }
    break;
  }
  case recorded::rename:
    if (const auto at = visible_.find(name); at != visible_.end()) {
      auto moved = std::move(at->second);
      visible_.erase(at);
      visible_[record.content] = std::move(moved);
      changed.all = true;
    } else if (std::ranges::any_of(
                   visible_, [&](const auto& each) { return is_below(each.first, name); })) {
      move_directory(name, record.content);
      changed.all = true;
    }
    break;
  case recorded::remove:
    changed.all = visible_.erase(name) > 0;
    if (!changed.all) removed_.insert(name);
    break;
  }
  if (name.ends_with(lock_file)) return {};
  return changed;
}

bool disk_replay::is_reachable(const std::string& name) const {
  for (auto at = parent_of(name); at != "."; at = parent_of(at))
    if (!directories_.contains(at)) return false;
  return true;
}

bool disk_replay::is_uncertain(const std::string& store) const {
  const auto concerns = [&](const std::string& name) {
    return store_of(name) == store && !name.ends_with(lock_file);
  };
  for (const auto& [name, x] : visible_) {
    if (!concerns(name)) continue;
    const auto at = durable_.find(name);
    if (at == durable_.end() || at->second != x || !is_reachable(name)) return true;
    if (!x->pending.empty() || x->size != x->size_asked) return true;
  }
  return std::any_of(durable_.begin(), durable_.end(), [&](const auto& each) {
    return concerns(each.first) && !visible_.contains(each.first);
  });
}

disk_replay::names disk_replay::found_names(const std::string& store, keep retention,
                                            simulation::random_source& chance) const {
  // For each directory, either all of its unsynced changes are on the disk, or none.
  std::map<std::string, bool> newest;
  const auto is_newest = [&](const std::string& directory) {
    const auto at = newest.find(directory);
    if (at != newest.end()) return at->second;
    return newest[directory] =
               retention == keep::all || (retention == keep::some && chance.chance(500));
  };
  names found;
  for (const auto* listing : {&visible_, &durable_})
    for (const auto& [name, entry] : *listing)
      if (store_of(name) == store && !name.ends_with(lock_file)
          && is_newest(parent_of(name)) == (listing == &visible_)
          && (listing == &visible_ || is_reachable(name)))
        found[name] = entry;
  return found;
}

std::vector<const disk_replay::piece*>
disk_replay::found_pieces(const file& file_state, keep retention,
                          simulation::random_source& chance) {
  // Keeping 10, 50 or 90 % of the writes finds different errors.
  static const std::vector<std::uint64_t> shares{100, 500, 900};
  const auto share = chance.pick(shares);
  std::vector<const piece*> found;
  for (const auto& each : file_state.pending)
    if (retention == keep::all || (retention == keep::some && chance.chance(share)))
      found.push_back(&each);
  return found;
}

std::uint64_t disk_replay::found_size(const file& file_state, keep retention,
                                      simulation::random_source& chance) {
  return retention == keep::all || (retention == keep::some && chance.chance(500))
             ? file_state.size_asked
             : file_state.size;
}

result<void> disk_replay::write_file(const fs::path& path, const file& file_state,
                                     keep retention, simulation::random_source& chance) {
  std::error_code ignored;
  fs::create_directories(path.parent_path(), ignored);
  const open_file out(path);
  if (!out || !out.resize(0) || !out.write(0, file_state.synced))
    return failed_to("written", path);
  auto size = std::max<std::uint64_t>(file_state.synced.size(),
                                      found_size(file_state, retention, chance));
  for (const auto* each : found_pieces(file_state, retention, chance)) {
    if (!out.write(each->first, each->second)) return failed_to("written", path);
    size = std::max<std::uint64_t>(size, static_cast<std::uint64_t>(each->first)
                                             + each->second.size());
  }
  // LMDB makes its file as large as its map. The end is a hole.
  if (!out.resize(size)) return failed_to("made longer", path);
  return {};
}

result<void> disk_replay::write_to(const fs::path& directory, keep retention,
                                   simulation::random_source& chance) const {
  std::set<std::string> stores;
  for (const auto* listing : {&visible_, &durable_})
    for (const auto& [name, x] : *listing)
      stores.insert(store_of(name));
  for (const auto& store : stores)
    for (const auto& [name, x] : found_names(store, retention, chance))
      if (auto done = write_file(directory / name, *x, retention, chance); !done) return done;
  for (auto move = moved_.rbegin(); move != moved_.rend(); ++move) {
    if (retention == keep::all || (retention == keep::some && chance.chance(500))) break;
    std::error_code ignored;
    fs::create_directories((directory / move->first).parent_path(), ignored);
    fs::rename(directory / move->second, directory / move->first, ignored);
  }
  return {};
}

// --- disk_copy

disk_copy::disk_copy(const disk_replay& disk_replay, fs::path directory, std::string store)
    : replay_(&disk_replay), directory_(std::move(directory)), main_(directory_ / main_file),
      store_(std::move(store)) {}

disk_copy::~disk_copy() = default;

void disk_copy::forget() {
  copied_.reset();
  overlaid_.clear();
}

bool disk_copy::was_written_to() const {
  struct stat info {};
  return ::stat(main_.c_str(), &info) != 0 || info.st_mtim.tv_sec != untouched.tv_sec
         || info.st_mtim.tv_nsec != untouched.tv_nsec;
}

result<void> disk_copy::become(disk_replay::keep retention, simulation::random_source& chance) {
  const auto found = replay_->found_names(store_, retention, chance);
  std::error_code ignored;
  fs::remove_all(directory_ / "rebuilt", ignored);
  const auto main = found.find(store_ + "/" + main_file);
  if (main == found.end()) {
    fs::remove_all(directory_, ignored);
    forget();
  }
  for (const auto& [name, entry] : found) {
    auto done = name == store_ + "/" + main_file
                    ? write_main(entry, retention, chance)
                    : disk_replay::write_file(directory_ / name.substr(store_.size() + 1),
                                              *entry, retention, chance);
    if (!done) return done;
  }
  return {};
}

result<void> disk_copy::write_main(const std::shared_ptr<disk_replay::file>& file,
                                   disk_replay::keep retention,
                                   simulation::random_source& chance) {
  constexpr auto page_bytes = disk_replay::page_bytes;
  std::error_code ignored;
  fs::create_directories(directory_, ignored);
  const bool anew = copied_ != file || was_written_to();
  const open_file out(main_);
  if (!out) return failed_to("opened", main_);
  const auto& synced = file->synced;
  if (anew) {
    if (!out.resize(0) || !out.write(0, synced)) return failed_to("written", main_);
  } else {
    for (auto i = settled_; i < file->settled.size(); ++i)
      overlaid_.push_back(file->settled[i]);
    std::sort(overlaid_.begin(), overlaid_.end());
    overlaid_.erase(std::unique(overlaid_.begin(), overlaid_.end()), overlaid_.end());
    for (const auto page : overlaid_) {
      const auto begin = static_cast<std::size_t>(page * page_bytes);
      if (begin < synced.size()
          && !out.write(page * page_bytes,
                        std::string_view(synced).substr(begin, std::size_t{page_bytes})))
        return failed_to("written", main_);
    }
    // Removes unsynced pages beyond the synced end.
    if (!out.resize(synced.size())) return failed_to("cut", main_);
  }
  overlaid_.clear();
  auto size =
      std::max<std::uint64_t>(synced.size(), disk_replay::found_size(*file, retention, chance));
  for (const auto* each : disk_replay::found_pieces(*file, retention, chance)) {
    if (!out.write(each->first, each->second)) return failed_to("written", main_);
    overlaid_.push_back(each->first / page_bytes);
    size = std::max<std::uint64_t>(size, static_cast<std::uint64_t>(each->first)
                                             + each->second.size());
  }
  if (!out.resize(size) || !out.mark_untouched()) return failed_to("made longer", main_);
  copied_ = file;
  settled_ = file->settled.size();
  return {};
}

bool disk_copy::holds(std::string_view text) const {
  std::error_code ignored;
  for (const auto& each : fs::recursive_directory_iterator(directory_, ignored)) {
    if (!each.is_regular_file(ignored)) continue;
    std::ifstream in(each.path(), std::ios::binary);
    // Only the written part: the rest is a hole.
    const auto end = copied_ && each.path() == main_ ? copied_->synced.size() : 0;
    std::string content(std::max<std::size_t>(end, 1) + (std::size_t{1} << 20), '\0');
    in.read(content.data(), static_cast<std::streamsize>(content.size()));
    content.resize(static_cast<std::size_t>(in.gcount()));
    if (content.find(text) != content.npos) return true;
  }
  return false;
}

} // namespace tallymesh::faults
