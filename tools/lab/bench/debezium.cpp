#include "tools/lab/bench/debezium.hpp"

#include <fstream>
#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally::bench {

static std::string free_address() { return "127.0.0.1:" + std::to_string(free_port()); }

/// In /proc/net/tcp, a listening socket has no remote address and the state 0A.
static bool is_listening(std::uint16_t port) {
  return read_text("/proc/net/tcp").find(fmt::format(":{:04X} 00000000:0000 0A", port))
         != std::string::npos;
}

/// The address from `start_server` ends with "port=" and the number.
static std::string port_in(const std::string& address) {
  return address.substr(address.rfind('=') + 1);
}

/// The heaps have the limits of Kafka's own scripts, and begin small.
std::vector<std::string>
debezium_pipeline::java(const std::vector<std::string>& arguments) const {
  std::vector<std::string> words{"java",
                                 "-Xms128M",
                                 "-XX:+UseG1GC",
                                 "-Djava.net.preferIPv4Stack=true",
                                 "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
                                 "-cp",
                                 home_ / "kafka" / "*"};
  words.insert(words.end(), arguments.begin(), arguments.end());
  return words;
}

debezium_pipeline::debezium_pipeline(const fs::path& home)
    : home_(fs::absolute(home)), port_(free_port()),
      address_("127.0.0.1:" + std::to_string(port_)) {
  broker.require("java", "default-jre-headless");
  const auto controller = free_address();
  std::ofstream(broker / "broker.properties")
      << "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n"
      << "controller.quorum.voters=1@" << controller << "\nlisteners=PLAINTEXT://" << address_
      << ",CONTROLLER://" << controller
      << "\nlog.dirs=data\noffsets.topic.replication.factor=1\n"
      << "offsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n";
  broker.run(java({"kafka.tools.StorageTool", "format", "--cluster-id",
                   "dGFsbHltZXNoLWJlbmNoMQ", "--config", "broker.properties"}));
  broker.start(java({"-Xmx1G", "kafka.Kafka", "broker.properties"}));
  wait_until("the broker", [&] { return is_listening(port_); });
}

/// We shorten two waits: the connector polls more often, and the producer does not wait for
/// more records. The defaults would add up to half a second to the latency.
void debezium_pipeline::connect(const std::string& source, const std::string& target,
                                const std::string& table) {
  std::ofstream(worker / "worker.properties")
      << "bootstrap.servers=" << address_ << "\nlisteners=http://" << free_address()
      << "\nplugin.path=" << (home_ / "plugins").string() << "\nplugin.discovery=service_load\n"
      << "key.converter=org.apache.kafka.connect.json.JsonConverter\n"
      << "value.converter=org.apache.kafka.connect.json.JsonConverter\n"
      << "offset.storage.file.filename=offsets\nproducer.linger.ms=0\n";
  std::ofstream(worker / "source.properties")
      << "name=source\nconnector.class=io.debezium.connector.postgresql.PostgresConnector\n"
      << "database.hostname=127.0.0.1\ndatabase.user=bench\ndatabase.password=none\n"
      << "database.dbname=postgres\ndatabase.port=" << port_in(source)
      << "\nplugin.name=pgoutput\ntopic.prefix=bench\ntable.include.list=public." << table
      << "\npublication.autocreate.mode=filtered\npoll.interval.ms=2\n";
  std::ofstream(worker / "sink.properties")
      << "name=sink\nconnector.class=io.debezium.connector.jdbc.JdbcSinkConnector\n"
      << "connection.url=jdbc:postgresql://127.0.0.1:" << port_in(target) << "/postgres\n"
      << "connection.username=bench\nconnection.password=none\ntopics=bench.public." << table
      << "\ncollection.name.format=" << table
      << "\ninsert.mode=upsert\ndelete.enabled=true\nprimary.key.mode=record_key\n";
  worker.start(java({"-Xmx2G", "org.apache.kafka.connect.cli.ConnectStandalone",
                     "worker.properties", "source.properties", "sink.properties"}));
}

} // namespace tallymesh::tally::bench
