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
  take_advice 0 retry_entry "$(first_stuck)"
  once

  put orders "$(new_order a 2)"
  db 'update orders set amount = 3'
  on 1 run --once
  take_advice 0 retry_overwriting "$(first_stuck)"
  once
  chain_has orders 'map(.amount) == ["3.00"]'

  put orders "$(new_order a 4 theirs)"
  db 'update orders set amount = 5'
  on 1 run --once
  take_advice 0 retry_keeping_local "$(first_stuck)"
  put orders "$(new_order a 6)" # nobody has seen this value
  on 1 run --once
  take_advice 0 retry_keeping_local "$(first_stuck)"
  once
  chain_has orders 'map([.amount, .note]) == [["5.00", "theirs"]]'
  db_gives 'select note from orders' theirs

  db 'update orders set amount = 1000'
  on 1 run --once
  take_advice 0 discard_entry "$(first_stuck)"
  once
  on 0 verify
}

scenario the_advice_ends_paused_deletes_and_differences sqlite
the_advice_ends_paused_deletes_and_differences() {
  share_twenty_items
  limit_deletes 1
  db 'delete from items where id <= 2'
  on 1 run --once
  take_advice 0 discard_local_deletes
  once
  db 'delete from items where id <= 2'
  on 1 run --once
  take_advice 0 confirm_local_deletes --yes
  once
  both_give 'select min(id) from items' 3

  delete items 3 4 5 --atomic
  on 1 run --once
  take_advice 0 confirm_chain_deletes --yes
  once
  on 0 undo
  take_advice 0 undo_copies "$(db 'select min(number) from tally_undo')"
  on 0 undo
  on 0 undo --table items --yes
  take_advice 1 send_restored
  once
  both_give 'select min(id), count(*) from items' '3|18'

  delete items 3 4 --atomic
  on 1 run --once
  take_advice 0 discard_chain_deletes
  on 1 run --once
  take_advice 1 list_differences
  take_advice 1 repair_chain
  once
  both_give 'select count(*) from items' 18

  miss_change "update items set name = 'hidden' where id = 3"
  on 1 run --once
  take_advice 1 list_differences
  take_advice 1 repair_database
  once
  on 0 undo
  take_advice 0 undo_since 1
  db_gives 'select name from items where id = 3' hidden
}

scenario a_table_that_only_sends_is_not_repaired_from_the_chain sqlite
a_table_that_only_sends_is_not_repaired_from_the_chain() {
  create_items
  share_items 1 --capture
  miss_change "update items set name = 'hidden'"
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
  take_advice 0 confirm_chain_deletes --yes
  once 1
  on 1 run --once
  out_has 'the last retry has failed: rows of' remarks
  db 'delete from remarks'
  take_advice 0 confirm_chain_deletes --yes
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
  take_advice 0 accept_except people.secret --yes
  once

  db 'alter table people add age int'
  on 1 run --once
  take_advice 0 draft_contract
  change_contract propose app-2.lua
  on 1 status
  take_advice 0 accept_schema --yes
  once

  at_partner on 1 run --once
  take_advice 1 accept_creating --yes
  at_partner db "$(sed -n '/^these statements/,/^$/{/^  /p}' "$scratch/out")"
  at_partner on 1 status
  take_advice 0 accept_schema --yes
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
  take_advice 0 confirm_chain_deletes --yes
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
  run_advised 1 sync_late 'sync status' sync.toml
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
  err_advises other_mesh 'tally sync remove sync.toml --mirrors'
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
  status_advises unaccepted_key_range 'tally sync accept sync.toml'
  on 0 accept --yes
  once
}

scenario a_database_is_set_up_before_it_is_promoted sqlite
a_database_is_set_up_before_it_is_promoted() {
  create_items
  init 0 --both-ways items=trade.items
  on 2 promote --yes
  err_advises not_set_up 'is not set up'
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
  out_advises mirrors_with_lost_rows 'mirrors must be changed'
  take_advice_in out 0 discard --yes
  soon state_is '.state == "running" and (.keeps_lost_rows | not)'
  soon db_is 'select * from items' '2|new'
  stop
}

