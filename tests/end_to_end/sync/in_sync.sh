# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 6: "in sync" is true.

# --- Changes that fire no trigger

# A change of items is either on the chain, or reported.
is_in_sync_or_says_so() {
  once_any
  if [ "$exit_code" -eq 0 ]; then
    chain_gives 'select id, name from trade.items order by id' "$(db 'select id, name from items order by id')"
  else
    out_satisfies '.unverified | has("items")'
  fi
}

# The difference is reported until a person repairs it. Then the capture works again.
is_reported_until_repaired() {
  once 1
  out_satisfies '.unverified | has("items")'
  on 1 status
  on 1 verify --repair-from local --yes
  once
  db 'update items set quantity = quantity + 10'
  once
  chain_gives 'select id, name, quantity from trade.items order by id' "$(db 'select id, name, quantity from items order by id')"
}

scenario changes_without_triggers_are_reported
changes_without_triggers_are_reported() {
  create_items
  share_items 2
  miss_change "update items set name = 'hidden' where id = 1"
  is_reported_until_repaired
}

scenario missing_triggers_without_a_difference_are_not_reported
missing_triggers_without_a_difference_are_not_reported() {
  create_items
  share_items 2
  bypass_capture 'update items set cost = 0'
  once
  out_satisfies '.unverified == {}'
}

