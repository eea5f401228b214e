# shellcheck shell=bash disable=SC2154,SC2034 # shares variables with `applications` and kafka/servers.sh
# Databases that take part through a real broker and Debezium's connectors. Topics have three partitions, also that of
# the transactions, and Kafka Connect repeats events after each kill. Instead of MariaDB, these scenarios start MySQL.

start_kafka_and_database() {
  create_broker
  mysql_port=$(free_ports 1)
  export PGPORT=$mysql_port
  if is mariadb; then
    conda_package mysql-server 9.6
    TALLYMESH_MYSQLD=$conda_bin/mysqld
  fi
  start_database
  is postgresql || as_administrator mariadb_client -e "create user debezium identified by 'secret'; grant all on *.* to debezium"
}

# capture_with_debezium SETTING...: the settings are those of the guide. Sets topics.
capture_with_debezium() {
  local settings=("topic.prefix=$shared" database.hostname=127.0.0.1 "database.port=$mysql_port" database.password=secret
    poll.interval.ms=20 provide.transaction.metadata=true 'column.propagate.source.type=.*' skipped.operations=none
    value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.replace.null.with.default=false)
  rm -f "$scratch"/kafka/*.connector
  if is postgresql; then
    add_connector "$shared" postgresql.PostgresConnector "${settings[@]}" database.user=tally "database.dbname=${shared}_hq" \
      plugin.name=pgoutput "slot.name=$shared" interval.handling.mode=string "$@"
    topics="$shared.public.*"
  else
    add_connector "$shared" mysql.MySqlConnector "${settings[@]}" database.user=debezium database.server.id=77 \
      "database.include.list=${shared}_hq" database.connectionTimeZone=UTC \
      "schema.history.internal.kafka.bootstrap.servers=$brokers" "schema.history.internal.kafka.topic=$shared-history" "$@"
    topics="$shared.${shared}_hq.*"
  fi
  start_connect
}
topic_has() { kcat -b "$brokers" -C -t "${topics%\*}$1" -eq 2> /dev/null | grep -a "$2" > /dev/null; }
has_snapshot_of() { topic_has "$1" '"snapshot":"last'; }
# adopt_topics CODE OPTION...
adopt_topics() {
  expect "$1" "$tally" sync adopt --file hq.toml --kafka "$brokers" --topics "$topics" --node hq --contract "$shared" \
    --db "$(at hq "${database}_target")" "${@:2}"
}
share_topics() {
  adopt_topics 0 "$@"
  vote "$shared.lua"
  at hq once
  join 0 --allow-triggers --allow-refused-rows
  at coop once
  are_equal
}

# survive_faults COMMAND...: it prints a number that grows with the partner's transactions.
survive_faults() {
  local round=0 began=$SECONDS faults=() side
  while [ ${#faults[@]} -gt 0 ] || ((round == 0 || SECONDS < began + seconds)); do
    [ ${#faults[@]} -gt 0 ] || mapfile -t faults < <(shuf -e connect both stop_connect broker hq hq coop node_hq node_coop)
    soon has_grown_from "$("$@")" "$@"
    case ${faults[0]} in
      connect) kill_process "$connect_pid" && start_connect ;;
      stop_connect) kill_process "$connect_pid" TERM && start_connect ;;
      broker) kill_process "$broker_pid" && start_broker ;;
      both) kill_process "$broker_pid" && start_broker && kill_process "$connect_pid" && start_connect ;;
      node_*) side=${faults[0]#node_} && signal_node KILL "$side" && soon is_gone "$(pid_of "$side")" && up "$side" ;;
      *) kill_process "${sync_pids[${faults[0]}]}" && run_sync "${faults[0]}" ;;
    esac
    faults=("${faults[@]:1}") round=$((round + 1))
  done
  touch stop
  wait_for_all "${loops[@]}"
  # The load has a fixed rate, so a busy machine has a backlog. The deadline is for each step of the partner.
  until dumps_agree; do
    cp coop.dump earlier.dump
    (soon partner_has_advanced) || fail "$(where_changes_wait)"
  done
  become_equal
  at hq on 0 verify
  stop_syncs
  echo "$round faults, $(kcat -b "$brokers" -C -t "$shared.transaction" -eq | grep -c '"END"') ends of transactions in Kafka"
}
partner_has_advanced() { dumps_agree || ! cmp -s coop.dump earlier.dump; }
where_changes_wait() {
  local side
  echo "$(diff -a hq.dump coop.dump | grep -ac '^<') rows differ. The connector: $(curl -s "http://$connect_address/connectors/$shared/status")"
  grep -a -E 'WARN|ERROR' "$scratch/kafka/connect.log" | tail -n 5
  for side in "${sides[@]}"; do "$tally" sync status "$side.toml" || true; done
  "$tally" sync verify hq.toml | head -n 20
}
has_grown_from() { (($("${@:2}") > $1 + 100)); }
changes_in() { on_chain "select count(*) from history($shared.$1)"; }
# changes_by_operation TABLE CONDITION
changes_by_operation() { on_chain "select _operation, count(*) from history($shared.$1) where $2 group by _operation order by _operation"; }

debezium_pgbench() {
  local side loaded loops=() connection=(-h "$scratch/pg" -U erp)
  expect 0 "$postgres_bin/pgbench" "${connection[@]}" -i -I dtp "${shared}_coop"
  expect 0 "$postgres_bin/pgbench" "${connection[@]}" -i -I dtgp "${shared}_hq"
  at hq db 'delete from pgbench_accounts where aid > 10000'
  "$postgres_bin/pgbench" --show-script tpcb-like 2>&1 | sed 's/100000/10000/' > load.sql
  expect 0 "$postgres_bin/pgbench" "${connection[@]}" -n -f load.sql -t 3 "${shared}_hq"
  capture_with_debezium topic.creation.default.partitions=3 topic.creation.default.replication.factor=1 \
    topic.creation.groups=keyless 'topic.creation.keyless.include=.*history' topic.creation.keyless.partitions=1
  for side in accounts branches history tellers; do soon has_snapshot_of "pgbench_$side"; done
  share_topics
  loaded=$(height_at hq)
  for side in "${sides[@]}"; do run_sync "$side"; done
  until_stopped "$postgres_bin/pgbench" "${connection[@]}" -n -f load.sql -c 3 -R 100 -T 2 "${shared}_hq" >> load.log
  until_stopped watch_partner
  survive_faults at coop db 'select count(*) from pgbench_history'
  ! grep -v '^1|\|^$' seen || fail "the partner has seen a part of a transaction: $(cat sync.log)"
  # The partner's samples can miss a moment, but the chain does not. An amount of 0 changes no balance.
  changes_by_operation pgbench_history "_height > $loaded and delta <> 0" | grep . > transactions || fail 'no transaction is on the chain'
  for side in accounts branches tellers; do
    changes_by_operation "pgbench_$side" "_height > $loaded" | diff transactions - || fail "a transaction is split in pgbench_$side"
  done
  # The snapshot, and one change for each later transaction that has changed the balance.
  at hq db_gives 'select count(*) - 3 + 1 from pgbench_history where delta <> 0' "$(changes_in pgbench_branches)"
  echo "$(at coop db 'select count(*) from pgbench_history') transactions, $(sort -u seen | wc -l) states seen"
}

# The partner's tables are created in the same server, so the connector must also read their definitions.
debezium_sysbench() {
  local side loops=() options=(oltp_write_only --tables=2 --table-size=2000 --db-driver=mysql --mysql-user=tally
    --mysql-socket="$scratch/maria/socket" --mysql-db="${shared}_hq")
  expect 0 command sysbench "${options[@]}" prepare
  capture_with_debezium
  for side in 1 2; do soon has_snapshot_of "sbtest$side"; done
  share_topics --cleaned sbtest1,sbtest2
  for side in "${sides[@]}"; do run_sync "$side"; done
  until_stopped command sysbench "${options[@]}" --threads=3 --rate=100 --time=2 run >> load.log
  # Each transaction deletes a row, and inserts it again.
  until_stopped eval "at coop db 'select (select count(*) from sbtest1) + (select count(*) from sbtest2), sleep(0.05)' >> seen"
  survive_faults height_at coop
  ! grep -v '^4000|' seen || fail 'the partner has seen a part of a transaction'
}

debezium_columns() {
  local types values refused=() names
  if is postgresql; then
    types="a timestamptz, b timestamp, c real, d double precision, e numeric(38,10), f uuid, g jsonb, h json, i text[], j bigint[], k interval,
      l inet, m bytea, n numeric, o time, p char(4), q varchar(5) default 'none', r date, s smallint, t bit(5), u mood, v boolean, w xml, x text,
      y timestamp(3), z bigint"
    values="'2026-01-02 03:04:05.678901+08', '1066-03-29 02:30:00.000001', 0.1, 1e-310, -1234567890123456789012345678.0123456789,
      'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{\"b\": [1, 2.50], \"a\": \"中\"}', '{ \"b\":1,  \"b\":2 }', '{a,\"b \\\"c\",NULL,\"null\",\"\"}', '{1,-9007199254740993}',
      '1 mon -2 days 00:00:00.5', '10.0.0.1/8', repeat('z', 9000)::bytea, 1.5, '23:59:59.999999', 'ab', null, '0001-01-01', -32768, '00101', '好', true, '<a/>',
      repeat('x', 9000), '1969-12-31 23:59:59.999', 9007199254740993"
    each_side db "create type mood as enum ('bad', '好'); create table samples (id int primary key, $types, place point, zoned timetz)"
    at hq db 'alter table samples alter m set storage external, alter x set storage external'
    refused=(--except 'samples.place,samples.zoned' --type samples.n=decimal:1)
  else
    types="a timestamp(6) null, b datetime(6), c float, d double, e decimal(38,10), f json, g set('x','y'), h enum('p','q'), i year, j time(6), k bit(9),
      l blob, m bigint unsigned, n tinyint, o int unsigned, p char(4), q varchar(5) default 'none', r date, s datetime, t binary(4), u text, v mediumint,
      w bit(1), x time, y bigint"
    values="'2026-01-02 03:04:05.678901', '1066-03-29 02:30:00.000001', 0.1, 1e-300, -1234567890123456789012345678.0123456789, '{\"b\":  1, \"a\":[1.5,\"x, y\"]}',
      'x,y', 'q', 2026, '-838:59:58.000100', 257, x'00ff', 18446744073709551615, -2, 4000000000, 'ab', null, '1000-01-01', '2026-01-01 01:01:01', x'01', '中𠮷', -5,
      1, '01:02:03', -9007199254740993"
    each_side db "create table samples (id int auto_increment primary key, $types, place geometry)"
    refused=(--except samples.place)
  fi
  # shellcheck disable=SC2001
  names=$(tr -d '\n' <<< "$types" | sed 's/([^)]*)//g; s/\([a-z]\) [^,]*/\1/g')
  at hq db "insert into samples (id, $names) values (1, $values); insert into samples (id) values (2)"
  capture_with_debezium
  soon has_snapshot_of samples
  adopt_topics 1
  out_has '--except samples.place'
  adopt_topics 1 "${refused[@]}"
  out_has replace.null.with.default samples.q --trust-producer
  share_topics "${refused[@]}" --trust-producer
  run_sync hq && run_sync coop
  # The large values are unavailable in both updates.
  at hq db "insert into samples (id, $names) values (3, $values); update samples set q = 'new' where id = 1; update samples set id = 4 where id = 1"
  is mariadb || at hq as_administrator db "insert into samples (id, c, d) values (5, 'NaN', '-Infinity'); copy samples (id) from program 'seq 10 30'"
  soon dumps_agree
  become_equal
  at hq on 0 verify
  stop_syncs
  kill_process "$connect_pid"
}

