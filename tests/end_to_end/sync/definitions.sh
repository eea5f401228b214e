# shellcheck shell=bash disable=SC2154,SC2034 # shares variables with `run`, lib.sh and database_servers.sh
# Definitions change under a synchronisation: R3.1 for columns, R6.1 for the rest, R2.9 for the other tables, and R8.8.

# --- Columns

# share_customers OPTION...: phone is shared, and phone_full is local.
share_customers() {
  db "create table customers (id int primary key, phone varchar(20), phone_full varchar(20), visits int);
    insert into customers values (1, 'masked', 'private', 0); create table orders (id int primary key)"
  expect 0 "$tally" sync adopt --db "$("${database}_target")" --contract app --as erp --except customers.phone_full "$@"
  change_contract propose app.lua
  once
}
swap_phones() {
  db 'alter table customers rename column phone to aside; alter table customers rename column phone_full to phone;
    alter table customers rename column aside to phone_full'
}
add_customer() { db "insert into customers values ($1, 'masked', 'private', 0)"; }
nothing_private_has_left() { chain_gives "select count(*) from history(app.customers) where phone = 'private'" 0; }

# swapped_columns_wait OPTION...
swapped_columns_wait() {
  share_customers "$@"
  start
  soon state_is '.state == "running"'
  swap_phones
  add_customer 2
  db 'insert into orders values (1)'
  soon chain_is_app orders 1
  soon grep -q 'waits for `tally sync accept' sync.log
  status_advises doubted_columns 'customers: ' 'so it waits for'
  on 2 accept
  err_has 'add --yes'
  on 0 accept --except customers.phone --yes
  soon chain_is_app customers 2
  stop
  nothing_private_has_left
}
chain_is_app() { [ "$(on_chain "select count(*) from app.$1")" = "$2" ]; }

scenario an_accept_that_is_refused_changes_nothing postgresql
an_accept_that_is_refused_changes_nothing() {
  local before
  create_items
  share_items 1
  before=$(db 'select * from tally_columns order by 1, 2')
  db 'alter table items rename column name to title; alter table items add column parent date'
  on 1 accept --yes
  out_has 'call the column name title' 'nothing was written'
  db_gives 'select * from tally_columns order by 1, 2' "$before"
}

scenario a_private_column_does_not_leave_under_a_shared_name
a_private_column_does_not_leave_under_a_shared_name() { swapped_columns_wait --capture triggers; }

scenario a_private_column_does_not_leave_the_log_under_a_shared_name postgresql
a_private_column_does_not_leave_the_log_under_a_shared_name() { swapped_columns_wait --capture log; }

scenario a_column_that_takes_the_place_of_a_shared_one_is_shared_only_by_accept postgresql mariadb
a_column_that_takes_the_place_of_a_shared_one_is_shared_only_by_accept() {
  share_customers
  db 'alter table customers drop column phone; alter table customers rename column phone_full to phone; update customers set visits = 1'
  on 2 run --once
  nothing_private_has_left
  take_advice_in err 0 accept --yes
  out_has 'customers: share what is now called id, phone, visits, although'
  once_any
  once_any
  is postgresql || { on 1 verify --repair-from local && once; }
  app_gives 'select phone, visits from customers' 'private|1'
}

# migration_is_taken_back OPTION...: while no process runs.
migration_is_taken_back() {
  share_customers "$@"
  swap_phones
  add_customer 2
  swap_phones
  once
  app_gives 'select id, phone from customers' '1|masked' '2|masked'
  nothing_private_has_left
}

scenario a_migration_that_is_taken_back_leaves_nothing_private_in_the_outbox postgresql sqlite
a_migration_that_is_taken_back_leaves_nothing_private_in_the_outbox() { migration_is_taken_back --capture triggers; }

scenario a_migration_that_is_taken_back_leaves_nothing_private_in_the_log postgresql
a_migration_that_is_taken_back_leaves_nothing_private_in_the_log() { migration_is_taken_back --capture log; }