scenario triggers_that_were_off_for_a_moment_are_noticed postgresql
triggers_that_were_off_for_a_moment_are_noticed() {
  local enable
  create_items
  share_items 2
  enable=$(db "select format('alter table items enable %s trigger %I;', case tgenabled when 'A' then 'always' end, tgname)
    from pg_trigger where tgrelid = 'items'::regclass")
  bypass_capture "update items set name = 'hidden'; $enable"
  is_reported_until_repaired
}

scenario writes_of_a_replica_are_captured postgresql
writes_of_a_replica_are_captured() {
  create_items
  share_items 2 --capture
  db "set session_replication_role = replica;
    insert into items values (3, 'new', 1, 0); update items set name = 'changed' where id = 2; delete from items where id = 1"
  once
  chain_gives 'select name from trade.items order by id' changed new
}

share_partitioned_items() {
  db 'create table items (id int primary key, name varchar(20), quantity int, cost int) partition by range (id);
    create table low partition of items for values from (0) to (3); create table high partition of items for values from (3) to (10)'
  share_items 4 --capture
}

scenario an_attached_partition_is_reported postgresql
an_attached_partition_is_reported() {
  share_partitioned_items
  db "create table higher (like items); insert into higher values (10, 'attached', 1, 0);
    alter table items attach partition higher for values from (10) to (20)"
  is_reported_until_repaired
}

scenario a_truncated_partition_is_reported postgresql
a_truncated_partition_is_reported() {
  share_partitioned_items
  db 'truncate high'
  is_reported_until_repaired
}

scenario a_rewritten_table_is_reported postgresql
a_rewritten_table_is_reported() {
  create_items
  share_items 2
  db 'alter table items alter column quantity type bigint using quantity * 2'
  is_reported_until_repaired
}

scenario renamed_columns_are_followed_and_renamed_enum_values_reported postgresql
renamed_columns_are_followed_and_renamed_enum_values_reported() {
  db "create type label as enum ('item'); create table items (id int primary key, name label, quantity int);
    insert into items values (1, 'item', 1)"
  init 0 --both-ways items=trade.items
  once
  db 'alter table items rename quantity to hidden; update items set hidden = 2; alter table items rename hidden to quantity'
  once
  chain_gives 'select quantity from trade.items' 2
  db "alter type label rename value 'item' to 'renamed'"
  once 1
  out_satisfies '.unverified | has("items")'
}

# As the tools for online schema changes do it.
scenario a_swapped_table_is_captured
a_swapped_table_is_captured() {
  create_items
  share_items 2
  db "create table next_items (id int primary key, name varchar(30), quantity int, cost int); insert into next_items select * from items;
    alter table items rename to old_items; alter table next_items rename to items; insert into items values (3, 'early', 1, 0)"
  is_reported_until_repaired
  db "update old_items set name = 'stale'"
  sends_nothing
}

scenario a_new_column_is_backfilled
a_new_column_is_backfilled() {
  create_items
  share_items 2
  db 'alter table items add column parent int not null default 7'
  once 1
  set_in_file columns '["id", "name", "quantity", "parent"]'
  once
  both_give 'select parent from items' 7 7
}

scenario a_backfill_replaces_no_value_of_a_partner sqlite
a_backfill_replaces_no_value_of_a_partner() {
  create_items
  fill_items 2
  init 0 --capture items=trade.items --on-conflict local
  once
  put items '{"id":1,"name":"item","quantity":1,"parent":5}'
  db 'alter table items add column parent int not null default 7'
  set_in_file columns '["id", "name", "quantity", "parent"]'
  once_any
  chain_gives 'select parent from trade.items order by id' 5 7
  on 0 retry "$(first_stuck)" --keep-local
  once
  both_give 'select parent from items' 7 7
}

# SQLite fires no trigger for the row that REPLACE deletes.
scenario a_row_that_replace_removes_is_not_missed sqlite
a_row_that_replace_removes_is_not_missed() {
  create_items 'unique (cost)'
  share_items 2
  db "insert or replace into items values (3, 'replacing', 1, 101)"
  is_in_sync_or_says_so
  db 'update or replace items set cost = 101 where id = 2'
  is_in_sync_or_says_so
}

scenario replace_is_captured_for_all_kinds_of_unique_index sqlite
replace_is_captured_for_all_kinds_of_unique_index() {
  db "create table items (id int primary key, a text, b text, c text);
    create unique index expression on items (lower(a)); create unique index partial on items (b) where b <> '';
    create unique index collated on items (c collate nocase);
    insert into items values (1, 'x', null, null), (2, null, 'x', null), (3, null, null, 'x')"
  init 0 --capture items=trade.items
  once
  db "replace into items values (4, 'X', null, null), (5, null, 'x', null), (6, null, null, 'X')"
  once
  both_give 'select id from items order by id' 4 5 6
}

# A comparison skips a row while it has an entry.
scenario a_discard_does_not_hide_a_difference_in_another_column sqlite
a_discard_does_not_hide_a_difference_in_another_column() {
  db 'create table items (id int primary key, name varchar(50), quantity int, cost int)'
  share_items 1
  db "update items set name = '$(printf 'x%.0s' {1..41})'" # too long for the field
  miss_change 'update items set quantity = 7'
  once 1
  out_satisfies '.refused == 1'
  on 0 discard --all
  once 1
  out_satisfies '.refused == 0' '.unverified | has("items")'
  db_gives 'select name, quantity from items' 'item|7'
}

scenario a_table_that_is_not_loaded_yet_is_reported sqlite
a_table_that_is_not_loaded_yet_is_reported() {
  create_items
  db 'create table parts (id int primary key); insert into parts values (7)'
  share_items 1
  on 0 status
  lines '[[table]]' 'chain = "trade.parts"' 'local = "parts"' 'direction = "capture"' 'columns = ["id"]' >> sync.toml
  on 1 status
  take_advice 0 finish_load --once
  on 0 status
}

scenario why_and_the_metrics_show_a_difference
why_and_the_metrics_show_a_difference() {
  create_items
  share_items 2
  miss_change "update items set name = 'hidden'"
  start
  soon has_unverified_tables 1
  why_at=hq advised sync_differs
  run_advised 1 sync_differs 'sync status' sync.toml
  take_advice 1 list_differences
  take_advice 0 accept_differences
  soon has_unverified_tables 0
  why_at=hq ended sync_differs
  stop
  chain_gives 'select name from trade.items' item item
}
has_unverified_tables() { get /metrics admin && grep -qxF "tallymesh_sync_unverified{name=\"sync\",account=\"erp@hq\"} $1" "$scratch/out"; }

# --- Keys

scenario a_changed_key_keeps_fields_without_a_column
a_changed_key_keeps_fields_without_a_column() {
  create_items
  share_items 1 --capture
  put items '{"id":1,"parent":7}'
  db 'update items set id = 2, quantity = 2'
  once
  chain_gives 'select id, quantity, parent from trade.items' '2|2|7'
}

scenario a_move_to_another_partition_keeps_fields_without_a_column postgresql
a_move_to_another_partition_keeps_fields_without_a_column() {
  share_partitioned_items
  put items '{"id":1,"parent":7}'
  db 'update items set id = 9 where id = 1'
  once
  chain_gives 'select id, parent from trade.items where id in (1, 9)' '9|7'
}

scenario a_changed_key_keeps_a_hidden_field
a_changed_key_keeps_a_hidden_field() {
  db 'create table offers (id int primary key); insert into offers values (1)'
  init 0 --capture offers=trade.offers
  once
  put offers '{"id":1,"margin":7}'
  db 'update offers set id = 2'
  once
  chain_gives 'select id, margin from trade.offers' '2|7'
}

scenario shifted_keys_keep_all_rows
shifted_keys_keep_all_rows() {
  db "create table items (id int primary key $(! is postgresql || echo deferrable), name varchar(20));
    insert into items values (1, 'a'), (2, 'b'), (3, 'c')"
  init 0 --capture items=trade.items --on-conflict local
  once
  put items '{"id":1,"parent":7}' '{"id":2,"parent":8}' '{"id":3,"parent":9}'
  case $database in
    postgresql) db 'update items set id = id + 1' ;; # for a moment, two rows have the same key
    mariadb) db 'update items set id = id + 1 order by id desc' ;;
    sqlite) db 'begin; update items set id = -id; update items set id = 1 - id; commit' ;;
  esac
  once
  chain_gives 'select id, name, parent from trade.items order by id' '2|a|7' '3|b|8' '4|c|9'
}

