# shellcheck shell=bash disable=SC2154 # shares variables with `run`
# K1 to K11, against the mock cluster of librdkafka. The events look like those of Debezium's connector for MySQL. The
# database is only there to be read by `verify`. debezium.sh has the real programs.

[ "$parts" -eq 1 ] || return 0 # parts also run under the thread sanitizer, which does not know the library's threads

# start_mock TOPIC:PARTITIONS...
start_mock() {
  : > brokers
  "${tally%/*}/mock_kafka" "$@" > brokers &
  background+=($!)
  within "$deadline_s" test -s brokers
  brokers=$(< brokers)
}

# The position of the next event; and its block of transaction metadata.
binlog_position=100 transaction=null
id_column='{"type":"int32","optional":false,"field":"id"}'
# text_column NAME LENGTH
text_column() {
  echo "{\"type\":\"string\",\"optional\":true,\"field\":\"$1\",\"parameters\":{\"__debezium.source.column.type\":\"VARCHAR\",\"__debezium.source.column.length\":\"$2\"}}"
}
item_columns="$id_column,$(text_column name 8),$(text_column note 40)"

# produce TOPIC PARTITION [OPTION...]: lines of a key, a tab and a value. An empty one is null.
produce() { kcat -b "$brokers" -P -t "$1" -p "$2" -K $'\t' -Z "${@:3}"; }
key_of() { [ "$table" = notes ] || printf '{"schema":{"type":"struct","fields":[%s]},"payload":{"id":%s}}' "$id_column" "$1"; }
# event OPERATION ID [MEMBERS]: prints its line. With `snapshot`, that is its mark. `before` is its old row, and `shard`
# its table if a router has chosen the topic. MySQL names the transaction `gtid`.
table=items snapshot=false snapshot_ms=1 connector=mysql before=null
event() {
  local row="{\"id\":$2${3:+,$3}}" time_ms=${commit_ms:-$binlog_position}
  [[ $1 == [cur] ]] || row=null
  [ "$1" != r ] || time_ms=$snapshot_ms
  [ "$1" = t ] || key_of "$2"
  printf '\t{"schema":{"type":"struct","fields":[{"type":"struct","field":"after","fields":[%s]}]},"payload":{"after":%s,' "$item_columns" "$row"
  local place="\"file\":\"binlog.000001\",${gtid:+\"gtid\":\"$gtid\",}\"pos\":$binlog_position,\"row\":0"
  [ "$connector" = mysql ] || place="\"schema\":\"main\",\"lsn\":$binlog_position,\"sequence\":\"[\\\"1\\\",\\\"$binlog_position\\\"]\""
  printf '"before":%s,"source":{"connector":"%s","name":"erp","db":"main","table":"%s","snapshot":"%s","ts_ms":%d,%s},' \
    "$before" "$connector" "${shard:-$table}" "$snapshot" "$time_ms" "$place"
  printf '"transaction":%s,"op":"%s","ts_ns":%d}}\n' "$transaction" "$1" "${EPOCHREALTIME//[!0-9]/}000"
}
named() { echo "\"name\":\"$1\",\"note\":\"${2:-n}\""; }
tombstone() { printf '%s\t\n' "$(key_of "$1")"; }
# emit OPERATION ID [MEMBERS]: at the next position. Even keys are in the first partition.
emit() {
  binlog_position=$((binlog_position + 10))
  event "$@" | produce "erp.main.$table" $(($2 % partitions))
}
# emit_snapshot ID...: in ascending order.
emit_snapshot() {
  local id partition
  snapshot_ms=$((snapshot_ms + 1))
  for ((partition = 0; partition < partitions; ++partition)); do
    for id in "$@"; do
      if ((id % partitions == partition)); then snapshot=$([ "$id" = "${*: -1}" ] && echo last || echo true) event r "$id" "$(named "row$id")"; fi
    done | produce "erp.main.$table" $partition
  done
}
# end_transaction ID EVENTS: those of items. `orders_changed` are those of orders.
end_transaction() {
  local counts
  printf -v counts '{"data_collection":"main.%s","event_count":%d},' items "$2" orders "${orders_changed:-0}" unshared 5
  printf '\t{"schema":{},"payload":{"status":"END","id":"%s","ts_ms":%d,"data_collections":[%s]}}\n' \
    "$1" "$binlog_position" "${counts%,}" | produce erp.transaction 0
}

adopt_topics() { expect "$1" "$tally" sync adopt --kafka "$brokers" --topics 'erp.main.*' --contract shop "${@:2}"; }
# share_topic ROWS [OPTION...]: of adopt. more_topics can name further ones.
share_topic() {
  # shellcheck disable=SC2086
  start_mock erp.main.items:2 ${more_topics:-}
  partitions=2
  # shellcheck disable=SC2046
  emit_snapshot $(seq "$1")
  adopt_topics 0 "${@:2}"
  change_contract propose shop.lua
  once
}
items_are() { chain_gives 'select id, name from shop.items order by id' "$@"; }

scenario repeats_of_a_producer_change_nothing sqlite
repeats_of_a_producer_change_nothing() {
  share_topic 3
  out_satisfies '.notes | any(contains("no transaction metadata")) and any(contains("not verified"))'
  out_satisfies 'has("compared_at") and .compared_at == null'
  changes() {
    binlog_position=100
    emit u 1 "$(named first)"
    emit d 2 && tombstone 2 | produce erp.main.items 0
    [ "$1" = some ] || { emit c 2 "$(named again)" && emit u 1 "$(named second)"; }
  }
  changes all
  once
  changes some
  on 0 status -o json
  out_satisfies '.pending == 3'
  once
  out_satisfies '.skipped == 2'
  on 0 status
  out_has '2 events that the producer has repeated'
  items_are '1|second' '2|again' '3|row3'
  chain_gives 'select count(*) from history(shop.items)' 7
  tombstone 3 | produce erp.main.items 1 # as after a compaction
  once
  items_are '1|second' '2|again'
}

