#include "storage/snapshot.hpp"

#include "messages/base/file_descriptor.hpp"
#include "storage/batch_store.hpp"
#include "storage/environment.hpp"
#include "storage/journal.hpp"
#include "storage/ledger.hpp"
#include "storage/snapshot_stream.hpp"

#include <fcntl.h>
#include <fstream>
#include <future>
#include <sstream>
#include <sys/file.h>

namespace tallymesh::storage {

namespace {

namespace fs = std::filesystem;

/// Returns the code of LMDB.
int copy_environment(const fs::path& from, const std::function<int(MDB_env*)>& copy) {
  const data_file_lock no_rebuild(from, LOCK_SH);
  int code = MDB_MAP_RESIZED; // the node grew the map between opening and reading
  while (code == MDB_MAP_RESIZED) {
    MDB_env* env = nullptr;
    code = mdb_env_create(&env);
    if (code == 0) code = mdb_env_open(env, from.c_str(), MDB_RDONLY | MDB_NOTLS, 0600);
    if (code == 0) code = copy(env);
    mdb_env_close(env);
  }
  return code;
}

int copy_to_directory(const fs::path& from, const fs::path& to) {
  return copy_environment(from, [&](MDB_env* env) {
    ::unlink((to / "data.mdb").c_str());
    return mdb_env_copy2(env, to.c_str(), MDB_CP_COMPACT);
  });
}

int copy_to_pipe(const fs::path& from, int raw_pipe) {
  const file_descriptor pipe(raw_pipe); // closing it ends the reader's input
  // With MDB_MAP_RESIZED, nothing has been written yet.
  return copy_environment(
      from, [&](MDB_env* env) { return mdb_env_copyfd2(env, pipe.get(), MDB_CP_COMPACT); });
}

result<void> stream_store(const fs::path& from, const fs::path& name,
                          const snapshot_reader& read) {
  const auto failed = [&](int code) {
    return make_error(errc::storage,
                      "cannot copy " + (from / name).string() + ": " + mdb_strerror(code));
  };
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return failed(errno);
  file_descriptor read_end(ends[0]), write_end(ends[1]);
  std::future<int> copying; // outlives `content`, so that the writer cannot block forever
  std::ifstream content("/proc/self/fd/" + std::to_string(read_end.get()), std::ios::binary);
  if (!content) return failed(errno);
  read_end.close();
  copying = std::async(std::launch::async, copy_to_pipe, from / name, write_end.release());
  TALLYMESH_CHECK(read(name / "data.mdb", content));
  content.close();
  if (const int code = copying.get()) return failed(code);
  return {};
}

/// Empty before the first batch.
std::string read_journal(const fs::path& from) {
  const auto read = [&] {
    std::string all(journal::max_entries * journal::page_bytes, '\0');
    return std::ifstream(from, std::ios::binary).read(all.data(), std::ssize(all)) ? all : "";
  };
  // A read that overlaps a write can see a part of it.
  auto content = read();
  for (auto again = read(); again != content; again = read())
    content = again;
  return content;
}

void copy_journal(const fs::path& from, const fs::path& to) {
  const auto content = read_journal(from);
  if (content.empty()) return journal("batch_store", to).create();
  if (!(std::ofstream(to, std::ios::binary) << content).flush())
    fail(errc::storage, "cannot write " + to.string() + ": " + std::strerror(errno));
}

} // namespace

result<void> take_snapshot(const fs::path& from, const fs::path& to,
                           const std::function<void(std::uint64_t)>& on_progress) {
  std::uint64_t copied = 0;
  const auto copy_store = [&](const char* name) {
    const auto file = to / name / "data.mdb";
    auto copying = std::async(std::launch::async, copy_to_directory, from / name, to / name);
    while (copying.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
      std::error_code missing;
      const auto size = fs::file_size(file, missing);
      on_progress(copied + (missing ? 0 : size));
    }
    if (const int code = copying.get())
      fail(errc::storage, "cannot copy " + (from / name).string() + " to " + file.string()
                              + ": " + mdb_strerror(code));
    copied += fs::file_size(file);
  };
  return environment::guarded([&] {
    fs::create_directories(to / "ledger");
    fs::create_directories(to / "batches");
    // A batch of the ledger's cut is in the journal, or has moved from there to data.mdb.
    copy_store("ledger");
    const data_file_lock no_rebuild(from / "batches", LOCK_SH); // it also wipes the journal
    copy_journal(from / "batches/journal", to / "batches/journal");
    copy_store("batches");
  });
}

result<void> stream_snapshot(const fs::path& from, const snapshot_reader& read) {
  const auto check = [](const result<void>& done) {
    if (!done) fail(done.error().code, done.error().context);
  };
  return environment::guarded([&] {
    // The same order and lock as in take_snapshot.
    check(stream_store(from, "ledger", read));
    const data_file_lock no_rebuild(from / "batches", LOCK_SH);
    std::istringstream entries(read_journal(from / "batches/journal"));
    check(read("batches/journal", entries));
    check(stream_store(from, "batches", read));
  });
}

result<block_height> check_snapshot(const fs::path& directory, const signing_domain& domain) {
  TALLYMESH_CHECK(environment::guarded([&] {
    const auto file = directory / "batches/journal"; // empty if streamed before the first batch
    if (fs::exists(file) && fs::is_empty(file)) journal("batch_store", file).create();
  }));
  TALLYMESH_TRY(auto chain, ledger::open(directory / "ledger", domain));
  TALLYMESH_TRY(auto store, batch_store::open(directory / "batches", domain));
  TALLYMESH_TRY(const auto head, chain->head());
  TALLYMESH_CHECK(store->headers_after(head.full_cut));
  for (const auto& tip : head.full_cut) {
    TALLYMESH_TRY(const bool found, store->contains(tip));
    if (tip.seq > 0 && !found)
      return make_error(errc::damaged, directory.string() + ": batch " + std::to_string(tip.seq)
                                           + " of lane " + std::to_string(tip.lane)
                                           + " is in the ledger, but not in the batch store");
  }
  // Opening has extended the files to the size of their maps.
  const auto close_and_trim = [&](auto& opened, const char* name) {
    const auto used = opened->used_bytes();
    opened.reset();
    fs::resize_file(directory / name / "data.mdb", used);
  };
  return environment::guarded([&] {
    close_and_trim(chain, "ledger");
    close_and_trim(store, "batches");
    return head.height;
  });
}

} // namespace tallymesh::storage