scenario the_key_must_be_unique_in_the_local_table
the_key_must_be_unique_in_the_local_table() {
  db "create table items (id int not null, name varchar(20) not null, unique (id, name)); insert into items values (1, 'first')"
  is mariadb || db 'create unique index some_ids on items (id) where id > 100'
  init 1 --capture items=trade.items
  once 2
  err_has 'create a unique index'
  db 'create unique index ids on items (id)'
  once
  db "drop index ids $(! is mariadb || echo on items); insert into items values (1, 'second')"
  once 2
  chain_gives 'select name from trade.items' first
}

scenario an_ignored_update_is_not_sent mariadb
an_ignored_update_is_not_sent() {
  create_items
  share_items 2
  db "update ignore items set id = 2, name = 'ignored' where id = 1"
  sends_nothing
  both_give 'select id, name from items order by id' '1|item' '2|item'
}

scenario a_mirror_that_somebody_has_changed_is_reported sqlite
a_mirror_that_somebody_has_changed_is_reported() {
  put items '{"id":1}'
  init 0 --mirror trade.items=items
  once
  db "delete from items; update tally_tables set compared_ms = 1" # a day later
  once 1
  out_satisfies '.unverified | has("items")'
  on 1 verify --repair-from chain
  once
  db_gives 'select id from items' 1
}

scenario a_repair_does_not_overwrite_a_change_that_has_not_arrived sqlite
a_repair_does_not_overwrite_a_change_that_has_not_arrived() {
  create_items 'check (quantity < 10)'
  share_items 1
  put items '{"id":1,"quantity":10}'
  once 1
  on 1 verify --repair-from local
  sends_nothing 1
}

scenario an_accepted_row_is_reported_again_when_it_changes postgresql
an_accepted_row_is_reported_again_when_it_changes() {
  create_items
  share_items 1
  miss_change "update items set name = 'mine'"
  once 1
  on 0 verify --accept
  once
  miss_change 'update items set quantity = 7'
  once 1
  out_satisfies '.unverified | has("items")'
}

scenario changes_for_a_former_target_are_reported sqlite
changes_for_a_former_target_are_reported() {
  create_items
  share_items 1 --capture
  db 'update items set quantity = 7'
  set_in_file chain '"trade.parts"'
  once 1
  out_satisfies '.refused == 1' '.entries[0].target == "trade.items"'
}

scenario an_insert_before_the_delete_of_a_deferred_key_stays postgresql
an_insert_before_the_delete_of_a_deferred_key_stays() {
  local rule
  db "create table items (id int primary key deferrable initially deferred, name varchar(20)); insert into items values (1, 'first')"
  init 0 --both-ways items=trade.items
  once
  for rule in wait local; do
    set_in_file on_conflict "\"$rule\""
    db "begin; insert into items values (1, '$rule'); delete from items where name <> '$rule'; commit"
    once
    both_give 'select name from items' $rule
  done
}

scenario a_new_number_in_an_identity_column_arrives postgresql
a_new_number_in_an_identity_column_arrives() {
  db 'create table items (id int primary key, quantity int generated always as identity, cost int); insert into items (id, cost) values (1, 7)'
  init 0 --both-ways items=trade.items
  once
  put items '{"id":1,"quantity":5}'
  sends_nothing
  db_gives 'select quantity, cost from items' '5|7'
}