scenario the_log_sends_nothing_of_a_private_column_that_had_a_shared_name_and_has_gone postgresql
the_log_sends_nothing_of_a_private_column_that_had_a_shared_name_and_has_gone() {
  db 'create table customers (id int primary key, phone_full text, phone text)'
  share_log --except customers.phone_full
  db 'alter table customers rename phone to masked; alter table customers rename phone_full to phone'
  db "insert into customers values (1, 'private', 'masked')"
  db 'alter table customers drop phone; alter table customers rename masked to phone'
  once
  chain_gives 'select phone from history(app.customers)' masked
}

scenario changes_of_a_migration_that_is_taken_back_are_not_sent mariadb
changes_of_a_migration_that_is_taken_back_are_not_sent() {
  share_customers
  swap_phones
  add_customer 2
  on 2 run --once
  swap_phones
  on 2 run --once
  on 0 accept --yes
  once 1
  on 0 discard --all --yes
  once 1
  on 1 verify --repair-from local
  once
  app_gives 'select id, phone from customers' '1|masked' '2|masked'
  nothing_private_has_left
}

# The list of columns is as before. SQLite would refuse the drop, so there the table is rebuilt, with our triggers.
replace_phone() {
  if is sqlite; then
    db "create table next (id int primary key, phone varchar(20), phone_full varchar(20), visits int);
      insert into next select id, phone_full, null, visits from customers; drop table customers; alter table next rename to customers;
      $(db "select sql || ';' from sqlite_master where type = 'trigger' and tbl_name = 'customers'")"
  else
    db 'alter table customers drop phone, rename column phone_full to phone, add phone_full varchar(20) after phone'
  fi
}

scenario the_values_show_a_private_column_in_the_place_of_a_shared_one mariadb sqlite
the_values_show_a_private_column_in_the_place_of_a_shared_one() {
  share_customers
  start
  soon state_is '.state == "running"'
  replace_phone
  db "insert into customers values (2, 'private', null, 0)"
  db 'insert into orders values (1)'
  soon chain_is_app orders 1
  soon grep -q 'waits for `tally sync accept' sync.log
  status_says 'in the row 1, the column phone has a value that was never written to it'
  on 0 accept --except customers.phone --yes
  soon chain_is_app customers 2
  stop
  nothing_private_has_left
}

scenario an_update_of_another_column_does_not_vouch_for_a_private_value mariadb sqlite
an_update_of_another_column_does_not_vouch_for_a_private_value() {
  share_customers
  replace_phone
  db 'update customers set visits = 1'
  on 2 run --once
  err_has 'in the row 1, the column phone has a value that was never written to it'
}

scenario a_repair_does_not_send_a_private_column_before_run_has_seen_the_migration mariadb sqlite
a_repair_does_not_send_a_private_column_before_run_has_seen_the_migration() {
  share_customers
  replace_phone
  on 2 verify --repair-from local
  err_has 'never written to it'
  on 2 run --once
  nothing_private_has_left
}

scenario a_migration_during_the_repair_of_a_held_row_exposes_no_private_column postgresql
a_migration_during_the_repair_of_a_held_row_exposes_no_private_column() {
  db "create table customers (id int primary key, phone text, phone_full text, credit numeric(6,2)); create table orders (id int primary key)"
  share_log --except customers.phone_full
  db "insert into customers values (1, 'masked', 'private', 'NaN')"
  once 1
  db 'update customers set credit = 1'
  open_session 'begin; select txid_current();'
  start
  soon db_is "select count(*) from pg_locks where locktype = 'transactionid' and not granted" 1 # the snapshot waits
  echo 'alter table customers rename column phone to aside; alter table customers rename column phone_full to phone;
    alter table customers rename column aside to phone_full; commit;' >&4
  soon grep -q 'waits for `tally sync accept' sync.log
  stop
  nothing_private_has_left
}

# The set-up waits for the lock of the migration, so its plan is older than the table.
scenario a_migration_during_the_set_up_does_not_load_a_private_column mariadb
a_migration_during_the_set_up_does_not_load_a_private_column() {
  db "create table customers (id int primary key, phone text, phone_full text); insert into customers values (1, 'masked', 'private');
    create table orders (id int primary key)"
  expect 0 "$tally" sync adopt --db "$(mariadb_target)" --contract app --as erp --except customers.phone_full
  change_contract propose app.lua
  open_session 'begin; select count(*) from customers;'
  start
  soon grep -q 'create triggers on customers' sync.log
  echo 'alter table customers drop phone, rename column phone_full to phone, add phone_full text;' >&4
  soon grep -q 'before its initial load, so it waits' sync.log
  stop
  nothing_private_has_left
}