scenario a_change_that_the_trigger_could_not_read_is_repaired mariadb
a_change_that_the_trigger_could_not_read_is_repaired() {
  create_items
  create_children parts cascade
  fill_items 1
  db 'insert into parts values (7, 1)'
  init 0 --both-ways items=trade.items --both-ways parts=trade.parts
  once
  db 'alter table parts rename column id to number; delete from items; alter table parts rename column number to id'
  once 1
  on 1 status
  out_advises unreadable_change 'unreadable_change: the trigger could not read this change'
  cp "$scratch/out" "$scratch/status"
  take_advice 0 discard_entry "$(first_stuck)"
  take_advice_in status 1 verify sync.toml
  take_advice 1 repair_chain --yes
  once
  both_give 'select count(*) from parts' 0
}

# --- Failed preconditions. Most name no command; the step after status_advises does what the text says.

add_to_table() { lines "$@" >> sync.toml; }
# add_table LOCAL CHAIN DIRECTION [LINE...]
add_table() { add_to_table '[[table]]' "local = \"$1\"" "chain = \"$2\"" "direction = \"$3\"" "${@:4}"; }
# set_in_table KEY VALUE: in the last table.
set_in_table() { tac sync.toml | sed "0,/^$1 = .*/s//$1 = $2/" | tac > changed.toml && mv changed.toml sync.toml; }
# propose_app TABLES [MEMBERS]: the first version of the contract app.
propose_app() {
  lines 'local all = { "anyone" }' "return { contract = \"app\", version = 1, ${2:-} tables = { $1 } }" > app.lua
  change_contract propose app.lua
}
# revise_app SED_SCRIPT: its second version.
revise_app() { sed -i "s/version = 1/version = 2/; $1" app.lua && change_contract propose app.lua; }

scenario the_advice_ends_failed_preconditions_of_tables sqlite
the_advice_ends_failed_preconditions_of_tables() {
  db 'create table items (id int, name varchar(20))'
  init 1 --both-ways items=trade.items
  status_advises key_not_unique 'create a unique index on'
  out_has '(id)'
  db 'create unique index items_id on items (id)'
  once

  db 'create table marks (id text primary key, counter int)'
  add_table marks trade.marks mirror
  status_advises mirror_name_taken 'choose another name'
  sed -i 's/^local = "marks"/local = "their_marks"/' sync.toml
  once

  db 'create table notes (mark text references their_marks (id))'
  status_advises mirror_is_referenced 'drop that key'
  db 'drop table notes; create table notes (mark text)'
  once

  db 'create table parts (id int primary key, name varchar(20))'
  add_table parts trade.parts both
  status_advises no_shared_column 'the file shares no column'
  add_to_table 'columns = ["name"]'
  status_advises unmapped_key 'name one in `columns`'
  out_has 'no column has the key field id'
  set_in_table columns '["id", "name"]'
  once

  db 'create table counters (id int primary key, n int, cost int)'
  add_table counters trade.counter both 'columns = ["id", "n", "cost"]'
  status_advises no_chain_table 'the mesh has no table' 'lists them'
  expect 0 "$tally" tables
  out_has trade.counters
  set_in_table chain '"trade.counters"'
  status_advises column_without_field 'no field is named like the column' 'move it to local_columns'
  set_in_table columns '["id", "n"]'
  add_to_table 'local_columns = ["cost"]'
  once

  db 'create table visits (id int primary key, n int); create view all_visits as select * from visits'
  add_table all_visits trade.visits capture 'columns = ["id", "n"]'
  status_advises view_or_virtual_table 'a view or a virtual table; capture the tables themselves'
  set_in_table local '"visits"'
  once
  on 0 status
}

