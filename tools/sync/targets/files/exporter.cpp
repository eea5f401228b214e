#include "tools/sync/targets/files/exporter.hpp"

#include "tools/sync/chain_reports.hpp"

namespace tallymesh::tally::sync::files {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t max_buffered_bytes = 64 << 20; ///< of all tables
constexpr std::size_t max_tables_in_request = 64;
/// Tables whose cursors are this close share a request, which makes their cursors equal.
constexpr std::uint64_t max_shared_blocks = 100;
constexpr auto report_interval = 2s, max_erasure_delay = 2s;
constexpr auto idle_wait = 500ms;

class exporter {
public:
  exporter(const settings& file, const export_options& options, client::connection node)
      : file_(file), options_(options), chain_(std::move(node)),
        store_([this] { return heartbeat(); }) {}

  result<void> run() {
    TALLYMESH_CHECK(open());
    options_.on_started();
    if (!options_.is_once) options_.log("running");
    for (auto committed = steady::now(), checked = committed;
         !options_.is_once || lowest_height() < first_head_;) {
      TALLYMESH_CHECK(read_pages());
      if (steady::now() - committed >= commit_interval()) {
        TALLYMESH_CHECK(commit_all());
        committed = steady::now();
      }
      if (steady::now() - checked < report_interval) continue;
      if (options_.has_file_changed())
        return make_error(errc::expired, file_.path + " has changed");
      TALLYMESH_CHECK(check_rules());
      checked = steady::now();
    }
    return commit_all();
  }

  /// A report that fails is not repeated, because the gateway notices the silence. A second
  /// process sends none, because it would replace that of the writer.
  void send_report(const char* state, const std::string& problem) {
    if (is_second_) return;
    if (const auto head = head_height(chain_.node, /*is_latest=*/false)) head_ = *head;
    const auto incomplete = tables_with_lost_changes();
    api::sync_report report{
        {.lag_blocks = head_ - lowest_height(), .unverified = incomplete.size()},
        state,
        valid_utf8(problem.substr(0, max_exported_problem_bytes))};
    if (copy_ && !readable_.empty()) {
      report.copy = progress_of_export(file_, *copy_, lowest_height(), options_.is_once);
      for (auto& table : report.copy->tables)
        if (incomplete.contains(table.table)) table.cause = "lost_rows";
    }
    std::ignore = options_.report(chain_.node, std::move(report));
    reported_ = steady::now();
  }

private:
  using steady = std::chrono::steady_clock;
  using writer_span = std::span<table_writer* const>;

  /// The tables that still have files in `_lost` (F6). It asks the store, because a person can
  /// delete these files at any time.
  std::set<std::string> tables_with_lost_changes() {
    std::set<std::string> tables;
    for (const auto& writer : writers_) {
      if (!writer.has_lost_changes()) continue;
      const auto names = store_.reader().list(writer.table() + "/" + lost_folder);
      if (!names || !lost_files_among(*names, writer.table()).empty())
        tables.insert(writer.table());
    }
    return tables;
  }

  result<void> open() {
    if (auto acquired = store_.acquire(file_); !acquired) {
      is_second_ = acquired.error().code == errc::conflict;
      return acquired;
    }
    TALLYMESH_TRY(head_, head_height(chain_.node, /*is_latest=*/true));
    first_head_ = head_;
    TALLYMESH_TRY(rules_, rules_version(chain_, file_.files->tables));
    TALLYMESH_TRY(const auto names, store_.reader().list(""));
    TALLYMESH_CHECK(check_target(file_, chain_, store_.reader(), names));
    TALLYMESH_TRY(copy_,
                  copy_registration::start(file_, chain_, instance_of_export(file_),
                                           tables_among(names).empty() ? copy_start::first
                                                                       : copy_start::again));
    for (const auto& table : file_.files->tables) {
      TALLYMESH_TRY(const auto contract, chain_.contract_of(table));
      auto& writer = writers_.emplace_back(*file_.files, store_, table,
                                           schema_of(contract, table, chain_.self));
      TALLYMESH_TRY(const auto reason, writer.open(chain_.self, names));
      if (!writer.is_readable()) {
        problem_ = unreadable_problem(table, chain_.self);
        if (writer.has_lost_changes()) problem_ += "; no erasure reaches its folder _lost";
        options_.log(problem_ + "; its data files are removed");
        continue;
      }
      readable_.push_back(&writer);
      if (!reason.empty()) options_.log("writing " + table + " again: " + reason);
    }
    return {};
  }

  result<void> heartbeat() {
    if (options_.is_stopping()) return make_error(errc::unavailable, "stopped by a signal");
    if (steady::now() - reported_ < report_interval) return {};
    const bool is_loading = readable_.empty() || lowest_height() < first_head_;
    const char* phase = is_loading ? "loading" : "running";
    send_report(problem_.empty() ? phase : "failing", problem_);
    return {};
  }

  std::uint64_t lowest_height() const {
    auto lowest = head_;
    for (const auto* writer : readable_)
      lowest = std::min(lowest, writer->height());
    return lowest;
  }