scenario the_threads_of_a_snapshot_have_their_own_times sqlite
the_threads_of_a_snapshot_have_their_own_times() {
  start_mock erp.main.items:1
  # threads TIME ID...
  threads() {
    local id
    for id in "${@:2}"; do
      snapshot_ms=$(($1 + id % 3)) snapshot=$([ "$id" = "${*: -1}" ] && echo last || echo true) event r "$id" "$(named "at$1")"
    done | produce erp.main.items 0
  }
  threads 10 1 2 3 4 5 6
  adopt_topics 0
  change_contract propose shop.lua
  once
  chain_gives 'select count(*) from shop.items' 6
  threads 20 1 2 3 4 6
  once 1
  out_satisfies '.paused == 1 and .unverified == {} and .skipped == 0 and .compared_at != null'
  chain_gives "select id from shop.items where name = 'at10'" 5
}

scenario the_statements_of_a_compressed_transaction_share_a_position sqlite
the_statements_of_a_compressed_transaction_share_a_position() {
  share_topic 3
  binlog_position=200
  { event u 1 "$(named a)" && event u 1 "$(named b)"; } | produce erp.main.items 1
  once
  event u 3 "$(named c)" | produce erp.main.items 1
  once
  event u 3 "$(named c)" | produce erp.main.items 1
  once
  out_satisfies '.skipped == 1'
  items_are '1|b' '2|row2' '3|c'
  # A repeat, or a statement that sets the row back.
  event u 1 "$(named a)" | produce erp.main.items 1
  once 1
  out_satisfies '.unverified.items | contains("could be repeats")'
  items_are '1|a' '2|row2' '3|c'
}

scenario an_event_out_of_order_is_no_repeat sqlite
an_event_out_of_order_is_no_repeat() {
  share_topic 3 --erasers hq
  binlog_position=300
  emit u 1 "$(named newer)"
  once
  expect 0 "$tally" erase shop.items 3 --reason asked
  binlog_position=200
  emit c 5 "$(named older)"
  emit c 3 "$(named erased)"
  once 1
  out_satisfies '.skipped == 0 and (.unverified | has("items")) and (.entries | map(.reason) == ["erased"])'
  items_are '1|newer' '2|row2' '5|older'
}

scenario repeats_are_proven_by_records_in_kafka sqlite
repeats_are_proven_by_records_in_kafka() {
  share_topic 1
  for ((binlog_position = 200; binlog_position < 1300; ++binlog_position)); do event u 1 "\"name\":\"$binlog_position\",\"note\":null"; done > changes
  produce erp.main.items 1 < changes
  once
  head -n 3 changes | produce erp.main.items 1 # more than a reader recalls at its start
  once
  out_satisfies '.skipped == 3'
  # The database is restored, and its clock is behind.
  binlog_position=190
  emit c 3 "$(named restored)"
  once 1
  out_satisfies '.skipped == 3 and (.unverified | has("items"))'
  items_are '1|1299' '3|restored'
}

scenario a_restore_concerns_also_a_table_without_new_events sqlite
a_restore_concerns_also_a_table_without_new_events() {
  start_mock erp.main.items:1 erp.main.orders:1
  partitions=1
  emit_snapshot 1
  table=orders emit_snapshot 1
  adopt_topics 0
  change_contract propose shop.lua
  table=orders emit c 2 "$(named lost)"
  emit c 2 "$(named kept)"
  once
  binlog_position=$((binlog_position - 20))
  commit_ms=9000 emit c 3 "$(named restored)"
  once 1
  out_satisfies '.unverified | keys == ["items", "orders"]'
}

scenario repeats_without_gtids_bring_no_erased_row_back sqlite
repeats_without_gtids_bring_no_erased_row_back() { erase_and_fail_over '' ''; }

scenario repeats_after_a_fail_over_bring_no_erased_row_back sqlite
repeats_after_a_fail_over_bring_no_erased_row_back() { erase_and_fail_over a:1 a:2; }

scenario a_repeated_insert_and_delete_bring_no_erased_values_back sqlite
a_repeated_insert_and_delete_bring_no_erased_values_back() {
  share_topic 1 --erasers hq
  changes() { commit_ms=100 emit c 2 "$(named erased)" && commit_ms=100 emit d 2; }
  changes
  once
  expect 0 "$tally" erase shop.items 2 --reason asked
  changes
  once 1
  chain_gives "select count(*) from history(shop.items) where name = 'erased'" 0
}

scenario repeats_that_lead_a_row_back_are_reported sqlite
repeats_that_lead_a_row_back_are_reported() {
  share_topic 1
  changes() { commit_ms=100 emit u 1 "$(named open)" && commit_ms=100 emit u 1 "$(named closed)"; }
  changes
  once
  changes # the other server has them further back in its log
  once 1
  out_satisfies '.unverified.items | contains("gtid_mode=ON")'
  items_are '1|closed'
}

# erase_and_fail_over GTID GTID
erase_and_fail_over() {
  local gtids=("$@")
  share_topic 1 --erasers hq
  changes() { gtid=${gtids[0]} commit_ms=100 emit c 2 "$(named erased)" && gtid=${gtids[1]} commit_ms=100 emit c 4 "$(named kept)"; }
  changes
  once
  expect 0 "$tally" erase shop.items 2 --reason asked
  changes # the other server has them further back in its log
  once 1
  out_satisfies '(.unverified | has("items")) and (.entries | map(.reason) == ["erased"])'
  items_are '1|row1' '4|kept'
}

scenario an_untested_producer_needs_trust_and_comparisons sqlite
an_untested_producer_needs_trust_and_comparisons() {
  db "create table items (id int primary key, name text, note text); insert into items values (1, 'row1', 'n')"
  start_mock erp.main.items:1
  partitions=1 connector=unknown
  emit_snapshot 1
  adopt_topics 1
  out_has 'its producer is unknown' --trust-producer
  adopt_topics 0 --trust-producer
  change_contract propose shop.lua
  expect 2 "$tally" sync init other.toml --kafka "$brokers" --topics 'erp.main.*' --capture items=shop.items
  err_has --trust-producer
  once 1
  out_satisfies '.unverified.items | contains("untested producer")'
  sed -i "/^\[database\]/a connection = \"$(sqlite_target)\"" sync.toml
  once
  # Its position goes back, and it loses a value.
  db "update items set name = 'new'"
  binlog_position=10
  emit u 1 '"name":"new","note":null'
  once 1
  out_satisfies '.unverified.items | contains("1 of its rows")'
  items_are '1|new'
}

