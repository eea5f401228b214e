#include "tools/sync/targets/files/table_writer.hpp"

namespace tallymesh::tally::sync::files {

namespace {

constexpr std::size_t max_manifest_bytes = 1 << 20;
/// A new file begins only after the last one has reached `file_bytes`, so a file can exceed
/// that limit by one line.
constexpr std::size_t max_read_bytes = 2 * files_settings::max_file_bytes;

} // namespace

result<std::optional<manifest>> read_manifest(objects::object_store& store,
                                              const std::string& table) {
  const auto name = table + "/" + manifest_name;
  const auto content = store.get(name, max_manifest_bytes);
  if (!content && content.error().code == errc::not_found) return std::optional<manifest>();
  if (!content) return content.error();
  auto parsed = api::parse<manifest>(as_text(*content));
  if (parsed && parsed->format == manifest().format) return std::optional(std::move(*parsed));
  return make_error(errc::bad_config, name
                                          + " is damaged or from a later release; delete it to "
                                            "have the table written again");
}

std::vector<std::string> lost_files_among(const std::vector<std::string>& names,
                                          const std::string& table) {
  std::vector<std::string> found;
  std::ranges::copy_if(names, std::back_inserter(found), [&](const std::string& name) {
    return name.starts_with(table + "/" + lost_folder) && name.ends_with(".json.gz");
  });
  return found;
}

std::string table_writer::path_of(event_place file) const {
  return table_ + "/" + data_file_name(files_.at(file), file);
}

/// Why the files are not those that the account would get now (F4), or an empty text. A new
/// column needs no reload, because engines read it as NULL in older lines.
std::string table_writer::reason_to_reload(const manifest& stored) const {
  if (stored.visibility != schema_.visibility) return "the account's rights have changed";
  for (const auto& old : stored.columns)
    if (std::ranges::count(schema_.columns, old) == 0)
      return "the column " + old.name + " has changed";
  const auto committed =
      std::distance(files_.begin(), files_.upper_bound(event_place::from_id(stored.cursor)));
  return std::cmp_equal(committed, stored.files) ? "" : "files were removed or added";
}

/// F6: a recovery of the mesh has lost the blocks above `height`. This copies their changes to
/// `_lost`, and returns the manifest without them. It changes no data file, so it can be
/// repeated after a crash. `open` removes the changes when it has written that manifest.
result<manifest> table_writer::rewound(manifest stored, const client::session& session,
                                       std::uint64_t height) {
  const event_place end{height + 1, 0}, cursor = event_place::from_id(stored.cursor);
  const auto lines_in = [](std::string_view lines) {
    return static_cast<std::uint64_t>(std::ranges::count(lines, '\n'));
  };
  // A file is named after its first change, so the file before `first_lost` can end with lost
  // changes too.
  const auto first_lost = files_.lower_bound(end);
  for (auto file = first_lost == files_.begin() ? first_lost : std::prev(first_lost);
       file != files_.end(); ++file) {
    const auto lines = read_lines(path_of(file->first));
    const auto parts = lines ? split_after(*lines, end) : lines.error();
    if (!parts && parts.error().code != errc::damaged) return parts.error();
    if (!parts) {
      stored.files = UINT64_MAX; // F4: no count of files matches this, which forces a reload
      continue;
    }
    const auto [kept, lost] = *parts;
    if (!lost.empty()) {
      const auto path = table_ + "/" + lost_file_name(stored.recoveries + 1, file->first);
      TALLYMESH_CHECK(store_.put(path, gzip(lost)));
      lost_files_[path] = height;
    }
    if (cursor <= end || file->first > cursor) continue; // it was never committed
    TALLYMESH_TRY(const auto committed, split_after(lost, cursor));
    stored.changes -= lines_in(committed.first);
    if (kept.empty())
      --stored.files;
    else
      stored.changes_in_last_file = lines_in(kept);
  }
  if (cursor > end) stored.cursor = id_after(session, height);
  stored.height = std::min(stored.height, height);
  return stored;
}

/// F6: cuts the last file back to the cursor at once, because the lines beyond it can be of
/// lost blocks. After a mere crash such lines are still true, and can stay until the next
/// append.
result<void> table_writer::trim_last_file() {
  const auto last = files_.rbegin()->first;
  const auto all = read_lines(path_of(last));
  const auto parts = all ? split_after(*all, event_place::from_id(next_.cursor)) : all.error();
  if (!parts && parts.error().code == errc::damaged) return {}; // `commit` finds the damage
  if (!parts) return parts.error();
  return parts->second.empty() ? result<void>() : store_.put(path_of(last), gzip(parts->first));
}

result<std::string> table_writer::open(const client::session& session,
                                       const std::vector<std::string>& names) {
  const auto folder = table_ + "/";
  for (const std::string_view name : names)
    if (name.starts_with(folder))
      if (const auto file = parse_data_file_name(name.substr(folder.size())))
        files_[file->first] = file->day;
  // The name of a lost file has the number of its recovery, counted from 1. We need the lowest
  // height that this recovery or a later one has kept. If that is unknown, 0 lets every erasure
  // reach the file.
  for (const auto& path : lost_files_among(names, table_)) {
    const auto number = number_in(path.substr(path.find('-', folder.size()) + 1));
    const auto lowest = unseen_recovery(session, std::max<std::uint64_t>(number, 1) - 1);
    lost_files_[path] = lowest && *lowest ? (*lowest)->kept_height : 0;
  }
  TALLYMESH_TRY(auto stored, read_manifest(store_.reader(), table_));
  if (stored) {
    committed_json_ = api::to_json(*stored);
    TALLYMESH_TRY(const auto recovered, unseen_recovery(session, stored->recoveries));
    if (recovered) {
      TALLYMESH_TRY(stored, rewound(*stored, session, recovered->kept_height));
    }
  }
  const auto reason = stored ? reason_to_reload(*stored) : "";
  // Without a manifest that we can continue, `next_` stays at the first block and counts no
  // files. The loop below then removes all of them.
  if (stored && reason.empty()) next_ = *stored;
  next_.recoveries = session.recoveries.size();
  next_.chain = session.chain;
  next_.account = session.account;
  next_.visibility = schema_.visibility;
  next_.columns = schema_.columns;
  TALLYMESH_CHECK(write_manifest(next_));
  while (files_.size() > next_.files) { // F2: the newest first, so that no gap appears
    const auto last = files_.rbegin()->first;
    TALLYMESH_CHECK(store_.remove(path_of(last)));
    files_.erase(last);
  }
  if (has_lost_changes() && !files_.empty()) TALLYMESH_CHECK(trim_last_file());
  if (is_readable()) TALLYMESH_CHECK(write_declarations());
  return reason;
}

result<void> table_writer::write_manifest(const manifest& content) {
  auto text = api::to_json(content);
  if (text == committed_json_) return {};
  TALLYMESH_CHECK(store_.put(table_ + "/" + manifest_name, as_bytes(text + "\n")));
  committed_json_ = std::move(text);
  return {};
}

result<void> table_writer::write_declarations() {
  for (const auto& [name, sql] :
       declarations_of(schema_.columns, table_, settings_.location.url)) {
    const auto stored = store_.reader().get(table_ + "/" + name, sql.size());
    if (stored && as_text(*stored) == sql) continue;
    TALLYMESH_CHECK(store_.put(table_ + "/" + name, as_bytes(sql)));
  }
  return {};
}

void table_writer::add(const chain_event& event) {
  const auto at = event.place();
  const auto& key = list_of(event.key.json);
  // A key with another number of fields is from a removed table that had the same name.
  if (event.table != table_ || key.size() != schema_.declared->key.size()) return;
  if (event.kind == "erase" && has_lost_changes())
    erased_if_lost_[key_prefix(schema_, key)].push_back({at, event.scope});
  if (event.kind == "change") {
    changes_.push_back({at, day_of(event.time_ms), line_of(schema_, event)});
    buffered_bytes_ += sizeof(buffered_change) + changes_.back().line.capacity();
  } else if (event.kind == "erase") {
    constexpr std::size_t overhead_bytes = 256;
    const auto prefix = key_prefix(schema_, key);
    erased_[prefix].push_back({at, event.scope});
    unlocated_.push_back(client::texts_of(event.key.json));
    buffered_bytes_ += overhead_bytes + 2 * prefix.size();
  }
}

result<void> table_writer::take(std::span<const chain_event> events, const feed_cursor& end) {
  for (const auto& event : events)
    add(event);
  next_.cursor = end.id;
  next_.height = std::max(next_.height, end.height);
  return {};
}

void table_writer::mark_files(std::uint64_t first_height, std::uint64_t last_height) {
  auto file = files_.lower_bound({first_height, 0});
  if (file != files_.begin()) --file; // the block can begin in it
  for (; file != files_.end() && file->first.height <= last_height; ++file)
    files_to_erase_in_.insert(file->first);
}

/// F3: to read all files for each erasure would be slow. The history of the row says in which
/// blocks it has changed, and the names of the files say where these are. Without a history,
/// all files are read.
result<void> table_writer::locate_erasures(client::connection& node) {
  for (const auto& key : std::exchange(unlocated_, {})) {
    std::optional<std::string> before;
    while (files_to_erase_in_.size() < files_.size()) {
      TALLYMESH_CHECK(store_.keep_alive());
      const auto page =
          node.history(table_, key, {{"limit", 1000}, {"before", before}, {"follow", "false"}});
      if (!page && !is_absent_or_forbidden(page.error()) && !needs_archive(page.error()))
        return page.error();
      if (!page) {
        mark_files(0, UINT64_MAX);
        break;
      }
      for (const auto& change : page->changes)
        mark_files(change.height, change.height);
      before = page->next;
      if (!before) break;
    }
  }
  return {};
}

result<std::string> table_writer::read_lines(const std::string& path) {
  TALLYMESH_CHECK(store_.keep_alive());
  const auto content = store_.reader().get(path, max_read_bytes);
  if (!content && content.error().code != errc::not_found
      && content.error().code != errc::too_large)
    return content.error();
  if (!content) return make_error(errc::damaged, content.error().context);
  auto lines = gunzip(*content, max_read_bytes);
  if (!lines) return make_error(errc::damaged, path + " is damaged");
  return lines;
}

result<void> table_writer::write_lines(event_place file, std::string_view lines) {
  // The erasures are carried out here, so `erase_in_files` need not read this file again.
  files_to_erase_in_.erase(file);
  if (erased_.empty()) return store_.put(path_of(file), gzip(lines));
  TALLYMESH_TRY(const auto purged, without_erased(lines, erased_));
  return store_.put(path_of(file), gzip(purged));
}

/// F2: without the lines that an earlier process has written but not committed.
result<std::string> table_writer::read_committed_lines(event_place last_file) {
  TALLYMESH_TRY(auto lines, read_lines(path_of(last_file)));
  std::size_t end = 0;
  for (std::uint64_t i = 0; i < next_.changes_in_last_file; ++i) {
    end = lines.find('\n', end) + 1;
    if (end == 0) return make_error(errc::damaged, path_of(last_file) + " has lost changes");
  }
  lines.resize(end);
  return lines;
}

/// F1: appends the buffered changes, and begins a new file when the day changes or the file is
/// full. The last file is written even if all changes go to new ones, because it can have
/// uncommitted lines.
result<void> table_writer::append_changes() {
  if (changes_.empty()) return {};
  const auto last_file = [&] { return files_.rbegin()->first; };
  std::string lines;
  if (!files_.empty()) {
    TALLYMESH_TRY(lines, read_committed_lines(last_file()));
  }
  for (; !changes_.empty(); changes_.pop_front()) {
    const auto& change = changes_.front();
    if (files_.empty() || files_.rbegin()->second != change.day
        || lines.size() >= settings_.file_bytes) {
      if (!files_.empty()) TALLYMESH_CHECK(write_lines(last_file(), lines));
      files_[change.place] = change.day;
      lines.clear();
      next_.changes_in_last_file = 0;
    }
    lines += change.line;
    ++next_.changes_in_last_file;
    ++next_.changes;
  }
  next_.files = files_.size();
  return write_lines(last_file(), lines);
}

result<void> table_writer::erase_in_files() {
  for (const auto file : std::exchange(files_to_erase_in_, {})) {
    TALLYMESH_TRY(const auto lines, read_lines(path_of(file)));
    TALLYMESH_TRY(const auto purged, without_erased(lines, erased_));
    if (purged != lines) TALLYMESH_CHECK(store_.put(path_of(file), gzip(purged)));
  }
  erased_ = {};
  return {};
}

/// F6: the files in `_lost` have personal values too. A person can delete or change them at any
/// time, so one that is missing or damaged is skipped.
result<void> table_writer::erase_in_lost_files() {
  if (erased_if_lost_.empty()) return {};
  for (const auto& [path, kept_height] : lost_files_) {
    // The new chain uses the lost heights again, so these do not say which came first. An
    // erasure after the recovery covers all lost lines of its row.
    erasures later;
    for (const auto& [key, orders] : erased_if_lost_)
      for (const auto& [place, scope] : orders)
        if (place.height > kept_height) later[key].push_back({{UINT64_MAX, 0}, scope});
    if (later.empty()) continue;
    const auto lines = read_lines(path);
    const auto purged = lines ? without_erased(*lines, later) : lines.error();
    if (!purged && purged.error().code != errc::damaged) return purged.error();
    if (purged && *purged != *lines) TALLYMESH_CHECK(store_.put(path, gzip(*purged)));
  }
  erased_if_lost_ = {};
  return {};
}

result<void> table_writer::commit() {
  TALLYMESH_INVARIANT(unlocated_.empty());
  buffered_bytes_ = 0;
  TALLYMESH_CHECK(erase_in_lost_files());
  // If a data file is damaged, only the chain can restore its changes. So that error resets the
  // manifest, and the table is written again.
  auto written = append_changes();
  if (written) written = erase_in_files();
  if (written) return write_manifest(next_);
  if (written.error().code != errc::damaged) return written;
  manifest first{next_.format, next_.chain, next_.account, next_.visibility, next_.columns};
  first.recoveries = next_.recoveries;
  TALLYMESH_CHECK(write_manifest(first)); // F4: the next writer removes all data files
  return make_error(errc::expired, "writing " + table_ + " again: " + written.error().context);
}

} // namespace tallymesh::tally::sync::files
