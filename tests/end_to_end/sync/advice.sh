# shellcheck shell=bash disable=SC2154,SC2034 # shares variables with `run` and lib.sh
# Each command that `status` and `why` advise is run as it is printed, and ends the problem. Other groups have those that need
# a recovery, a large transaction, an erasure or Kafka.

scenario the_advice_ends_refusals_and_conflicts sqlite
the_advice_ends_refusals_and_conflicts() {
  create_orders
  db 'create table lines (orderId varchar(8), n int, primary key (orderId, n))'
  init 0 --both-ways orders=trade.orders --capture lines=trade.lines
  once
  db "insert into lines values ('a', 1)"
  on 1 run --once
  put orders "$(new_order a 1)"
  on 1 status
  take_advice 0 'the cause is gone' "$(first_stuck)"
  once

  put orders "$(new_order a 2)"
  db 'update orders set amount = 3'
  on 1 run --once
  take_advice 0 'the local row is right' "$(first_stuck)"
  once
  chain_has orders 'map(.amount) == ["3.00"]'

  db 'update orders set amount = 1000'
  on 1 run --once
  take_advice 0 'give the change up' "$(first_stuck)"
  once
  on 0 verify
}

scenario the_advice_ends_paused_deletes_and_differences sqlite
the_advice_ends_paused_deletes_and_differences() {
  share_twenty_items
  limit_deletes 1
  db 'delete from items where id <= 2'
  on 1 run --once
  take_advice 0 'keep them on the chain'
  once
  db 'delete from items where id <= 2'
  on 1 run --once
  take_advice 0 'delete them for all organisations' --yes
  once
  both_give 'select min(id) from items' 3

  delete items 3 4 5 --atomic
  on 1 run --once
  take_advice 0 'delete them here too' --yes
  once
  on 0 undo
  take_advice 0 these "$(db 'select min(number) from tally_undo')"
  on 0 undo
  take_advice 0 'all of a table' items
  take_advice 1 'sends the rows that differ'
  once
  both_give 'select min(id), count(*) from items' '3|18'

  delete items 3 4 --atomic
  on 1 run --once
  take_advice 0 'keep them here'
  on 1 run --once
  take_advice 1 'lists the differences'
  take_advice 1 'change the chain'
  once
  both_give 'select count(*) from items' 18

  bypass_capture "update items set name = 'hidden' where id = 3"
  on 1 run --once
  take_advice 1 'lists the differences'
  take_advice 1 'change the database'
  once
  on 0 undo
  take_advice 0 all
  db_gives 'select name from items where id = 3' hidden
}

scenario a_table_that_only_sends_is_not_repaired_from_the_chain sqlite
a_table_that_only_sends_is_not_repaired_from_the_chain() {
  create_items
  share_items 1 --capture
  bypass_capture "update items set name = 'hidden'"
  once 1
  on 1 verify
  out_lacks 'repair-from chain'
}

scenario a_retry_is_advised_only_while_it_can_help sqlite
a_retry_is_advised_only_while_it_can_help() {
  create_items
  create_children invoices restrict
  create_children notes cascade
  db 'create table remarks (note int references notes (id))'
  share_items 2
  db 'insert into invoices values (7, 1); insert into notes values (8, 2); insert into remarks values (8)'
  delete items 1
  on 1 run --once
  out_lacks 'sync retry'
  db 'update invoices set parent = null'
  once

  delete items 2
  on 1 run --once
  take_advice 0 'delete them here too' --yes
  once 1
  on 1 run --once
  out_has 'the last retry has failed: rows of' remarks
  db 'delete from remarks'
  take_advice 0 'delete them here too' --yes
  once
  db_gives 'select count(*) from items' 0
}

scenario the_advice_ends_a_change_of_the_schema sqlite
the_advice_ends_a_change_of_the_schema() {
  local schema='create table people (id int primary key, name varchar(8))'
  db "$schema"
  expect 0 "$tally" sync adopt --db "$(sqlite_target)" --contract app --as erp
  change_contract propose app.lua
  once
  new_database partner
  at_partner db "$schema"
  expect 0 "$tally" account add partner --scope "$all_scopes" --save
  expect 0 "$tally" sync join app --db "$(at_partner sqlite_target)" --file partner.toml --as partner
  at_partner once

  db 'alter table people add secret int'
  on 1 run --once
  take_advice 0 'keeps a table or TABLE.COLUMN local' people.secret --yes
  once

  db 'alter table people add age int'
  on 1 run --once
  take_advice 0 'writes the next version of the contract'
  change_contract propose app-2.lua
  on 1 status
  take_advice 0 'shares what the contract has' --yes
  once

  at_partner on 1 run --once
  at_partner db "$(sed -n '/^these statements/,/^$/{/^  /p}' "$scratch/out")"
  take_advice 0 'shares what the contract has' --yes
  at_partner once
}

scenario why_leads_to_the_end_of_each_problem sqlite
why_leads_to_the_end_of_each_problem() {
  local why_at=hq
  create_items 'check (quantity < 5)'
  share_items 3
  limit_deletes 1
  advised sync_stopped
  start
  ended sync_stopped

  delete items 1 2 --atomic
  advised sync_paused
  run_advised 1 sync_paused 'sync status' sync.toml
  take_advice 0 'delete them here too' --yes
  ended sync_paused

  put items '{"id":3,"quantity":5}'
  advised sync_stuck
  run_advised 1 sync_stuck 'sync status' sync.toml
  out_has 'they are tried again' 'quantity < 5'
  put items '{"id":3,"quantity":4}'
  ended sync_stuck

  change_contract freeze trade
  db "begin; update items set name = 'late'; update tally_outbox set created_at = '2001-01-01' where status = 'pending'; commit"
  advised sync_late
  run_advised 0 sync_late 'sync status' sync.toml
  out_has frozen
  change_contract unfreeze trade
  ended sync_late

  db 'alter table items rename name to title'
  advised sync_failing
  run_advised 1 sync_failing 'sync status' sync.toml
  cat "$scratch/out"
  db 'alter table items rename title to name'
  ended sync_failing

  stop
  advised sync_stopped
  run_advised 0 sync_stopped 'sync remove' sync.toml --yes
  ended sync_stopped
}