  /// An erasure shortens the interval, except in a table that is still catching up.
  std::chrono::seconds commit_interval() const {
    const std::chrono::seconds usual(file_.files->flush_seconds);
    const bool is_urgent = std::ranges::any_of(readable_, [&](const table_writer* writer) {
      return writer->has_erasures() && writer->height() >= first_head_;
    });
    return is_urgent ? std::min(usual, max_erasure_delay) : usual;
  }

  /// F4. The node filters events by the rules that are in force when they are read.
  result<void> check_rules() {
    TALLYMESH_TRY(const auto rules, rules_version(chain_, file_.files->tables));
    if (rules == rules_) return {};
    return make_error(errc::expired, "a contract or the account has changed");
  }

  result<void> commit(writer_span writers) {
    for (auto* writer : writers) {
      TALLYMESH_CHECK(writer->locate_erasures(chain_.node));
    }
    TALLYMESH_CHECK(check_rules());
    for (auto* writer : writers) {
      TALLYMESH_CHECK(writer->commit());
    }
    return {};
  }

  result<void> commit_all() {
    TALLYMESH_CHECK(commit(readable_));
    // We get no events of a table that the account may not read. So no erasure reaches its
    // folder `_lost`, and none may be confirmed.
    const bool misses_erasures = std::ranges::any_of(writers_, [](const table_writer& writer) {
      return !writer.is_readable() && writer.has_lost_changes();
    });
    return copy_->confirm_through(chain_, misses_erasures ? 0 : lowest_height());
  }

  /// Reads one page of events for each table, so that a table which is written again does not
  /// hold up the others. The tables are sorted by their cursors, and neighbours share a
  /// request.
  result<void> read_pages() {
    TALLYMESH_CHECK(store_.keep_alive());
    if (readable_.empty()) poll_until(report_interval, 50ms, options_.is_stopping);
    std::ranges::sort(readable_, {}, [](const table_writer* writer) {
      return event_place::from_id(writer->cursor().id);
    });
    auto wait = lowest_height() < head_ ? 0ms : idle_wait;
    for (writer_span rest = readable_; !rest.empty();) {
      std::size_t count = 1;
      while (count < std::min(rest.size(), max_tables_in_request)
             && rest[count]->height() <= rest.front()->height() + max_shared_blocks)
        ++count;
      TALLYMESH_CHECK(read_page(rest.first(count), wait));
      wait = 0ms; // only the first request waits for a block
      TALLYMESH_CHECK(limit_buffers());
      rest = rest.subspan(count);
    }
    return {};
  }

  result<void> read_page(writer_span writers, std::chrono::milliseconds wait) {
    const auto delivered =
        feed_.deliver(std::vector<target*>(writers.begin(), writers.end()), wait);
    // The cause can be a right that the account has lost. Then the error must be expired.
    if (!delivered) TALLYMESH_CHECK(check_rules());
    chain_.node.read_after(writers.front()->height());
    return delivered;
  }

  /// Commits the writers with the largest buffers early, until all buffers together are small
  /// enough.
  result<void> limit_buffers() {
    for (;;) {
      std::size_t total_bytes = 0;
      for (const auto* writer : readable_)
        total_bytes += writer->buffered_bytes();
      if (total_bytes <= max_buffered_bytes) return {};
      auto* largest = std::ranges::max(readable_, {}, &table_writer::buffered_bytes);
      TALLYMESH_CHECK(commit({&largest, 1}));
    }
  }

  const settings& file_;
  const export_options& options_;
  chain_view chain_;
  change_feed feed_{chain_};
  std::optional<copy_registration> copy_;
  leased_store store_;
  std::deque<table_writer> writers_;
  std::vector<table_writer*> readable_;
  std::string rules_, problem_;
  std::uint64_t head_ = 0, first_head_ = 0;
  steady::time_point reported_;
  bool is_second_ = false;
};

} // namespace

result<void> export_changes(const settings& file, const export_options& options) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  return run_and_report(exporter(file, options, std::move(node)), options);
}

std::vector<std::string> tables_among(const std::vector<std::string>& names) {
  std::vector<std::string> tables;
  for (const auto& name : names)
    if (auto folder = name.substr(0, name.find('/'));
        name == folder + "/" + manifest_name && table_name::from_text(folder))
      tables.push_back(std::move(folder));
  return tables;
}

result<void> check_target(const settings& file, chain_view& chain, objects::object_store& store,
                          const std::vector<std::string>& names) {
  const auto& url = file.files->location.url;
  for (const auto& table : file.files->tables) {
    TALLYMESH_TRY(const auto stored, read_manifest(store, table));
    TALLYMESH_TRY(const auto contract, chain.contract_of(table));
    if (!stored && schema_of(contract, table, chain.self).declared == nullptr)
      return make_error(errc::bad_config, unreadable_problem(table, chain.self));
    if (stored && (stored->chain != chain.self.chain || stored->account != chain.self.account))
      return make_error(
          errc::bad_config,
          url + " has the files of "
              + (stored->chain == chain.self.chain ? stored->account : "another mesh")
              + "; choose another place");
  }
  for (const auto& table : tables_among(names))
    if (std::ranges::count(file.files->tables, table) == 0)
      return make_error(errc::bad_config,
                        url + " has files of " + table
                            + ", which would miss erasures; list the table in " + file.path
                            + ", or delete its folder");
  return {};
}

} // namespace tallymesh::tally::sync::files