scenario the_advice_ends_failed_preconditions_of_the_log postgresql
the_advice_ends_failed_preconditions_of_the_log() {
  db "$log_items; alter table items alter name set not null"
  share_log
  db 'alter table items replica identity using index items_name_key'
  status_advises identity_lacks_key 'use REPLICA IDENTITY USING INDEX'
  db 'alter table items replica identity using index items_pkey'
  once

  db 'alter table items drop cost; alter table items add cost int generated always as (id * 2) stored'
  on 0 accept --except items.cost --yes
  set_in_file columns '["id", "name", "quantity", "cost"]'
  set_in_file local_columns '[]'
  status_advises generated_column 'move that to local_columns'
  set_in_file columns '["id", "name", "quantity"]'
  set_in_file local_columns '["cost"]'
  once
  on 0 status
}

scenario the_advice_ends_failed_preconditions_of_mappings sqlite
the_advice_ends_failed_preconditions_of_mappings() {
  propose_app 'events = { key = { "row_id" }, append_only = true, read = all, store = all,
    fields = { row_id = uuid, what = text{max=8}, pin = optional(encrypted(text{max=8}, { "hq" })) } }'
  db "create table events (id text, what text, pin text); insert into events values (null, 'a', '1')"
  lines '[fields]' 'row_id = "id"' 'what = { from = "kind", trim = true }' 'pin = { value = "1" }' 'colour = "what"' > events.toml
  init 1 --both-ways events=app.events --map events=events.toml
  status_advises no_such_field 'has no field' 'remove it from the mapping'
  sed -i /^colour/d events.toml
  status_advises encrypted_constant 'a constant cannot select rows by it; correct the mapping'
  sed -i 's/^pin = .*/pin = "pin"/' events.toml
  status_advises no_such_column 'there is no column' 'correct the file or the mapping'
  sed -i 's/"kind"/"what"/' events.toml
  status_advises irreversible_mapping 'cannot be reversed' 'correct it'
  sed -i 's/, trim = true//' events.toml
  status_advises mapped_row_id 'no column can have the field' 'remove it from the mapping'
  sed -i /^row_id/d events.toml
  once
  chain_gives 'select what from app.events' a
}

scenario the_advice_ends_failed_preconditions_of_personal_fields postgresql
the_advice_ends_failed_preconditions_of_personal_fields() {
  propose_app 'people = { key = { "id" }, personal = { "badge" }, read = all, store = all, fields = { id = int64, badge = int64 } }'
  db 'create table people (id int primary key, badge int not null unique); insert into people values (1, 7)'
  lines '[fields]' 'id = "id"' 'badge = { value = "1" }' > people.toml
  init 1 --both-ways people=app.people --map people=people.toml
  status_advises personal_constant 'is personal, so it cannot have a constant' 'correct the mapping'
  sed -i 's/^badge = .*/badge = "badge"/' people.toml
  status_advises unerasable_column 'is personal, unique and NOT NULL' 'let it take NULL'
  db 'alter table people alter badge drop not null'
  once
  chain_gives 'select badge from app.people' 7
}

