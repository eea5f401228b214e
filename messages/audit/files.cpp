#include "messages/audit/files.hpp"

#include "messages/api/json.hpp"
#include "messages/base/digest.hpp"
#include "messages/base/file_descriptor.hpp"

#include <charconv>
#include <ctime>
#include <fcntl.h>
#include <sys/stat.h>

namespace tallymesh::audit {

namespace {

constexpr std::string_view name_pattern = "00000000T000000000Z.jsonl";

/// A search continues below this offset.
struct position {
  std::string file;
  std::uint64_t end = 0;
};

result<position> position_in(std::string_view cursor) {
  position parsed{std::string(cursor.substr(0, name_pattern.size()))};
  const auto digits = cursor.substr(std::min(name_pattern.size() + 1, cursor.size()));
  const auto read = std::from_chars(digits.begin(), digits.end(), parsed.end);
  if (is_file_name(parsed.file) && read.ec == std::errc() && read.ptr == digits.end())
    return parsed;
  return make_error(errc::malformed, "before must be `next` of the previous page");
}

/// A large export or a stream is logged in many entries, which would fill a page of the search.
/// So if `later` continues the request of `earlier`, this merges both into `later`, and returns
/// true.
bool join_parts(api::audit_entry& later, api::audit_entry& earlier) {
  const auto request_of = [](const api::audit_entry& entry) {
    return std::tuple<std::array<std::string_view, 7>, std::vector<std::string>>(
        {entry.kind, entry.account, entry.address, entry.action, entry.table, entry.selection,
         entry.outcome},
        entry.decrypted ? entry.decrypted->fields : std::vector<std::string>());
  };
  constexpr std::int64_t max_gap_ms = 60'000; // a stream can last for days
  // An entry that continues an earlier one counts no request of its own.
  if (later.requests > 0 || later.time_ms - earlier.time_ms > max_gap_ms
      || request_of(later) != request_of(earlier))
    return false;
  later.time_ms = earlier.time_ms;
  later.requests = earlier.requests;
  later.rows += earlier.rows;
  if (later.decrypted && earlier.decrypted)
    std::ranges::move(earlier.decrypted->keys, std::back_inserter(later.decrypted->keys));
  return true;
}

/// Collects one page of matching entries, the newest first. The page also ends when much has
/// been read, so that a filter which matches nothing cannot make one request read the whole
/// log.
class entry_search {
public:
  entry_search(const filter& criteria, std::size_t limit) : filter_(criteria), limit_(limit) {
    for (const auto& text : {criteria.key, criteria.table, criteria.account, criteria.kind})
      if (text) {
        // A needle is the text as JSON, as a line has it. We drop its closing quote, so that
        // the name of an account also matches "name@party".
        auto needle = api::to_json(*text);
        needle.pop_back();
        needles_.push_back(std::move(needle));
      }
    if (criteria.party) needles_.push_back('@' + *criteria.party + '"');
  }

  api::audit_page page;

  bool is_full() const {
    return page.entries.size() == limit_ || page_bytes_ > max_span_bytes
           || read_bytes_ > 16 * max_span_bytes;
  }

  /// Takes lines from the end of `text`, and returns the length of what is left. Unless it is
  /// the start of the file, its first line is left, because that can be incomplete.
  std::size_t read_backwards(std::string_view text, bool is_file_start) {
    const auto size = text.size();
    text = text.substr(0, text.rfind('\n') + 1);
    while (!text.empty() && !is_full()) {
      const auto start = text.substr(0, text.size() - 1).rfind('\n') + 1;
      // We leave the first line for the next read. But if it fills all of `text`, that read
      // would be the same as this one and the search would never end, so we take it.
      if (start == 0 && !is_file_start && text.size() < size) break;
      add_if_wanted(text.substr(start));
      text = text.substr(0, start);
    }
    read_bytes_ += size;
    return text.size();
  }

private:
  void add_if_wanted(std::string_view line) {
    for (const auto& needle : needles_) // much faster than parsing
      if (line.find(needle) == line.npos) return;
    auto entry = parse_entry(line);
    if (!entry) ++page.damaged_lines;
    if (!entry || !matches(*entry)) return;
    if (filter_.key) entry->decrypted->keys = {*filter_.key};
    page_bytes_ += line.size();
    // With a key, each entry is one decryption of that row, so we do not join entries.
    if (filter_.key || page.entries.empty() || !join_parts(page.entries.back(), *entry))
      page.entries.push_back(std::move(*entry));
  }

