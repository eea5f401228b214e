// Computes what a disk can contain after a power loss, from a log of writes, syncs and renames
// (preload/control.hpp) that is replayed up to some record. A page is on the disk when a sync
// of its file has returned, and a file name when a sync of its directory has returned. Before
// that, each page and name may be on the disk or not. One thread.
#pragma once

#include "messages/base/result.hpp"
#include "tools/lab/faults/preload/control.hpp"
#include "tools/lab/simulator/random.hpp"

#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace tallymesh::faults {

struct disk_record {
  record_header head;
  std::string content;
};
/// Errors: storage, malformed (a log that ends in the middle of a record).
result<std::vector<disk_record>> read_disk_log(const std::filesystem::path& file);

/// The store that a file belongs to: the first part of its path in the data directory.
std::string store_of(std::string_view name);

class disk_replay {
public:
  /// Which unsynced changes are on the disk after the power loss.
  enum class keep { all, none, some };

  explicit disk_replay(const std::vector<disk_record>& log) : log_(log) {}

  /// How a record changed the possible contents of the disk.
  struct difference {
    std::set<std::string> stores; ///< whose files have changed
    bool all = false;             ///< changed for keep::all
    bool none = false;            ///< changed for keep::none
  };
  /// Replays the next record.
  difference step();
  std::size_t played() const { return next_; }
  bool at_end() const { return next_ == log_.size(); }
  /// True if the store has unsynced changes.
  bool is_uncertain(const std::string& store) const;

  /// Writes all files to an empty directory, as a power loss could leave them. Errors: storage.
  result<void> write_to(const std::filesystem::path& directory, keep retention,
                        simulation::random_source& chance) const;

private:
  friend class disk_copy;
  static constexpr std::int64_t page_bytes = 4096; ///< the unit of a write
  using piece = std::pair<std::int64_t, std::string>;
  struct file {
    std::string synced;                ///< content up to the last written byte
    std::uint64_t size = 0;            ///< synced size, if it is larger
    std::uint64_t size_asked = 0;      ///< size that was set last
    std::vector<piece> pending;        ///< unsynced writes, in order, each within a page
    std::vector<std::int64_t> settled; ///< changed pages of `synced`, in order
  };
  using names = std::map<std::string, std::shared_ptr<file>>;

  void put(file& to, std::int64_t offset, const std::string& content);
  void add(file& to, std::int64_t offset, const std::string& content);
  bool sync(file& target);
  std::set<std::string> sync_names(const std::string& directory);
  void move_directory(const std::string& source, const std::string& target);
  file& named(const std::string& name);
  bool is_reachable(const std::string& name) const;
  /// The files of a store by their names after a power loss.
  names found_names(const std::string& store, keep retention,
                    simulation::random_source& chance) const;
  static std::vector<const piece*> found_pieces(const file& file_state, keep retention,
                                                simulation::random_source& chance);
  static std::uint64_t found_size(const file& file_state, keep retention,
                                  simulation::random_source& chance);
  static result<void> write_file(const std::filesystem::path& path, const file& file_state,
                                 keep retention, simulation::random_source& chance);

  const std::vector<disk_record>& log_;
  std::size_t next_ = 0;
  names visible_, durable_;
  std::set<std::string> directories_; ///< whose names are on the disk
  // Changes of directories, until their parents are synced.
  std::set<std::string> removed_;
  std::vector<std::pair<std::string, std::string>> moved_;
};

/// A copy of a store's directory that follows a replay. It writes only what has changed, so it
/// is fast enough to check the disk after every record.
class disk_copy {
public:
  disk_copy(const disk_replay& disk_replay, std::filesystem::path directory, std::string store);
  ~disk_copy();
  disk_copy(disk_copy&&) = default;

  /// Updates the copy to the state after a power loss at this record. The copy may have been
  /// changed by opening the store. Errors: storage.
  result<void> become(disk_replay::keep retention, simulation::random_source& chance);
  /// True if a file of the store contains this text.
  bool holds(std::string_view text) const;
  const std::filesystem::path& directory() const { return directory_; }

private:
  result<void> write_main(const std::shared_ptr<disk_replay::file>& file,
                          disk_replay::keep retention, simulation::random_source& chance);
  bool was_written_to() const;
  void forget();

  const disk_replay* replay_;
  std::filesystem::path directory_, main_;
  std::string store_;
  std::shared_ptr<disk_replay::file> copied_; ///< the file whose content was copied
  std::size_t settled_ = 0;            ///< number of its `settled` pages that were copied
  std::vector<std::int64_t> overlaid_; ///< pages with unsynced content
};

} // namespace tallymesh::faults