scenario the_advice_ends_failed_preconditions_of_rights sqlite
the_advice_ends_failed_preconditions_of_rights() {
  local fields='key = { "id" }, fields = { id = int64 }' name
  propose_app "shown = { $fields, read = { role('reader', 'hq') }, store = all },
    sent = { $fields, read = all, store = { role('writer', 'hq') } },
    blind = { $fields, read = { 'admin@hq' }, store = all },
    secrets = { key = { 'id' }, read = all, store = all, hide = { margin = { 'admin@hq' } },
      fields = { id = int64, margin = optional(int64), pin = optional(encrypted(text{max=8}, { 'level2' })) } }"
  init 1 --mirror app.shown=shown
  status_advises may_not_read 'may not read' 'see `tally account explain`'
  grant_explained_role shown reader
  once

  for name in sent blind; do db "create table $name (id int primary key); insert into $name values (1)"; done
  add_table sent app.sent capture 'columns = ["id"]'
  status_advises may_not_store 'see `tally account explain`'
  out_has 'may not store in'
  grant_explained_role sent writer
  once

  add_table blind app.blind capture 'columns = ["id"]'
  status_advises unchecked_conflicts 'old values cannot be checked: set on_conflict = "local"'
  add_to_table 'on_conflict = "local"'
  once
  for name in sent blind; do chain_gives "select id from app.$name" 1; done

  db 'create table secrets (id int primary key, margin int, pin text)'
  add_table secrets app.secrets both 'columns = ["id", "margin", "pin"]' 'local_columns = []'
  status_advises hidden_field 'is hidden from' 'do not share it'
  set_in_table columns '["id", "pin"]'
  set_in_table local_columns '["margin"]'
  status_advises undecryptable_field 'is no reader; do not share it'
  set_in_table columns '["id"]'
  set_in_table local_columns '["margin", "pin"]'
  once 1 # after each change of the schema, SQLite's tables are compared
  out_satisfies '.state == "finished" and (.unverified | keys) == ["blind"]'
  on 1 status
  take_advice 1 list_differences
  take_advice_in err 0 verify
  once
  on 0 verify

  expect 0 "$tally" account revoke erp --scope write
  status_advises missing_scope 'lacks the scope'
  run_printed 0 "$(grep -o 'account grant [^`]*' "$scratch/out" | head -n 1)"
  once
  on 0 status
}
# grant_explained_role TABLE ROLE
grant_explained_role() {
  "$tally" account explain erp@hq "app.$1" > "$scratch/out"
  out_has "$2"
  expect 0 "$tally" account grant erp "$2"
}

scenario the_advice_ends_failed_preconditions_of_postgresql postgresql
the_advice_ends_failed_preconditions_of_postgresql() {
  db 'create table items (id int primary key); create view all_items as select * from items'
  init 1 --capture all_items=trade.items
  status_advises view_or_parent 'other tables inherit from it; capture the tables themselves'
  set_in_table local '"items"'
  once

  db 'create schema erp; create table erp.parts (id int primary key)'
  add_table parts trade.parts capture 'columns = ["id"]'
  once
  db 'create table public.parts (id int primary key)' # the schema of the tables tally_* is searched first
  status_advises name_changed_meaning 'rename one of them'
  db 'alter table public.parts rename to others'
  once

  db "create table calls (region text, id int, began timestamp, primary key (region, id)); insert into calls values ('north', 1, '2026-11-05 08:00')"
  add_table calls trade.calls capture 'columns = ["region", "id", "began"]'
  status_advises missing_time_zone 'has no time zone' 'zone = "Asia/Shanghai"'
  add_to_table 'zone = "Asia/Shanghai"'
  once
  chain_has calls '.[0].began == "2026-11-05T00:00:00.000000Z"'

  local long
  long=a$(printf 'x%.0s' {1..62})1
  add_table kinds trade.kinds both "columns = [\"id\", \"$long\"]"
  status_advises long_column_name 'create the table yourself' 'or with a shorter name and a `map`'
  db "create table kinds (id varchar(8) primary key, short varchar(8)); insert into kinds values ('a', 'b')"
  lines '[fields]' 'id = "id"' "$long = \"short\"" > kinds.toml
  sed -i '$s/.*/map = "kinds.toml"/' sync.toml
  once
  chain_has kinds ".[0].$long == \"b\""
  on 0 status
}

scenario the_advice_lets_several_organisations_write_generated_keys sqlite mariadb
the_advice_lets_several_organisations_write_generated_keys() {
  local adopt=("$tally" sync adopt --db "$("${database}_target")" --contract app --as erp --writers coop --except items.cost)
  expect 0 "$tally" node add coop --observer
  db "create table items (id integer primary key $(is sqlite || echo auto_increment), cost int not null)"
  expect 1 "${adopt[@]}"
  if is sqlite; then
    out_advises no_key_generator 'adopt with --type TABLE.COLUMN=int64'
    adopt+=(--type items.id=int64)
  else
    out_advises auto_increment 'two organisations would get the same keys'
    as_administrator db "$(grep -o 'set global auto_increment.*offset = 1' "$scratch/out")"
  fi
  expect 0 "${adopt[@]}"
  out_has 'need a value; give them a default: items.cost'
  change_contract propose app.lua
  once
  is sqlite || as_administrator db 'set global auto_increment_increment = 1'
}

