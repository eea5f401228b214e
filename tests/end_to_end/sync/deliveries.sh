# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# D1 to D3: a delivery is acknowledged when its row is in the database.

# The contract app, whose rows can be distributed.
propose_deliveries() {
  local rights='read = all, store = all, delete = all, distribute = all'
  propose_app "jobs = { key = { 'id' }, fields = { id = int64, n = int64 }, $rights },
    notes = { key = { 'id' }, fields = { id = int64, n = int64 }, $rights },
    calls = { key = { 'id' }, fields = { id = int64, n = int64, phone = optional(encrypted(text{max=20}, { 'hq' })) }, $rights }"
}
# deliver TABLE ID [N [RECIPIENT]]: stores the row, and distributes it.
deliver() {
  echo "{\"id\":$2,\"n\":${3:-1}}" | expect 0 "$tally" store - --format ndjson --table "app.$1"
  expect 0 "$tally" delivery send "app.$1" "$2" --to "${4:-hq}"
}
acknowledge_deliveries() { sed -i '/^\[database\]/a acknowledge_deliveries = true' sync.toml; }
open_deliveries() { on_chain "select number from distribution.deliveries where state = 'open' order by number" | paste -sd ' '; }
open_are() { [ "$(open_deliveries)" = "$1" ]; }
only_open() { open_are "$1" || fail "the open deliveries are: $(open_deliveries), not: $1"; }

scenario only_deliveries_whose_rows_are_in_the_database_are_acknowledged
only_deliveries_whose_rows_are_in_the_database_are_acknowledged() {
  propose_deliveries
  db 'create table jobs (id int primary key, n int check (n < 100)); insert into jobs values (1, 7)'
  deliver jobs 1 # the load keeps the local row
  deliver jobs 2
  init 0 --receive jobs=app.jobs --acknowledge-deliveries
  once_any
  only_open 1

  deliver notes 3
  deliver jobs 4 100
  deliver jobs 5 1 admin@hq
  deliver jobs 6
  deliver jobs 7
  expect 0 "$tally" delete app.jobs 7
  once 1
  db_gives 'select id from jobs order by id' 1 2 5 6
  only_open '1 3 4 5'

  start
  soon grep -q 'the delivery 1 of app.jobs stays open: its row in jobs differs' sync.log
  db 'update jobs set n = 1 where id = 1'
  deliver jobs 8
  soon open_are '3 4 5'
  stop

  echo '{"id":4,"n":99}' | expect 0 "$tally" store - --format ndjson --table app.jobs
  once_any
  db_gives 'select n from jobs where id in (4, 8) order by id' 99 1
  only_open '3 5'
}

# The same state as after a crash between the commit and the acknowledgement.
scenario rows_that_were_applied_earlier_are_acknowledged_once sqlite
rows_that_were_applied_earlier_are_acknowledged_once() {
  local id
  propose_deliveries
  expect 0 "$tally" sync init sync.toml --db "$("${database}_target")" --mirror app.jobs=jobs
  for id in {1..450}; do echo "{\"id\":$id,\"n\":1}"; done | expect 0 "$tally" store - --format ndjson --table app.jobs
  for id in {1..450}; do echo "{\"table\":\"jobs\",\"key\":[$id],\"to\":{\"tier\":\"level1\"}}"; done |
    expect 0 "$tally" store - --format ndjson --call app.distribute
  once
  only_open "$(echo {1..450})"

  acknowledge_deliveries
  status_advises unacknowledged_deliveries 'deliveries are not acknowledged' 'lacks the scope write:app'
  take_grant
  once
  only_open ''
  sends_nothing
}
take_grant() {
  [[ $(< "$scratch/out") =~ \`tally\ (account\ grant[^\`]*)\` ]] || fail "no grant in: $(cat "$scratch/out")"
  run_printed 0 "${BASH_REMATCH[1]}"
}

scenario a_value_that_is_not_decrypted_is_not_acknowledged sqlite
a_value_that_is_not_decrypted_is_not_acknowledged() {
  propose_deliveries
  db 'create table calls (id int primary key, n int)'
  expect 0 "$tally" account add plain --scope write --save
  expect 0 "$tally" sync init sync.toml --db "$("${database}_target")" --as plain --keep-account --receive calls=app.calls
  echo '{"id":1,"n":1,"phone":"555-0101"}' | expect 0 "$tally" store - --format ndjson --table app.calls
  expect 0 "$tally" delivery send app.calls 1 --to hq
  expect 2 "$tally" delivery take --as plain
  err_has 'stays open' 'lacks the scope decrypt:app'

  once
  acknowledge_deliveries
  deliver calls 2
  start
  soon open_are 1
  db_gives 'select id from calls order by id' 1 2
  status_advises unacknowledged_deliveries 'deliveries are not acknowledged' 'lacks the scope decrypt:app'
  take_grant
  soon open_are ''
  stop
}

scenario the_added_account_may_acknowledge sqlite
the_added_account_may_acknowledge() {
  propose_deliveries
  expect 0 "$tally" sync join app --db "$("${database}_target")" --acknowledge-deliveries
  deliver calls 1
  once
  only_open ''
}

# The applier commits asynchronously, and a standby that is missing shows which commits wait.
scenario a_row_is_durable_before_it_is_acknowledged postgresql
a_row_is_durable_before_it_is_acknowledged() {
  propose_deliveries
  init 0 --mirror app.jobs=jobs --acknowledge-deliveries
  once
  start
  soon grep -q running sync.log
  require_standby absent
  soon db_is 'show synchronous_standby_names' absent
  deliver jobs 1
  soon db_is "select count(*) from jobs, pg_stat_activity where wait_event = 'SyncRep' and query like '%tally_state%'" 1
  only_open 1
  require_standby ''
  soon open_are ''
  stop
}
require_standby() {
  as_administrator db "alter system set synchronous_standby_names = '$1'"
  as_administrator db 'select pg_reload_conf()' > /dev/null
}

scenario a_hosted_party_acknowledges_only_its_own_deliveries sqlite
a_hosted_party_acknowledges_only_its_own_deliveries() {
  local party
  down
  rm -r "$mesh"
  make_mesh hq:level1 --party mall:level3@hq --party shop:level3@hq
  up
  propose_deliveries
  expect 0 "$tally" sync init sync.toml --db "$("${database}_target")" --as admin@mall --mirror app.jobs=jobs --acknowledge-deliveries
  for party in hq mall shop; do deliver jobs 1 1 "$party"; done
  once
  chain_gives 'select party, state from distribution.deliveries order by party' 'hq|open' 'mall|handed_over' 'shop|open'
}
