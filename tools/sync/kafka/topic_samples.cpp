#include "tools/sync/kafka/topic_samples.hpp"

namespace tallymesh::tally::sync::kafka {

namespace {

using debezium::event;

void add_to(topic_sample& sample, const event& content) {
  if (!content.table || content.type == event::kind::unreadable) return;
  sample.table = content.table;
  sample.origins.insert(content.origin);
  if (content.is_untested()) sample.untested_producer = content.table->producer;
  if (content.is_in_log())
    sample.logs.insert(content.position.log);
  else
    sample.snapshot_rows.insert(debezium::short_digest(content.after));
}

partition_list partitions_in(const topic_catalog& catalog,
                             const std::vector<std::string>& topics) {
  partition_list all;
  for (const auto& topic : topics)
    append(all, catalog.partitions_of(topic));
  return all;
}

result<std::map<std::string, topic_sample>>
read_samples(topic_catalog& catalog, const std::vector<std::string>& topics) {
  constexpr std::int64_t records_at_each_end = 32;
  auto& brokers = catalog.brokers();
  const auto partitions = partitions_in(catalog, topics);
  std::map<std::string, topic_sample> samples;
  if (partitions.empty()) return samples;
  TALLYMESH_TRY(const auto first, brokers.first_offsets(partitions));
  TALLYMESH_TRY(const auto ends, brokers.end_offsets(partitions));
  auto head_ends = ends, tail_starts = ends;
  for (std::size_t i = 0; i < partitions.size(); ++i) {
    head_ends[i] = std::min(ends[i], first[i] + records_at_each_end);
    tail_starts[i] = std::max(head_ends[i], ends[i] - records_at_each_end);
    auto& sample = samples[partitions[i].topic];
    sample.records += ends[i];
    sample.is_whole = sample.is_whole && first[i] == 0 && head_ends[i] == tail_starts[i];
  }
  std::map<std::string, debezium::decoder> decoders;
  const auto visit = [&](std::size_t i, const record& received) {
    const auto& topic = partitions[i].topic;
    add_to(samples[topic], decoders[topic].decode(received));
    return result<void>();
  };
  TALLYMESH_CHECK(brokers.read_range(partitions, first, head_ends, visit));
  TALLYMESH_CHECK(brokers.read_range(partitions, tail_starts, ends, visit));
  return samples;
}

bool has_columns_of(const local_table& table, const topic_sample& sample) {
  return sample.table && sample.table->family == debezium::database_family::postgresql
         && sample.table->columns.size() == table.columns.size()
         && std::ranges::all_of(sample.table->columns, [&](const auto& column) {
              const auto* same = table.find(column.described.name);
              return same != nullptr && same->type == column.described.type;
            });
}

/// Whether the snapshot of `root` includes the rows of `part`, as far as the samples show it.
bool has_snapshot_of(const topic_sample& root, const topic_sample& part) {
  const auto shared = std::ranges::count_if(
      part.snapshot_rows, [&](auto row) { return root.snapshot_rows.contains(row); });
  return shared > 0 && (!root.is_whole || shared == std::ssize(part.snapshot_rows));
}

/// The connector replaces the characters that Kafka does not allow in a topic. We do not know
/// by what, so a table that has some matches any topic.
bool is_named_after(const std::string& topic, const std::string& table) {
  return topic.ends_with(table) || !why_topics_are_invalid(table + "*").empty();
}

/// Why the table cannot be shared, even with --trust-producer. Empty if there is no such
/// reason.
std::string why_unshareable(const topic_sample& sample, const local_table& table) {
  if (sample.origins.size() > 1)
    return "its topic has events of several tables, such as " + *sample.origins.begin()
           + " and " + *sample.origins.rbegin()
           + ", whose keys could collide. Let the connector write one topic for each shard. "
             "For the partitions of a table in PostgreSQL, "
           + partition_advice;
  if (!sample.untested_producer.empty() && table.key.empty())
    return "it has no key, so nothing would show which rows the untested producer "
           + sample.untested_producer
           + " repeats, even with --trust-producer. Let the producer name a key";
  return {};
}

std::string doubt_in(const topic_sample& sample, const std::string& topic) {
  if (!sample.untested_producer.empty())
    return "its producer is " + sample.untested_producer
           + ", and we have tested only Debezium's connectors for PostgreSQL and MySQL";
  if (sample.logs.size() > 1)
    return "its events come from several servers, as with shards or after a fail-over";
  if (sample.table && !is_named_after(topic, sample.table->name))
    return "its topic has events of the table " + sample.table->name
           + ", so a router may add those of other shards";
  return {};
}

} // namespace

/// A topic that has grown is sampled again only while its sample has no change. One change
/// already shows that the topic gets more than a snapshot.
result<void> partition_finder::update_samples(const std::vector<std::string>& topics) {
  const auto partitions = partitions_in(catalog_, topics);
  if (partitions.empty()) return {};
  TALLYMESH_TRY(const auto ends, catalog_.brokers().end_offsets(partitions));
  std::map<std::string, std::int64_t> records;
  for (std::size_t i = 0; i < partitions.size(); ++i)
    records[partitions[i].topic] += ends[i];
  std::vector<std::string> grown;
  for (const auto& [topic, count] : records) {
    auto& sample = samples_[topic];
    // A new sample brings its own count. If the read fails, the old one makes us try again.
    if (sample.records != count && sample.logs.empty())
      grown.push_back(topic);
    else
      sample.records = count;
  }
  TALLYMESH_TRY(auto samples, read_samples(catalog_, grown));
  for (auto& [topic, sample] : samples)
    samples_[topic] = std::move(sample);
  return {};
}

result<std::map<std::string, std::map<std::string, topic_sample>>>
partition_finder::find(const std::vector<std::string>& tables) {
  std::map<std::string, std::map<std::string, topic_sample>> partitions_by_table;
  const auto& kafka = catalog_.kafka();
  std::vector<local_table> roots;
  for (const auto& name : tables) {
    TALLYMESH_TRY(auto table, catalog_.describe(name));
    if (table.is_postgresql && samples_[kafka.topic_of(name)].logs.empty())
      roots.push_back(std::move(table));
  }
  if (roots.empty()) return partitions_by_table;

  // The producer's other topics begin with the same first word as ours.
  TALLYMESH_TRY(const auto all_topics, catalog_.brokers().topics());
  const auto prefix = kafka.topic_of(""), server = prefix.substr(0, prefix.find('.') + 1);
  std::vector<std::string> ours, others;
  for (const auto& [topic, partitions] : all_topics)
    if (topic.starts_with(prefix))
      ours.push_back(topic);
    else if (!server.empty() && topic.starts_with(server) && topic != kafka.transaction_topic)
      others.push_back(topic);
  TALLYMESH_CHECK(catalog_.refresh());
  TALLYMESH_CHECK(update_samples(ours));
  // A partition can be in another schema. We may have no right to read the topics there, so a
  // failure is ignored, and one such topic must not hide the others.
  if (!update_samples(others) && others.size() > 1)
    for (const auto& topic : others)
      std::ignore = update_samples({topic});

  for (const auto& table : roots) {
    const auto own_topic = kafka.topic_of(table.name);
    const auto& root = samples_[own_topic];
    if (!root.logs.empty()) continue;
    const auto is_alike = [&](const auto& entry) {
      return entry.first != own_topic && has_columns_of(table, entry.second);
    };
    const auto name = table.name.substr(table.name.rfind('.') + 1);
    // Whether its snapshot has the rows of another topic, which shows that it is partitioned,
    // whatever the names. A partition shares rows with its own root too, so we leave out a
    // topic that seems to be that root: by its name, or because it is the larger of two
    // snapshots.
    const bool has_rows_of_another = std::ranges::any_of(samples_, [&](const auto& entry) {
      const auto& other = entry.second;
      const bool is_root = !other.table || name.starts_with(other.table->name)
                           || (other.logs.empty() && other.records > root.records);
      return is_alike(entry) && !is_root && has_snapshot_of(root, other);
    });
    for (const auto& entry : samples_) {
      if (!is_alike(entry)) continue;
      const auto& other = entry.second;
      // If we have seen the whole snapshot, and it lacks the rows of this topic, that is no
      // partition.
      const bool has_other_rows =
          root.is_whole && !other.snapshot_rows.empty() && !has_snapshot_of(root, other);
      if (!has_other_rows && (has_rows_of_another || other.table->name.starts_with(name)))
        partitions_by_table[table.name].insert(entry);
    }
  }
  return partitions_by_table;
}

result<std::vector<std::string>>
objections_to(topic_catalog& catalog, std::span<const table_settings> tables, bool is_trusted) {
  std::vector<std::string> names, topics, objections;
  for (const auto& table : tables) {
    names.push_back(table.local);
    topics.push_back(catalog.kafka().topic_of(table.local));
  }
  TALLYMESH_CHECK(catalog.refresh());
  TALLYMESH_TRY(auto samples, read_samples(catalog, topics));
  TALLYMESH_TRY(const auto partitions, partition_finder(catalog).find(names));
  bool needs_trust = false;
  for (const auto& name : names) {
    const auto topic = catalog.kafka().topic_of(name);
    TALLYMESH_TRY(const auto table, catalog.describe(name));
    auto doubt = doubt_in(samples[topic], topic);
    if (partitions.contains(name))
      doubt = "its topic has only a snapshot, and " + partitions.at(name).begin()->first
              + " seems to get the changes of one of its partitions. If so, " + partition_advice
              + ". A change in its own topic ends this doubt";
    if (const auto reason = why_unshareable(samples[topic], table); !reason.empty()) {
      objections.push_back(name + ": " + reason);
    } else if (!is_trusted && !doubt.empty()) {
      objections.push_back(name + ": " + doubt);
      needs_trust = true;
    }
  }
  if (needs_trust)
    objections.emplace_back("to go on nevertheless, add --trust-producer. `status` then fails "
                            "whenever such a table may differ, until it is compared");
  return objections;
}

} // namespace tallymesh::tally::sync::kafka
