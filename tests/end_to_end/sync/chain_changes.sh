# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 1: only the chain's changes are applied.

scenario a_discarded_initial_load_keeps_its_rows
a_discarded_initial_load_keeps_its_rows() {
  create_orders
  db "insert into orders $(series 30) select i, 1000, 'too much', i from s"
  init 0 --both-ways orders=trade.orders
  once 1
  out_satisfies '.refused == 30'
  on 0 discard --all
  once 1
  out_satisfies '.refused == 0' '.unverified | has("orders")'
  db_gives 'select count(*), sum(internal) from orders' '30|465'
}

scenario a_discard_restores_fields_and_removes_new_rows
a_discard_restores_fields_and_removes_new_rows() {
  create_orders
  db "insert into orders values ('old', 1, 'first', 1)"
  init 0 --both-ways orders=trade.orders
  once
  db "begin; update orders set note = 'second', internal = 2; insert into orders values ('new', 1000, 'too much', 3); commit"
  once 1
  on 2 discard --all
  on 0 discard --all --yes
  once
  db_gives 'select id, note, internal from orders' 'old|first|2'
  chain_gives 'select id, note from trade.orders' 'old|first'
  on 0 undo --all --yes
  db_gives "select note, internal from orders where id = 'new'" 'too much|3'
}

scenario only_changed_fields_are_written
only_changed_fields_are_written() {
  create_items
  share_items 1
  miss_change 'update items set quantity = 7'
  put items '{"id":1,"name":"theirs"}'
  once 1
  db_gives 'select name, quantity, cost from items' 'theirs|7|101'
}

scenario a_captured_table_is_never_written
a_captured_table_is_never_written() {
  create_items
  fill_items 3
  init 0 --capture items=trade.items --mirror trade.marks=marks # only a table that receives makes it read the chain
  once
  put items '{"id":1,"name":"theirs"}' '{"id":4}'
  delete items 2
  erase items 3
  put marks '{"id":"last","counter":1}'
  once 1
  status_says 'delete it from items'
  db_gives 'select id from marks' last
  db_gives 'select id, name from items order by id' '1|item' '2|item' '3|item'
}

scenario a_repair_keeps_rows_that_the_chain_never_had
a_repair_keeps_rows_that_the_chain_never_had() {
  create_items
  share_items 1
  miss_change "update items set name = 'changed'; insert into items values (2, 'local', 1, 0)"
  once 1
  on 1 verify --repair-from chain --yes
  once 1
  db_gives 'select id, name from items order by id' '1|item' '2|local'
}

# A clerk reads the north, and a manager the south.
share_stock() {
  expect 0 "$tally" account grant erp manager
  db "create table stock (region varchar(8), id int, quantity int check (quantity < 100), cost int, primary key (region, id));
    insert into stock values ('north', 1, 1, 11), ('north', 2, 1, 12), ('north', 3, 1, 13), ('south', 4, 1, 14)"
  init 0 --both-ways stock=trade.stock
  once
}

scenario a_lost_right_deletes_no_row
a_lost_right_deletes_no_row() {
  share_stock
  put stock '{"region":"north","id":1,"quantity":100}' # waits in the inbox, so the row is fetched again
  once 1
  expect 0 "$tally" account revoke erp clerk
  local revoked
  revoked=$(height)
  once 1
  out_satisfies ".height >= $revoked and .rejected == 0" '.unverified | has("stock")'
  db_gives 'select count(*), sum(quantity), sum(cost) from stock' '4|4|50'
  expect 0 "$tally" account revoke erp manager
  once 2
  err_has 'may not read trade.stock'
  db_gives 'select count(*), sum(quantity), sum(cost) from stock' '4|4|50'
}

scenario missed_changes_arrive_when_a_right_returns
missed_changes_arrive_when_a_right_returns() {
  share_stock
  expect 0 "$tally" account revoke erp clerk
  put stock '{"region":"north","id":1,"quantity":2}' '{"region":"north","id":5,"quantity":5}' '{"region":"south","id":4,"quantity":4}'
  delete stock north,2
  once 1
  db_gives 'select id, quantity from stock order by id' '1|1' '2|1' '3|1' '4|4'
  expect 0 "$tally" account grant erp clerk
  once
  db_gives 'select id, quantity, coalesce(cost, 0) from stock order by id' '1|2|11' '3|1|13' '4|4|14' '5|5|0'
}

scenario a_field_that_returns_empty_clears_no_column sqlite
a_field_that_returns_empty_clears_no_column() {
  local migration='migrate = { from = 1, row = function(old) return { id = old.id, balance = old.balance } end }'
  db "create table accounts (id int primary key, balance int, memo varchar(20)); insert into accounts values (1, 0, 'mine')"
  init 0 --both-ways accounts=trade.accounts
  once
  sed "s/version = 1,/version = 2,/; /accounts = /s/, memo = .*/ }, $migration },/" "$contract" > two.lua
  change_contract propose two.lua
  once
  sed 's/version = 1,/version = 3,/' "$contract" > three.lua
  change_contract propose three.lua
  sends_nothing 1
  out_satisfies '.unverified | has("accounts")'
  db_gives 'select memo from accounts' mine
}

scenario a_404_of_a_proxy_deletes_no_row
a_404_of_a_proxy_deletes_no_row() {
  create_items 'check (quantity < 100)'
  share_items 1
  put items '{"id":1,"quantity":100}' # waits in the inbox, so the row is fetched again
  once 1
  node "$here/proxy.js" "$(url_of hq)" '^/v1/tables/trade.items/' > not_found &
  background+=($!)
  soon test -s port
  cp sync.toml direct.toml
  sed -i -e '/^node = /d; /^account = /d' \
    -e "s|^directory = .*|url = \"http://127.0.0.1:$(< port)\"\ntoken_file = \"$mesh/hq/erp.token\"|" sync.toml
  once 2
  err_has 'answered with status 404'
  [ -s not_found ] || fail 'the row was not fetched'
  db_gives 'select id, quantity, cost from items' '1|1|101'
  mv direct.toml sync.toml
}

# A trigger before an insert sees -1 for an id that SQLite has yet to choose.
scenario an_automatic_id_does_not_touch_the_row_minus_one sqlite
an_automatic_id_does_not_touch_the_row_minus_one() {
  db "create table items (id integer primary key, name text); insert into items values (-1, 'none'), (5, 'fifth')"
  init 0 --capture items=trade.items
  once
  db "insert into items (name) values ('sixth')"
  once
  both_give 'select id, name from items order by id' '-1|none' '5|fifth' '6|sixth'
}
