# shellcheck shell=bash disable=SC2034,SC2154 # the tests read these variables, and lib.sh sets the others
# A real broker and Kafka Connect on loopback. Source it after lib.sh and s3.sh, and use it after start_test.

free_ports() {
  python3 -c "import socket
for server in [socket.create_server(('127.0.0.1', 0)) for _ in range($1)]: print(server.getsockname()[1])"
}

# kafka_java CLASS ARGUMENT...: replaces the shell, so call it in the background or in a subshell.
kafka_java() {
  exec java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$kafka_home/kafka/*" "$@"
}

# create_broker: sets brokers, and tls_brokers for a listener with TLS and SASL. Its user is erp, with the password secret.
create_broker() {
  [ -n "${TALLYMESH_FULL_TESTS:-}" ] || skip 'only tools/test --full installs Kafka'
  kafka_home=$(realpath "${tally%/*}/..")/kafka
  expect 0 "$helpers/kafka/install" "$kafka_home"
  local ports folder=$scratch/kafka
  mapfile -t ports < <(free_ports 4)
  brokers=127.0.0.1:${ports[0]} tls_brokers=localhost:${ports[1]} connect_address=127.0.0.1:${ports[3]}
  mkdir -p "$folder"
  expect 0 openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost \
    -keyout "$folder/key.pem" -out "$folder/ca.pem"
  cat "$folder/ca.pem" >> "$folder/key.pem"
  cat > "$folder/broker.properties" <<- END
	process.roles=broker,controller
	node.id=1
	controller.quorum.voters=1@127.0.0.1:${ports[2]}
	controller.listener.names=CONTROLLER
	listeners=PLAINTEXT://$brokers,SASL_SSL://$tls_brokers,CONTROLLER://127.0.0.1:${ports[2]}
	listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
	log.dirs=$folder/data
	num.partitions=3
	offsets.topic.replication.factor=1
	offsets.topic.num.partitions=1
	transaction.state.log.replication.factor=1
	transaction.state.log.min.isr=1
	transaction.state.log.num.partitions=1
	group.initial.rebalance.delay.ms=0
	broker.session.timeout.ms=3000
	broker.heartbeat.interval.ms=500
	ssl.keystore.type=PEM
	ssl.keystore.location=$folder/key.pem
	sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
	listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_erp="secret";
	listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
	END
  (kafka_java kafka.tools.StorageTool format --cluster-id dGFsbHltZXNoLXRlc3RzMQ --config "$folder/broker.properties" \
    --add-scram 'SCRAM-SHA-256=[name=erp,password=secret]') > "$folder/broker.log" 2>&1 || fail "$(cat "$folder/broker.log")"
  start_broker
}

# Each server can be killed and started again.
start_broker() {
  kafka_java kafka.Kafka "$scratch/kafka/broker.properties" >> "$scratch/kafka/broker.log" 2>&1 &
  broker_pid=$!
  background+=($!)
  within "$deadline_s" broker_is_ready
}
broker_is_ready() {
  kill -0 "$broker_pid" || fail "the broker has ended: $(tail -n 20 "$scratch/kafka/broker.log")"
  kcat -b "$brokers" -L -m 1 2> /dev/null | grep -q 'broker 1'
}

# add_connector NAME CLASS SETTING...: for the next start_connect. CLASS is below io.debezium.connector.
add_connector() {
  printf '%s\n' "name=$1" "connector.class=io.debezium.connector.$2" "${@:3}" > "$scratch/kafka/$1.connector"
}

# It stores its offsets only every few seconds, so it repeats events after a kill.
start_connect() {
  cat > "$scratch/kafka/connect.properties" <<- END
	bootstrap.servers=$brokers
	listeners=http://$connect_address
	plugin.path=$kafka_home/plugins
	plugin.discovery=service_load
	key.converter=org.apache.kafka.connect.json.JsonConverter
	value.converter=org.apache.kafka.connect.json.JsonConverter
	offset.storage.file.filename=$scratch/kafka/offsets
	offset.flush.interval.ms=5000
	consumer.isolation.level=read_committed
	consumer.metadata.max.age.ms=1000
	END
  kafka_java org.apache.kafka.connect.cli.ConnectStandalone "$scratch/kafka/connect.properties" "$scratch"/kafka/*.connector \
    >> "$scratch/kafka/connect.log" 2>&1 &
  connect_pid=$!
  background+=($!)
}

# kill_process PID [SIGNAL]: the clean-up forgets it, because a long test sees its number used again.
kill_process() {
  disown "$1"
  kill "-${2:-KILL}" "$1"
  within "$deadline_s" is_gone "$1"
  mapfile -t background < <(printf '%s\n' "${background[@]}" | grep -vx "$1")
}
