# shellcheck shell=bash disable=SC2154 # shares variables with `run`
# A partner becomes the writer (section 9 of RULES.md), and upgrades of an application at both sides (R3.4).

# share_with_partner SCHEMA [OPTION...]: of adopt. Both have the schema, and accounts with only the scopes that they need.
share_with_partner() {
  new_database partner
  db "$1" && at_partner db "$1"
  expect 0 "$tally" sync adopt --db "$("${database}_target")" --contract app "${@:2}"
  sed -i 's/^local writers = .*/local writers = { "sync-app@hq" }/' app.lua # the partner has the same node
  change_contract propose app.lua
  once
  expect 0 "$tally" sync join app --db "$(at_partner "${database}_target")" --file partner.toml --allow-triggers
  at_partner once
}

serial_key() {
  case $database in
    postgresql) echo 'serial primary key' ;;
    mariadb) echo 'int auto_increment primary key' ;;
    sqlite) echo 'integer primary key autoincrement' ;;
  esac
}

# switch_over FROM TO VERSION [OPTION...]: of take-over. The files are sync and partner.
switch_over() {
  file=$1.toml on 0 hand-over --to "sync-${2/sync/app}@hq" --yes
  change_contract propose "app-$3.lua"
  file=$2.toml on 0 take-over "${@:4}"
}

is_read_only() { ! db "$1" 2> refusal && grep -q read-only refusal; }

# write_until_refused: each line of `committed` is a transaction that the application has seen succeed.
write_until_refused() {
  local name
  for ((name = $(wc -l < committed); ; ++name)); do
    db "begin; insert into items (name) values ('$name'); insert into visits values ('$name'); commit" 2> refusal || break
    echo "$name" >> committed
    sleep 0.05 # the rate of the load
  done
  grep -q read-only refusal || fail "$(cat refusal)"
}
has_committed() { [ "$(wc -l < committed)" -gt "$1" ]; }

switches_back_and_forth() {
  local side writer version=2 from=sync to=partner name=erp processes=()
  share_with_partner "create table items (id $(serial_key), name varchar(20)); create table visits (name varchar(20))" "$@"
  : > committed
  for side in sync partner; do
    "$tally" sync run $side.toml 2>> sync.log &
    processes+=($!) background+=($!)
  done
  for name in erp partner erp; do
    db_name=$name write_until_refused &
    writer=$! background+=($!)
    soon has_committed $(($(wc -l < committed) + 3))
    switch_over $from $to $((version++)) "$@"
    wait "$writer"
    side=$from from=$to to=$side
  done
  at_partner db "update items set name = 'first' where name = '0'"
  soon db_is "select count(*) from items where name = 'first'" 1
  for name in erp partner; do
    db_name=$name db_gives 'select count(*) from items union all select count(*) from visits' "$(wc -l < committed)"{,}
  done
  on 0 verify && at_partner on 0 verify
  stop_process "${processes[@]}"
  once && at_partner once
  at_partner on 0 remove --force
  on 0 remove --force
  db "insert into items (name) values ('writable')"
}

scenario a_switch_over_under_load_loses_nothing
a_switch_over_under_load_loses_nothing() { switches_back_and_forth --capture triggers; }

scenario a_switch_over_from_the_log_leaves_no_slot postgresql
a_switch_over_from_the_log_leaves_no_slot() {
  switches_back_and_forth --capture log
  db_gives 'select count(*) from pg_replication_slots union all select count(*) from pg_publication' 0 0
}

scenario a_hand_over_waits_for_an_open_transaction postgresql mariadb
a_hand_over_waits_for_an_open_transaction() {
  local command
  share_with_partner 'create table items (id int primary key)'
  open_session 'begin; insert into items values (1);'
  "$tally" sync hand-over sync.toml --to sync-partner@hq --yes &> sync.log 4>&- &
  command=$! background+=($!)
  soon grep -q 'make items read-only' sync.log
  [ ! -e app-2.lua ] || fail 'the vote could begin before the last commit'
  echo 'commit;' >&4
  wait "$command" || fail "$(cat sync.log)"
  app_gives 'select id from items' 1
}