# In MySQL, the second statement has the time of the first one, although it ends later.
scenario names_that_are_swapped_within_the_second_of_another_change_are_noticed mariadb
names_that_are_swapped_within_the_second_of_another_change_are_noticed() {
  share_customers
  local same_second="set timestamp = $((EPOCHSECONDS - 5));"
  db "$same_second create index by_visits on customers (visits)"
  start
  soon state_is '.state == "running"'
  db "$same_second alter table customers rename column phone to phone_full, rename column phone_full to phone;
    set timestamp = default; insert into customers values (2, 'masked', 'private', 0)"
  soon grep -q 'waits for `tally sync accept' sync.log
  stop
  nothing_private_has_left
}

# Without our triggers, SQLite lets a column be dropped, so the update looks like a migration.
scenario a_value_that_has_changed_without_triggers_waits_for_accept sqlite
a_value_that_has_changed_without_triggers_waits_for_accept() {
  create_items
  share_items 2
  bypass_capture "update items set name = 'hidden' where id = 1"
  on 2 run --once
  take_advice_in err 0 accept --yes
  is_reported_until_repaired
}

scenario the_values_show_a_migration_that_was_taken_back_unseen mariadb
the_values_show_a_migration_that_was_taken_back_unseen() {
  share_customers
  swap_phones
  add_customer 2
  swap_phones
  on 2 run --once
  err_has 'in the row 2, the column phone has a value'
  on 0 accept --yes
  once 1
  nothing_private_has_left
}

scenario a_table_with_a_private_column_goes_on_after_a_harmless_change
a_table_with_a_private_column_goes_on_after_a_harmless_change() {
  share_customers --capture triggers
  db "insert into customers values (2, 'old', 'private', 0); update customers set phone = 'new', visits = 1"
  db "update customers set id = 3, visits = 2 where id = 1; update customers set id = 1 where id = 3"
  db 'create index by_visits on customers (visits)'
  is mariadb || db vacuum
  once
  app_gives 'select id, phone from customers' '1|new' '2|new'
}

scenario a_private_column_does_not_leave_when_its_name_is_used_again
a_private_column_does_not_leave_when_its_name_is_used_again() {
  share_customers
  db "alter table customers rename column phone to former; alter table customers rename column phone_full to phone"
  if is mariadb; then db 'alter table customers add phone_full text after phone'; else db 'alter table customers add phone_full text'; fi
  on 2 run --once
  err_has 'sync accept'
}

scenario the_triggers_follow_when_another_column_is_accepted
the_triggers_follow_when_another_column_is_accepted() {
  share_customers --capture triggers
  swap_phones
  on 0 accept --yes
  once 1
  db "insert into customers (id, phone, phone_full) values (2, 'shared', 'private')"
  once 1
  app_gives 'select phone from customers where id = 2' shared
}

scenario a_truncate_neither_fails_nor_exposes_a_column_with_a_shared_name postgresql
a_truncate_neither_fails_nor_exposes_a_column_with_a_shared_name() {
  share_customers --capture triggers
  swap_phones
  db 'truncate customers; alter table customers drop visits; truncate customers'
  db_gives "select count(*) from tally_outbox where expect like '%private%'" 0
}

scenario an_open_session_notices_that_columns_have_swapped_names postgresql
an_open_session_notices_that_columns_have_swapped_names() {
  share_customers --capture triggers
  open_session "insert into customers values (2, 'masked', 'private', 0); begin isolation level repeatable read; select 1;"
  swap_phones
  echo "insert into customers values (3, 'masked', 'private', 0); commit; select 'written';" >&4
  soon grep -q written session.out
  db_gives "select count(*) from tally_outbox where arguments like '%private%'; select count(*) from tally_outbox where status = 'pending'" 0 2
}

scenario a_lost_state_does_not_hide_that_columns_have_swapped_names postgresql
a_lost_state_does_not_hide_that_columns_have_swapped_names() {
  share_customers --capture log
  add_customer 2
  once
  rm sync.state*
  once # the same columns need nobody
  rm sync.state*
  swap_phones
  on 2 run --once
  err_has 'sync accept'
  nothing_private_has_left
}