# --- What holds up what

transfer() {
  db "begin; update accounts set balance = balance - $3 where id = $1; update accounts set balance = balance + $3 where id = $2; ${4:-} commit"
}

# Five accounts with 100 each, and the tables orders and items.
share_accounts() {
  create_orders
  create_items
  db "create table accounts (id int primary key, balance int not null); insert into accounts $(series 5) select i, 100 from s"
  init 0 --both-ways accounts=trade.accounts --both-ways orders=trade.orders --both-ways items=trade.items "$@"
  once
}

scenario a_discard_takes_the_transactions_that_build_on_it
a_discard_takes_the_transactions_that_build_on_it() {
  share_accounts
  transfer 1 2 30 "insert into orders (id, amount) values ('large', 1000);"
  once 1
  transfer 1 3 5
  once 1
  transfer 4 5 1
  once 1
  chain_gives 'select balance from trade.accounts order by id' 100 100 100 99 101
  transfer 3 4 2 # the sender has not seen this one
  on 2 discard "$(first_stuck)"
  grep -q 'also discards 2 later transactions.*up to 1 row' "$scratch/err" || fail "$(cat "$scratch/err")"
  on 0 discard "$(first_stuck)" --yes
  out_has '7 changes, including those of 2 later transactions'
  once
  both_give 'select balance from accounts order by id' 100 100 100 99 101
  both_give 'select count(*) from orders' 0
  db_gives "select count(*) from tally_undo where action = 'delete'" 1
}

scenario a_corrected_row_frees_its_transaction
a_corrected_row_frees_its_transaction() {
  share_accounts
  transfer 1 2 30 "insert into orders (id, amount) values ('large', 1000);"
  once 1
  on 2 retry "$(first_stuck)" --corrected
  transfer 2 3 5
  once 1
  transfer 4 5 1 'update orders set amount = 10;'
  on 1 status
  take_advice 0 retry_corrected "$(first_stuck)"
  once
  both_give 'select balance from accounts order by id' 70 125 105 99 101
  both_give 'select id from orders where amount = 10' large
  expect 0 "$tally" history table trade.accounts -o json
  out_satisfies '[.changes[].height] | unique | length == 2' # the load, and all three transactions

  transfer 1 2 1 'update orders set amount = 2000;'
  transfer 1 2 1 "insert into orders (id, amount) values ('gone', 3000);"
  once 1
  db 'delete from orders'
  for _ in updated inserted; do on 0 retry "$(first_stuck)" --corrected && once_any; done
  once
  both_give 'select balance from accounts where id = 1' 68
  both_give 'select count(*) from orders' 0
}

scenario a_row_of_the_initial_load_can_be_corrected
a_row_of_the_initial_load_can_be_corrected() {
  create_orders
  db "insert into orders (id, amount) values ('a', 1000), ('b', 1)"
  init 0 --both-ways orders=trade.orders
  once 1
  db 'update orders set amount = 2'
  on 0 retry "$(first_stuck)" --corrected
  once
  both_give 'select id from orders where amount = 2 order by id' a b
}

scenario an_ignored_update_is_no_correction mariadb
an_ignored_update_is_no_correction() {
  create_orders
  db "insert into orders (id, amount) values ('a', 1), ('b', 1)"
  init 0 --both-ways orders=trade.orders
  once
  db "update orders set amount = 1000 where id = 'a'"
  once 1
  db "update ignore orders set id = 'b', amount = 7 where id = 'a'"
  on 2 retry "$(first_stuck)" --corrected
  err_has 'has not corrected'
}

scenario a_correction_tells_apart_two_rows_with_a_deferred_key postgresql
a_correction_tells_apart_two_rows_with_a_deferred_key() {
  db "create table orders (id varchar(8) primary key deferrable initially deferred, amount decimal(9,2)); insert into orders values ('a', 1)"
  init 0 --both-ways orders=trade.orders
  once
  db "begin; insert into orders values ('a', 1000); delete from orders where amount = 1; commit"
  once 1
  on 2 retry "$(first_stuck)" --corrected
  db 'update orders set amount = 2'
  on 0 retry "$(first_stuck)" --corrected
  once
  both_give 'select id from orders where amount = 2' a
}

