# shellcheck shell=bash disable=SC2034,SC2154 # shares variables with `run` and lib.sh
# Rule 8: the application cannot tell that its tables are captured.

scenario the_application_gets_its_own_new_key
the_application_gets_its_own_new_key() {
  local key='integer primary key' last='last_insert_rowid()'
  if is postgresql; then key='serial primary key' last='lastval()'; fi
  if is mariadb; then key='int auto_increment primary key' last='last_insert_id()'; fi
  db "create table items (id $key, name varchar(20)); insert into items (name) values ('a'), ('b'), ('c')"
  init 0 --capture items=trade.items
  once
  db "update items set name = 'changed'" # so that the outbox is ahead of the keys
  db_gives "insert into items (name) values ('d'); update items set name = 'e'; select $last" 4
  if is postgresql; then
    expect 1 db "update items set name = 'f'; select lastval()"
    err_has 'lastval is not yet defined'
  fi
  once
  both_give 'select distinct name from items' e
}

# The log of the other server is shorter, so its positions are lower than the numbers of the pending entries.
scenario changes_keep_their_order_when_a_dump_moves_to_another_server postgresql
changes_keep_their_order_when_a_dump_moves_to_another_server() {
  create_items
  share_items 1
  as_administrator db 'select pg_switch_wal()' > /dev/null
  db 'update items set quantity = 2'
  back_up
  postgresql_server=second db_user='' start_database
  postgresql_server=second
  restore_as erp
  write_copy_file
  mv copy.toml sync.toml
  db 'update items set quantity = 3'
  on 0 promote --yes
  once
  db 'update items set quantity = 4'
  put items '{"id":2,"quantity":7}'
  once
  both_give 'select quantity from items order by id' 4 7
  db_gives "select count(*) from tally_outbox where action = 'insert'" 0
}

# As after a restore on a server that was itself restored from an older image.
scenario changes_keep_their_order_when_the_log_has_become_shorter postgresql
changes_keep_their_order_when_the_log_has_become_shorter() {
  create_items
  share_items 1
  db 'update items set quantity = 2'
  db "insert into tally_outbox (number, status) values (1::bigint << 43, 'done')"
  once
  db 'update items set quantity = 3'
  db_gives 'select action from tally_outbox order by number desc limit 1' update
}

dump_as() { "$postgres_bin/pg_dump" -h "$scratch/pg" -U "$1" erp > /dev/null; }

scenario a_role_that_reads_all_tables_can_still_make_a_backup postgresql
a_role_that_reads_all_tables_can_still_make_a_backup() {
  new_users backup analyst
  db 'create table secrets (id int primary key)'
  db 'alter default privileges grant all on tables to analyst'
  create_items
  db 'grant select on all tables in schema public to backup'
  share_items 1
  dump_as backup
  db_user=backup expect 1 db "insert into tally_outbox (target, action) values ('trade.items', 'store')"
  db_user=analyst expect 1 db "insert into tally_outbox (target, action) values ('trade.items', 'store')"
  db_user=analyst expect 1 db 'select * from tally_outbox'

  db 'create table parts (id int primary key)' # the backup may not read it, nor its changes
  lines '[[table]]' 'chain = "trade.parts"' 'local = "parts"' 'direction = "capture"' 'columns = ["id"]' >> sync.toml
  once
  db_user=backup expect 1 db 'select * from tally_outbox'
}

scenario the_outbox_shows_no_role_more_than_the_tables_do postgresql
the_outbox_shows_no_role_more_than_the_tables_do() {
  new_users tenant backup monitor
  create_items
  db 'alter table items enable row level security; grant select on items to tenant, backup'
  as_administrator db 'alter role backup bypassrls'
  share_items 1
  db_user=tenant expect 1 db 'select * from tally_outbox'
  db_user=backup expect 0 db 'select * from tally_outbox'
  db 'revoke select on items from backup; grant select on tally_outbox to monitor'
  once
  db_user=backup expect 1 db 'select * from tally_outbox'
  db_user=monitor expect 0 db 'select * from tally_outbox'
}

