// A temporary directory, and signed batches, blocks and certificates to store. Their signatures
// are only hashes, because the stores never check them.
#pragma once

#include "storage/ledger/ledger.hpp"

#include <boost/test/unit_test.hpp>
#include <cstdlib>
#include <fstream>
#include <map>

namespace tallymesh::storage::testing {

namespace fs = std::filesystem;

class temporary_directory {
public:
  temporary_directory() {
    auto name = (fs::temp_directory_path() / "tallymesh-storage-XXXXXX").string();
    BOOST_REQUIRE(::mkdtemp(name.data()) != nullptr);
    path_ = name;
  }
  ~temporary_directory() { fs::remove_all(path_); }
  fs::path operator/(const char* name) const { return path_ / name; }

private:
  fs::path path_;
};

inline digest digest_of(std::string_view text) {
  return hash(digest_kind::genesis, as_bytes(text));
}

inline signing_domain test_domain() { return {digest_of("a chain"), 0}; }

inline credentials keyed_hash(node_index self = 0) {
  const auto sign = [self](bytes_view message) {
    const auto half = hash(digest_kind::genesis, {as_bytes(std::to_string(self)), message});
    signature signature;
    std::copy(half.raw.begin(), half.raw.end(), signature.raw.begin());
    std::copy(half.raw.begin(), half.raw.end(), signature.raw.begin() + 32);
    return signature;
  };
  return {self, test_domain(), sign,
          [](node_index, bytes_view, const signature&) { return true; }};
}

inline operation_id operation_number(std::uint64_t n) {
  operation_id id;
  for (int i = 0; i < 8; ++i)
    id.raw[static_cast<std::size_t>(i)] = static_cast<std::uint8_t>(n >> 8 * (7 - i));
  id.raw[15] = 1;
  return id;
}

inline batch_ptr make_batch(node_index lane, std::uint64_t seq, const digest& parent,
                            std::size_t payload_bytes = 10, std::string_view mark = "x") {
  batch content;
  content.lane = lane;
  content.seq = seq;
  content.parent = parent;
  operation one;
  one.id = operation_number(lane * 1'000'000u + seq);
  one.contract = "orders";
  one.action = "store";
  one.author = "alice";
  std::string payload(payload_bytes, 'p');
  one.arguments = {{"mark", value(std::string(mark))}, {"payload", value(std::move(payload))}};
  content.operations.push_back(std::move(one));
  return seal(keyed_hash(lane), std::move(content));
}

inline block_ptr make_block(view_number view, std::string_view mark = "a") {
  block content;
  content.view = view;
  content.height = view;
  content.parent_view = view - 1;
  content.parent = digest_of(mark);
  content.time_ms = 1;
  return seal(keyed_hash(), std::move(content));
}

inline certificate make_certificate(item_kind kind, view_number view, const digest& block) {
  certificate x{kind, view, block, {}};
  for (node_index i = 0; i < 3; ++i)
    x.votes.emplace_back(i, keyed_hash(i).make(kind, view, block).signed_by);
  return x;
}

/// Replaces the executor: creates linked blocks with their executions, and keeps the expected
/// rows.
class ledger_script {
public:
  struct step {
    std::string table;
    std::string key;
    std::optional<std::string> after;
    retirement retires = retirement::none;
  };

  explicit ledger_script(signing_domain domain = test_domain()) {
    const auto first = genesis_block(domain);
    head_.block = first->id;
    head_.execution = genesis_execution(domain.chain);
  }

  /// The next block, with one operation for each step.
  ledger_commit next(const std::vector<step>& steps, bool finalized = true,
                     std::optional<closing> closes = {}) {
    block content;
    content.closes = closes;
    content.height = head_.height + 1;
    content.view = head_.view + 1;
    content.parent = head_.block;
    content.parent_view = head_.view;
    content.time_ms = 1000 + static_cast<std::int64_t>(content.height);
    content.cut = {{0, content.height, digest_of("tip" + std::to_string(content.height))}};
    auto block = seal(keyed_hash(), content);

    execution done;
    done.height = content.height;
    done.block = block->id;
    done.time_ms = content.time_ms;
    done.previous = head_.execution;
    ledger_commit commit;
    for (std::size_t i = 0; i < steps.size(); ++i)
      add(done, commit, steps[i], static_cast<std::uint32_t>(i));

    commit.execution = execution_digest(done);
    commit.full_cut = content.cut;
    commit.block = block;
    if (finalized)
      commit.finalization = make_certificate(item_kind::finalize, content.view, block->id);
    head_ = {content.height,  content.view, block->id,
             content.time_ms, content.cut,  commit.execution};
    commit.result = std::make_shared<const execution>(std::move(done));
    return commit;
  }

