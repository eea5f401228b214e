# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 3: the owner decides what is shared.

scenario a_new_field_does_not_take_a_private_column
a_new_field_does_not_take_a_private_column() {
  create_items
  fill_items 2
  db 'create table parts (id int primary key, name varchar(20), cost int)'
  init 0 --both-ways items=trade.items --capture parts=trade.parts
  start
  soon state_is '.state == "running" and .done == 2'
  sed 's/version = 1,/version = 2,/; s/parent = optional(int64)/&, cost = optional(int64)/' "$contract" > two.lua
  change_contract propose two.lua
  put items '{"id":1,"name":"theirs","cost":5}'
  soon db_is 'select name from items where id = 1' theirs
  stop
  once
  db "insert into parts values (7, 'part', 70); update items set name = 'mine', cost = 202 where id = 2"
  once
  db_gives 'select cost from items order by id' 101 202
  chain_has items 'map([.name, .cost]) == [["theirs", "5"], ["mine", null]]'
  chain_has parts 'map([.name, .cost]) == [["part", null]]'
}

scenario a_column_that_is_not_listed_stays_private
a_column_that_is_not_listed_stays_private() {
  create_items
  db "insert into items values (1, 'SECRET', 1, 0)"
  init 0 --both-ways items=trade.items
  set_in_file columns '["id", "quantity"]'
  set_in_file local_columns '["name", "cost"]'
  once
  db "insert into items values (2, 'SECRET', 1, 0)"
  put items '{"id":1,"name":"theirs","quantity":2}'
  once
  db_gives 'select name, quantity from items order by id' 'SECRET|2' 'SECRET|1'
  chain_has items 'map(.name) == ["theirs", null]'
  our_tables_lack SECRET
}

scenario a_new_column_is_not_shared_without_a_decision
a_new_column_is_not_shared_without_a_decision() {
  create_items
  share_items 1
  db 'alter table items add column parent int; update items set parent = 7, quantity = 2'
  once 1
  on 1 status
  out_has parent
  chain_has items 'map([.quantity, .parent]) == [["2", null]]'
  set_in_file local_columns '["cost", "parent"]'
  once
}

scenario a_similar_column_does_not_replace_a_lost_one sqlite
a_similar_column_does_not_replace_a_lost_one() {
  create_items
  share_items 1
  bypass_capture 'alter table items add column _name varchar(20); alter table items drop column name'
  set_in_file local_columns '["cost", "_name"]'
  once 2
  err_has 'the column name has gone'
  db "insert into items (id, _name) values (2, 'SECRET')"
  sends_nothing 2
  our_tables_lack SECRET
}

scenario a_mapping_that_cannot_be_reversed_is_refused
a_mapping_that_cannot_be_reversed_is_refused() {
  local rule
  create_items
  db "insert into items values (1, '007', 1, 0)"
  for rule in 'name = { from = "name", trim = true }' 'name = { from = "name", blank = "missing" }' \
    'name = { from = "name", values = { 7 = "seven", 007 = "seven" } }' 'quantity = { from = "name", as = "number" }'; do
    lines '[fields]' 'id = "id"' "$rule" > items.toml
    init 1 --both-ways items=trade.items --map items=items.toml
    once 2
    err_has 'cannot be reversed'
    rm sync.toml
  done
  init 0 --capture items=trade.items --map items=items.toml
  once
  chain_gives 'select quantity from trade.items' 7
}

scenario a_key_that_cannot_be_reversed_is_refused
a_key_that_cannot_be_reversed_is_refused() {
  create_orders
  lines '[fields]' 'id = { from = "id", trim = true }' 'amount = "amount"' > orders.toml
  init 1 --capture orders=trade.orders --map orders=orders.toml
  once 2
  err_has 'cannot be reversed'
}
