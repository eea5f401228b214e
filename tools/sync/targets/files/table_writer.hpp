// The folder of one table. It buffers events, writes them into data files, and then commits
// them in the manifest (F1 to F4). Errors are those of the store and the node. After an error,
// make a new writer. One thread.
//
// A bucket can replace one object atomically, but not several, and query engines read all files
// without our manifest. So after each single write, the files must have the changes from the
// first one on, without a gap or a duplicate. Therefore new files are written in ascending
// order, and removed in descending order. The manifest is written last.
//
// After a crash before the manifest, the files have changes beyond its cursor, which we read
// again. To append those would duplicate them. So `open` removes the files beyond the
// manifest's count, and the next append first cuts the last file back to
// `changes_in_last_file`.
#pragma once

#include "tools/sync/feed.hpp"
#include "tools/sync/targets/files/data_file.hpp"
#include "tools/sync/targets/files/leased_store.hpp"

#include <deque>

namespace tallymesh::tally::sync::files {

inline const std::string manifest_name = "_manifest.json";

struct manifest {
  std::uint32_t format = 1;
  std::string chain, account, visibility;
  std::vector<file_column> columns;
  std::uint64_t height = 0;   ///< the files have all changes and erasures up to this block
  std::string cursor = "0-0"; ///< in the events
  std::uint64_t files = 0, changes = 0, changes_in_last_file = 0;
  std::uint64_t recoveries = 0; ///< of the mesh
};
BOOST_DESCRIBE_STRUCT(manifest, (),
                      (format, chain, account, visibility, columns, height, cursor, files,
                       changes, changes_in_last_file, recoveries))

/// Nothing if there is none. Errors: also bad_config, if it is damaged or of another format.
result<std::optional<manifest>> read_manifest(objects::object_store& store,
                                              const std::string& table);

/// Those among the objects of a store that have changes of lost blocks (F6).
std::vector<std::string> lost_files_among(const std::vector<std::string>& names,
                                          const std::string& table);

class table_writer final : public target {
public:
  table_writer(const files_settings& settings, leased_store& store, std::string table,
               table_schema schema)
      : settings_(settings), store_(store), table_(std::move(table)),
        schema_(std::move(schema)) {}

  /// Removes what was not committed. `names`: all objects of the store. Returns why the table
  /// starts again from the first block, or an empty text.
  result<std::string> open(const client::session& session,
                           const std::vector<std::string>& names);

  std::set<std::string> tables() const override { return {table_}; }
  /// The cursor is past the buffered events, although these are not committed yet.
  feed_cursor cursor() const override { return {next_.cursor, next_.height}; }
  /// Only buffers them.
  result<void> take(std::span<const chain_event> events, const feed_cursor& end) override;

  /// Asks the node which files the buffered erasures concern. Call it before `commit`.
  result<void> locate_erasures(client::connection& node);
  /// Errors: also expired, if a file was damaged; the next writer then starts from the first
  /// block.
  result<void> commit();

  const std::string& table() const { return table_; }
  bool is_readable() const { return schema_.declared != nullptr; }

  /// Whether `_lost` has changes of blocks that a recovery has lost (F6).
  bool has_lost_changes() const { return !lost_files_.empty(); }

  std::uint64_t height() const { return next_.height; }
  std::size_t buffered_bytes() const { return buffered_bytes_; }
  bool has_erasures() const { return !erased_.empty() || !erased_if_lost_.empty(); }

private:
  struct buffered_change {
    event_place place;
    std::string day, line;
  };

  void add(const chain_event& event);
  std::string path_of(event_place file) const;
  std::string reason_to_reload(const manifest& stored) const;
  result<void> write_manifest(const manifest& content);
  result<void> write_declarations();
  result<manifest> rewound(manifest stored, const client::session& session,
                           std::uint64_t height);
  result<void> trim_last_file();
  result<void> erase_in_lost_files();
  result<std::string> read_lines(const std::string& path);
  result<void> write_lines(event_place file, std::string_view lines);
  result<std::string> read_committed_lines(event_place last_file);
  result<void> append_changes();
  result<void> erase_in_files();
  void mark_files(std::uint64_t first_height, std::uint64_t last_height);

  const files_settings& settings_;
  leased_store& store_;
  std::string table_;
  table_schema schema_;
  manifest next_;                            ///< what the next commit writes
  std::string committed_json_;               ///< the manifest in the store
  std::map<event_place, std::string> files_; ///< by its first change, the day of a file
  std::deque<buffered_change> changes_;
  erasures erased_;
  std::map<std::string, std::uint64_t> lost_files_; ///< by path: the last height that is kept
  erasures erased_if_lost_;
  std::vector<client::row_key> unlocated_; ///< of `erased_`
  std::set<event_place> files_to_erase_in_;
  std::size_t buffered_bytes_ = 0;
};

} // namespace tallymesh::tally::sync::files
