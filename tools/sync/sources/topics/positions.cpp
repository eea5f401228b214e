#include "tools/sync/sources/topics/positions.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/sources/held_store.hpp"
#include "tools/sync/sources/stream_position.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Where the chain would go on, among the records that Kafka has.
struct unsent_range {
  std::vector<std::int64_t> first, ends;
  std::uint64_t skipped = 0; ///< repeats before it
};

result<unsent_range> unsent_range_of(const plan& planned, kafka::cluster& brokers,
                                     chain_view& chain, const kafka::partition_list& partitions,
                                     std::uint64_t height) {
  unsent_range range;
  TALLYMESH_TRY(const auto texts, positions_on_chain(chain, height));
  TALLYMESH_TRY(const auto progress, progress_in(texts, planned, partitions));
  TALLYMESH_TRY(range.first, brokers.first_offsets(partitions));
  TALLYMESH_TRY(range.ends, brokers.end_offsets(partitions));
  for (std::size_t i = 0; i < partitions.size(); ++i) {
    const auto blocked = blocked_since(texts, planned, partitions[i]);
    // K12: the chain lacks the events of a blocked table, although the position has passed
    // them. An offset beyond the end means that Kafka has lost records. Then we count all its
    // records as unsent.
    if (const auto& sent = blocked ? blocked : progress[i];
        sent && sent->next_offset <= range.ends[i])
      range.first[i] = std::max(range.first[i], sent->next_offset);
  }
  for (const auto& passed : progress)
    range.skipped += passed ? passed->skipped : 0;
  return range;
}

} // namespace

std::string stream_of(const plan& planned, const kafka::partition_name& partition) {
  return planned.log.slot + "/" + derived_digits(partition.topic) + "/"
         + std::to_string(partition.number);
}

std::string blocked_stream_of(const plan& planned, const kafka::partition_name& partition) {
  return stream_of(planned, partition) + "/blocked";
}

std::optional<debezium::partition_progress>
blocked_since(const streaming::positions& texts, const plan& planned,
              const kafka::partition_name& partition) {
  const auto found = texts.find(blocked_stream_of(planned, partition));
  return found == texts.end() ? std::nullopt
                              : debezium::partition_progress::from_text(found->second);
}

result<std::vector<std::optional<debezium::partition_progress>>>
progress_in(streaming::positions texts, const plan& planned,
            const kafka::partition_list& partitions) {
  std::vector<std::optional<debezium::partition_progress>> all;
  for (const auto& partition : partitions) {
    const auto& text = texts[stream_of(planned, partition)];
    all.push_back(debezium::partition_progress::from_text(text));
    if (!all.back() && !text.empty())
      return advised_error(
          errc::bad_config, advice::foreign_topic_position,
          "another program has written the position of " + partition.to_text()
              + "; run `tally sync remove --force` for this file, and give it another name");
  }
  return all;
}

result<source::backlog> read_topic_backlog(const plan& planned, local_database& local,
                                           chain_view& chain) {
  auto& catalog = local.topics();
  kafka::partition_list partitions;
  for (const auto& binding : planned.tables)
    append(partitions, catalog.partitions_of(catalog.kafka().topic_of(binding.settings.local)));
  TALLYMESH_TRY(const auto height, head_height(chain.node, /*is_latest=*/true));
  TALLYMESH_TRY(auto range,
                unsent_range_of(planned, catalog.brokers(), chain, partitions, height));
  source::backlog found{.skipped = range.skipped};
  for (std::size_t i = 0; i < partitions.size(); ++i) {
    found.changes += std::max<std::int64_t>(range.ends[i] - range.first[i], 0);
    range.ends[i] = std::min(range.ends[i], range.first[i] + 1);
  }
  // The ranges now have only the oldest unsent record of each partition.
  const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
  const auto note_age = [&](std::size_t, const kafka::record& oldest) {
    found.oldest_ms = std::max(found.oldest_ms, now_ms - std::min(now_ms, oldest.written_ms));
    return result<void>();
  };
  TALLYMESH_CHECK(catalog.brokers().read_range(partitions, range.first, range.ends, note_age));
  return found;
}

