# shellcheck shell=bash
# The server ends a session of `tally sync` that is idle for 60 s. A slow statement stands for a backlog that takes longer.

scenario one_run_may_apply_for_over_a_minute mariadb
one_run_may_apply_for_over_a_minute() {
  create_items
  create_trigger slow 'after insert' items 'do sleep(62)'
  init_with_trigger items=slow --both-ways items=trade.items
  once
  put items '{"id":1}'
  once
  db_gives 'select id from items' 1
}

scenario one_run_may_send_for_over_a_minute postgresql
one_run_may_send_for_over_a_minute() {
  create_items
  init 0 --both-ways items=trade.items
  once
  db 'create sequence calls; grant all on calls to public'
  create_trigger slow 'after update or delete' tally_outbox "perform pg_sleep(62) where nextval('calls') = 1"
  db 'insert into items (id) values (1)'
  put items '{"id":2}'
  once
  db_gives 'select is_called::int from calls' 1
  both_give 'select id from items order by id' 1 2
}

scenario the_log_is_read_after_a_load_that_outlasts_its_stream postgresql
the_log_is_read_after_a_load_that_outlasts_its_stream() {
  create_orders
  init 0 --log --capture orders=trade.orders --on-conflict local --mirror trade.parts
  once
  db 'create table items (id int primary key, check (pg_sleep(12) is not null))'
  db "alter database erp set wal_sender_timeout = '10s'"
  lines '[[table]]' 'chain = "trade.items"' 'local = "items"' 'direction = "receive"' 'columns = ["id"]' >> sync.toml
  put items '{"id":1}'
  db "insert into orders (id, amount) values ('a', 1)"
  once
  both_give 'select id from items' 1
  both_give 'select id from orders' a
}
