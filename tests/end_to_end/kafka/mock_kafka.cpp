// The mock cluster of librdkafka, with one broker. It prints its address, and runs until it
// gets a signal. It keeps the last 5 MB of a partition, and does not hide aborted transactions.
//
//   mock_kafka TOPIC:PARTITIONS...
#include <librdkafka/rdkafka.h>

#include <librdkafka/rdkafka_mock.h>

#include <iostream>
#include <span>
#include <string>
#include <unistd.h>

int main(int count, char** arguments) {
  auto* configuration = rd_kafka_conf_new();
  rd_kafka_conf_set(configuration, "log_level", "0", nullptr, 0);
  auto* handle = rd_kafka_new(RD_KAFKA_PRODUCER, configuration, nullptr, 0);
  auto* cluster = rd_kafka_mock_cluster_new(handle, 1);
  for (const std::string topic : std::span(arguments, count).subspan(1)) {
    const auto colon = topic.find(':');
    rd_kafka_mock_topic_create(cluster, topic.substr(0, colon).c_str(),
                               std::stoi(topic.substr(colon + 1)), 1);
  }
  std::cout << rd_kafka_mock_cluster_bootstraps(cluster) << std::endl;
  ::pause();
}