namespace {

/// Visits the rows that events change after the block at `height`, until `visit` returns false.
/// A comparison has read the database, and needs the events of all that was committed by then.
/// But nothing says when the producer has written these. So this waits for a later commit in
/// the topic, or for two seconds of silence, and for a minute at most.
result<void> each_unsent_row(const table_binding& binding, const plan& planned,
                             local_database& local, chain_view& chain, std::uint64_t height,
                             const std::function<bool(const row_image&)>& visit) {
  constexpr std::int64_t silence_ms = 2000, max_wait_ms = 60'000;
  constexpr std::chrono::milliseconds poll_interval(200);
  auto& catalog = local.topics();
  TALLYMESH_CHECK(catalog.refresh());
  const auto partitions =
      catalog.partitions_of(catalog.kafka().topic_of(binding.settings.local));
  TALLYMESH_TRY(auto range,
                unsent_range_of(planned, catalog.brokers(), chain, partitions, height));
  const auto began_ms = wall_clock_ms();
  auto last_record_ms = began_ms;
  bool is_done = false;
  debezium::decoder decoder;
  const auto visit_event = [&](std::size_t, const kafka::record& received) -> result<void> {
    const auto change = decoder.decode(received);
    if (change.type == debezium::event::kind::truncate)
      return make_error(errc::conflict,
                        binding.settings.local
                            + " was truncated, and `tally sync run` has not followed yet");
    for (const auto* columns :
         {change.after.empty() ? &change.key : &change.after, &change.old_key})
      if (!columns->empty() && !visit(kafka::image_of(binding, *columns))) is_done = true;
    is_done = is_done || std::cmp_greater(change.position.time_ms, began_ms + silence_ms);
    last_record_ms = wall_clock_ms();
    return {};
  };
  for (;;) {
    TALLYMESH_CHECK(
        catalog.brokers().read_range(partitions, range.first, range.ends, visit_event));
    if (is_done
        || wall_clock_ms() > std::min(last_record_ms + silence_ms, began_ms + max_wait_ms))
      return {};
    std::this_thread::sleep_for(poll_interval);
    range.first = range.ends;
    TALLYMESH_TRY(range.ends, catalog.brokers().end_offsets(partitions));
  }
}

class table_in_topic final : public logged_table {
public:
  table_in_topic(const table_binding& binding, const plan& planned, local_database& local,
                 chain_view& chain)
      : binding_(binding), plan_(planned), local_(local), chain_(chain) {}

  result<void> read(const std::function<result<void>()>& read_state,
                    const row_visitor& visit) override {
    TALLYMESH_CHECK(read_state());
    TALLYMESH_TRY(waiting_, held_store(plan_, local_).keys_of(binding_));
    return local_.topics().each_row(binding_, [&](const value_map& columns) {
      return visit(kafka::image_of(binding_, columns));
    });
  }

  result<std::set<row_key>> unsent_among(std::set<row_key> keys,
                                         std::uint64_t height) override {
    auto unsent = std::exchange(waiting_, {});
    std::erase_if(unsent, [&](const row_key& key) { return !keys.contains(key); });
    const auto note = [&](const row_image& row) {
      if (keys.contains(row.key)) unsent.insert(row.key);
      return unsent.size() < keys.size();
    };
    if (unsent.size() < keys.size())
      TALLYMESH_CHECK(each_unsent_row(binding_, plan_, local_, chain_, height, note));
    return unsent;
  }

  result<void> take_unsent(row_counts& rows, std::uint64_t height) override {
    if (rows.empty()) return {};
    return each_unsent_row(binding_, plan_, local_, chain_, height, [&](const row_image& row) {
      rows.take(row.values);
      return !rows.empty();
    });
  }

private:
  const table_binding& binding_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  std::set<row_key> waiting_;
};

} // namespace

std::unique_ptr<logged_table> open_table_in_topic(const table_binding& binding,
                                                  const plan& planned, local_database& local,
                                                  chain_view& chain) {
  return std::make_unique<table_in_topic>(binding, planned, local, chain);
}

} // namespace tallymesh::tally::sync