scenario the_chain_wins_only_over_whole_transactions postgresql mariadb
the_chain_wins_only_over_whole_transactions() {
  share_accounts --on-conflict chain
  put accounts '{"id":2,"balance":100,"memo":"a"}' '{"id":1,"balance":90}' '{"id":5,"balance":110}'
  transfer 1 2 30
  db 'begin; update accounts set balance = 0 where id = 2; update accounts set balance = 230 where id = 3; commit'
  once
  both_give 'select balance from accounts order by id' 90 100 100 100 110

  put accounts '{"id":1,"balance":80}' '{"id":5,"balance":120}'
  transfer 1 2 30
  transfer 2 3 1 "insert into orders (id, amount) values ('new', 1);" # only a person can have this row removed
  once 1
  out_satisfies '.conflicts == 2 and .waiting == 3'
}

scenario a_decision_can_select_rows
a_decision_can_select_rows() {
  share_accounts
  transfer 1 2 30 "insert into orders (id, amount) values ('a', 1000);"
  once 1
  transfer 3 4 30 "insert into orders (id, amount) values ('b', 1000);"
  once 1
  on 0 discard --row trade.accounts=4 --yes
  once 1
  db_gives 'select id from orders' a
  on 0 discard --row trade.orders --yes
  once
  both_give 'select count(*) from accounts where balance = 100' 5
}

scenario a_large_transaction_waits_and_pauses_whole
a_large_transaction_waits_and_pauses_whole() {
  local many
  many="insert into items $(series 600) select i + 600 * k, 'item', 1, 1 from s, (select 0 k union select 1) t;"
  share_accounts
  transfer 1 2 30 "insert into orders (id, amount) values ('large', 1000);"
  once 1
  db "begin; $many update accounts set balance = 0 where id = 1; commit"
  once 1
  chain_gives 'select count(*) from trade.items' 0
  on 0 discard --all --yes
  once
  both_give 'select count(*) from items' 0

  limit_deletes 2
  db "begin; $many delete from accounts where id > 2; commit"
  once 1
  chain_gives 'select count(*) from trade.items' 0
  on 0 retry --deletes --from local --yes
  once
  both_give 'select count(*) from items' 1200
  both_give 'select count(*) from accounts' 2
}

scenario a_locked_parent_holds_up_only_the_transactions_that_need_it postgresql mariadb
a_locked_parent_holds_up_only_the_transactions_that_need_it() {
  db 'create table items (id int primary key, parent int, foreign key (parent) references items (id)); insert into items values (1, null)'
  init 0 --both-ways items=trade.items
  once
  open_session 'begin; select id from items where id = 1 for update;'
  start
  transact "$(store_step items '{"id":2,"parent":1}')" "$(store_step items '{"id":3}')"
  put items '{"id":4}'
  soon db_is 'select id from items order by id' "$(lines 1 4)"
  state_is '.rejected == 0' || fail 'a lock is taken for a rejection'
  echo 'rollback;' >&4
  soon db_is 'select count(*) from items' 4
  stop
}

scenario a_locked_table_holds_up_no_other postgresql mariadb
a_locked_table_holds_up_no_other() {
  local lock='begin; lock table items, mirrored;' way=--both-ways
  # R8.6: there the lock also covers the outbox, so that nobody can write any captured table.
  [ -z "${TALLYMESH_MYSQLD:-}" ] || way=--receive
  is postgresql || lock='lock tables items write, mirrored write;'
  create_items
  create_orders
  fill_items 30
  put counters '{"id":1,"n":1}'
  init 0 --both-ways items=trade.items "$way" orders=trade.orders --mirror trade.counters=mirrored
  start
  soon state_is '.state == "running" and .pending == 0 and .lag_blocks == 0'
  open_session "$lock"
  delete items {1..12}
  put counters '{"id":2,"n":2}'
  erase counters 1
  put orders "$(new_order a 1)"
  soon db_is 'select id from orders' a
  db_gives 'select count(*) from tally_inbox where was_erased = 1' 1
  exec 4>&-
  soon db_is 'select id from mirrored' 2
  soon db_is 'select count(*) from items' 18
  stop
}

scenario a_stopped_process_does_not_hide_a_restore sqlite
a_stopped_process_does_not_hide_a_restore() {
  create_items
  share_items 2 --capture
  db 'pragma wal_checkpoint(truncate)' > /dev/null
  cp "$scratch/erp.db" backup.db
  db 'update items set quantity = 5'
  once
  on 0 status
  rm "$scratch"/erp.db*
  cp backup.db "$scratch/erp.db"
  on 1 status
  out_has 'restored from an older copy'
}