scenario upgrade_scripts_succeed mariadb
upgrade_scripts_succeed() {
  create_items
  db "create table orders (id varchar(8) primary key, amount decimal(9,2)) charset utf8mb3; create table parts (id int primary key)"
  init 0 --capture items=trade.items --capture orders=trade.orders --capture parts=trade.parts
  once
  db 'alter table orders convert to character set utf8mb4; alter table items modify id bigint; truncate parts'
  db "insert into orders values ('A', 1); insert into items (id) values (5000000000)"
  once
  both_give 'select id from items' 5000000000
  both_give 'select id from orders' A
  db 'drop table parts'
}

# The user has no right to InnoDB's catalog, and the table is never seen empty.
scenario a_truncate_is_reported mariadb
a_truncate_is_reported() {
  create_items
  share_items 3 --capture
  db 'delete from items where id = 1'
  once
  db_gives 'select count(shared_ms), count(suspicion) from tally_tables' '1|0'
  db 'truncate items; insert into items values (7, 7, 0, 0)'
  is_reported_until_repaired
  db 'insert into items values (8, 8, 0, 0)'
  once
  db 'truncate items; insert into items values (7, 7, 10, 0)' # as it is on the chain
  is_reported_until_repaired
  db 'insert into items values (8, 8, 0, 0)'
  once
  db 'delete from items where id = 7; truncate items; insert into items values (9, 9, 0, 0)'
  is_reported_until_repaired

}

scenario a_character_without_unicode_stops_only_its_row postgresql mariadb
a_character_without_unicode_stops_only_its_row() {
  local odd='_gbk 0xC0EEFE9F'
  if is postgresql; then
    odd="convert_from('\\x636166e9', 'SQL_ASCII')"
    db_name=postgres as_administrator postgresql_script -c 'drop database erp' \
      -c 'create database erp owner erp encoding SQL_ASCII template template0'
  fi
  db "create table items (id int primary key, name varchar(20) $(! is mariadb || echo charset gbk), quantity int);
    insert into items values (1, $odd, 0), (2, '中文?', 0)"
  init 0 --both-ways items=trade.items
  once 1
  db "update items set quantity = 1 where id = 1"
  db "insert into items values (3, $odd, 0)"
  db "insert into items values (4, 'later', 0)"
  put items '{"id":5,"name":"theirs"}'
  once 1
  out_satisfies '.refused == 2' 'all(.entries[]; .detail | contains("column name: it has a character without a Unicode value"))'
  chain_gives 'select name from trade.items order by id' '中文?' later theirs
  db_gives 'select name from items where id = 5' theirs
}

scenario a_value_beyond_the_packet_size_stops_only_its_row mariadb
a_value_beyond_the_packet_size_stops_only_its_row() {
  db 'create table kinds (id varchar(8) primary key, raw longblob)'
  init 0 --capture kinds=trade.kinds
  once
  db "set sql_mode = default; insert into kinds values ('large', repeat('x', @@max_allowed_packet div 2 + 1))"
  db "insert into kinds values ('small', 'x')"
  once 1
  out_satisfies '.refused == 1' '.entries[0].detail | contains("column raw")'
  chain_gives 'select id from trade.kinds' small
}

# If the load waited for this transaction, the next statement of the transaction would end in a deadlock.
scenario the_first_load_does_not_wait_for_the_application postgresql mariadb
the_first_load_does_not_wait_for_the_application() {
  create_items
  db "create table parts (id int primary key, name varchar(20)); insert into parts values (1, '\"\"\"\"\"\"\"\"\"\"\"\"\"\"\"\"\"\"\"\"')"
  fill_items 2
  init 0 --capture items=trade.items --capture parts=trade.parts
  on 0 check --sql
  as_administrator "${database}_script" < "$scratch/out" > /dev/null
  db 'update items set quantity = 2 where id = 2' # the load has this change
  open_session 'begin; update items set quantity = 3 where id = 1;'
  once
  echo "insert into parts values (2, 'new'); commit; select 'committed';" >&4
  soon grep -q committed session.out
  once
  both_give 'select quantity from items order by id' 3 2
  chain_gives 'select length(name) from trade.parts order by id' 20 3
}
