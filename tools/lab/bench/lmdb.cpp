// LMDB alone, as an upper bound. Each of several processes stores every record: the row, its
// operation id, an index entry and its history. Waiting requests share one synced transaction.
#include "tools/lab/bench/database.hpp"

#include <algorithm>
#include <deque>
#include <endian.h>
#include <lmdb.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

namespace tallymesh::tally::bench {

namespace {

void check_lmdb(int code) {
  if (code != 0) fail(std::string("LMDB: ") + mdb_strerror(code));
}

void store_records(MDB_txn* tx, record_range records) {
  const auto open = [&](const char* name) {
    MDB_dbi table = 0;
    check_lmdb(mdb_dbi_open(tx, name, MDB_CREATE, &table));
    return table;
  };
  const auto put = [&](MDB_dbi table, std::string_view key, std::string_view value) {
    MDB_val k{key.size(), const_cast<char*>(key.data())},
        v{value.size(), const_cast<char*>(value.data())};
    check_lmdb(mdb_put(tx, table, &k, &v, MDB_NOOVERWRITE));
  };
  const auto rows = open("rows"), ids = open("ids"), index = open("index"),
             history = open("history");
  std::string key, value;
  for (auto i = records.first; i < records.end(); ++i) {
    const record row(i, records.among);
    const std::uint64_t ordered = htobe64(i);
    const std::string_view position(reinterpret_cast<const char*>(&ordered), sizeof ordered);
    row.append_json(value.erase());
    put(rows, row.id, value);
    append_operation_id(key.erase(), i);
    put(ids, key, position);
    put(index, key.assign(row.province).append(row.id), "");
    put(history, position, value);
  }
}

/// Answers each request with one byte.
void serve_lmdb(int socket, const fs::path& file) {
  // The report lists CPU time by the name of the thread.
  ::prctl(PR_SET_NAME, "lmdb");
  MDB_env* env = nullptr;
  check_lmdb(mdb_env_create(&env));
  check_lmdb(mdb_env_set_maxdbs(env, 4));
  check_lmdb(mdb_env_set_mapsize(env, std::size_t{1} << 37));
  check_lmdb(mdb_env_open(env, file.c_str(), MDB_NOSUBDIR, 0600));
  for (record_range next; ::recv(socket, &next, sizeof next, 0) > 0;) {
    MDB_txn* tx = nullptr;
    check_lmdb(mdb_txn_begin(env, nullptr, 0, &tx));
    std::string answers;
    do {
      store_records(tx, next);
      answers += '.';
    } while (::recv(socket, &next, sizeof next, MSG_DONTWAIT) > 0);
    check_lmdb(mdb_txn_commit(tx));
    write_all(socket, answers);
  }
}

class lmdb : public database {
public:
  explicit lmdb(std::size_t count) : answered_(count) {
    for (std::size_t i = 0; i < count; ++i) {
      int pair[2];
      if (::socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair) != 0) fail("cannot create sockets");
      space_.fork([&] { serve_lmdb(pair[1], space_ / std::to_string(i)); });
      ::close(pair[1]);
      sockets_.push_back(pair[0]);
    }
  }

  ~lmdb() override {
    for (const int each : sockets_)
      ::close(each);
  }

  std::vector<int> connect(const traffic&) override { return sockets_; }

  void send(std::size_t client, record_range records) override {
    waiting_.emplace_back(client, records.count);
    for (const int each : sockets_)
      write_all(each, {reinterpret_cast<const char*>(&records), sizeof records});
  }

  void receive(std::size_t index, std::vector<std::size_t>& finished) override {
    answered_[index] += read_some(sockets_[index]).size();
    // Each process answers in the order of the requests. A request has ended when the slowest
    // process has answered it.
    for (; finished_ < std::ranges::min(answered_); ++finished_) {
      finished.push_back(waiting_.front().first);
      rows_ += waiting_.front().second;
      waiting_.pop_front();
    }
  }

  std::uint64_t count_rows() override { return rows_; } // a put fails unless it adds a row
  std::size_t nodes() const override { return sockets_.size(); }
  usage used() override { return space_.used(); }

private:
  workspace space_;
  std::vector<int> sockets_;
  std::vector<std::uint64_t> answered_;
  std::deque<std::pair<std::size_t, std::uint64_t>> waiting_; ///< client and rows
  std::uint64_t finished_ = 0, rows_ = 0;
};

} // namespace

std::unique_ptr<database> start_lmdb(std::size_t nodes) {
  return std::make_unique<lmdb>(nodes);
}

} // namespace tallymesh::tally::bench