# An update of another column leaves each large value out of the log.
debezium_large_values() {
  local text="repeat('x', 3000)" type number=0 refused=() row=()
  local -A exact=([text]=$text [varchar]=$text ['char(3000)']=$text [citext]=$text [words]=$text [bytea]=$text [xml]=$text
    [json]="to_json($text)" [jsonb]="to_json($text)" [ltree]="repeat('abcdefgh.', 400) || 'a'" [numrange]="numrange(1, repeat('7', 6000)::numeric)"
    [tsvector]="(select string_agg(md5(i::text), ' ') from generate_series(1, 100) i)")
  local -A lossy=([varbit]="repeat('10', 20000)" [numbers]="array_fill(1, '{3000}')")
  for type in text varchar 'char(1)' int bigint; do exact["${type}[]"]="array_fill(1, '{3000}')"; done
  for type in smallint oid boolean real numeric jsonb bytea citext; do lossy["${type}[]"]="array_fill(1, '{3000}')"; done
  lossy['inet[]']="array_fill('10.0.0.1'::inet, '{3000}')" lossy['uuid[]']="array_fill(gen_random_uuid(), '{3000}')"
  lossy['date[]']="array_fill(current_date, '{3000}')"
  at hq as_administrator db 'create extension hstore; create extension citext; create extension ltree'
  at hq db "create domain words as text; create domain numbers as int[]; create table samples (id int primary key, n int);
    create table tags (id int primary key, n int, v hstore); alter table tags alter v set storage external;
    insert into tags values (1, 0, hstore('a', $text))"
  for type in "${!exact[@]}" "${!lossy[@]}"; do
    number=$((number + 1))
    at hq db "alter table samples add v$number $type, alter v$number set storage external"
    row+=(", (${exact[$type]:-${lossy[$type]}})::text::$type")
    [ -n "${exact[$type]:-}" ] || refused+=("samples.v$number")
  done
  at hq db "insert into samples values (1, 0 ${row[*]})"
  capture_with_debezium
  soon topic_has samples '"op":"r"' && soon topic_has tags '"op":"r"'
  for type in "${refused[@]}"; do # each is refused by itself
    adopt_topics 1 --trust-producer --except "$(printf '%s\n' "${refused[@]}" | grep -vx "$type" | paste -sd ,)"
    out_has "--except $type"
  done
  adopt_topics 0 --except "$(IFS=, && echo "${refused[*]}")"
  vote "$shared.lua"
  at hq db 'update samples set n = 1; update tags set n = 1'
  soon topic_has samples '"op":"u"' && soon topic_has tags '"op":"u"'
  at hq once
  chain_gives "select n from $shared.samples" 1
  chain_gives "select n, length(v) from $shared.tags" '1|3008'
  at hq on 0 verify
  kill_process "$connect_pid"
}