scenario the_new_writer_hands_out_no_key_again
the_new_writer_hands_out_no_key_again() {
  local draw="nextval('numbers')" sequence='create sequence numbers increment by 50;'
  is mariadb && draw='nextval(numbers)'
  if is sqlite || [ -n "${TALLYMESH_MYSQLD:-}" ]; then draw='coalesce((select max(id) from (select id from bills) b), 0) + 1' sequence=; fi
  share_with_partner "$sequence create table items (id $(serial_key), name varchar(20)); create table bills (id bigint primary key)"
  db "insert into items (name) values ('kept'), ('gone'); delete from items where name = 'gone'"
  db "insert into bills values ($draw); insert into bills values ($draw)"
  once
  switch_over sync partner 2
  at_partner db "insert into items (name) values ('new'); insert into bills values ($draw)"
  at_partner once && once
  db_gives "select count(*) from items where name = 'new' and id > 2 union all select count(*) from bills" 1 3
  at_partner on 0 remove --force
}

scenario adopt_names_a_sequence_that_is_no_default postgresql
adopt_names_a_sequence_that_is_no_default() {
  db 'create sequence numbers; create table items (id serial primary key)'
  expect 0 "$tally" sync adopt --db "$(postgresql_target)" --contract app
  out_has 'sequence numbers'
  out_lacks items_id_seq
}

scenario a_database_that_differs_does_not_take_over sqlite
a_database_that_differs_does_not_take_over() {
  share_with_partner 'create table items (id int primary key, name text); create table notes (id int primary key)'
  sed -i '/^chain *= "app.notes"/a read_only = true' sync.toml # no sign of an interrupted hand-over
  file_has sync.toml 'read_only = true'
  db "insert into items values (1, 'right')"
  once
  bypass_capture "insert into items values (2, 'missed')"
  once 1
  on 2 hand-over --to sync-partner@hq --yes
  err_has 'differ from the chain: items'
  on 1 verify --repair-from local
  on 2 hand-over --to sync-partner@hq
  db "insert into items values (3, 'still writable')"
  on 0 hand-over --to sync-partner@hq --yes
  at_partner once
  at_partner db "update items set name = 'wrong' where id = 1"
  at_partner on 2 take-over
  err_has 'hand over first'
  change_contract propose app-2.lua
  at_partner on 2 take-over
  err_has 'differ from the chain: items'
  at_partner on 1 verify --repair-from chain
  at_partner on 0 take-over
  app_gives 'select name from items order by id' right missed 'still writable'
}

scenario a_hand_over_can_be_repeated_and_cancelled
a_hand_over_can_be_repeated_and_cancelled() {
  share_with_partner 'create table items (id int primary key)'
  db 'insert into items values (1)'
  on 0 hand-over --to sync-partner@hq --yes
  on 0 hand-over --to sync-partner@hq --yes
  is_read_only 'delete from items' || fail 'the application can still write'
  on 0 take-over
  on 0 take-over
  db 'insert into items values (2)'
  once && at_partner once
  at_partner db_gives 'select id from items order by id' 1 2
}

scenario a_contract_with_a_dropped_table_can_be_handed_over sqlite
a_contract_with_a_dropped_table_can_be_handed_over() {
  share_with_partner 'create table items (id int primary key); create table notes (id int primary key)'
  db 'drop table notes'
  on 0 draft
  change_contract propose app-2.lua
  on 0 accept --yes
  at_partner on 0 accept --yes
  once && at_partner once
  switch_over sync partner 3
  at_partner db 'insert into items values (1)'
  at_partner once && once
  db_gives 'select id from items' 1
}

scenario the_former_writer_consents_to_its_triggers mariadb
the_former_writer_consents_to_its_triggers() {
  share_with_partner 'create table items (id int primary key); create table notes (id int primary key);
    create trigger note after insert on items for each row insert into notes values (new.id)'
  db 'insert into items values (1)'
  on 2 hand-over --to sync-partner@hq --yes
  err_has --allow-triggers
  on 0 hand-over --to sync-partner@hq --yes --allow-triggers
  change_contract propose app-2.lua
  at_partner on 0 take-over
  at_partner db 'insert into items values (2)'
  at_partner once && once
  db_gives 'select id from items union all select id from notes order by 1' 1 1 2 2
}

# --- Upgrades

# The release drops a column that needs a value, adds one that does, widens and renames one, and adds a table.
migrate() {
  db 'alter table pages drop column draft; alter table pages rename column title to heading; create table tags (id int primary key)'
  case $database in
    postgresql) db "alter table pages add place int not null default 0, alter body type varchar(20); alter table pages alter place drop default;
      alter type mood add value 'ok'" ;;
    mariadb) db 'alter table pages add place int not null, modify body varchar(20)' ;;
    sqlite) db 'alter table pages add place int not null default 0' ;;
  esac
}