scenario a_migration_before_the_first_run_does_not_share_a_private_column
a_migration_before_the_first_run_does_not_share_a_private_column() {
  db "create table customers (id int primary key, phone text, phone_full text); insert into customers values (1, 'masked', 'private')"
  expect 0 "$tally" sync adopt --db "$("${database}_target")" --contract app --as erp --except customers.phone_full
  change_contract propose app.lua
  db 'alter table customers drop column phone; alter table customers rename column phone_full to phone; alter table customers add phone_full text'
  on 2 run --once
  err_has 'it was altered after its columns were chosen'
  on 0 accept --except customers.phone --yes
  once
  app_gives 'select count(*), count(phone) from customers' '1|0'
}

# others_go_on_after_a_drop OPTION...
others_go_on_after_a_drop() {
  share_customers "$@"
  db 'alter table customers drop column phone; update customers set visits = 1; insert into orders values (1)'
  once 1
  app_gives 'select phone, visits from customers' 'masked|1'
  app_gives 'select id from orders' 1
  status_says 'the column phone was dropped'
  db 'alter table customers rename column phone_full to phone; update customers set visits = 2'
  on 2 run --once
  nothing_private_has_left
}

scenario the_other_columns_go_on_after_one_is_dropped postgresql mariadb
the_other_columns_go_on_after_one_is_dropped() { others_go_on_after_a_drop --capture triggers; }

scenario the_other_columns_of_the_log_go_on_after_one_is_dropped postgresql
the_other_columns_of_the_log_go_on_after_one_is_dropped() { others_go_on_after_a_drop --capture log; }

scenario a_change_of_a_column_that_had_another_name_is_found mariadb
a_change_of_a_column_that_had_another_name_is_found() {
  db 'create table customers (id int primary key, visits int); insert into customers values (1, 0)'
  expect 0 "$tally" sync adopt --db "$(mariadb_target)" --contract app --as erp
  change_contract propose app.lua
  once
  db 'alter table customers rename column visits to aside; update customers set aside = 1; alter table customers rename column aside to visits'
  once 1
  status_says 'customers may differ from the chain: 1 of its rows'
}

# --- Types, partitions and publications

scenario a_change_within_a_type_is_found postgresql
a_change_within_a_type_is_found() {
  db "create type service as enum ('voice', 'data'); create type bundle as (services service[], fee int); create domain offer as bundle;
    create table plans (id int primary key, offers offer[]); insert into plans values (1, array[row('{voice}', 5)::offer])"
  share_log
  db "alter type service rename value 'voice' to 'calls'"
  once
  app_gives "select count(*) from plans where offers like '%calls%'" 1
  db 'alter type bundle drop attribute fee'
  once
  app_gives "select count(*) from plans where offers like '%5%'" 0
}

# partition_comes_and_goes OPTION...
partition_comes_and_goes() {
  db 'create table calls (id int primary key) partition by range (id); create table calls_1 partition of calls for values from (0) to (100);
    insert into calls values (1)'
  share_log "$@"
  db 'create table calls_2 partition of calls for values from (100) to (200)'
  db 'insert into calls values (2), (101)'
  db 'drop table calls_2'
}

scenario the_log_sends_no_row_of_a_partition_that_came_and_went postgresql
the_log_sends_no_row_of_a_partition_that_came_and_went() {
  partition_comes_and_goes
  once
  app_gives 'select id from calls' 1 2
}

scenario the_rows_of_a_partition_that_came_and_went_are_reported postgresql
the_rows_of_a_partition_that_came_and_went_are_reported() {
  partition_comes_and_goes --capture triggers
  once 1
  status_says 'calls may differ from the chain: 1 of its rows'
}

scenario a_publication_that_had_another_name_is_a_gap postgresql
a_publication_that_had_another_name_is_a_gap() {
  db "$log_items"
  share_log
  local name
  name=$(db 'select pubname from pg_publication')
  db "alter publication $name rename to aside"
  db "insert into items values (1, 'a', 1, 0)"
  db "alter publication aside rename to $name"
  once
  app_gives 'select id from items' 1
}