scenario a_database_can_start_again_with_another_mesh sqlite
a_database_can_start_again_with_another_mesh() {
  create_items
  share_items 1
  down
  rm -r "$mesh"
  new_mesh
  on 2 status
  err_has 'tally sync remove sync.toml --mirrors'
  on 0 remove --mirrors
  once
  chain_gives 'select id from trade.items' 1
}

scenario accept_agrees_to_a_range_of_keys postgresql
accept_agrees_to_a_range_of_keys() {
  lines 'return { contract = "app", version = 1, serial_keys = { step = 10, nodes = { "hq" } }, tables = { items = {' \
    'key = { "id" }, fields = { id = int64 }, sql = { serial = "id" }, read = { "anyone" }, store = { "anyone" } } } }' > app.lua
  change_contract propose app.lua
  db 'create table items (id bigserial primary key)'
  init 1 --both-ways items=app.items
  on 1 status
  out_has 'tally sync accept sync.toml'
  on 0 accept --yes
  once
}

scenario a_database_is_set_up_before_it_is_promoted sqlite
a_database_is_set_up_before_it_is_promoted() {
  create_items
  init 0 --both-ways items=trade.items
  on 2 promote --yes
  take_advice_in err 0 run --once
  on 0 promote --yes
}

scenario a_mirror_with_lost_rows_is_not_changed_unasked sqlite
a_mirror_with_lost_rows_is_not_changed_unasked() {
  lines 'return { contract = "app", version = 1, tables = { items = { key = { "id" }, fields = { id = int64 },' \
    'read = { "anyone" }, store = { "anyone" } } } }' > app.lua
  change_contract propose app.lua
  init 0 --mirror app.items=items
  down && cp -a "$mesh/hq/data" earlier && up
  lines id 1 | expect 0 "$tally" store - --table app.items
  once
  down && rm -r "$mesh/hq/data" && mv earlier "$mesh/hq/data"
  expect 0 "$tally" node recover prepare
  expect 0 "$tally" node recover accept "$mesh/hq/hq.statement" --yes
  up
  once 1
  sed -i 's/version = 1/version = 2/; s/id = int64/&, name = optional(text{max=8})/' app.lua
  change_contract propose app.lua
  lines id,name 2,new | expect 0 "$tally" store - --table app.items
  start
  soon state_is '.problem | contains("mirrors must be changed")'
  db_gives 'select * from items' 1
  on 1 status
  take_advice_in out 0 discard --yes
  soon state_is '.state == "running" and (.keeps_lost_rows | not)'
  soon db_is 'select * from items' '2|new'
  stop
}

scenario a_change_that_the_trigger_could_not_read_is_repaired mariadb
a_change_that_the_trigger_could_not_read_is_repaired() {
  create_items
  share_items 1
  db "alter table items rename column name to title; update items set title = 'unread'; alter table items rename column title to name"
  once 1
  on 1 status
  out_has 'could not read this change'
  cp "$scratch/out" "$scratch/status"
  take_advice 0 'give the change up' "$(first_stuck)"
  take_advice_in status 1 verify sync.toml
  take_advice 1 'change the chain'
  once
  both_give 'select name from items' unread
}

# Failed preconditions name no command. status_says TEXT: the next step does what the text says.
status_says() { on 1 status && out_has "$1"; }
add_to_table() { echo "$1" >> sync.toml; }

scenario the_advice_ends_failed_preconditions_of_tables sqlite
the_advice_ends_failed_preconditions_of_tables() {
  db 'create table items (id int, name varchar(20))'
  init 1 --both-ways items=trade.items
  status_says 'create a unique index on (id)'
  db 'create unique index items_id on items (id)'
  once

  db 'create table marks (id text primary key, counter int)'
  add_to_table $'[[table]]\nlocal = "marks"\nchain = "trade.marks"\ndirection = "mirror"'
  status_says 'choose another name'
  sed -i 's/^local = "marks"/local = "their_marks"/' sync.toml
  once

  db 'create table notes (mark text references their_marks (id))'
  status_says 'drop that key'
  db 'drop table notes; create table notes (mark text)'
  once

  db 'create table parts (id int primary key, name varchar(20))'
  add_to_table $'[[table]]\nlocal = "parts"\nchain = "trade.parts"\ndirection = "both"'
  status_says 'the file shares no column'
  add_to_table 'columns = ["name"]'
  status_says 'no column has the key field id'
  sed -i '$s/.*/columns = ["id", "name"]/' sync.toml
  once
  on 0 status
}

scenario the_advice_ends_failed_preconditions_of_the_log postgresql
the_advice_ends_failed_preconditions_of_the_log() {
  db "$log_items; alter table items alter name set not null"
  share_log
  db 'alter table items replica identity using index items_name_key'
  status_says 'use REPLICA IDENTITY USING INDEX'
  db 'alter table items replica identity using index items_pkey'
  once

  db 'alter table items drop cost; alter table items add cost int generated always as (id * 2) stored'
  status_says 'move that to local_columns'
  set_in_file columns '["id", "name", "quantity"]'
  set_in_file local_columns '["cost"]'
  once
  on 0 status
}