scenario another_producer_or_shard_concerns_only_its_table sqlite
another_producer_or_shard_concerns_only_its_table() {
  start_mock erp.main.{items,orders,parts,mixed}:1
  partitions=1
  for table in items orders parts mixed; do emit_snapshot 1; done
  shard=mixed_2 emit c 2 "$(named two)"
  adopt_topics 1 --trust-producer
  out_has 'mixed: its topic has events of several tables'
  adopt_topics 0 --except mixed
  change_contract propose shop.lua
  once
  table=parts connector=unknown emit c 2 "$(named two)"
  table=orders shard=orders_2 emit c 2 "$(named two)"
  table=orders shard=orders_2 emit t 0
  table=items emit c 2 "$(named two)"
  once 1
  on 1 status -o json
  out_satisfies '.unverified | keys == ["orders", "parts"]' '.paused == 0'
  for table in items orders parts; do chain_gives "select id from shop.$table order by id" 1 2; done
  # A repair from one shard would delete the rows of the others.
  db 'create table items (id int primary key, name text, note text); create table parts as select * from items'
  sed -i "/^\[database\]/a connection = \"$(sqlite_target)\"" sync.toml
  on 1 verify
  err_has 'orders is not compared'
}

scenario changes_in_the_topic_of_a_partition_are_reported sqlite
changes_in_the_topic_of_a_partition_are_reported() {
  start_mock erp.main.{items,north}:1
  partitions=1 connector=postgresql
  emit_snapshot 1 2
  table=north emit_snapshot 1
  adopt_topics 1 --tables items
  out_has erp.main.north publish.via.partition.root=true
  adopt_topics 0 --tables items --trust-producer
  change_contract propose shop.lua
  once
  table=north emit u 1 "$(named missed)"
  once 1
  on 1 status
  out_has publish.via.partition.root=true
  take_advice 0 end_suspicion
  once
}

scenario the_advice_of_the_notes_ends_them sqlite
the_advice_of_the_notes_ends_them() {
  more_topics=erp.transaction:1 share_topic 1
  emit u 1 "$(named plain)"
  on 0 status
  out_has 'set provide.transaction.metadata=true' '[database] in sync.toml names no connection'
  transaction='{"id":"a:1","total_order":1}' emit u 1 "$(named whole)"
  end_transaction a:1 1
  db "create table items (id int primary key, name varchar(8), note varchar(40)); insert into items values (1, 'whole', 'n')"
  sed -i "/^\[database\]/a connection = \"$(sqlite_target)\"" sync.toml
  once
  on 0 status -o json
  out_satisfies '.notes == []'
  on 0 verify
}

# typed_column NAME TYPE SEMANTIC_TYPE SOURCE_TYPE
typed_column() {
  echo "{\"field\":\"$1\",\"type\":\"$2\",${3:+\"name\":\"$3\",}\"optional\":true,\"parameters\":{\"scale\":\"2\",\"__debezium.source.column.type\":\"$4\",\"__debezium.source.column.length\":\"6\"}}"
}
# with_column COLUMN: an event in which the connector describes one column in this way.
with_column() {
  item_columns=$(jq -cr --argjson new "$1" 'map(if .field == $new.field then $new else . end) | tojson[1:-1]' <<< "[$item_columns]") emit u 1 "$(named wrong)"
}
# The connector has got the advised setting, so its next event is as it should be.
connector_is_corrected() {
  emit u 1 "$(named "at$binlog_position")"
  on 0 check
}

scenario the_advice_ends_failed_preconditions_of_topics sqlite
the_advice_ends_failed_preconditions_of_topics() {
  item_columns+=",$(typed_column raw bytes '' BLOB),$(typed_column price bytes org.apache.kafka.connect.data.Decimal DECIMAL)"
  item_columns+=",$(typed_column span string io.debezium.time.Interval INTERVAL),$(typed_column clock int64 io.debezium.time.MicroTime TIME)"
  start_mock erp.main.items:2
  partitions=2
  emit_snapshot 1
  adopt_topics 0 --as erp
  change_contract propose shop.lua

  with_column "$(typed_column raw string '' BLOB)"
  status_advises bytes_as_text 'set binary.handling.mode=bytes' 'Or do not share it'
  connector_is_corrected
  with_column "$(typed_column clock string io.debezium.time.ZonedTime TIMETZ)"
  status_advises unshareable_column 'Or do not share it'
  connector_is_corrected
  with_column "$(typed_column price double '' DECIMAL)"
  status_advises rounded_decimals 'set decimal.handling.mode=precise'
  connector_is_corrected
  with_column "$(typed_column span int64 io.debezium.time.MicroDuration INTERVAL)"
  status_advises inexact_intervals 'set interval.handling.mode=string'
  connector_is_corrected
  with_column "$(typed_column clock int32 org.apache.kafka.connect.data.Time TIME)"
  status_advises rounded_times 'remove time.precision.mode'
  connector_is_corrected

  binlog_position=$((binlog_position + 10))
  event u 1 "$(named wrong)" | sed 's/^[^\t]*//' | produce erp.main.items 1
  status_advises keyless_partitions "name a key in the connector's message.key.columns"
  connector_is_corrected
  once 1
  out_satisfies '.refused == 0 and (.unverified.items | contains("events lack its column"))'
  on 1 status
  take_advice 0 end_suspicion
  once
  items_are "1|at$((binlog_position - 10))"

  overwrite_position erp
  emit u 1 "$(named later)"
  once 2
  err_advises foreign_topic_position 'give it another name'
  take_advice_in err 0 remove sync.toml
  set_in_file name '"other"'
  once 1 # the topic is read again, with the events that lack a column
  on 1 status
  take_advice 0 end_suspicion
  once
  items_are '1|later'
}