scenario a_row_that_is_never_free_gets_its_change postgresql mariadb
a_row_that_is_never_free_gets_its_change() {
  local hold='select pg_sleep(0.2)' sessions=() session
  is postgresql || hold='select sleep(0.2)'
  create_items
  share_items 1 --both-ways
  for _ in 1 2; do
    until [ -e enough ]; do db "begin; update items set cost = cost + 1; $hold; commit" > /dev/null; done &
    sessions+=($!) background+=($!)
  done
  start
  soon db_is 'select count(*) from items where cost > 103' 1
  put items '{"id":1,"quantity":5}'
  soon db_is 'select quantity from items' 5
  stop
  touch enough
  for session in "${sessions[@]}"; do wait "$session" || fail 'a statement of the application has failed'; done
}

scenario replacing_rows_pauses_nothing
replacing_rows_pauses_nothing() {
  share_accounts
  limit_deletes 2
  db "begin; delete from accounts; insert into accounts $(series 5) select 10 + i, 100 from s; commit"
  once
  chain_gives 'select min(id), count(*) from trade.accounts' '11|5'
}

scenario tables_that_go_row_by_row_are_named
tables_that_go_row_by_row_are_named() {
  share_accounts
  sed -i '/^\[database\]/a atomic = false' sync.toml
  once
  out_satisfies '.notes | any(test("accounts.*row by row"))'
  transfer 1 2 30 "insert into orders (id, amount) values ('large', 1000);"
  once 1
  chain_gives 'select balance from trade.accounts where id = 1' 70
}

scenario a_long_text_can_be_edited
a_long_text_can_be_edited() {
  db "create table pages (id int primary key, body $(is mariadb && echo mediumtext || echo text));
    insert into pages values (1, $(is sqlite && echo 'hex(zeroblob(80000))' || echo "repeat('0', 160000)"))"
  init 0 --both-ways pages=trade.pages
  once
  db "update pages set body = replace(body, '0', '1')"
  once
  chain_gives 'select length(body), substr(body, 1, 1) from trade.pages' '160000|1'
  db "update pages set body = replace(body, '1', '2')"
  put pages '{"id":1,"body":"theirs"}'
  once 1
  out_satisfies '.conflicts == 1'
}

scenario a_delete_after_an_addition_can_win_its_conflict postgresql
a_delete_after_an_addition_can_win_its_conflict() {
  db 'create table visits (id bigint primary key, n bigint not null); insert into visits values (1, 1), (2, 1)'
  init 0 --both-ways visits=trade.visits
  once
  put visits '{"id":1,"n":5}'
  db 'begin; update visits set n = n + 1 where id = 1; delete from visits where id = 1; commit'
  once 1
  on 0 retry "$(first_stuck)" --keep-local --yes
  put visits '{"id":1,"n":6}' # nobody has agreed to delete this
  once 1
  chain_gives 'select n from trade.visits order by id' 6 1
  on 0 retry "$(first_stuck)" --keep-local --yes
  once
  both_give 'select id from visits' 2
}

scenario a_counter_adds_on_its_first_insert_and_on_replace
a_counter_adds_on_its_first_insert_and_on_replace() {
  local id=0 rule
  db 'create table visits (id int primary key, n int not null)'
  init 0 --both-ways visits=trade.visits
  once
  for rule in wait local; do
    set_in_file on_conflict "\"$rule\""
    put visits "{\"id\":$((++id)),\"n\":5}"
    db "insert into visits values ($id, 5)"
    once
    both_give "select n from visits where id = $id" 10
  done
  put visits '{"id":1,"n":17}'
  if is postgresql; then db 'delete from visits where id = 1; insert into visits values (1, 11)'; else db 'replace into visits values (1, 11)'; fi
  once
  both_give 'select n from visits where id = 1' 18
}

scenario a_row_that_is_loaded_again_does_not_add_its_sum mariadb
a_row_that_is_loaded_again_does_not_add_its_sum() {
  db 'create table visits (id int primary key, n int not null)'
  init 0 --both-ways visits=trade.visits
  put visits '{"id":1,"n":5}'
  once
  db 'truncate visits; insert into visits values (1, 5)'
  once
  both_give 'select n from visits' 5
}
