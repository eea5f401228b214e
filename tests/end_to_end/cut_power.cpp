// Gives the data directory of a stopped node the contents that a power loss could have left.
//
//   cut_power DATA LOG SEED    replays the log of the preloaded library into DATA
//   cut_power DATA LOG         starts a new log, in which all files of DATA are on the disk
#include "messages/base/file_descriptor.hpp"
#include "tests/faults/power_loss.hpp"

#include <fcntl.h>
#include <fstream>
#include <iostream>
#include <unistd.h>

namespace {

namespace fs = std::filesystem;
using namespace tallymesh;
using namespace tallymesh::faults;

/// The node can be killed while it writes a record. Nothing has relied on that call yet.
void drop_partial_record(const fs::path& log) {
  const auto size = fs::file_size(log);
  std::ifstream in(log, std::ios::binary);
  std::uint64_t end = 0;
  for (record_header head; in.seekg(end).read(reinterpret_cast<char*>(&head), sizeof head)
                           && end + sizeof head + head.size <= size;)
    end += sizeof head + head.size;
  fs::resize_file(log, end);
}

result<void> lose_power(const fs::path& data, const fs::path& log, std::uint64_t seed) {
  drop_partial_record(log);
  TALLYMESH_TRY(auto records, read_disk_log(log));
  std::erase_if(records, [](const disk_record& each) {
    return std::string_view(each.head.name).ends_with(" (deleted)");
  });
  disk_replay disk(records);
  while (!disk.at_end())
    disk.step();
  for (const auto& each : fs::directory_iterator(data))
    fs::remove_all(each);
  simulation::random_source chance(seed);
  return disk.write_to(
      data, chance.chance(250) ? disk_replay::keep::none : disk_replay::keep::some, chance);
}

void append(std::ostream& log, recorded kind, const std::string& name, std::int64_t offset = 0,
            std::string_view content = {}) {
  record_header head{
      .kind = static_cast<std::uint32_t>(kind), .offset = offset, .size = content.size()};
  name.copy(head.name, sizeof head.name - 1);
  log.write(reinterpret_cast<const char*>(&head), sizeof head) << content;
}

/// The stores are sparse files, and mostly holes.
void append_file(std::ostream& log, const fs::path& path, const std::string& name) {
  const file_descriptor file(::open(path.c_str(), O_RDONLY));
  std::string part(1 << 20, '\0');
  for (off_t at = 0; (at = ::lseek(file.get(), at, SEEK_DATA)) >= 0;) {
    const auto size = ::pread(file.get(), part.data(), part.size(), at);
    if (size <= 0) throw std::runtime_error("cannot read " + path.string());
    append(log, recorded::write, name, at, std::string_view(part).substr(0, size));
    at += size;
  }
  append(log, recorded::truncate, name, fs::file_size(path));
  append(log, recorded::sync, name);
}

result<void> start_log(const fs::path& data, const fs::path& file) {
  std::ofstream log(file, std::ios::binary);
  std::vector<std::string> directories{"."};
  if (fs::exists(data))
    for (const auto& each : fs::recursive_directory_iterator(data)) {
      const auto name = each.path().lexically_relative(data).string();
      if (each.is_directory()) directories.push_back(name);
      if (each.is_regular_file()) append_file(log, each.path(), name);
    }
  for (const auto& each : directories)
    append(log, recorded::sync, each);
  if (!log.flush()) return make_error(errc::storage, "cannot write " + file.string());
  return {};
}

} // namespace

int main(int argc, char** argv) try {
  if (argc != 3 && argc != 4) throw std::runtime_error("usage: cut_power DATA LOG [SEED]");
  const auto done = argc == 3 ? start_log(argv[1], argv[2])
                              : lose_power(argv[1], argv[2], std::stoull(argv[3]));
  if (!done) throw std::runtime_error(done.error().context);
  return 0;
} catch (const std::exception& failure) {
  std::cerr << failure.what() << '\n';
  return 1;
}