scenario the_advice_ends_other_encodings sqlite
the_advice_ends_other_encodings() {
  start_mock erp.main.{items,plain,flat,unordered}:1
  partitions=1
  emit_snapshot 1
  adopt_topics 0 --tables items --as erp
  change_contract propose shop.lua
  local columns='key = { "id" }, fields = { id = int64, name = optional(text{max=8}) }, read = all, store = all'
  propose_app "plain = { $columns }, flat = { $columns }, unordered = { $columns }"
  # first_record VALUE: of the topic of `table`, which is shared from now on.
  first_record() {
    printf '%s\t%s\n' "$(key_of 1)" "$1" | produce "erp.main.$table" 0
    sed -i "/^local_tables = /{s/\"$table\", //; s/, \"$table\"//; s/\"$table\"//}" sync.toml
    add_table "$table" "app.$table" capture 'columns = ["id", "name"]' 'local_columns = ["note"]' 'on_conflict = "local"'
  }
  record_is_corrected() {
    emit u 1 "$(named right)"
    once
    chain_gives "select name from app.$table" right
  }

  table=plain
  first_record '{"after":{"id":1},"op":"c"}'
  status_advises record_encoding 'let the producer write JSON with schemas'
  record_is_corrected
  table=flat
  first_record '{"schema":{"type":"struct"},"payload":{"id":1}}'
  status_advises no_change_events 'remove transformations such as ExtractNewRecordState'
  record_is_corrected
  table=unordered
  first_record "$(event c 1 | sed 's/.*\t//; s/,"file":.*"row":0//')"
  status_advises events_without_position 'Their source needs'
  record_is_corrected
}

scenario a_changed_key_keeps_an_unavailable_value sqlite
a_changed_key_keeps_an_unavailable_value() {
  share_topic 1
  emit u 1 "$(named new __debezium_unavailable_value)"
  binlog_position=200
  event c 2 "$(named moved __debezium_unavailable_value)" | produce erp.main.items 0 -H '__debezium.oldkey={"id":1}'
  { event d 1 && tombstone 1; } | produce erp.main.items 1 -H '__debezium.newkey={"id":2}'
  once
  chain_gives 'select * from shop.items' '2|moved|n'
}

# long_text: a value that PostgreSQL stores apart from its row.
long_text() { printf '%03000d' 7; }

scenario a_table_waits_until_its_placeholder_is_known sqlite
a_table_waits_until_its_placeholder_is_known() {
  connector=postgresql item_columns="$id_column,$(text_column name 8),$(text_column note 4000)"
  share_topic 1
  emit u 1 "$(named large "$(long_text)")"
  once
  emit u 1 "$(named renamed '(same)')"
  once 2
  status_advises unknown_placeholder 'Copy its unavailable.value.placeholder to [kafka]'
  sed -i '/^\[kafka\]/a placeholder = "(same)"' sync.toml
  once_any
  chain_gives 'select name, length(note) from shop.items' 'renamed|3000'
}

scenario without_a_snapshot_each_short_text_can_be_a_placeholder sqlite
without_a_snapshot_each_short_text_can_be_a_placeholder() {
  connector=postgresql partitions=1
  start_mock erp.main.items:1
  emit u 1 "$(named renamed '(same)')"
  adopt_topics 0
  out_has 'placeholder is __debezium_unavailable_value' 'under [kafka] in sync.toml'
  change_contract propose shop.lua
  once 2
  status_advises unknown_placeholder 'Copy its unavailable.value.placeholder to [kafka]'
  chain_gives 'select count(*) from shop.items' 0
}

scenario a_lost_state_does_not_hide_a_placeholder sqlite
a_lost_state_does_not_hide_a_placeholder() {
  connector=postgresql item_columns="$id_column,$(text_column name 8),$(text_column note 4000)"
  share_topic 1
  emit u 1 "$(named large "$(long_text)")"
  once
  rm sync.state*
  emit u 1 "$(named renamed '(same)')"
  once 2
  chain_gives 'select name, length(note) from shop.items' 'large|3000'
}