scenario the_advice_ends_failed_preconditions_of_generated_keys postgresql
the_advice_ends_failed_preconditions_of_generated_keys() {
  propose_app 'items = { key = { "id" }, fields = { id = int64 }, sql = { serial = "id" }, read = all, store = all }' \
    'serial_keys = { step = 10, nodes = { "coop" } },'
  db 'create table items (id bigserial primary key); alter sequence items_id_seq increment by 3'
  init 1 --both-ways items=app.items
  status_advises no_key_range 'propose a version with one'
  revise_app 's/"coop"/&, "hq"/'
  sed -i '/^serial_/d; /^\[database\]/a serial_step = 10\nserial_offset = 2' sync.toml
  status_advises sequence_increment 'If it does not, run: alter sequence'
  db "$(grep -o 'alter sequence .* increment by 10' "$scratch/out")"
  once
  db 'insert into items default values'
  once
  chain_gives 'select id % 10 from app.items' 2
}

scenario a_joined_column_gets_the_advised_type postgresql
a_joined_column_gets_the_advised_type() {
  propose_app 'items = { key = { "id" }, fields = { id = int64, day = optional(date) }, read = all, store = all }'
  db 'create table items (id bigint primary key, day date)'
  expect 0 "$tally" sync join app --db "$(postgresql_target)" --as erp
  db 'alter table items alter day type boolean using null'
  status_advises unsuitable_type 'cannot hold the values of' 'give it the type'
  db "alter table items alter day type $(sed -n 's/.*give it the type \(.*\), or do not.*/\1/p' "$scratch/out") using null"
  once
}

scenario the_advice_ends_failed_preconditions_of_writers postgresql
the_advice_ends_failed_preconditions_of_writers() {
  local fields='key = { "owner", "id" }, fields = { owner = text{max=8}, id = int64 }, read = all'
  use_own_server
  propose_app "items = { $fields, store = all }"
  db "create table items (owner text, id int, primary key (owner, id)); insert into items values ('hq', 1)"
  init 0 --capture items=app.items
  sed -i '/^capture = /d; /^on_conflict = /d; /^\[database\]/a capture = "log"\nstate_in_database = true' sync.toml
  status_advises overwrites_other_writers 'To overwrite their changes' 'on_conflict = "local"'
  add_to_table 'on_conflict = "local"'
  once

  set_in_table direction '"both"'
  status_advises several_writers 'the contract must give each row one writer'
  revise_app 's/store = all/store = { party_in("owner") }/'
  status_advises needless_conflict_rule 'remove on_conflict'
  sed -i '/^on_conflict = /d' sync.toml
  once
  chain_gives 'select id from app.items' 1

  create_audit_trigger
  db 'alter table items enable always trigger audit_item'
  status_advises replica_triggers 'Enable them without ALWAYS or REPLICA'
  db 'alter table items enable trigger audit_item'
  once

  as_administrator db 'revoke set on parameter session_replication_role from erp'
  status_advises triggers_need_grant 'An administrator can switch them off for us'
  as_administrator db "$(grep -o 'grant set on .* to "erp"' "$scratch/out")"
  once
}

# For settings of the whole server, which a failed scenario must not leave to the next one.
use_own_server() {
  postgresql_server=pg_$BASHPID
  start_postgresql
  db_name=postgres as_administrator postgresql_script -c 'create role erp login replication' -c 'create database erp owner erp' \
    -c 'grant set on parameter session_replication_role to erp'
}
# restart_with SETTING...
restart_with() {
  lines "$@" >> "$scratch/$postgresql_server/postgresql.conf"
  stop_postgresql
  start_postgresql
}

