// Records of Kafka, one in each line: a key, a tab and a value. They are decoded, and merged as
// two partitions of a table and one of transaction markers. The merger must come to an end, and
// its progress must stay the same when it is stored and read again.
#include "tools/sync/debezium/merger.hpp"

using namespace tallymesh;
using namespace tallymesh::tally::sync::debezium;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string_view text(reinterpret_cast<const char*>(data), size);
  std::ignore = partition_progress::from_text(std::string(text));
  const std::array<merger::partition_start, 3> starts{{{0}, {0}, {merger::markers}}};
  merger merging({"public.t"}, starts);
  std::array<std::int64_t, 3> offsets{};
  decoder reader;
  for (std::uint64_t now_ms = 1; !text.empty(); now_ms += 10'000) {
    const auto line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    const auto key = line.substr(0, line.find('\t'));
    record received{.written_ms = now_ms, .key = key};
    if (line.size() % 3 == 0) received.other_key = key;
    if (key.size() < line.size()) received.value = line.substr(key.size() + 1);
    auto decoded = reader.decode(received);
    const auto partition =
        decoded.type == tally::sync::debezium::event::kind::end ? 2 : key.size() % 2;
    received.offset = offsets[partition]++;
    if (merging.wants(partition)) merging.add(partition, received, std::move(decoded));
    for (std::size_t i = 0; i < offsets.size(); ++i)
      merging.reach_end(i, offsets[i]);
    merging.note_ends({offsets.begin(), offsets.end()}, now_ms);
    while (const auto merged = merging.next())
      for (const auto& [moved, progress] : merged->progress)
        TALLYMESH_INVARIANT(partition_progress::from_text(progress.to_text()) == progress);
  }
  return 0;
}