share_pages() {
  local type='' mood='' body='varchar(4)'
  if is sqlite; then body=text; fi # it cannot widen a column
  if is postgresql; then type="create type mood as enum ('sad');" mood=', feels mood'; fi
  share_with_partner "$type create table pages (id int primary key, title varchar(9), body $body, draft int not null$mood)"
  db "insert into pages (id, title, body, draft) values (1, 'old', 'old', 0)"
  once && at_partner once
}

upgrade_adopter() {
  if is sqlite; then on 0 accept --except pages.draft --yes && once; fi # it drops no column that a trigger uses
  migrate
  if is sqlite; then on 0 draft --rename pages.title=heading; else on 0 draft --rename pages.title=heading --except pages.draft; fi
  change_contract propose app-2.lua
  on 0 accept --rename pages.title=heading --yes
  once
  db "insert into pages (id, heading, body, place) values (2, 'new', 'a longer text', 7); insert into tags values (1)"
  once
}

# As an administrator who does all that the partner's screens print.
follow_advice() {
  local command
  for command in status 'accept --yes'; do
    # shellcheck disable=SC2086
    "$tally" sync $command partner.toml -o json > advice || true
    jq -r '.statements[] + ";"' advice | at_partner "${database}_script"
  done
  at_partner once_any
}

pages_have_arrived() {
  at_partner on 0 accept --rename pages.title=heading --yes
  at_partner once
  at_partner db_gives 'select id, heading, body from pages order by id' '1|old|old' '2|new|a longer text'
  at_partner db_gives 'select id from tags' 1
}

scenario the_advice_breaks_no_later_migration
the_advice_breaks_no_later_migration() {
  share_pages
  upgrade_adopter
  at_partner once 1
  if is sqlite; then out_has 'the column draft'; fi # it cannot allow NULL, so the row waits
  at_partner on 1 status -o json
  is sqlite || out_satisfies '.statements | any(test("draft"))'
  follow_advice
  is sqlite || at_partner db_gives 'select count(*) from pages' 2
  at_partner migrate
  pages_have_arrived
}

scenario a_later_version_can_bring_the_first_encrypted_field sqlite
a_later_version_can_bring_the_first_encrypted_field() {
  share_with_partner 'create table people (id int primary key)'
  db 'alter table people add phone varchar(20)'
  on 0 draft --encrypt people.phone
  file_has app-2.lua 'encrypted(' 'local key_holders = { "hq" }'
  change_contract propose app-2.lua
}

scenario a_later_version_can_bring_the_first_table_with_an_owner sqlite
a_later_version_can_bring_the_first_table_with_an_owner() {
  share_with_partner 'create table people (id int primary key)'
  db 'create table notes (node varchar(20) not null, id int not null, primary key (node, id))'
  on 0 draft --owner node
  file_has app-2.lua 'store = owners("node")' 'local function owners'
  change_contract propose app-2.lua
}

scenario a_widened_column_keeps_its_attributes mariadb
a_widened_column_keeps_its_attributes() {
  share_with_partner "create table pages (id int primary key, title varchar(3) collate utf8mb4_bin comment 'shown')"
  db 'alter table pages modify title varchar(9) collate utf8mb4_bin'
  on 0 draft
  change_contract propose app-2.lua
  follow_advice
  at_partner db_gives "select column_type, collation_name, column_comment from information_schema.columns
    where table_schema = database() and table_name = 'pages' and column_name = 'title'" 'varchar(9)|utf8mb4_bin|shown'
}

scenario a_column_that_gets_to_take_null_still_updates_itself mariadb
a_column_that_gets_to_take_null_still_updates_itself() {
  local clock='default current_timestamp(6) on update current_timestamp(6)'
  share_with_partner "create table pages (id int primary key, edited datetime(6) not null $clock)"
  db "alter table pages modify edited datetime(6) null $clock"
  on 0 draft
  change_contract propose app-2.lua
  follow_advice
  at_partner db_gives "select is_nullable, lower(column_default), extra like '%on update%' from information_schema.columns
    where table_schema = database() and table_name = 'pages' and column_name = 'edited'" 'YES|current_timestamp(6)|1'
}

scenario rows_arrive_at_a_partner_that_has_migrated_first postgresql mariadb
rows_arrive_at_a_partner_that_has_migrated_first() {
  share_pages
  at_partner migrate
  at_partner on 1 accept --rename pages.title=heading --yes
  db "insert into pages (id, title, body, draft) values (3, 'late', 'old', 0)"
  once && at_partner once 1
  follow_advice
  at_partner db_gives 'select heading from pages order by id' old late
  db 'delete from pages where id = 3'
  once
  upgrade_adopter
  pages_have_arrived
}