scenario a_changed_type_is_found_in_a_table_that_only_receives postgresql
a_changed_type_is_found_in_a_table_that_only_receives() {
  db "create type label as enum ('tea'); create table items (id int primary key, name label)"
  put items '{"id":1,"name":"tea"}'
  init 0 --receive items=trade.items
  once
  db "alter type label rename value 'tea' to 'coffee'"
  once 1
  status_says 'items may differ'
}

# --- Only that table waits

hide_rows() { db "alter table $1 enable row level security, force row level security; create policy all_rows on $1 using (true)"; }
show_rows() { db "alter table $1 disable row level security"; }

scenario a_table_is_accepted_while_another_one_has_a_problem postgresql
a_table_is_accepted_while_another_one_has_a_problem() {
  share_customers --capture triggers
  hide_rows orders
  swap_phones
  on 2 run --once
  on 1 accept --except customers.phone --yes
  out_has 'row-level security' 'wrote sync.toml'
  add_customer 2
  on 2 run --once
  chain_gives 'select count(*) from app.customers' 2
  show_rows orders
  nothing_private_has_left
}

# only_touching_transactions_wait BREAK MEND OPTION...: both commands get the table items.
only_touching_transactions_wait() {
  db 'create table items (id int primary key); create table parts (id int primary key, item int references items, stock int)'
  share_log "${@:3}"
  "$1" items
  db 'begin; insert into items values (1); insert into parts values (1, null, 0); commit'
  db 'update parts set stock = 1'
  db 'insert into parts values (2, 1, 0)'
  db 'insert into parts values (3, null, 0)'
  on 2 run --once
  err_has 'items: '
  app_gives 'select id from parts' 3
  on 1 status
  "$2" items
  once
  app_gives 'select id, stock from parts' '1|1' '2|0' '3|0'
  app_gives 'select id from items' 1
}

scenario a_table_with_a_problem_holds_only_its_transactions_in_the_outbox postgresql
a_table_with_a_problem_holds_only_its_transactions_in_the_outbox() { only_touching_transactions_wait hide_rows show_rows --capture triggers; }

scenario a_table_with_a_problem_holds_only_its_transactions_in_the_log postgresql
a_table_with_a_problem_holds_only_its_transactions_in_the_log() { only_touching_transactions_wait hide_rows show_rows; }

scenario a_renamed_table_holds_only_its_transactions_in_the_log postgresql
a_renamed_table_holds_only_its_transactions_in_the_log() {
  db 'create table items (id int primary key); create table parts (id int primary key)'
  share_log
  db 'begin; insert into items values (1); insert into parts values (1); alter table items rename to aside; commit'
  db 'insert into parts values (2)'
  on 2 run --once
  app_gives 'select id from parts' 2
  db 'alter table aside rename to items'
  once
  app_gives 'select count(*) from parts' 2
  app_gives 'select id from items' 1
}

scenario a_large_transaction_sends_no_part_while_one_of_its_tables_has_a_problem postgresql
a_large_transaction_sends_no_part_while_one_of_its_tables_has_a_problem() {
  db 'create table items (id int primary key); create table parts (id int primary key)'
  share_log --capture triggers
  hide_rows items
  db 'begin; insert into parts select generate_series(1, 2500); insert into items values (1); commit'
  db 'insert into parts values (0)'
  on 2 run --once
  app_gives 'select id from parts' 0
  show_rows items
  once
  app_gives 'select count(*) from parts' 2501
}

# deletes_pause_after_the_problem COUNT: their transaction also inserts so many rows into another table.
deletes_pause_after_the_problem() {
  db 'create table items (id int primary key); create table parts (id int primary key); insert into items select generate_series(1, 600)'
  share_log --capture triggers
  hide_rows items
  db "begin; delete from items; insert into parts select generate_series(1, $1); commit"
  on 2 run --once
  show_rows items
  once 1
  out_satisfies '.paused > 0'
  app_gives 'select count(*) from items' 600
}

scenario a_mass_delete_pauses_after_it_has_waited_for_its_table postgresql
a_mass_delete_pauses_after_it_has_waited_for_its_table() { deletes_pause_after_the_problem 0; }

scenario a_large_transaction_pauses_after_it_has_waited_for_its_table postgresql
a_large_transaction_pauses_after_it_has_waited_for_its_table() { deletes_pause_after_the_problem 10000; }