debezium_threads_and_partitions() {
  local settings=(snapshot.max.threads=4 signal.enabled.channels=kafka "signal.kafka.topic=$shared-signals" "signal.kafka.bootstrap.servers=$brokers")
  at hq db "create table items (id int primary key, name text); insert into items select i, 'first' from generate_series(1, 4000) i;
    create table calls (id int primary key, seconds int) partition by range (id);
    create table early partition of calls for values from (0) to (10); create table late partition of calls for values from (10) to (20);
    insert into calls values (1, 60), (11, 60)"
  capture_with_debezium "${settings[@]}"
  soon has_snapshot_of items && soon has_snapshot_of calls && soon has_snapshot_of early && soon has_snapshot_of late
  adopt_topics 1 --tables items,calls
  out_has 'calls: its topic has only a snapshot' publish.via.partition.root=true

  at hq db "update items set name = 'streamed' where id = 1"
  soon topic_has items streamed
  kill_process "$connect_pid" TERM
  at hq as_administrator db 'alter publication dbz_publication set (publish_via_partition_root = true)'
  capture_with_debezium "${settings[@]}" publish.via.partition.root=true
  at hq db 'update calls set seconds = 90 where id = 1; update calls set id = 2 where id = 11'
  soon topic_has calls '"op":"c"'
  adopt_topics 0 --tables items,calls
  vote "$shared.lua"
  at hq once
  chain_gives "select count(*) from $shared.items" 4000
  chain_gives "select * from $shared.calls order by id" '1|90' '2|60'

  # A later snapshot shows the one row that is gone, whichever thread has read the others.
  at hq as_administrator db "alter publication dbz_publication set (publish = 'truncate'); delete from items where id = 2000;
    alter publication dbz_publication set (publish = 'insert, update, delete, truncate')"
  run_sync hq
  printf '%s\t{"type":"execute-snapshot","data":{"type":"blocking","data-collections":["public.items"]}}\n' "$shared" |
    kcat -b "$brokers" -P -t "$shared-signals" -p 0 -K $'\t'
  soon has_paused 1
  at hq on 0 retry --deletes --yes
  soon chain_count_is -eq 3999
  at hq on 0 verify
  stop_process "${sync_pids[hq]}"
  kill_process "$connect_pid"
}