scenario an_old_state_does_not_hide_a_placeholder sqlite
an_old_state_does_not_hide_a_placeholder() {
  connector=postgresql item_columns="$id_column,$(text_column name 8),$(text_column note 4000)"
  share_topic 1
  mkdir backup && cp sync.state* backup
  emit u 1 "$(named large "$(long_text)")"
  once
  rm sync.state* && cp backup/* .
  emit u 1 "$(named renamed '(same)')"
  once 2
  chain_gives 'select name, length(note) from shop.items' 'large|3000'
}

scenario in_a_very_wide_row_a_short_value_can_become_a_placeholder sqlite
in_a_very_wide_row_a_short_value_can_become_a_placeholder() {
  local number others=
  connector=postgresql item_columns="$id_column,$(text_column name 8),$(text_column note 4000)"
  for number in {1..12}; do
    item_columns+=",$(text_column "line$number" 200)" others+=",\"line$number\":\"$(printf '%0200d' "$number")\""
  done
  start_mock erp.main.items:1
  partitions=1
  snapshot=last emit r 1 "$(named wide "$(printf '%0250d' 7)")$others"
  adopt_topics 0 --except "$(printf 'items.line%d\n' {1..12} | paste -sd ,)"
  change_contract propose shop.lua
  once
  emit u 1 "$(named renamed '(same)')$others"
  once 2
  chain_gives 'select name, length(note) from shop.items' 'wide|250'
}

scenario without_a_snapshot_a_null_can_be_a_very_long_number sqlite
without_a_snapshot_a_null_can_be_a_very_long_number() {
  connector=postgresql partitions=1 item_columns="$id_column,$(typed_column amount struct io.debezium.data.VariableScaleDecimal NUMERIC)"
  start_mock erp.main.items:1
  emit u 1 '"amount":null'
  adopt_topics 0 --trust-producer --type items.amount=decimal:1
  change_contract propose shop.lua
  once 1
  status_says 'a NULL in amount may be a very long number'
  on 0 verify --accept
  emit u 1 '"amount":null'
  once
}

scenario a_very_long_number_does_not_become_null sqlite
a_very_long_number_does_not_become_null() {
  connector=postgresql item_columns+=",$(typed_column amount struct io.debezium.data.VariableScaleDecimal NUMERIC)"
  start_mock erp.main.items:1
  partitions=1
  emit c 1 "$(named short),\"amount\":{\"scale\":0,\"value\":\"BQ==\"}"
  adopt_topics 0 --trust-producer --type items.amount=decimal:1
  change_contract propose shop.lua
  sed -i '/^\[kafka\]/a placeholder = "__debezium_unavailable_value"' sync.toml # there is no snapshot
  emit u 1 "$(named long),\"amount\":{\"scale\":0,\"value\":\"$(long_text)\"}"
  once 1
  emit u 1 "$(named renamed),\"amount\":null"
  once 1
  out_satisfies '.entries | map(.reason) == ["possibly_lost_number"]'
  chain_gives 'select name from shop.items where amount = 5' short
  on 0 retry --all
  once
  chain_gives 'select name from shop.items where amount is null' renamed
}

has_order() { [ -n "$(on_chain "select id from shop.orders where name = '$1'" 2> /dev/null)" ]; }

scenario a_blocked_table_holds_only_its_transactions sqlite
a_blocked_table_holds_only_its_transactions() {
  start_mock erp.main.{items,orders}:1 erp.transaction:1
  partitions=1
  for table in orders items; do emit_snapshot 1 2; done
  adopt_topics 0 --except items.note
  change_contract propose shop.lua
  transaction='{"id":"a:0"}' emit u 1 "$(named early SECRET)"
  end_transaction a:0 1
  start
  soon state_is '.state == "running" and .pending == 0'
  # The private column takes the name of the shared one, while the process runs.
  orders() { item_columns="$id_column,$(text_column name 8),$(text_column note 40)" table=orders emit "$@"; }
  item_columns="$id_column,$(text_column note 8),$(text_column name 40)"
  transaction='{"id":"a:1"}'
  emit c 3 "$(named SECRET three)" && orders u 1 "$(named with)"
  orders_changed=1 end_transaction a:1 1
  transaction='{"id":"a:2"}' orders u 2 "$(named alone)"
  orders_changed=1 end_transaction a:2 0
  soon has_order alone
  stop
  transaction='{"id":"a:3"}' emit d 2
  end_transaction a:3 1
  once 2
  chain_gives 'select name from shop.orders order by id' row1 alone
  items_are '1|early' '2|row2'

  on 0 accept --except items.name --yes
  once 1
  out_satisfies '.pending == 0 and (.unverified | keys == ["items"])'
  chain_gives 'select name from shop.orders order by id' with alone
  items_are '1|early' '3'
  chain_gives "select count(*) from history(shop.items) where name = 'SECRET'" 0
  chain_gives "select _operation from history(shop.items) where id = 3" "$(on_chain "select _operation from history(shop.orders) where name = 'with'")"
  sends_nothing 1
}

scenario a_table_that_was_blocked_loses_no_held_row_with_an_older_state sqlite
a_table_that_was_blocked_loses_no_held_row_with_an_older_state() {
  start_mock erp.main.{items,notes}:1
  partitions=1
  for table in items notes; do emit_snapshot 1; done
  adopt_topics 0
  change_contract propose shop.lua
  once
  cp sync.state older
  emit c 2 "$(named much_too_long)"
  once 1
  rm sync.state* && mv older sync.state
  item_columns="$id_column,$(text_column name 8),$(typed_column note string '' BLOB)" emit c 3 "$(named blocked)"
  table=items emit c 4 "$(named other)"
  once 2
  table=items emit c 5 "$(named other)"
  once 2
  emit c 6 "$(named free)"
  once 1
  out_satisfies '.refused == 2'
  on 0 discard --all --yes
  once 1
  chain_gives 'select id from shop.notes order by id' 1 6
  items_are '1|row1' '4|other' '5|other'
}

scenario names_that_were_swapped_for_a_while_expose_nothing sqlite
names_that_were_swapped_for_a_while_expose_nothing() {
  share_topic 1 --except items.note
  item_columns="$id_column,$(text_column note 8),$(text_column name 40)" emit u 1 "$(named SECRET public)"
  emit u 1 "$(named back SECRET)"
  once 1
  chain_gives "select name from history(shop.items) order by name" back row1
}

scenario events_between_two_surveys_show_that_a_column_was_replaced sqlite
events_between_two_surveys_show_that_a_column_was_replaced() {
  share_topic 2 --except items.note
  # A new column is harmless, although the older event lacks it.
  emit u 2 "$(named older)"
  local more
  more=$(text_column more 8)
  item_columns+=",$more"
  emit u 1 "$(named newer),\"more\":null"
  once_any
  items_are '1|newer' '2|older'
  for _ in 1 2; do item_columns="$id_column,$(text_column name 8),$more" emit u 1 '"name":"SECRET","more":null'; done
  emit u 1 "$(named SECRET),\"more\":null"
  once 2
  status_says 'some events lack its column note'
  on 0 accept --except items.name,items.more --yes
  emit c 4 "$(named SECRET),\"more\":null"
  once_any
  items_are '1|newer' '2|older' 4
}

scenario a_comparison_reads_an_hstore_and_outlasts_timeouts postgresql
a_comparison_reads_an_hstore_and_outlasts_timeouts() {
  as_administrator db 'create extension hstore'
  db "create schema main; create view main.items as select 1 as id, 'b=>1, aa=>NULL'::hstore as tags from pg_sleep(0.3)"
  connector=postgresql partitions=1 item_columns="$id_column,$(typed_column tags string io.debezium.data.Json HSTORE)"
  start_mock erp.main.items:1
  emit c 1 '"tags":"{\"b\":\"1\",\"aa\":null}"'
  adopt_topics 0 --db "$(postgresql_target)"
  change_contract propose shop.lua
  once
  as_administrator db "alter database erp set statement_timeout = '200ms'"
  on 0 verify
}

scenario a_comparison_outlasts_the_timeout_of_a_user mariadb
a_comparison_outlasts_the_timeout_of_a_user() {
  db_is "select version() like '%MariaDB%'" 1 || return 0
  as_administrator db "create database main; grant select on main.* to tally;
    create view main.items as select 1 + sleep(0.5) as id, 'row1' as name, 'n' as note"
  share_topic 1 --db "$(mariadb_target)"
  as_administrator db 'alter user tally with max_statement_time 0.2'
  on 0 verify
  as_administrator db 'alter user tally with max_statement_time 0'
}

scenario a_transaction_waits_for_its_events sqlite
a_transaction_waits_for_its_events() {
  more_topics=erp.transaction:1 share_topic 2
  transaction='{"id":"a:1","total_order":1}' emit u 1 "$(named whole)"
  end_transaction a:1 1
  transaction='{"id":"a:2","total_order":1}' emit u 1 "$(named half)"
  end_transaction a:2 2
  start
  soon state_is '.problem | contains("the rest of the transaction a:2")'
  items_are '1|whole' '2|row2'
  transaction='{"id":"a:2","total_order":2}' emit u 2 "$(named half)"
  stop
  once
  chain_gives "select count(*), count(distinct _operation) from history(shop.items) where name = 'half'" '2|1'
}

scenario a_bad_event_holds_only_its_transaction sqlite
a_bad_event_holds_only_its_transaction() {
  share_topic 4
  emit u 7 "$(named absent __debezium_unavailable_value)"
  emit u 1 "$(named short newer)"
  emit u 1 "$(named much_too_long newest)"
  emit u 2 "$(named much_too_long)"
  printf '%s\tno json\n' "$(key_of 3)" | produce erp.main.items 1
  emit u 4 "$(named fine)"
  once 1
  out_satisfies '.refused == 4'
  chain_gives 'select name from shop.items where id = 4' fine
  emit u 2 "$(named healed)"
  emit u 3 "$(named healed)"
  emit d 7
  # The column gets longer, and the table a new one.
  item_columns="$id_column,$(text_column name 20),$(text_column note 40),$(text_column extra 4)"
  emit u 1 "$(named much_too_long __debezium_unavailable_value),\"extra\":\"x\""
  once 1
  out_satisfies '.refused == 1 and (.unverified.items | contains("extra"))'
  on 0 draft
  change_contract propose shop-2.lua
  on 0 accept --yes
  on 0 retry --all
  once 1
  out_satisfies '.refused == 0 and (.unverified | has("items"))' # the other rows can lack their value
  chain_gives 'select * from shop.items order by id' '1|much_too_long|newest|x' '2|healed|n' '3|healed|n' '4|fine|n'
  on 2 verify
  err_has connection
  on 1 status
  take_advice 0 end_suspicion
  once
}

held_values() { sqlite3 sync.state 'select row_values from tally_held' | while read -r row; do base64 -d <<< "$row"; done | tr -d '\0'; }

scenario events_wait_with_their_transaction_and_lose_erased_values sqlite
events_wait_with_their_transaction_and_lose_erased_values() {
  more_topics=erp.transaction:1 share_topic 3 --erasers hq
  cp sync.state older
  transaction='{"id":"a:1"}'
  emit u 1 "$(named much_too_long SECRET)" && emit u 2 "$(named first)"
  end_transaction a:1 2
  once 1
  rm sync.state* && mv older sync.state
  transaction='{"id":"a:2"}'
  emit u 2 "$(named second)" && emit u 3 "$(named second)"
  end_transaction a:2 2
  once 1
  items_are '1|row1' '2|row2' '3|row3'
  [[ $(held_values) == *SECRET* ]] || fail 'the values are not held'

  expect 0 "$tally" erase shop.items 1 --reason asked
  once 1
  out_satisfies '.entries | map(.reason) == ["erased"]'
  items_are '2|second' '3|second'
  [[ $(held_values) != *SECRET* ]] || fail 'the state has an erased value'
}

no_values='"name":null,"note":null'

scenario a_deferred_key_in_events_sends_its_net_effect sqlite
a_deferred_key_in_events_sends_its_net_effect() {
  connector=postgresql
  more_topics=erp.transaction:1 share_topic 1
  transaction='{"id":"a:1"}' commit_ms=100
  emit c 1 "$(named new)"
  before="{\"id\":1,$(named row1)}" emit d 1
  emit c 2 "$no_values"
  end_transaction a:1 3
  # Both old rows have only a key. The first is real, and the producer has made up the second.
  transaction='{"id":"a:2"}' commit_ms=200
  emit c 2 "$(named kept)"
  before="{\"id\":2,$no_values}" emit d 2
  emit c 3 "$(named gone)"
  before="{\"id\":3,$no_values}" emit d 3
  end_transaction a:2 4
  once
  items_are '1|new' '2|kept'
}

scenario a_deferred_key_without_transaction_metadata_is_reported sqlite
a_deferred_key_without_transaction_metadata_is_reported() {
  connector=postgresql
  share_topic 1
  commit_ms=100
  emit c 3 "$(named gone)"
  before="{\"id\":3,$no_values}" emit d 3
  once
  commit_ms=200
  emit c 1 "$(named new)"
  once
  before="{\"id\":1,$(named row1)}" emit d 1
  once 1
  on 1 status
  out_has 'two of its rows may have had one key'
}

scenario an_erased_row_does_not_return sqlite
an_erased_row_does_not_return() {
  share_topic 2 --erasers hq
  expect 0 "$tally" erase shop.items 1 --reason asked
  emit u 1 "$(named updated)"
  once 1
  out_satisfies '.entries | map(.reason) == ["erased"]'
  emit_snapshot 1 2
  binlog_position=200
  event d 1 | produce erp.main.items 1 -H '__debezium.newkey={"id":4}'
  event c 4 "$(named moved)" | produce erp.main.items 0 -H '__debezium.oldkey={"id":1}'
  once 1
  on 0 discard --all
  once 1
  emit u 4 "$(named again)"
  once 1
  items_are '2|row2'
}

scenario a_comparison_ends_an_erasure_whose_delete_has_no_event sqlite
a_comparison_ends_an_erasure_whose_delete_has_no_event() {
  db "create table items (id int primary key, name text, note text); insert into items values (1, 'row1', 'n'), (2, 'row2', 'n')"
  share_topic 2 --erasers hq --db "$(sqlite_target)"
  expect 0 "$tally" erase shop.items 1 --reason asked
  once 1
  on 1 verify
  err_has 'items still has 1 row that is erased'
  once 1
  on 1 status
  out_advises erasure_without_event 'if that is done, run'
  db 'delete from items where id = 1'
  on 0 verify
  once
}

scenario a_snapshot_brings_no_erased_row_back_under_another_key sqlite
a_snapshot_brings_no_erased_row_back_under_another_key() {
  share_topic 3 --erasers hq
  expect 0 "$tally" erase shop.items 1 --reason asked
  once 1
  emit_snapshot 2 3 5 # the connector has missed the new key
  once 1
  out_satisfies '.entries | map(.reason) == ["erased"]'
  items_are '2|row2' '3|row3'
}

scenario an_update_brings_no_erased_row_back_under_the_key_of_another sqlite
an_update_brings_no_erased_row_back_under_the_key_of_another() {
  share_topic 3 --erasers hq --personal items.name
  expect 0 "$tally" erase shop.items 1 --reason asked
  once 1
  # Kafka loses the events in which the erased row takes the key 3.
  emit d 3 && emit d 1 && emit c 3 "$(named row1)"
  for _ in {1..7}; do printf '\t{"schema":{},"payload":{"op":"m","source":{},"text":"%900000s"}}\n' ''; done | produce erp.main.items 1
  emit u 3 "$(named row1 changed)"
  emit u 2 "$(named row2 changed)"
  once 1
  out_satisfies '.entries | map(.reason) == ["erased"]'
  chain_gives 'select id, name, note from shop.items order by id' '2|row2|changed' '3|row3|n'
}

scenario removed_rows_wait_for_a_person sqlite
removed_rows_wait_for_a_person() {
  more_topics=erp.transaction:1 share_topic 12
  emit t 0
  emit c 5 "$(named after)"
  once 1
  out_satisfies '.paused == 11'
  on 0 retry --deletes --yes
  once
  items_are '5|after'

  # A later snapshot lacks a row.
  emit_snapshot 6 7
  once 1
  out_satisfies '.paused == 1 and .unverified == {}'
  on 0 retry --deletes --yes
  once
  items_are '6|row6' '7|row7'

  # A delete that pauses is over when its row returns in the same transaction.
  limit_deletes 0
  transaction='{"id":"a:1"}'
  emit d 6 && emit c 6 "$(named back)" && emit d 7
  end_transaction a:1 3
  once 1
  out_satisfies '.paused == 1'
  on 0 retry --deletes --yes
  once
  items_are '6|back'
}

scenario events_that_empty_a_table_pause sqlite
events_that_empty_a_table_pause() {
  more_topics=erp.transaction:1 share_topic 10
  transaction='{"id":"a:1"}'
  for id in {1..10}; do emit d "$id"; done
  end_transaction a:1 10
  once 1
  out_satisfies '.paused == 10'
}

scenario deleted_offsets_are_reported_and_repaired sqlite
deleted_offsets_are_reported_and_repaired() {
  db "create table items (id int primary key, name text, note text); insert into items values (1, 'row1', 'n'), (2, 'row2', 'n'), (3, 'row3', 'n')"
  share_topic 3 --db "$(sqlite_target)"
  on 0 verify
  db "update items set name = 'missed' where id = 1; delete from items where id = 3"
  emit u 1 "$(named missed)"
  emit d 3
  # Messages that change no row push these out.
  for _ in {1..7}; do printf '\t{"schema":{},"payload":{"op":"m","source":{},"text":"%900000s"}}\n' ''; done | produce erp.main.items 1
  once 1
  out_satisfies '.unverified.items | contains("2 of its rows")'
  on 1 verify --repair-from local --yes
  once
  items_are '1|missed' '2|row2'
}

scenario an_older_state_does_not_hide_that_a_table_is_unverified sqlite
an_older_state_does_not_hide_that_a_table_is_unverified() {
  share_topic 3
  mkdir backup
  cp ./*.state* backup
  emit d 3
  for _ in {1..7}; do printf '\t{"schema":{},"payload":{"op":"m","source":{},"text":"%900000s"}}\n' ''; done | produce erp.main.items 1
  once 1
  rm ./*.state*
  cp backup/* .
  on 1 status
  once 1
  out_satisfies '.unverified | has("items")'
}

scenario a_snapshot_without_its_start_deletes_nothing sqlite
a_snapshot_without_its_start_deletes_nothing() {
  share_topic 16
  snapshot_ms=$((snapshot_ms + 1))
  # The last of these large events push the first ones out.
  for id in {1..15..2}; do printf '%s%900000s\n' "$(snapshot=true event r "$id" "$(named "row$id")")" ''; done | produce erp.main.items 1
  for id in {2..16..2}; do snapshot=$([ "$id" = 16 ] && echo last || echo true) event r "$id" "$(named "row$id")"; done | produce erp.main.items 0
  once 1
  out_satisfies '.paused == 0 and (.unverified.items | contains("a part of its last snapshot"))'
  chain_gives 'select count(*) from shop.items' 16
}

scenario rows_without_a_key_arrive_once sqlite
rows_without_a_key_arrive_once() {
  start_mock erp.main.notes:1
  table=notes partitions=1
  emit_snapshot 1 1
  adopt_topics 0
  change_contract propose shop.lua
  emit c 2 "$(named two)"
  emit c 4 "$(named four)"
  binlog_position=100
  emit c 2 "$(named two)"
  once
  # At the last position, it could also be a second statement of a compressed transaction.
  emit c 4 "$(named four)"
  once 1
  out_satisfies '.skipped == 1 and (.entries | map(.reason) == ["possible_repeat"])'
  on 0 retry --all
  once
  emit_snapshot 1 1 3
  once 1 # the snapshot lacks the other rows
  chain_gives 'select id from shop.notes order by id' 1 1 2 3 4 4
}

scenario a_batch_that_is_written_twice_doubles_no_row sqlite
a_batch_that_is_written_twice_doubles_no_row() {
  start_mock erp.main.notes:1
  for id in 1 1; do table=notes snapshot=true event r $id "$(named equal)"; done > rows
  cat rows rows | produce erp.main.notes 0
  adopt_topics 0
  change_contract propose shop.lua
  once 1
  out_satisfies '.entries | map(.reason) == ["possible_repeat", "possible_repeat"]'
  chain_gives 'select id from shop.notes' 1 1
}

scenario other_encodings_are_refused_by_name sqlite
other_encodings_are_refused_by_name() {
  start_mock erp.main.{avro,plain,flat}:1 erp.main.notes:2
  printf '\t\0\0\0\0\1data\n' | produce erp.main.avro 0
  printf '\t{"after":{"id":1},"op":"c"}\n' | produce erp.main.plain 0
  printf '\t{"schema":{"type":"struct"},"payload":{"id":1}}\n' | produce erp.main.flat 0
  table=notes partitions=2 emit_snapshot 1
  adopt_topics 1
  out_has Avro 'JSON without schemas' ExtractNewRecordState 'one partition'
  [ ! -e sync.toml ] || fail 'a file was written'
}

scenario another_cluster_needs_a_promotion sqlite
another_cluster_needs_a_promotion() {
  share_topic 1
  start_mock erp.main.items:2
  set_in_file brokers "\"$brokers\""
  emit u 1 "$(named test)"
  on 2 run --once
  err_advises other_cluster promote
  items_are '1|row1'
  on 0 promote --yes
  once 1
  items_are '1|test'
}

# read_topic TOPIC: as the output of `expect`, its events with the id of their key. A tombstone has nothing else.
read_topic() {
  kcat -b "$brokers" -C -t "$1" -eqJ > records
  expect 0 gojq --slurp 'map((.payload // "{}" | fromjson.payload) + {key: (.key | fromjson.payload.id)})' records
}
publish() { expect 0 "$tally" sync init sync.toml --kafka "$brokers" --topics 'mesh.*' --mirror "$@"; }

scenario topics_follow_the_chain sqlite
topics_follow_the_chain() {
  start_mock mesh.{trade_orders,tally_sync,taken}:1
  put orders "$(new_order a 1.28)" "$(new_order b 2)"
  publish trade.orders
  out_has 'until it compacts'
  on 2 verify
  err_advises no_database 'for files and topics, use check'
  on 0 check
  once
  put orders "$(new_order a -1.28)" "$(new_order c 3)"
  delete orders b
  once
  erase orders c
  once
  once
  read_topic mesh.trade_orders
  out_satisfies 'map([.key, .op]) == [["a", "r"], ["b", "r"], ["a", "u"], ["c", "c"], ["b", "d"], ["b", null], ["c", "d"], ["c", null]]' \
    '.[2] | .before.amount == "AIA=" and .after.amount == "gA==" and .source.author == "admin@hq" and .source.height > 0' \
    '.[6] | .source.erased and .before.amount == null'

  # Nothing goes back to the chain, and the topic of another producer is left alone.
  expect 1 "$tally" sync adopt --file back.toml --kafka "$brokers" --topics 'mesh.trade_*' --contract back
  out_has 'not sent back'
  printf 'key\tvalue\n' | produce mesh.taken 0
  printf '[[table]]\nchain = "trade.items"\nlocal = "taken"\ndirection = "mirror"\n' >> sync.toml
  on 2 run --once
  err_has 'another producer'
}

scenario a_topic_has_the_rows_that_the_account_may_read sqlite
a_topic_has_the_rows_that_the_account_may_read() {
  start_mock mesh.{stock,tally_sync}:1
  put stock '{"region":"north","id":1,"quantity":1}' '{"region":"south","id":2,"quantity":1}'
  publish trade.stock=stock --as erp
  once
  expect 0 "$tally" account grant erp manager
  expect 0 "$tally" account revoke erp clerk
  once
  read_topic mesh.stock
  out_satisfies 'map([.key, .op]) == [[1, "r"], [2, "r"], [1, null]]'
}

scenario lost_blocks_wait_for_a_person sqlite
lost_blocks_wait_for_a_person() {
  start_mock mesh.{items,tally_sync}:1
  put items '{"id":1}'
  publish trade.items=items
  down && cp -a "$mesh/hq/data" earlier && up
  put items '{"id":2}'
  once
  down && rm -r "$mesh/hq/data" && mv earlier "$mesh/hq/data"
  expect 0 "$tally" node recover prepare
  expect 0 "$tally" node recover accept "$mesh/hq/hq.statement" --yes
  up
  put items '{"id":3}'
  on 2 run --once
  err_advises topics_with_lost_rows 'last copy' --lost
  on 0 discard --lost --yes
  once
  read_topic mesh.items
  out_satisfies 'map([.key, .op]) == [[1, "r"], [2, "r"], [1, "r"], [3, "r"], [2, null]]'
}

no_day_is_left() { [ "$(on_chain 'select count(*) from diary.days')" = 0 ]; }

scenario a_row_that_retires_after_a_recovery_gets_no_tombstone sqlite
a_row_that_retires_after_a_recovery_gets_no_tombstone() {
  local id
  start_mock mesh.{days,tally_sync}:1
  echo 'return { contract = "diary", version = 1, tables = { days = {
    key = {"day", "id"}, fields = { day = date, id = int64 }, read = {"anyone"}, store = {"anyone"} } } }' > one.lua
  sed 's/version = 1/version = 2/; s/read = /retire = { by = "day", after_days = 400 }, &/' one.lua > two.lua
  change_contract propose one.lua
  echo '{"day":"2001-01-01","id":1}' | expect 0 "$tally" store - --format ndjson --table diary.days
  publish diary.days=days
  down && cp -a "$mesh/hq/data" earlier && up
  for id in {1..20}; do put items "{\"id\":$id}"; done # the row will retire below the height of the first snapshot
  once
  down && rm -r "$mesh/hq/data" && mv earlier "$mesh/hq/data"
  expect 0 "$tally" node recover prepare
  expect 0 "$tally" node recover accept "$mesh/hq/hq.statement" --yes
  up
  change_contract propose two.lua
  (within "$deadline_s" no_day_is_left) || fail 'the row does not retire'
  on 0 discard --lost --yes
  once
  read_topic mesh.days
  out_satisfies 'map([.key, .op]) == [[1, "r"], [1, "r"]]'
}

scenario a_standby_for_topics_waits_while_the_first_process_runs sqlite
a_standby_for_topics_waits_while_the_first_process_runs() {
  share_topic 1
  start_running
  cp sync.toml standby.toml
  file=standby.toml on 2 run --once
  err_has 'another process'
  emit u 1 "$(named later)"
  soon state_is '.state == "running" and .pending == 0'
  stop
  items_are '1|later'
}