  const ledger_head& head() const { return head_; }

  static bytes raw(std::string_view text) { return {text.begin(), text.end()}; }
  /// The rows of these tests have one indexed value, their first character.
  static bytes index_key(std::string_view row) {
    return {static_cast<std::uint8_t>(row.at(0)), 0};
  }

private:
  struct known_row {
    std::optional<std::string> row;
    change_place last, created;
  };

  void add(execution& done, ledger_commit& commit, const step& write, std::uint32_t position) {
    auto& known = rows_[{write.table, write.key}];
    receipt receipt;
    receipt.id = operation_number(++operations_);
    receipt.height = done.height;
    receipt.position = position;
    receipt.author = {"alice", 0};
    receipt.changes = 1;
    done.receipts.push_back(receipt);
    change change;
    change.table = write.table;
    change.key = raw(write.key);
    if (known.row) change.before = raw(*known.row);
    if (write.after) change.after = raw(*write.after);
    change.position = position;
    change.retires = write.retires;
    change.previous = known.last;
    const change_place here{done.height, static_cast<std::uint32_t>(done.changes.size())};
    change.created = known.row ? known.created : here;
    const bool moved =
        !known.row || !write.after || index_key(*known.row) != index_key(*write.after);
    if (known.row && moved)
      commit.indexes.push_back({write.table, 1, index_key(*known.row), raw(write.key), false});
    if (write.after && moved)
      commit.indexes.push_back({write.table, 1, index_key(*write.after), raw(write.key), true});
    known = {write.after, here, change.created};
    done.changes.push_back(std::move(change));
  }

  ledger_head head_;
  std::map<std::pair<std::string, std::string>, known_row> rows_;
  std::uint64_t operations_ = 0;
};

inline std::string read_file(const fs::path& file) {
  std::string whole(fs::file_size(file), '\0');
  std::ifstream(file, std::ios::binary)
      .read(whole.data(), static_cast<std::streamsize>(whole.size()));
  return whole;
}

/// Changes one byte of every occurrence of `pattern` in the file, because old copies of a page
/// may contain it too. Returns their number.
inline int flip_byte_of(const fs::path& file, std::string_view pattern, std::size_t at = 0) {
  const auto whole = read_file(file);
  const auto find =
      [&](std::size_t start) { // std::string::find stops at each zero of a sparse file
        const auto* x = static_cast<const char*>(::memmem(
            whole.data() + start, whole.size() - start, pattern.data(), pattern.size()));
        return x ? static_cast<std::size_t>(x - whole.data()) : std::string::npos;
      };
  std::fstream out(file, std::ios::binary | std::ios::in | std::ios::out);
  int flipped = 0;
  for (auto found = find(0); found != std::string::npos; found = find(found + 1)) {
    out.seekp(static_cast<std::streamoff>(found + at));
    out.put(static_cast<char>(whole[found + at] ^ 0x40));
    ++flipped;
  }
  return flipped;
}

template <class T>
bool is_error(const result<T>& attempt, errc code) {
  if (attempt) return false;
  BOOST_TEST_MESSAGE("  says: " << attempt.error().context);
  return attempt.error().code == code;
}

template <class T>
void require_ok(const result<T>& attempt) {
  const std::string why = attempt.has_value() ? "" : attempt.error().context;
  BOOST_REQUIRE_MESSAGE(attempt.has_value(), why);
}

/// Of the newest rows of a table.
inline digest table_digest(const ledger& store, std::string_view table) {
  table_sum_at sum;
  while (!sum.done)
    require_ok(store.tables.add_rows_at(table, store.head()->height, sum, 1000));
  return sum.content;
}

template <class T>
bool fails_with(const result<T>& attempt, std::string_view part) {
  return !attempt && attempt.error().context.find(part) != std::string::npos;
}

} // namespace tallymesh::storage::testing