# All statements of such a transaction have one position, and here no metadata numbers them.
debezium_compression() {
  local compressed='set binlog_transaction_compression = on; begin' id each_row=''
  at hq db 'create table items (id int primary key, n int); insert into items values (1, 0), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0)'
  capture_with_debezium provide.transaction.metadata=false
  soon has_snapshot_of items
  adopt_topics 0
  vote "$shared.lua"
  for id in 1 2 3 4 15 16; do each_row+="update items set n = n + 10 where id = $id;"; done
  at hq as_administrator db "$compressed; update items set n = 1 where id = 1; update items set n = 2 where id < 3;
    update items set id = 15 where id = 5; update items set id = 16 where id = 6; commit; $compressed; $each_row commit"
  soon topic_has items '"id":16,"n":10'
  kill_process "$connect_pid"
  at hq once
  # It repeats the changes for which it had not stored its offset.
  capture_with_debezium
  at hq as_administrator db "$compressed; update items set n = 77 where id = 1; update items set n = 78 where id = 1; commit"
  soon topic_has items '"n":78'
  at hq once
  echo "$(gojq .skipped "$scratch/out") repeats"
  chain_gives "select * from $shared.items order by id" '1|78' '2|12' '3|10' '4|10' '15|10' '16|10'
  chain_gives "select count(*) from history($shared.items) where id = 2" 3
  at hq on 0 verify
  kill_process "$connect_pid"
}

