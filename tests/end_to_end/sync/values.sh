# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# No value of a partner and no limit of the server stops a synchronisation, and the capture holds up no other rows.

readonly missing_character=$'\xf0\x9f\x98\x80'

use_narrow_encoding() {
  db_name=postgres as_administrator postgresql_script -c 'drop database erp' \
    -c "create database erp owner erp template template0 locale 'C' encoding 'LATIN1'"
}

scenario a_key_that_the_encoding_lacks_holds_up_only_its_row postgresql
a_key_that_the_encoding_lacks_holds_up_only_its_row() {
  use_narrow_encoding
  init 0 --mirror trade.marks=marks --history
  once
  put marks '{"id":"a","counter":1}' '{"id":"\u00e9","counter":1}'
  put marks "{\"id\":\"$missing_character\",\"counter\":1}"
  put marks '{"id":"b","counter":1}'
  once 1
  out_satisfies '.rejected == 1'
  db_gives 'select id from marks order by id' a b é
  db 'select new_row from tally_history' | jq -se "any(.id == \"$missing_character\") and any(.id == \"é\")"
  transact "$(delete_step marks '"a"')" "$(delete_step marks "\"$missing_character\"")"
  once
  db_gives 'select id from marks order by id' b é
}

scenario money_is_shared_only_with_two_decimals postgresql
money_is_shared_only_with_two_decimals() {
  mkdir -p "$scratch/locales"
  lines LC_MONETARY 'currency_symbol "Y"' 'mon_decimal_point "."' 'frac_digits 0' 'END LC_MONETARY' > yen
  expect 1 localedef -c -i ./yen "$scratch/locales/yen" # it warns of all that is missing
  db "alter database erp set lc_monetary = 'yen'"
  db 'create table orders (id varchar(8) primary key, amount money)'
  db "insert into orders values ('a', 123)"
  init 1 --both-ways orders=trade.orders
  on 2 run --once
  status_advises money_decimals 'decimals in the locale' 'change its type to numeric'
  db 'alter table orders alter column amount type numeric(9,2)'
  once
  both_give 'select amount from orders' 123.00
}

scenario a_conflict_with_a_value_that_the_encoding_lacks_is_shown postgresql mariadb
a_conflict_with_a_value_that_the_encoding_lacks_is_shown() {
  is mariadb || use_narrow_encoding
  create_orders
  db "insert into orders values ('a', 1, 'old', 0)"
  is postgresql || db 'alter table orders convert to character set latin1'
  init 0 --both-ways orders=trade.orders
  once
  put orders "$(new_order a 1 "$missing_character")"
  put orders "$(new_order "$missing_character" 1)"
  put orders "$(new_order b 1)"
  db "update orders set note = 'mine'"
  once 1
  db_gives 'select id from orders order by id' a b
  on 1 status
  out_has "$missing_character"
  on 0 retry "$(first_stuck)" --keep-local
  delete orders "$missing_character"
  once
  both_give 'select note from orders order by id limit 1' mine
}

scenario the_log_is_repaired_although_the_chain_has_a_key_that_the_encoding_lacks postgresql
the_log_is_repaired_although_the_chain_has_a_key_that_the_encoding_lacks() {
  use_narrow_encoding
  db "create table marks (id text primary key, counter int); insert into marks values ('a', 1)"
  init 0 --log --capture marks=trade.marks --on-conflict local
  once
  echo "{\"id\":\"$missing_character\",\"counter\":1}" | expect 0 "$tally" store - --format ndjson --table trade.marks --as erp
  on 1 verify --repair-from local --yes
  db "insert into marks values ('b', 1)"
  once
  both_give 'select id from marks order by id' a b
}

# R7.4
scenario one_key_leaves_room_for_the_keys_of_all postgresql mariadb
one_key_leaves_room_for_the_keys_of_all() {
  local key='serial' last_sixteenth=2013265921
  is postgresql || key='int auto_increment'
  db "create table items (id $key primary key, name varchar(20))"
  init 0 --both-ways items=trade.items
  put items '{"id":1000}'
  put items "{\"id\":$((last_sixteenth - 1))}"
  once
  if is postgresql; then
    db_gives "insert into items (name) values ('next') returning id" 1001
    return
  fi
  # Another database has gone on from there.
  delete items $((last_sixteenth - 1))
  once
  put items "{\"id\":$last_sixteenth}"
  once
  put items '{"id":2147483647}'
  put items "{\"id\":$((last_sixteenth + 1000000))}"
  once 1
  out_satisfies '.rejected == 2'
  db_gives "insert into items (name) values ('next'); select last_insert_id()" $((last_sixteenth + 1))
}

scenario a_load_of_the_log_outlasts_the_timeouts_of_the_server postgresql
a_load_of_the_log_outlasts_the_timeouts_of_the_server() {
  local limit limits=(statement_timeout idle_in_transaction_session_timeout lock_timeout)
  create_items
  db "insert into items (id) select generate_series(1, 20000)"
  init 0 --log --capture items=trade.items --on-conflict local
  db_is "select count(*) from pg_settings where name = 'transaction_timeout'" 0 || limits+=(transaction_timeout)
  for limit in "${limits[@]}"; do as_administrator db "alter database erp set $limit = '200ms'"; done
  once
  chain_gives 'select count(*) from trade.items' 20000
}

scenario a_statement_outlasts_the_timeout_of_the_server mariadb
a_statement_outlasts_the_timeout_of_the_server() {
  create_items
  local is_mysql
  create_trigger slow 'after insert' items 'do sleep(1.5)'
  init_with_trigger items=slow --both-ways items=trade.items
  put items '{"id":1}'
  is_mysql=$(db "select version() not like '%MariaDB%'")
  [ "$is_mysql" = 1 ] || as_administrator db 'alter user tally with max_statement_time 1'
  once_any
  [ "$is_mysql" = 1 ] || as_administrator db 'alter user tally with max_statement_time 0'
  db_gives 'select id from items' 1
}

# R7.6. The table parts is so small that the server would rather scan it than use an index.
scenario a_cascade_locks_only_its_own_rows mariadb
a_cascade_locks_only_its_own_rows() {
  create_items
  create_children parts cascade
  db 'alter table parts add name varchar(20)'
  fill_items 4
  db 'insert into parts (id, parent) values (1, 1), (2, 1), (7, 4)'
  init 0 --capture items=trade.items --capture parts=trade.parts
  once
  open_session 'begin; select id from parts where id = 7 for update;'
  db 'set innodb_lock_wait_timeout = 1; delete from items where id = 1'
  exec 4>&-
  db 'insert into parts (id, parent) values (5, 2), (6, 3)'
  db 'delete from items where id in (select parent from parts where id = 5)' # it uses the children itself
  once
  both_give 'select id from parts order by id' 6 7
  db 'alter table parts rename index parent to by_parent; delete from items where id = 3'
  db_gives "select count(*) from tally_outbox where local_table = 'parts' and action = 'delete' and status = 'pending'" 1
}