  bool matches(const api::audit_entry& entry) const {
    const auto fits = [](const std::optional<std::string>& text, const std::string& found) {
      return !text || *text == found;
    };
    if (!fits(filter_.table, entry.table) || !fits(filter_.kind, entry.kind)) return false;
    if (!fits(filter_.account, entry.account)
        && !entry.account.starts_with(*filter_.account + '@'))
      return false;
    if (filter_.party && !entry.account.ends_with('@' + *filter_.party)) return false;
    if (entry.time_ms < filter_.since_ms || entry.time_ms >= filter_.until_ms) return false;
    if (!filter_.key) return true;
    return entry.decrypted && std::ranges::count(entry.decrypted->keys, *filter_.key) > 0;
  }

  const filter& filter_;
  const std::size_t limit_;
  std::vector<std::string> needles_;
  std::size_t page_bytes_ = 0, read_bytes_ = 0;
};

} // namespace

std::string file_name_at(std::int64_t time_ms) {
  constexpr std::int64_t end_of_9999_ms = 253'402'300'799'999;
  time_ms = std::clamp<std::int64_t>(time_ms, 0, end_of_9999_ms);
  const std::time_t seconds = time_ms / 1000;
  std::tm parts{};
  char text[name_pattern.size()];
  std::strftime(text, sizeof text, "%Y%m%dT%H%M%S", ::gmtime_r(&seconds, &parts));
  // Adding 1000 and dropping the first digit pads the milliseconds with zeros.
  return text + std::to_string(1000 + time_ms % 1000).substr(1) + "Z.jsonl";
}

bool is_file_name(std::string_view name) {
  return std::ranges::equal(name, name_pattern, [](char letter, char expected) {
    return expected == '0' ? letter >= '0' && letter <= '9' : letter == expected;
  });
}

result<std::vector<api::audit_file>> list_files(const std::filesystem::path& directory) {
  std::vector<api::audit_file> files;
  std::error_code failure;
  for (std::filesystem::directory_iterator entry(directory, failure), end;
       !failure && entry != end; entry.increment(failure)) {
    std::error_code is_gone;
    const api::audit_file file{entry->path().filename(), entry->file_size(is_gone)};
    if (!is_gone && is_file_name(file.name)) files.push_back(file);
  }
  if (failure && failure != std::errc::no_such_file_or_directory)
    return make_error(errc::storage,
                      "cannot list " + directory.string() + ": " + failure.message());
  std::ranges::sort(files, {}, &api::audit_file::name);
  return files;
}

result<std::string> read_span(const std::filesystem::path& directory, std::string_view name,
                              std::uint64_t start, std::size_t max_bytes) {
  const error missing{errc::not_found, "the audit log has no such file"};
  if (!is_file_name(name)) return missing;
  const auto path = directory / name;
  const auto failure = [&] {
    return make_error(errc::storage,
                      "cannot read " + path.string() + ": " + std::strerror(errno));
  };
  // In a copy from another organisation, the file could be a FIFO. Without O_NONBLOCK, opening
  // it would wait for a writer.
  const file_descriptor file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat info {};
  if (!file || ::fstat(file.get(), &info) != 0) return errno == ENOENT ? missing : failure();
  const auto size = static_cast<std::uint64_t>(info.st_size);
  std::string text(std::min({size - std::min(start, size), max_bytes, max_span_bytes}), '\0');
  for (std::size_t done = 0; done < text.size();) {
    const auto count = ::pread(file.get(), text.data() + done, text.size() - done,
                               static_cast<off_t>(start + done));
    if (count < 0) return failure();
    // The file has become shorter since fstat. The smaller size also ends the loop.
    if (count == 0) text.resize(done);
    done += static_cast<std::size_t>(count);
  }
  return text;
}

std::optional<std::string_view> take_line(std::string_view& text) {
  const auto end = text.find('\n');
  if (end == text.npos) return std::nullopt;
  const auto line = text.substr(0, end);
  text.remove_prefix(end + 1);
  return line;
}

result<api::audit_entry> parse_entry(std::string_view line) {
  return api::parse<api::audit_entry>(line);
}

result<api::audit_page> search(const std::filesystem::path& directory, const filter& criteria,
                               const std::optional<std::string>& before, std::size_t limit) {
  TALLYMESH_TRY(auto files, list_files(directory));
  if (before) {
    TALLYMESH_TRY(const auto cursor, position_in(*before));
    std::erase_if(files, [&](const auto& file) { return file.name > cursor.file; });
    if (!files.empty() && files.back().name == cursor.file)
      files.back().size_bytes = std::min(files.back().size_bytes, cursor.end);
  }
  // A file lasts for a day at most, so an older one has no entry of the period.
  const auto oldest = file_name_at(criteria.since_ms - day_ms);
  entry_search found(criteria, limit);
  for (; !files.empty() && files.back().name >= oldest; files.pop_back()) {
    const auto& name = files.back().name;
    for (auto end = files.back().size_bytes; end > 0;) {
      if (found.is_full()) {
        found.page.next = name + "-" + std::to_string(end);
        return std::move(found.page);
      }
      const auto start = end - std::min(end, max_span_bytes);
      TALLYMESH_TRY(const auto text, read_span(directory, name, start, end - start));
      end = start + found.read_backwards(text, start == 0);
    }
  }
  return std::move(found.page);
}

anchor anchor::from_row(const boost::json::value& row) {
  const auto number = [&](std::string_view field) {
    return static_cast<std::uint64_t>(text::number_at(row, field));
  };
  std::tm recorded{};
  ::strptime(text::text_at(row, "recorded").c_str(), "%Y-%m-%dT%H:%M:%S", &recorded);
  return {.file = text::text_at(row, "file"),
          .start = number("start"),
          .size_bytes = number("size_bytes"),
          .first_line = number("first_line"),
          .lines = number("lines"),
          .sha256 = text::text_at(row, "sha256"),
          .keep_days = std::clamp<std::int64_t>(text::number_at(row, "keep_days"), 0, 36'500),
          .recorded_ms = ::timegm(&recorded) * 1000};
}

void add_mismatch(api::audit_verification& report, api::audit_verification::mismatch found) {
  if (report.mismatches.empty() || report.mismatches.back().file != found.file)
    report.mismatches.push_back(std::move(found));
}

/// An anchor proves only that its entries existed when it was recorded, not that their own
/// times are true. So an entry counts as late if it was anchored long after its time, and as
/// backdated if its time is well before the start of its file.
static void verify_times(std::string_view text, const anchor& recorded,
                         api::audit_verification& report) {
  // A sum begins shortly before it is written, and a clock can be set back.
  constexpr std::int64_t max_lead_ms = 3'600'000;
  for (auto number = recorded.first_line; const auto line = take_line(text); ++number) {
    const auto entry = parse_entry(*line);
    // An entry cannot be newer than its anchor. One that cannot be parsed has no time, and
    // counts as verified, because its bytes match the anchor.
    const auto time_ms =
        entry ? std::min(entry->time_ms, recorded.recorded_ms) : recorded.recorded_ms;
    if (file_name_at(time_ms + max_lead_ms) < recorded.file && entry)
      add_mismatch(report, {recorded.file, "backdated", number, number});
    else if (time_ms < recorded.recorded_ms - max_anchor_delay_ms)
      ++report.late_entries;
    else
      ++report.verified_entries;
  }
}

result<void> verify(const std::filesystem::path& directory, const anchor& expected,
                    std::int64_t now_ms, api::audit_verification& report) {
  const auto text = read_span(directory, expected.file, expected.start, expected.size_bytes);
  if (!text && text.error().code != errc::not_found) return text.error();
  const bool is_complete = text && text->size() == expected.size_bytes;
  if (is_complete && plain_sha256(as_bytes(*text)).hex() == expected.sha256) {
    verify_times(*text, expected, report);
    report.verified_bytes += expected.size_bytes;
  } else if (!text && expected.recorded_ms < now_ms - expected.keep_days * day_ms) {
    report.expired_entries += expected.lines;
    report.expired_through_ms = std::max(report.expired_through_ms, expected.recorded_ms);
  } else {
    const char* problem = "missing";
    if (text) problem = is_complete ? "changed" : "truncated";
    add_mismatch(report, {expected.file, problem, expected.first_line,
                          expected.first_line + expected.lines - 1});
  }
  return {};
}

} // namespace tallymesh::audit