# A transaction that outlasts both the connector and `tally sync`; then what only a snapshot or a comparison can repair.
debezium_repairs() {
  local loops=() odbc="odbc://Driver=PostgreSQL Unicode;Servername=127.0.0.1;Port=$PGPORT;Database=${shared}_hq;Uid=erp"
  at hq db "create table items (id int primary key, name text); insert into items values (0, 'first')"
  capture_with_debezium signal.enabled.channels=kafka "signal.kafka.topic=$shared-signals" "signal.kafka.bootstrap.servers=$brokers"
  soon has_snapshot_of items
  share_topics
  sed -i "s|^connection = .*|connection = \"$odbc\"|" hq.toml
  run_sync hq && run_sync coop
  until_stopped eval "at coop db 'select count(*), pg_sleep(0.05) from items' >> seen"
  at hq db "insert into items select i, md5(i::text) from generate_series(1, 50000) i"
  soon chain_count_is -gt 2000
  kill "$connect_pid" && kill_process "${sync_pids[hq]}"
  soon is_gone "$connect_pid"
  run_sync hq && start_connect
  soon at coop db_is 'select count(*) from items' 50001
  touch stop
  wait_for_all "${loops[@]}"
  ! grep -v '^1|\|^50001|' seen || fail 'the partner has seen a part of the transaction'
  # If it had written everything before its end, the connector takes no snapshot until it has streamed again.
  at hq db "update items set name = 'streamed' where id = 2"
  become_equal
  stop_syncs
  at hq on 0 verify

  # The connector does not see this transaction.
  at hq as_administrator db "alter publication dbz_publication set (publish = 'truncate'); delete from items where id > 20;
    update items set name = 'missed' where id = 1; alter publication dbz_publication set (publish = 'insert, update, delete, truncate')"
  at hq on 1 verify
  run_sync hq
  printf '%s\t{"type":"execute-snapshot","data":{"type":"blocking","data-collections":["public.items"]}}\n' "$shared" |
    kcat -b "$brokers" -P -t "$shared-signals" -p 0 -K $'\t'
  soon has_paused 49980
  at hq on 0 retry --deletes --yes
  soon chain_count_is -eq 21
  at hq on 0 verify
  at hq db "truncate items; insert into items values (1, 'again')"
  soon has_paused 20
  at hq on 0 retry --deletes --yes
  soon chain_count_is -eq 1
  chain_gives "select * from $shared.items" '1|again'
  stop_process "${sync_pids[hq]}"
  kill_process "$connect_pid"
}
chain_count_is() { test "$(on_chain "select count(*) from $shared.items" 2> /dev/null)" "$@"; }
has_paused() { { "$tally" sync status hq.toml -o json || true; } | json_satisfies ".paused == $1"; }

