# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 5.4: a copy of the database sends nothing, but a fail-over and a restore in place work.

# back_up, restore_as NAME
back_up() {
  case $database in
    postgresql) "$postgres_bin/pg_dump" -h "$scratch/pg" -U tally erp > backup.sql ;;
    mariadb) mariadb-dump --no-defaults -S "$scratch/maria/socket" -u root erp > backup.sql ;;
    sqlite) db '.backup backup.db' ;;
  esac
}
restore_as() {
  new_database "$1"
  if is sqlite; then cp backup.db "$scratch/$1.db"; else db_name=$1 as_administrator "${database}_script" < backup.sql > /dev/null; fi
}
# write_copy_file: copy.toml names the database that `db` uses now.
write_copy_file() { sed "s|^connection = .*|connection = \"$("${database}_target")\"|" sync.toml > copy.toml; }

make_a_test_copy() {
  create_items
  share_items 1
  back_up
  restore_as copy
  db_name=copy write_copy_file
  db_name=copy db "update items set name = 'copy'"
}

scenario a_copy_sends_nothing
a_copy_sends_nothing() {
  make_a_test_copy
  file=copy.toml sends_nothing 2
  err_has promote
  db 'update items set quantity = 2'
  once
  both_give 'select name, quantity from items' 'item|2'
}

scenario a_promoted_copy_takes_the_place_of_the_original
a_promoted_copy_takes_the_place_of_the_original() {
  make_a_test_copy
  file=copy.toml on 2 promote
  file=copy.toml sends_nothing 2
  file=copy.toml status_advises database_is_copy 'tally sync promote'
  file=copy.toml on 0 promote --yes
  put items '{"id":2,"name":"theirs"}'
  file=copy.toml once
  db_name=copy both_give 'select name from items order by id' copy theirs
  db "update items set quantity = 2"
  sends_nothing 2
}

scenario a_dump_on_another_server_sends_nothing postgresql
a_dump_on_another_server_sends_nothing() {
  create_items
  share_items 1
  back_up
  postgresql_server=other db_user='' start_database
  postgresql_server=other restore_as erp
  postgresql_server=other write_copy_file
  postgresql_server=other db "update items set name = 'copy'"
  file=copy.toml sends_nothing 2
  err_has promote
}

# clone_server NAME: a physical copy, which is not started yet.
clone_server() {
  server_directory "$1"
  chmod 700 "$scratch/$1"
  expect 0 "${as_server[@]}" "$postgres_bin/pg_basebackup" -h "$scratch/pg" -U tally -D "$scratch/$1" --checkpoint fast --no-sync --no-manifest
  rm -f "$scratch/$1"/.s.PGSQL.*
}

scenario a_clone_beside_the_original_sends_nothing postgresql
a_clone_beside_the_original_sends_nothing() {
  create_items
  share_items 1
  clone_server clone
  start
  postgresql_server=clone start_postgresql
  postgresql_server=clone write_copy_file
  postgresql_server=clone db "update items set name = 'clone'"
  soon reported '.[0].state == "running"' erp
  file=copy.toml sends_nothing 2
  err_has promote
  db 'update items set quantity = 2'
  soon chain_is items 'map([.name, .quantity]) == [["item", "2"]]'
  stop
}

scenario a_standby_takes_over postgresql
a_standby_takes_over() {
  create_items
  share_items 1
  clone_server standby
  db "insert into items values (2, 'late', 1, 0)"
  once
  # shellcheck disable=SC2034 # database_servers.sh reads it
  postgresql_server=standby
  start_postgresql
  write_copy_file
  mv copy.toml sync.toml
  db "insert into items values (3, 'after', 1, 0)"
  once
  both_give 'select name from items order by id' item late after
}

scenario a_database_that_is_restored_in_place_repeats_nothing
a_database_that_is_restored_in_place_repeats_nothing() {
  create_orders
  db "insert into orders values ('a', 1, null, 0)"
  init 0 --both-ways orders=trade.orders
  once
  db "insert into tally_outbox (target, action, arguments) values ('trade.charge', 'call', '{\"id\": \"a\", \"amount\": 1, \"paid\": 0}')"
  back_up
  db "insert into orders values ('b', 1, null, 0)"
  once
  restore_as erp
  db "insert into orders values ('c', 1, null, 0)" # gets the number in the outbox that b had
  once
  both_give 'select id from orders order by id' a b c
  chain_has orders '.[0].amount == "2.00"'
}

# All six changes went in one operation, and the chain has the old values of the first four again.
scenario a_change_that_a_restore_could_repeat_waits_for_a_person postgresql mariadb
a_change_that_a_restore_could_repeat_waits_for_a_person() {
  local i
  create_items
  share_items 1
  for i in {1..6}; do
    db 'update items set quantity = 3 - quantity'
    [ "$i" -ne 4 ] || back_up
  done
  once
  restore_as erp
  sends_nothing 1
  out_satisfies '.entries[0].reason == "outcome_unknown"'
}


scenario a_restored_table_that_is_only_captured_is_reported
a_restored_table_that_is_only_captured_is_reported() {
  create_items
  share_items 1 --capture
  back_up
  db 'update items set quantity = 2'
  once
  restore_as erp
  sends_nothing 1
  out_satisfies '.unverified | has("items")'
}

scenario a_running_process_follows_a_replaced_file sqlite
a_running_process_follows_a_replaced_file() {
  create_items
  share_items 1
  back_up
  start
  put items '{"id":2}'
  soon db_is 'select count(*) from items' 2
  rm -f "$scratch"/erp.db-{wal,shm}
  mv backup.db "$scratch/erp.db"
  db 'insert into items (id) values (3)'
  soon chain_is items 'length == 3'
  soon db_is 'select count(*) from items' 3
  stop
}
