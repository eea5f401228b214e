# shellcheck shell=bash disable=SC2154,SC2034 # shares variables with `run`, lib.sh and database_servers.sh
# L1 to L8: the log of PostgreSQL as a source. The tables are adopted as the contract app, and a partner joins it.

# share_log [OPTION...]: adopts the tables, and loads them. --capture can choose triggers instead.
share_log() {
  is_among --capture "$@" || set -- --capture log "$@"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp "$@"
  change_contract propose app.lua
  once
}
# join_log SCHEMA [OPTION...]
join_log() {
  new_database partner
  expect 0 "$tally" account add partner --scope "$all_scopes" --role clerk --save
  as_partner db "$1"
  expect 0 "$tally" sync join app --file partner.toml --db "$(as_partner postgresql_target)" --as partner "${@:2}"
  as_partner once
}
as_partner() { db_name=partner file=partner.toml "$@"; }
partner_says() { "$tally" sync status partner.toml -o json | json_satisfies "$1"; }
app_gives() { chain_gives "${1/ from / from app.}" "${@:2}"; }
held_entry() { sqlite3 sync.state "select number from tally_held where status = 'refused' order by number limit 1"; }
drop_slot() { db "select pg_drop_replication_slot(slot_name) from pg_replication_slots" > /dev/null; }
slot_is_idle() { db_is 'select count(*) from pg_replication_slots where active' 0; }
changes_of() { "$tally" history row "app.$1" "$2" -o json | jq '.changes | length'; }
readonly log_items='create table items (id int primary key, name text unique, quantity numeric(6,2), cost int)'

scenario the_log_needs_only_a_slot_and_publications postgresql
the_log_needs_only_a_slot_and_publications() {
  db "$log_items; create table events (what text); insert into items values (1, 'a', 1, 7), (2, 'b', 2, 7); insert into events values ('x'), ('x')"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp --except items.cost
  out_has 'read from the log'
  [ ! -e sync.state ] || fail 'adopt has made a file of state'
  change_contract propose app.lua
  once
  db "insert into items values (3, 'c', 3, 7); update items set quantity = 5 where id = 1; delete from items where id = 2; insert into events values ('y')"
  on 0 status -o json
  out_satisfies '.pending == 4'
  on 0 verify
  on 2 remove
  once
  app_gives 'select id, quantity from items' '1|5.00' '3|3.00'
  app_gives 'select what from events order by what' x x y
  db 'update events set what = what; update items set cost = 8' # neither fails, nor changes a shared value
  once
  [ "$(changes_of items 1)" -eq 2 ] || fail 'a change of a local column is in the history'
  sends_nothing
  db_gives "select count(*) from pg_trigger union all select count(*) from pg_class where relname like 'tally%'" 0 0
  expect 2 "$tally" delete app.items 1
  on 0 remove
  db_gives 'select count(*) from pg_replication_slots union all select count(*) from pg_publication' 0 0
}

scenario a_removal_without_the_state_does_not_end_the_copy postgresql
a_removal_without_the_state_does_not_end_the_copy() {
  db "$log_items"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp
  change_contract propose app.lua
  once
  rm sync.state* # as on a clone
  on 0 remove
  out_has 'can be a clone' 'tally copy end hq/'
  expect 0 "$tally" list erasure.copies -o json
  out_satisfies '[.rows[].row.state] == ["active"]'
}

scenario the_triggers_are_removed_before_the_log_is_read postgresql
the_triggers_are_removed_before_the_log_is_read() {
  db "$log_items; insert into items values (1, 'a', 1, 7)"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp --capture triggers
  change_contract propose app.lua
  once
  sed -i '/^capture = /d; /^\[database\]/a capture = "log"' sync.toml
  status_advises capture_triggers 'still has triggers' 'capture = "triggers"'
  set_in_file capture '"triggers"'
  take_advice_in out 0 remove sync.toml
  set_in_file capture '"log"'
  once
  db "update items set name = 'b'"
  once
  app_gives 'select name from items' b
}