# Debezium's JDBC sink rebuilds the tables from our topics, while both sides are killed.
debezium_sink() {
  local round before
  at hq db "create table samples (id int primary key, a timestamptz, b timestamp, c real, d double precision, e numeric(38,10), f uuid,
      g json, h bytea, i numeric(9,2), j date, k boolean, l text, m bigint);
    create table counts (id int, part text, n bigint, primary key (id, part));
    insert into samples values (1, '2026-01-02 03:04:05.678901+08', '1969-03-29 02:30:00.000001', 0.1, 1e-310,
      -1234567890123456789012345678.0123456789, gen_random_uuid(), '{\"b\": [1, 2.50]}', '\\x00ff', -1.28, '1969-12-31', true, E'中\\n\"', 9007199254740993);
    insert into samples (id) values (2), (3); insert into counts select i, 'p', 0 from generate_series(1, 3000) i"
  "$postgres_bin/pg_dump" -h "$scratch/pg" -U erp --schema-only "${shared}_hq" | at coop postgresql_script > /dev/null
  adopt 0 --cleaned counts --erasers hq
  vote "$shared.lua"
  at hq once
  expect 0 "$tally" sync init coop.toml --node coop --kafka "$brokers" --topics 'mesh.*' --mirror "$shared.samples=samples" --mirror "$shared.counts=counts"
  rm -f "$scratch"/kafka/*.connector
  # shellcheck disable=SC2016 # a group of the regular expression
  add_connector sink jdbc.JdbcSinkConnector topics=mesh.samples,mesh.counts "connection.url=jdbc:postgresql://127.0.0.1:$PGPORT/${shared}_coop" \
    connection.username=erp connection.password=secret insert.mode=upsert delete.enabled=true primary.key.mode=record_key \
    transforms=table transforms.table.type=org.apache.kafka.connect.transforms.RegexRouter \
    'transforms.table.regex=mesh.(.*)' 'transforms.table.replacement=$1'
  at coop once
  start_connect
  run_sync hq && run_sync coop
  local loops=()
  until_stopped at hq db "update counts set n = n + 1 where id = 1; delete from counts where id = (select max(id) from counts where id > 100);
    select pg_sleep(0.02)" > /dev/null # the rate of the load
  for round in 1 2 3 4 5 6; do
    before=$(height_at coop)
    soon status_satisfies coop ".height > $before + 50"
    if ((round == 3)); then kill_process "$broker_pid" && start_broker; else kill_process "${sync_pids[coop]}" && run_sync coop; fi
  done
  touch stop
  wait_for_all "${loops[@]}"
  at hq db "update samples set id = 4 where id = 1; delete from samples where id = 3"
  soon dumps_agree
  # Each change once: the counter has every value, in order.
  kcat -b "$brokers" -C -t mesh.counts -eq | gojq 'select(.payload.after.id == 1).payload.after.n' > counted
  seq 0 "$(at hq db 'select n from counts where id = 1')" | cmp - counted || fail "not each change once: $(uniq -d counted | head)"

  expect 0 "$tally" erase "$shared.samples" 4 --reason asked --node hq
  soon at coop db_is 'select id from samples' 2
  stop_syncs
  kill_process "$connect_pid"
}

debezium_logins() {
  local init=("$tally" sync init out.toml --node hq --kafka "$tls_brokers" --topics 'secure.*' --mirror trade.items --kafka-properties kafka.properties)
  log_in() { lines security.protocol=SASL_SSL "ssl.ca.location=$scratch/kafka/ca.pem" "sasl.mechanism=$1" sasl.username=erp "sasl.password=$2" > kafka.properties; }
  log_in PLAIN wrong
  expect 2 "${init[@]}"
  err_has 'Authentication failed'
  log_in SCRAM-SHA-256 secret
  if ! pkg-config --atleast-version 2.6.1 rdkafka; then
    expect 2 "${init[@]}"
    err_has 'librdkafka 2.6.1 or later'
  fi
  log_in PLAIN secret
  expect 0 "${init[@]}"
  put items '{"id":1,"name":"one","quantity":1}'
  file=out.toml once
  expect 0 kcat -b "$brokers" -C -t secure.trade_items -eq
  out_satisfies '.payload.after.name == "one"'
}