scenario the_advice_ends_failed_preconditions_of_the_server postgresql
the_advice_ends_failed_preconditions_of_the_server() {
  use_own_server
  db "$log_items; insert into items values (1, 'a', 1, 7)"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp --capture log
  change_contract propose app.lua
  restart_with 'wal_level = replica' "synchronous_standby_names = '*'" 'synchronous_commit = local' 'max_replication_slots = 1' \
    'max_slot_wal_keep_size = -1'
  status_advises wal_level 'the server needs wal_level = logical'
  restart_with 'wal_level = logical'
  status_advises synchronous_standbys 'list the names of the standbys there'
  restart_with "synchronous_standby_names = 'standby'"
  status_advises no_room_for_slot 'the server needs room for two more'
  restart_with 'max_replication_slots = 3'
  status_advises unlimited_log 'Limit that, such as with: alter system'
  grep -o 'alter system .*pg_reload_conf()' "$scratch/out" | as_administrator postgresql_script > /dev/null
  soon db_is 'show max_slot_wal_keep_size' 20GB
  "$postgres_bin/pg_receivewal" -d "host=$scratch/$postgresql_server user=tally application_name=standby" -D . --synchronous &
  background+=($!) # commits wait for this standby
  once
  app_gives 'select name from items' a
}

scenario the_log_is_read_from_the_primary postgresql
the_log_is_read_from_the_primary() {
  db "$log_items"
  share_log
  clone_server replica
  touch "$scratch/replica/standby.signal"
  postgresql_server=replica start_postgresql
  postgresql_server=replica write_copy_file
  file=copy.toml status_advises standby_server 'this server is a standby; connect to the primary'
  write_copy_file
  file=copy.toml once
}

# overwrite_position ACCOUNT: as another program of that account could.
overwrite_position() {
  expect 0 "$tally" list distribution.positions -o json
  expect 0 "$tally" call distribution move_position --as "$1" \
    --json "$(jq -c '.rows[0].row | {stream, from: .position, to: "foreign"}' "$scratch/out")"
}

scenario the_advice_ends_failed_preconditions_of_our_state postgresql
the_advice_ends_failed_preconditions_of_our_state() {
  db "$log_items; insert into items values (1, 'a', 1, 7)"
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app --as erp --capture log
  change_contract propose app.lua
  mkdir sync.state
  on 2 status
  err_advises unusable_state_file '`state_file` in [database] can name another place'
  sed -i '/^\[database\]/a state_file = "other.state"' sync.toml
  once

  overwrite_position erp
  status_advises foreign_position 'give it another name'
  take_advice_in out 0 remove sync.toml
  set_in_file name '"other"'
  once
  db "update items set name = 'b'"
  once
  app_gives 'select name from items' b
  db_gives 'select count(*) from pg_replication_slots union all select count(*) from pg_publication' 1 1
}

scenario the_tables_of_another_user_are_not_used postgresql
the_tables_of_another_user_are_not_used() {
  new_users second
  as_administrator db 'grant create on schema public to second'
  db_user=second init 0 --mirror trade.items=items
  once
  db_user=erp write_copy_file
  file=copy.toml on 2 status
  err_advises state_of_other_user 'belongs to another user; connect as that user'
  db_user=second write_copy_file
  file=copy.toml on 0 status
}

scenario the_advice_ends_failed_preconditions_of_mariadb mariadb
the_advice_ends_failed_preconditions_of_mariadb() {
  create_items
  create_children parts cascade
  init 1 --capture parts=trade.parts
  status_advises uncaptured_cascade 'changes rows without firing triggers; share'
  add_table items trade.items both 'columns = ["id", "name"]' 'local_columns = ["quantity", "cost"]'
  once

  create_audit_trigger
  status_advises unlisted_triggers 'these triggers must fire' 'If they may'
  add_to_table "$(grep -o 'triggers = \[.*"\]' "$scratch/out")"
  once

  new_users narrow
  as_administrator db 'grant lock tables on erp.* to narrow'
  local table
  for table in items parts audit $(our_tables); do as_administrator db "grant all on erp.$table to narrow"; done
  db_user=narrow write_copy_file
  file=copy.toml status_advises invisible_foreign_keys 'grant SELECT and REFERENCES on the whole database'
  as_administrator db 'grant select, references on erp.* to narrow'
  file=copy.toml once
  file=copy.toml on 0 status
}