scenario a_table_with_a_problem_holds_only_its_transactions_in_the_inbox
a_table_with_a_problem_holds_only_its_transactions_in_the_inbox() {
  db 'create table items (id int primary key, name varchar(20)); create table parts (id int primary key, name varchar(20))'
  put items '{"id":9}'
  init 0 --receive items=trade.items --receive parts=trade.parts
  once
  db 'alter table items rename to aside'
  transact "$(store_step items '{"id":1}')" "$(store_step parts '{"id":1}')" "$(delete_step items 9)"
  put parts '{"id":2}'
  on 2 run --once
  db_gives 'select id from parts' 2
  db 'alter table aside rename to items'
  once
  db_gives 'select id from items union all select count(*) from parts' 1 2
}

scenario a_cascade_into_a_table_with_a_problem_waits_for_it mariadb
a_cascade_into_a_table_with_a_problem_waits_for_it() {
  db 'create table items (id int primary key); insert into items values (1);
    create table parts (id int primary key, parent int, cost int, foreign key (parent) references items (id) on delete cascade);
    insert into parts values (1, 1, 0)'
  init 0 --capture items=trade.items --capture parts=trade.parts
  once
  db 'alter table parts drop column cost'
  on 2 run --once
  db 'delete from items'
  on 2 run --once
  chain_gives 'select id from trade.items' 1
  on 1 verify
  err_has 'not compared: parts'
  on 0 accept --yes
  once
  chain_gives 'select id from trade.items union all select id from trade.parts'
}

scenario a_lost_right_stops_only_its_table postgresql
a_lost_right_stops_only_its_table() {
  db 'create table items (id int primary key); create table parts (id int primary key)'
  init 0 --receive items=trade.items --receive parts=trade.parts
  once
  db 'revoke insert on items from erp'
  put items '{"id":1}'
  put parts '{"id":2}'
  on 2 run --once
  db_gives 'select id from parts' 2
  status_advises lost_grant 'the user of the database has lost a right'
  on 0 check --sql
  as_administrator postgresql_script < "$scratch/out"
  once
  db_gives 'select id from items' 1
}

# --- The application can still write

scenario a_table_that_loses_its_replica_identity_is_no_longer_published postgresql
a_table_that_loses_its_replica_identity_is_no_longer_published() {
  db "$log_items; insert into items values (1, 'a', 1, 0); create table parts (id int primary key)"
  share_log
  db 'alter table items replica identity nothing'
  on 1 check
  out_has 'the server refuses updates and deletes of the application'
  on 2 run --once
  db "update items set name = 'b'"
  db 'alter table items replica identity default'
  once
  app_gives 'select name from items' b
}

scenario a_generated_column_does_not_stop_the_application postgresql
a_generated_column_does_not_stop_the_application() {
  db 'create table items (id int primary key, total int generated always as (2 * price) stored, price int);
    alter table items replica identity full; insert into items (id, price) values (1, 1)'
  share_log
  db 'update items set price = 2'
  once
  app_gives 'select price from items' 2
  [ "$(db 'show server_version_num')" -ge 180000 ] || return 0
  db 'alter table items add half int generated always as (price / 2) virtual'
  on 2 run --once
  status_advises virtual_identity 'it has REPLICA IDENTITY FULL and a virtual generated column'
  db 'update items set price = 3; alter table items replica identity default'
  once
  app_gives 'select price from items' 3
}

scenario check_finds_what_the_server_would_refuse postgresql mariadb
check_finds_what_the_server_would_refuse() {
  if is postgresql; then
    as_administrator db 'create table items (id int primary key); grant select, insert, update, delete on items to erp'
  else
    db 'create table items (id int primary key)'
    as_administrator db 'revoke trigger on erp.* from tally'
  fi
  init 0 --capture items=trade.items
  on 1 check
  out_has 'the server does not let us create triggers on items'
  on 2 run --once
  [ -z "$(our_tables)" ] || fail "these are left: $(our_tables)"
  if is mariadb; then as_administrator db 'grant trigger on erp.* to tally'; else as_administrator db 'alter table items owner to erp'; fi
  on 0 check
  [ -z "$(our_tables)" ] || fail "check has left: $(our_tables)"
}