scenario adopt_says_what_the_log_needs postgresql
adopt_says_what_the_log_needs() {
  local adopt=("$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp)
  db 'create table items (id int primary key deferrable)'
  expect 0 "${adopt[@]}"
  out_has 'triggers will capture' 'replica identity'
  rm sync.toml app.lua
  db 'drop table items; create table items (id int primary key)'
  as_administrator db 'alter role erp noreplication'
  expect 0 "${adopt[@]}" --capture log
  as_administrator db 'alter role erp replication'
  out_has 'alter role "erp" replication'
  rm sync.toml app.lua
  as_administrator db 'alter system set max_slot_wal_keep_size = -1' && as_administrator db 'select pg_reload_conf()' > /dev/null
  soon db_is 'show max_slot_wal_keep_size' -1
  local code=0
  "${adopt[@]}" > unlimited || code=$?
  expect 0 "${adopt[@]}" --allow-unlimited-log
  as_administrator db "alter system set max_slot_wal_keep_size = '1GB'" && as_administrator db 'select pg_reload_conf()' > /dev/null
  if [ $code -ne 1 ] || ! grep -q max_slot_wal_keep_size unlimited; then fail "exit $code: $(cat unlimited)"; fi
}

scenario a_partner_gets_logged_changes_without_triggers postgresql
a_partner_gets_logged_changes_without_triggers() {
  db "$log_items; insert into items values (1, 'a', 1, 0), (2, 'b', 2, 0)"
  share_log --except items.cost
  join_log "$log_items"
  as_partner db "update items set cost = 100 + id; update items set quantity = 9 where id = 2"
  as_partner db_gives 'select count(*) from pg_trigger' 0
  db "update items set id = 10 where id = 1; update items set quantity = 3 where id = 2"
  once
  as_partner once
  out_satisfies '.copies == 1'
  as_partner db_gives 'select id, quantity, cost from items order by id' '2|3.00|102' '10|1.00|101'
  as_partner db "update items set name = 'mine' where id = 2"
  as_partner on 1 verify
}

scenario a_partner_sees_that_the_writer_has_paused postgresql
a_partner_sees_that_the_writer_has_paused() {
  local tables="$log_items; create table parts (id int primary key)"
  db "$tables"
  share_log
  join_log "$tables"
  soon partner_says '.idle_writers["erp@hq"] | test("stopped")'
  start
  soon partner_says '.idle_writers == {}'
  hide_rows parts
  soon partner_says '.idle_writers["erp@hq"] | test("paused")'
  show_rows parts
  soon partner_says '.idle_writers == {}'
  db "insert into items values (1, 'a', 'NaN', 0)"
  soon partner_says '.idle_writers["erp@hq"] | test("paused")'
  stop
}

# Both are in one operation.
scenario a_rejected_row_holds_up_only_its_logged_transaction postgresql
a_rejected_row_holds_up_only_its_logged_transaction() {
  db "$log_items"
  share_log
  join_log "$log_items; alter table items add check (quantity < 100)"
  db "insert into items values (1, 'a', 1, 0), (2, 'b', 500, 0)"
  db "insert into items values (3, 'c', 1, 0)"
  once
  as_partner once 1
  as_partner db_gives 'select id from items' 3
}

scenario accept_gives_the_statements_for_wider_columns postgresql
accept_gives_the_statements_for_wider_columns() {
  local schema="create type mood as enum ('sad'); create table sessions (id int primary key, lang varchar(2) not null, size int, feels mood)"
  db "$schema"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp
  out_has 'look like sessions'
  change_contract propose app.lua
  once
  join_log "$schema"
  db "alter table sessions alter lang type varchar(8), alter lang drop not null, alter size type bigint; alter type mood add value 'ok'"
  on 0 draft
  change_contract propose app-2.lua
  on 0 accept --yes
  as_partner on 0 accept --yes --create -o json
  as_partner db "$(out_value '.statements | join(";")')"
  db "insert into sessions values (1, 'zh-Hans', 5000000000, 'ok'), (2, null, 1, 'sad')"
  once
  as_partner once
  as_partner db_gives 'select * from sessions order by id' '1|zh-Hans|5000000000|ok' '2||1|sad'
}

scenario a_refused_row_does_not_stop_the_log postgresql
a_refused_row_does_not_stop_the_log() {
  db "${log_items/ unique/}"
  share_log
  db "insert into items values (1, 'a', 1, 0), (2, 'b', 'NaN', 0)"
  db "insert into items values (3, 'c', 1, 0)"
  db "insert into items values (4, repeat('x', 4000000), 1, 0)"
  once 1
  out_satisfies '.refused == 2 and .waiting == 1 and .entries[0].steps[0].arguments.row.id == "2"'
  app_gives 'select id from items' 3
  db "update items set quantity = 2 where id = 2"
  once 1
  out_satisfies '.refused == 1 and .waiting == 0'
  app_gives 'select id from items' 1 2 3
  on 0 retry --all
  once 1
  out_satisfies '.refused == 1'
  on 0 discard "$(held_entry)"
  once 1
  out_satisfies '.refused == 0 and (.unverified | has("items"))'
}

scenario a_logged_transaction_waits_behind_one_with_the_same_row postgresql
a_logged_transaction_waits_behind_one_with_the_same_row() {
  db "$log_items; insert into items values (1, 'a', 100, 0), (2, 'b', 100, 0), (3, 'c', 100, 0), (4, 'd', 100, 0)"
  share_log
  cp sync.state older
  db "update items set quantity = quantity + 30 * (2 * id - 3) where id in (1, 2); insert into items values (5, 'e', 'NaN', 0)"
  db 'update items set quantity = quantity + 5 * (id - 2) where id in (1, 3)'
  db 'update items set quantity = 1 where id = 4'
  once 1
  app_gives 'select quantity from items order by id' 100.00 100.00 100.00 1.00

  rm sync.state* && cp older sync.state
  on 1 status
  once 1
  out_satisfies '.refused == 1 and .waiting == 3'
  on 0 discard --row app.items=5
  once 1
  app_gives 'select quantity from items order by id' 65.00 130.00 105.00 1.00
  chain_gives 'select count(distinct _operation) from history(app.items) where quantity in (65, 130, 105)' 1

  rm sync.state* && mv older sync.state # it does not know of the discard
  once 1
  out_satisfies '.refused == 1'
}

# The transaction is too large for memory, and its deletes come last.
scenario a_pause_holds_all_of_a_large_logged_transaction postgresql
a_pause_holds_all_of_a_large_logged_transaction() {
  db "create table unpaid (id int primary key); create table paid (id int primary key); insert into unpaid $(series 600) select i from s"
  share_log
  db "delete from unpaid; insert into unpaid $(series 600) select i + 600 from s"
  once
  db "insert into paid $(series 9000) select i from s; delete from unpaid"
  once 1
  out_satisfies '.paused == 600 and .waiting == 9000'
  app_gives 'select count(*) from paid' 0
  on 0 retry --deletes --yes
  once
  app_gives 'select count(*) from paid' 9000
  app_gives 'select count(*) from unpaid' 0
}

# One parent is refused in the load, and one later. A partner would reject their children.
scenario a_logged_child_waits_for_its_refused_parent postgresql
a_logged_child_waits_for_its_refused_parent() {
  db "$log_items; create table parts (id int primary key, item int references items);
    insert into items values (1, 'a', 'NaN', 0), (2, 'b', 2, 0); insert into parts values (1, 1), (2, 2)"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp --capture log --allow-refused-rows
  change_contract propose app.lua
  once 1
  db "insert into items values (3, 'c', 'NaN', 0)"
  db 'insert into parts values (3, 3), (4, 2)'
  db 'insert into parts values (5, 2)'
  once 1
  app_gives 'select id from parts' 2 5
  db 'update items set quantity = 1'
  once
  app_gives 'select id from parts' 1 2 3 4 5
}

is_late_after_a_change() {
  db 'update items set quantity = 1, cost = cost + 1'
  state_is '(.problem | contains("the snapshot waits")) and .sending_lag_ms > 5000'
}

scenario a_repair_that_waits_is_reported_although_its_row_keeps_changing postgresql
a_repair_that_waits_is_reported_although_its_row_keeps_changing() {
  db "$log_items; create table unshared (id int)"
  share_log --except unshared
  sed -i '1i max_lag_seconds = 5' sync.toml
  db "insert into items values (1, 'a', 'NaN', 0)"
  once 1
  open_session 'begin; insert into unshared values (1);'
  start
  soon is_late_after_a_change
  echo 'rollback;' >&4
  soon state_is '.pending == 0'
  stop
  app_gives 'select id from items' 1
}

scenario a_deferred_key_in_the_log_sends_its_net_effect postgresql
a_deferred_key_in_the_log_sends_its_net_effect() {
  db "create table items (id int primary key deferrable initially deferred, name text); alter table items replica identity full;
    insert into items values (1, 'old'), (2, 'other')"
  share_log
  db "insert into items values (1, 'new'); delete from items where name = 'old'"
  once
  app_gives 'select id, name from items' '1|new' '2|other'

  db "insert into items $(series 1100) select i, i from s where i > 2"
  once
  db 'update items set id = id + 1'
  once
  app_gives "select count(*), min(id), max(id) from items where name <> 'other'" '1099|2|1101'
  chain_gives 'select count(distinct _height) < 10 from history(app.items)' true
  [ "$(changes_of items 1101)" -ge 2 ] || fail 'the row has lost its history'
}

scenario a_long_circle_of_keys_waits_for_a_person postgresql
a_long_circle_of_keys_waits_for_a_person() {
  db "create table items (id int primary key deferrable, name int); alter table items replica identity full;
    insert into items $(series 600) select i, i from s"
  share_log
  join_log 'create table items (id int primary key, name int, cost int)'
  as_partner db 'update items set cost = id'
  db 'update items set id = id % 600 + 1'
  once 1
  on 1 status
  out_has 'in a circle'
  on 2 discard "$(held_entry)"
  err_has 'this deletes 1 row on the chain'
  on 0 retry --all
  once 1
  app_gives 'select count(*) from items where id = name' 600
  on 0 retry "$(held_entry)" --overwrite --yes
  once
  as_partner once
  as_partner db_gives 'select count(*), count(*) filter (where cost = name) from items where id = name % 600 + 1' '600|599'
  as_partner db_gives 'select id from items where cost is null; select count(*) from tally_undo' 1 1
}

scenario long_values_that_the_log_lacks_stay postgresql
long_values_that_the_log_lacks_stay() {
  local long="(select string_agg(md5(i::text), '') from generate_series(1, 1000) i)"
  db "create table pages (id int primary key, views int, body text, secret text); insert into pages values (1, 0, $long, $long)"
  share_log --encrypt pages.secret
  db 'update pages set views = 1'
  db 'update pages set id = 2'
  db 'update pages set views = 2'
  once
  app_gives 'select id, views, length(body), length(secret) from pages' '2|2|32000|32000'
  [ "$(changes_of pages 2)" -ge 3 ] || fail 'the row has lost its history'
}

scenario the_log_brings_no_erased_row_back postgresql
the_log_brings_no_erased_row_back() {
  db "$log_items; insert into items values (1, 'SECRET', 1, 0), (2, 'b', 2, 0), (3, 'OTHER SECRET', 3, 0)"
  share_log --erasers hq
  expect 0 "$tally" erase app.items 1 --reason asked
  expect 0 "$tally" erase app.items 3 --reason asked
  db 'update items set quantity = 7 where id < 3'
  once 1
  out_satisfies '.entries | map(.reason) == ["erased"]'
  db 'update items set id = 11 where id = 1'
  once 1
  soon slot_is_idle
  drop_slot
  once 1
  out_satisfies '.entries | map(.steps[0].arguments.row.id) | sort == ["11", "3"]'
  app_gives 'select id, quantity from items' '2|7.00'
  ! grep -aq SECRET sync.state* || fail 'the file of the state has values'
  db 'delete from items where id <> 2'
  once
  db "insert into items values (3, 'new', 1, 0)"
  once
  app_gives 'select id, name from items' '2|b' '3|new'
}

scenario the_log_brings_no_anonymised_value_back postgresql
the_log_brings_no_anonymised_value_back() {
  db "$log_items; insert into items values (1, 'SECRET', 1, 0), (2, 'b', 2, 0)"
  share_log --personal items.name --erasers hq
  anonymise app.items 1 name
  db 'update items set quantity = 7, id = id + 10'
  once 1
  out_satisfies '.entries == [] and (.erased_rows | length == 1)'
  app_gives 'select id, name, quantity from items' '11||7.00' '12|b|7.00'
  db 'delete from items where id = 11'
  db "insert into items values (11, 'SECRET', 1, 0)"
  once 1
  out_satisfies '.entries | map(.reason) == ["erased"]'
  app_gives 'select id from items' 12
  db 'delete from items where id = 11'
  once
  soon erp_has_erased
}

scenario the_log_lets_us_erase_where_the_file_says_so postgresql
the_log_lets_us_erase_where_the_file_says_so() {
  db "$log_items; insert into items values (1, 'SECRET', 1, 0), (2, 'SECRET too', 2, 0)"
  share_log --personal items.name --erasers hq --erase-here
  expect 0 "$tally" erase app.items 2 --reason asked
  anonymise app.items 1 name
  db 'update items set id = id + 10, quantity = 7'
  once
  db_gives "select id, coalesce(name, 'none') from items" '11|none'
  app_gives 'select id, name, quantity from items' '11||7.00'
  soon erp_has_erased
}

scenario an_erased_row_does_not_return_under_another_key postgresql
an_erased_row_does_not_return_under_another_key() {
  db "create table calls (month int, id int, name text, primary key (month, id)) partition by list (month);
    create table calls_1 partition of calls for values in (1); create table calls_2 partition of calls for values in (2);
    insert into calls values (1, 1, 'SECRET'), (1, 2, 'SECRET'), (1, 3, 'stays')"
  share_log --erasers hq
  expect 0 "$tally" erase app.calls 1,1 --reason asked
  expect 0 "$tally" erase app.calls 1,2 --reason asked
  db 'update calls set id = 12 where id = 2'
  db 'update calls set month = 2 where id in (1, 3)'
  once 1
  out_satisfies '.refused == 2'
  on 0 discard --all
  once 1
  db "update calls set name = name || '!'"
  once 1
  app_gives 'select month, id, name from calls' '2|3|stays!'
}

scenario an_erased_row_does_not_replace_one_whose_delete_waits postgresql
an_erased_row_does_not_replace_one_whose_delete_waits() {
  db "$log_items; insert into items values (1, 'SECRET', 1, 0), (2, 'b', 2, 0)"
  share_log --erasers hq
  limit_deletes 0
  expect 0 "$tally" erase app.items 1 --reason asked
  db 'delete from items where id = 2; update items set id = 2'
  once 1
  out_satisfies '.paused == 1 and .erased_rows == [{"row": "app.items 2", "problem": "delete it from items"}]'
  app_gives 'select id, name from items' '2|b'
  on 0 retry --deletes --yes
  once 1
  out_satisfies '.paused == 0 and (.entries | map(.reason) == ["erased"])'
  app_gives 'select count(*) from items' 0
}

scenario changes_that_bypass_the_log_are_found postgresql
changes_that_bypass_the_log_are_found() {
  local publication
  db "$log_items; alter table items alter name set not null; create table events (what text);
    insert into items values (1, 'a', 1, 0); insert into events values ('x')"
  share_log
  db 'alter table items replica identity using index items_name_key; update items set id = 2; alter table items replica identity default'
  once
  app_gives 'select id from items' 2
  publication=$(db 'select min(pubname) from pg_publication')
  db "alter publication $publication set (publish = 'insert')"
  db 'update items set quantity = 5'
  db "alter publication $publication set (publish = 'insert, update, delete, truncate')"
  once
  app_gives 'select quantity from items' 5.00
  db "update events set what = 'y'"
  soon slot_is_idle
  drop_slot
  once 1
  out_satisfies '.entries[0].reason == "no_key"'
  app_gives 'select what from events' x
}

scenario a_stream_that_has_worked_is_opened_again_without_an_error postgresql
a_stream_that_has_worked_is_opened_again_without_an_error() {
  local id before
  db "$log_items"
  share_log
  start
  for id in 1 2 3; do
    before=$(db "insert into items (id) values ($id) returning pg_current_wal_insert_lsn()")
    soon db_is "select confirmed_flush_lsn > '$before' from pg_replication_slots" t
    [ "$id" -eq 3 ] || db_gives 'select pg_terminate_backend(active_pid, 5000) from pg_replication_slots' t
  done
  stop
  app_gives 'select count(*) from items' 3
  ! grep 'trying again' sync.log || fail 'it has reported an error'
}

scenario a_gap_in_the_log_is_repaired postgresql
a_gap_in_the_log_is_repaired() {
  db "$log_items; create table events (what text); insert into items $(series 3000) select i, i, 1, 0 from s; insert into events values ('x')"
  share_log
  join_log "$log_items; create table events (what text)"
  soon slot_is_idle
  drop_slot
  db "update items set name = null where id = 1; update items set name = '1' where id = 3000; update items set name = '3000' where id = 1;
    update items set quantity = 2 where id % 2 = 0; delete from items where id = 7; insert into items values (0, '7', 1, 0); insert into events values ('x')"
  on 1 status
  once
  as_partner once
  as_partner db_gives "select count(*), sum(quantity), (select name from items where id = 1), (select count(*) from events) from items" '3000|4500.00|3000|2'
  [ "$(changes_of items 3)" -eq 1 ] || fail 'an equal row was sent again'
  db 'update items set quantity = 3 where id = 3'
  rm sync.state*
  once
  as_partner once
  as_partner db_gives "select quantity, (select count(*) from events) from items where id = 3" '3.00|2'
}

scenario mass_deletes_in_the_log_pause_only_their_table postgresql
mass_deletes_in_the_log_pause_only_their_table() {
  db "$log_items; create table visits (id int primary key); create table notes (id int primary key);
    insert into items $(series 30) select i, i, 1, 0 from s; insert into visits select id from items; insert into notes values (1), (2)"
  share_log --cleaned visits
  limit_deletes 5
  db 'delete from items where id > 10'
  db 'delete from visits where id > 1'
  db "delete from notes where id = 1; insert into items values (31, 'new', 1, 0)"
  once 1
  out_satisfies '.paused == 20'
  app_gives 'select count(*) from items' 31
  app_gives 'select id from visits' 1
  app_gives 'select id from notes' 2
  on 0 retry --deletes --yes
  once
  app_gives 'select count(*) from items' 11
  db 'truncate items'
  once 1
  out_satisfies '.paused == 11'
  on 0 discard --deletes
  once 1
  app_gives 'select count(*) from items' 11
}

scenario a_truncate_in_the_log_pauses_unless_its_rows_are_replaced postgresql
a_truncate_in_the_log_pauses_unless_its_rows_are_replaced() {
  db 'create table items (id int primary key); insert into items values (1), (2)'
  share_log
  db 'truncate items; insert into items values (3), (4)'
  once
  db 'truncate items'
  db 'insert into items values (5)'
  once 1
  app_gives 'select id from items' 3 4
  on 0 retry --deletes --yes
  once
  app_gives 'select id from items' 5
}

scenario the_log_follows_changes_of_the_schema postgresql
the_log_follows_changes_of_the_schema() {
  db "create table calls (month int, id int, fee int, primary key (month, id)) partition by list (month);
    create table calls_1 partition of calls for values in (1); insert into calls values (1, 1, 1)"
  share_log --cleaned calls
  db 'create table calls_2 (like calls including all); insert into calls_2 values (2, 1, 2); alter table calls attach partition calls_2 for values in (2);
    drop table calls_1; insert into calls values (2, 2, 3)'
  once
  app_gives 'select month, id, fee from calls' '2|1|2' '2|2|3'
  db "alter table calls add note text default 'none'; alter table calls rename fee to price; update calls set price = 5 where id = 1;
    create table notes (id int primary key); insert into notes values (1)"
  once 1
  on 0 draft
  change_contract propose app-2.lua
  on 0 accept --yes
  once
  app_gives 'select id, price, note from calls' '1|5|none' '2|3|none'
  app_gives 'select id from notes' 1
}

# The restored server has the slot, and its new log passes the position of the chain.
scenario a_restored_log_waits_for_a_person postgresql
a_restored_log_waits_for_a_person() {
  local postgresql_server=restored
  start_database
  new_database erp
  db "$log_items; insert into items values (1, 'a', 1, 0)"
  share_log
  stop_postgresql
  cp -a "$scratch/restored" "$scratch/backup"
  start_postgresql
  db "insert into items values (2, 'b', 1, 0)"
  once
  stop_postgresql
  rm -r "$scratch/restored" && mv "$scratch/backup" "$scratch/restored"
  start_postgresql
  db "create table other as select generate_series(1, 10000); drop table other; insert into items values (3, 'c', 1, 0)"
  on 2 run --once
  err_has 'sync promote'
  status_advises other_log 'sync promote'
  app_gives 'select id from items' 1 2
  on 0 promote --yes
  once
  app_gives 'select id from items' 1 3

  # This time, the log stays behind the position.
  stop_postgresql
  cp -a "$scratch/restored" "$scratch/backup"
  start_postgresql
  db "create table other as select generate_series(1, 100000); drop table other; insert into items values (4, 'd', 1, 0)"
  once
  stop_postgresql
  rm -r "$scratch/restored" && mv "$scratch/backup" "$scratch/restored"
  start_postgresql
  on 2 run --once
  on 0 promote --yes
  once
  app_gives 'select id from items' 1 3
  start
  db 'create table other ()'
  soon state_is '.state == "running"'
  stop_postgresql # it must not wait for the stream
  stop
  rm -r sync.toml "$scratch/restored"
}
