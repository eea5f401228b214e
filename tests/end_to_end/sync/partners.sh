# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# A change has the same meaning at a partner: R6.3 for new keys, and R2.7 for large transactions.

# at_partner COMMAND...: for a second database, with an account of its own.
at_partner() { db_name=partner file=partner.toml "$@"; }
# add_partner OPTION...: for `init`.
add_partner() {
  expect 0 "$tally" account add partner --scope "$all_scopes" --role clerk --save
  expect 0 "$tally" sync init partner.toml --db "$(at_partner "${database}_target")" --as partner "$@"
  at_partner once
}
# Both have three items. The partner's costs are 1 to 3.
share_items_with_partner() {
  db "create table items (id int primary key $(! is postgresql || echo deferrable), name varchar(20));
    insert into items values (1, 'a'), (2, 'b'), (3, 'c')"
  init 0 --both-ways items=trade.items
  once
  new_database partner
  at_partner create_items
  add_partner --both-ways items=trade.items
  at_partner db 'update items set cost = id'
}
swap_first_keys() {
  if is postgresql; then
    db 'update items set id = 3 - id where id < 3'
  else
    db 'begin; update items set id = 9 where id = 1; update items set id = 1 where id = 2; update items set id = 2 where id = 9; commit'
  fi
}

scenario unshared_columns_follow_new_keys
unshared_columns_follow_new_keys() {
  share_items_with_partner
  swap_first_keys
  db "update items set id = 4 where id = 3; insert into items values (3, 'new')"
  once
  at_partner once
  at_partner db_gives 'select id, name, coalesce(cost, 0) from items order by id' '1|b|2' '2|a|1' '3|new|0' '4|c|3'
  at_partner db_gives 'select count(*) from tally_undo' 0
  expect 0 "$tally" history row trade.items 4 -o json
  out_satisfies '.changes[-1].key == ["3"] and .changes[-1].after.name == "c"'
}

scenario unshared_children_follow_a_new_key_or_hold_it_up
unshared_children_follow_a_new_key_or_hold_it_up() {
  share_items_with_partner
  at_partner create_children notes 'restrict on update cascade'
  at_partner create_children orders restrict
  at_partner db 'insert into notes values (1, 1), (2, 2); insert into orders values (3, 3)'
  swap_first_keys
  once
  db 'update items set id = 4 where id = 3'
  once
  at_partner once 1
  at_partner db_gives 'select n.id, name from notes n join items i on i.id = parent order by 1' '1|a' '2|b'
  at_partner db_gives 'select id, cost from items where id > 2' '3|3'
  at_partner on 1 status
  out_has 'ON UPDATE CASCADE'
  at_partner db 'delete from orders'
  at_partner once
  at_partner db_gives 'select id, cost from items where id > 2' '4|3'
}

scenario an_erasure_leaves_nothing_under_an_earlier_key
an_erasure_leaves_nothing_under_an_earlier_key() {
  share_items_with_partner
  db "update items set name = 'SECRET' where id = 1"
  once
  at_partner once
  db "update items set id = 4 where id = 1; insert into items values (1, 'next')"
  once
  erase items 4
  once
  at_partner once
  at_partner both_give 'select id, name from items order by id' '1|next' '2|b' '3|c'
  at_partner db_gives 'select count(cost) from items' 2
  our_tables_lack SECRET
  at_partner our_tables_lack SECRET
}

scenario children_that_cannot_follow_exactly_hold_up_a_swap
children_that_cannot_follow_exactly_hold_up_a_swap() {
  share_items_with_partner
  at_partner db 'create table links (a int, b int, primary key (a, b), foreign key (a) references items (id) on update cascade,
    foreign key (b) references items (id) on update cascade); insert into links values (1, 2)'
  swap_first_keys
  once
  at_partner once 1
  at_partner db_gives 'select a, b from links' '1|2'
}

scenario an_unshared_reference_in_a_shared_table_holds_up_a_swap postgresql mariadb
an_unshared_reference_in_a_shared_table_holds_up_a_swap() {
  share_items_with_partner
  at_partner db 'alter table items add foreign key (cost) references items (id) on update cascade; update items set cost = 1'
  swap_first_keys
  once
  at_partner once 1
  at_partner db_gives 'select name from items where id = 1' a
}

scenario a_reused_key_gets_nothing_of_the_deleted_row
a_reused_key_gets_nothing_of_the_deleted_row() {
  share_items_with_partner
  db 'delete from items where id < 3'
  once
  db "insert into items values (1, 'next'), (2, 'b');
    begin; delete from items where id = 3; insert into items values (3, 'replaced'); commit"
  once
  at_partner once
  at_partner db_gives 'select id, name, coalesce(cost, 0) from items order by id' '1|next|0' '2|b|2' '3|replaced|3'
  at_partner db_gives 'select count(*) from tally_undo' 1
}

scenario a_reused_key_does_not_get_the_children_of_the_deleted_row
a_reused_key_does_not_get_the_children_of_the_deleted_row() {
  share_items_with_partner
  at_partner create_children notes cascade
  at_partner db 'insert into notes values (1, 1), (2, 2)'
  db 'delete from items where id < 3'
  once
  at_partner once 1
  db "insert into items values (1, 'next'), (2, 'b')"
  once
  at_partner once 1
  at_partner db_gives 'select name from items where id = 1' a
  at_partner on 1 status
  out_has 'another row gets the key of a deleted one'
  at_partner on 0 retry --deletes --from chain --yes
  at_partner once
  at_partner db_gives 'select name, coalesce(cost, 0) from items where id < 3 order by id; select id from notes' 'next|0' 'b|2' 2
}

scenario a_refilled_table_loses_no_unshared_columns_without_a_person
a_refilled_table_loses_no_unshared_columns_without_a_person() {
  share_items_with_partner
  at_partner limit_deletes 1
  db 'delete from items where id < 3'
  once
  db "insert into items values (1, 'next'), (2, 'b')"
  once
  at_partner once 1
  at_partner db_gives 'select name, cost from items where id < 3 order by id' 'a|1' 'b|2'
  at_partner on 0 discard --deletes --from chain --yes
  at_partner once
  at_partner db_gives 'select name, cost from items where id < 3 order by id' 'next|1' 'b|2'
}

scenario a_large_refill_loses_no_unshared_columns_without_a_person sqlite
a_large_refill_loses_no_unshared_columns_without_a_person() {
  share_items_with_partner
  db "insert into items $(series 1500) select 3 + i, 'old' from s"
  once
  at_partner once
  at_partner db 'update items set cost = 1'
  db 'delete from items'
  once 1
  on 0 retry --deletes --yes
  once
  db "insert into items $(series 1503) select i, 'new' from s"
  once
  at_partner once 1
  at_partner db_gives 'select sum(cost) from items' 1503
  at_partner on 0 retry --deletes --from chain --yes
  at_partner once
  at_partner db_gives "select count(cost), count(*) from items where name = 'new'" '0|1503'
}

scenario a_replaced_row_keeps_its_unshared_columns_also_row_by_row
a_replaced_row_keeps_its_unshared_columns_also_row_by_row() {
  share_items_with_partner
  sed -i '/^\[database\]/a atomic = false' sync.toml
  once
  if is postgresql; then
    db "begin; delete from items where id = 1; insert into items values (1, 'replaced'); commit"
  else
    db "replace into items values (1, 'replaced')"
  fi
  once
  at_partner once
  at_partner db_gives 'select name, cost from items where id = 1' 'replaced|1'
}

scenario a_large_transaction_that_replaces_rows_keeps_their_unshared_columns sqlite
a_large_transaction_that_replaces_rows_keeps_their_unshared_columns() {
  share_items_with_partner
  db "begin; delete from items; insert into items $(series 1500) select 1501 - i, 'new' from s; commit"
  once
  at_partner once
  at_partner db_gives "select sum(cost), count(*) from items where name = 'new'" '6|1500'
}

scenario a_new_row_takes_nothing_of_a_deleted_one_to_another_key sqlite
a_new_row_takes_nothing_of_a_deleted_one_to_another_key() {
  local statement
  share_items_with_partner
  for statement in 'delete from items where id = 1' "insert into items values (1, 'next')" 'update items set id = 7 where id = 1'; do
    db "$statement"
    once
  done
  at_partner once
  at_partner db_gives 'select count(cost) from items where id = 7; select count(*) from tally_undo' 0 1
}

scenario an_erasure_spares_the_copy_of_a_later_row_of_its_earlier_key sqlite
an_erasure_spares_the_copy_of_a_later_row_of_its_earlier_key() {
  local statement
  share_items_with_partner
  for statement in 'update items set id = 4 where id = 1' "insert into items values (1, 'next')" 'delete from items where id = 1'; do
    db "$statement"
    once
    at_partner once
  done
  erase items 4
  at_partner once
  at_partner db_gives 'select count(*) from tally_undo' 1
}

scenario an_erasure_ends_a_conflict_under_an_earlier_key sqlite
an_erasure_ends_a_conflict_under_an_earlier_key() {
  share_items_with_partner
  put items '{"id":1,"name":"SECRET"}'
  at_partner db "update items set name = 'mine' where id = 1"
  at_partner once 1
  expect 0 "$tally" rekey trade.items 1 id=4
  put items '{"id":1,"name":"next"}'
  erase items 4
  at_partner once_any
  at_partner our_tables_lack SECRET
  at_partner db_gives 'select name from items where id in (1, 4)' next
}

share_a_secret_and_change_its_key() {
  share_items_with_partner
  put items '{"id":1,"name":"SECRET"}'
  at_partner once
  expect 0 "$tally" rekey trade.items 1 id=4
}

scenario an_anonymised_row_takes_its_unshared_columns_to_its_new_key
an_anonymised_row_takes_its_unshared_columns_to_its_new_key() {
  share_a_secret_and_change_its_key
  at_partner create_children notes 'cascade on update cascade'
  at_partner db 'insert into notes values (1, 1), (2, 2)'
  anonymise trade.items 4 name
  expect 0 "$tally" rekey trade.items 2 id=5
  expect 0 "$tally" rekey trade.items 5 id=6
  put items '{"id":2,"name":"next"}'
  seq -f '{"id":%g}' 100 2600 | expect 0 "$tally" store - --format ndjson --table trade.items # more than a page of events
  anonymise trade.items 6 name
  at_partner once
  at_partner db_gives "select id, coalesce(name, 'none'), coalesce(cost, 0) from items where id < 100 order by id" '2|next|0' '3|c|3' '4|none|1' '6|none|2'
  at_partner db_gives 'select parent from notes order by id' 4 6
  at_partner our_tables_lack SECRET
}

scenario a_row_that_waits_for_its_new_key_is_anonymised_under_the_old_one
a_row_that_waits_for_its_new_key_is_anonymised_under_the_old_one() {
  share_a_secret_and_change_its_key
  at_partner create_children orders restrict
  at_partner db 'insert into orders values (1, 1)'
  put items '{"id":4,"quantity":5,"parent":6}' '{"id":1,"name":"next"}'
  at_partner once 1
  anonymise trade.items 4 name
  anonymise trade.items 4 name
  at_partner once 1
  at_partner db_gives "select id, coalesce(name, 'none') from items where cost = 1" '1|none'
  at_partner db 'delete from orders'
  at_partner once
  at_partner db_gives "select id, coalesce(name, 'none') from items where cost = 1" '4|none'
  at_partner our_tables_lack SECRET
}

scenario a_row_is_erased_under_the_earlier_key_of_an_anonymised_one sqlite
a_row_is_erased_under_the_earlier_key_of_an_anonymised_one() {
  share_a_secret_and_change_its_key
  expect 0 "$tally" rekey trade.items 2 id=1
  anonymise trade.items 4 name
  erase items 1
  at_partner once
  at_partner db_gives "select id, coalesce(name, 'none'), cost from items order by id" '3|c|3' '4|none|1'
}

# The database gets only the north. Another call takes the key there.
share_a_call_and_move_it_away() {
  db 'create table calls (no int primary key, cents int)'
  lines '[fields]' 'region = { value = "north" }' 'id = "no"' 'fee = { from = "cents", as = "number", unit = "0.01" }' > calls.toml
  init 0 --both-ways calls=trade.calls --map calls=calls.toml
  put calls '{"region":"north","id":1,"fee":"777.77"}'
  once
  expect 0 "$tally" rekey trade.calls north,1 region=south
  put calls '{"region":"north","id":1,"fee":"1.00"}'
}

scenario a_row_is_erased_under_a_key_that_the_database_does_not_get sqlite
a_row_is_erased_under_a_key_that_the_database_does_not_get() {
  share_a_call_and_move_it_away
  erase calls south,1
  once
  db_gives 'select no, cents from calls' '1|100'
  our_tables_lack 77777
}

scenario an_erased_row_that_waits_under_a_reused_key_is_cleared
an_erased_row_that_waits_under_a_reused_key_is_cleared() {
  create_items
  create_children orders restrict
  db "insert into items values (1, 'SECRET', 1, 0); insert into orders values (1, 1)"
  init 0 --both-ways items=trade.items
  once
  expect 0 "$tally" rekey trade.items 1 id=4
  delete items 4
  put items '{"id":1,"name":"next"}'
  once 1
  erase items 4
  once 1
  db_gives 'select count(*), count(name) from items' '1|0'
  has_reported_the_erasure || fail 'the erasure is not reported'
  db 'delete from orders'
  once
  both_give 'select id, name from items' '1|next'
  our_tables_lack SECRET
}

scenario a_row_that_waits_to_leave_the_database_is_cleared sqlite
a_row_that_waits_to_leave_the_database_is_cleared() {
  share_a_call_and_move_it_away
  db 'create table bills (call int references calls); insert into bills values (1)'
  once 1
  erase calls south,1
  once 1
  db_gives 'select count(*), count(cents) from calls' '1|0'
  has_reported_the_erasure || fail 'the erasure is not reported'
  db 'delete from bills'
  once
  db_gives 'select no, cents from calls' '1|100'
  our_tables_lack 77777
}

scenario a_row_is_erased_after_a_new_key_that_was_never_applied
a_row_is_erased_after_a_new_key_that_was_never_applied() {
  share_a_secret_and_change_its_key
  seq -f '{"id":%g}' 100 2600 | expect 0 "$tally" store - --format ndjson --table trade.items
  erase items 4
  at_partner once
  at_partner db_gives 'select id from items where id < 100 order by id' 2 3
  at_partner db_gives 'select count(*) from tally_inbox' 0
  at_partner our_tables_lack SECRET
}

scenario many_keys_shift_in_few_blocks
many_keys_shift_in_few_blocks() {
  create_items
  db "insert into items (id) $(series 600) select i + 600 * k from s, (select 0 k union select 1) t order by 1"
  init 0 --capture items=trade.items
  once
  db "update items set id = id - 1 $(! is mariadb || echo order by id)"
  once
  both_give 'select min(id), max(id), count(*) from items' '0|1199|1200'
  [ "$(height)" -lt 30 ] || fail "$(height) blocks"
}

scenario unshared_columns_follow_a_long_shift_of_keys
unshared_columns_follow_a_long_shift_of_keys() {
  share_items_with_partner
  db "delete from items; insert into items (id) $(series 800) select i + 800 * k from s, (select 0 k union select 1 union select 2) t order by 1"
  once
  at_partner once
  at_partner create_children notes 'restrict on update cascade'
  at_partner db 'update items set cost = id % 100; insert into notes select id, id from items'
  at_partner db 'delete from tally_undo'
  db "update items set id = id - 1 $(! is mariadb || echo order by id)"
  once
  run_s=$((deadline_s * ${TALLYMESH_SLOWDOWN:-1})) at_partner once
  at_partner db_gives 'select min(id), max(id), count(*) from items where cost = (id + 1) % 100' '0|2399|2400'
  at_partner db_gives 'select count(*) from notes where parent = id - 1' 2400
  at_partner db_gives 'select count(*) from tally_undo' 0
}

# Its last row is refused, so the first parts are on the chain without the rest.
send_half_a_transaction() {
  create_orders
  init 0 --both-ways orders=trade.orders
  once
  new_database partner
  at_partner create_orders
  add_partner "$@"
  db "insert into orders (id, amount) $(series 800)
    select i + 800 * k, case when i + 800 * k = 2400 then 1000 else 1 end from s, (select 0 k union select 1 union select 2) t order by 1"
  once 1
  [ "$(count_of orders)" -ge 1000 ] || fail 'no part was sent'
  put orders "$(new_order other 1)"
}

scenario a_large_transaction_arrives_whole
a_large_transaction_arrives_whole() {
  send_half_a_transaction --both-ways orders=trade.orders
  at_partner once 1
  transact "$(store_step orders "$(new_order 5 7)")" "$(store_step orders "$(new_order behind 1)")"
  at_partner once 1
  at_partner db_gives 'select id from orders' other
  on 0 discard "$(first_stuck)" --yes
  once 1 # another writer has changed a row that it would take back
  on 0 discard "$(first_stuck)" --yes
  once
  db_gives 'select id from orders order by id' 5 behind other
  at_partner once
  at_partner db_gives 'select id from orders order by id' 5 behind other
}

scenario a_transaction_that_cannot_be_taken_back_is_completed
a_transaction_that_cannot_be_taken_back_is_completed() {
  db 'create table items (id int primary key, name varchar(20))' # the chain has more fields
  db "insert into items $(series 800) select i + 800 * k, 'item' from s, (select 0 k union select 1 union select 2) t"
  init 0 --capture items=trade.items
  limit_deletes 10000
  once
  put items '{"id":1,"quantity":7}' '{"id":1200,"name":"theirs"}'
  db 'delete from items where id < 2400'
  once 1
  on 2 discard "$(first_stuck)"
  grep -q 'gives up only 1 change .* cannot be taken back' "$scratch/err" || fail "$(cat "$scratch/err")"
  on 0 discard "$(first_stuck)" --yes
  once_any
  chain_gives 'select id from trade.items order by id' 1200 2400
  chain_gives 'select count(*) from distribution.open_transactions' 0
}

scenario an_expired_transaction_is_named_until_it_is_taken_back
an_expired_transaction_is_named_until_it_is_taken_back() {
  expect 0 "$tally" call distribution set_transaction_deadline seconds=1
  send_half_a_transaction --mirror trade.orders=mirrored
  soon state_is '.expired_transactions | length == 1'
  at_partner once 1
  out_satisfies '.expired_transactions[0].account == "erp@hq"'
  on 0 discard "$(first_stuck)" --yes
  once
  both_give 'select id from orders' other
  at_partner once_any
  out_satisfies '.expired_transactions == []'
}

scenario an_account_has_few_open_transactions
an_account_has_few_open_transactions() {
  local n
  for n in {1..17}; do
    printf '{"part_of":"%032d","steps":[%s]}\n' "$n" "$(store_step items "{\"id\":$n}")"
  done > parts.ndjson
  expect 0 curl -sf -H "Authorization: Bearer $(< "$mesh/hq/erp.token")" -H 'Content-Type: application/x-ndjson' \
    --data-binary @parts.ndjson "$(url_of hq)/v1/operations?wait=finalized"
  out_has too_many_open_transactions
  chain_gives 'select count(*) from trade.items' 16
  expect 0 "$tally" call distribution end_transaction account=erp "id=$(printf %032d 1)"
  chain_gives 'select count(*) from distribution.open_transactions' 15
}

# send_part DIGIT ORDER: as a part of the transaction whose id repeats the digit.
send_part() {
  curl -sf -o /dev/null -H "Authorization: Bearer $(token_of hq)" -H 'Content-Type: application/json' "$(url_of hq)/v1/operations?wait=finalized" \
    -d "{\"steps\":[$(store_step orders "$2")],\"part_of\":\"$(id_of_parts "$1")\"}"
}
id_of_parts() { printf '%032d' 0 | tr 0 "$1"; }
end_parts() { expect 0 "$tally" call distribution end_transaction "id=$(id_of_parts "$1")"; }

scenario overlapping_transactions_do_not_hold_a_row_forever sqlite
overlapping_transactions_do_not_hold_a_row_forever() {
  init 0 --mirror trade.orders=mirrored
  once
  send_part a "$(new_order hot 1)"
  send_part b "$(new_order hot 2)"
  send_part a "$(new_order hot 3)"
  end_parts a
  once 1
  db_gives 'select count(*) from mirrored' 0
  db "update tally_inbox set changed_ms = changed_ms - 21 * 60000 where status <> 'incomplete'"
  put orders "$(new_order other 1)"
  once 1
  db_gives 'select id from mirrored order by id' hot other
  out_satisfies 'any(.waits[]; .name == "overlapping")'
  db_gives "select count(*) from tally_state where name = 'height'" 0
  send_part b "$(new_order last 1)"
  once 1
  out_satisfies 'any(.waits[]; .name == "overlapping")'
  end_parts b
  once
  db_gives 'select id from mirrored order by id' hot last other
}

scenario a_mirror_claims_no_height_until_the_chain_ends_a_transaction
a_mirror_claims_no_height_until_the_chain_ends_a_transaction() {
  local claim="select count(*) from tally_state where name = 'height'"
  init 0 --mirror trade.orders=mirrored
  once
  send_part a "$(new_order part 1)"
  transact "$(store_step orders "$(new_order part 2)")" "$(store_step orders "$(new_order behind 1)")"
  put orders "$(new_order other 1)"
  once 1
  db_gives 'select id from mirrored' other
  db_gives "$claim" 0
  end_parts a
  once
  db_gives 'select id from mirrored order by id' behind other part
  db_gives "$claim" 1
}

scenario a_mirror_shows_no_row_before_the_one_that_it_refers_to sqlite
a_mirror_shows_no_row_before_the_one_that_it_refers_to() {
  init 0 --mirror trade.orders=mirrored --mirror trade.lines=mirrored_lines
  once
  send_part a "$(new_order part 1)"
  once 1
  put lines '{"orderId":"part","n":1}'
  once 1
  db_gives 'select count(*) from mirrored_lines' 0
  end_parts a
  once
  db_gives 'select count(*) from mirrored_lines' 1
}

scenario a_text_in_a_boolean_column_is_refused sqlite
a_text_in_a_boolean_column_is_refused() {
  db "create table kinds (id varchar(8) primary key, flag boolean); insert into kinds values ('a', 1), ('b', 'true')"
  init 0 --capture kinds=trade.kinds
  once 1
  chain_gives 'select id from trade.kinds' a
}

# A key of text is a parameter, so the row is read by a prepared statement.
scenario a_long_row_with_a_key_of_text_is_updated
a_long_row_with_a_key_of_text_is_updated() {
  db "create table kinds (id varchar(8) primary key, body text); insert into kinds values ('a', '$(printf 'x%.0s' {1..240})')"
  init 0 --both-ways kinds=trade.kinds
  once
  put kinds '{"id":"a","body":"short"}'
  once
  db_gives 'select body from kinds' short
}

scenario a_cleared_column_is_no_local_change sqlite
a_cleared_column_is_no_local_change() {
  create_items
  put items '{"id":1,"name":"a"}'
  init 0 --receive items=trade.items
  once
  put items '{"id":1,"name":null}'
  once
  db_gives 'select count(*) from items where name is null' 1
  db_gives 'select count(*) from tally_undo' 0
}

scenario a_large_transaction_needs_its_references_only_at_its_end postgresql
a_large_transaction_needs_its_references_only_at_its_end() {
  create_orders
  db 'create table lines ("orderId" varchar(8) references orders on delete cascade deferrable initially deferred, n int, primary key ("orderId", n))'
  init 0 --both-ways orders=trade.orders --both-ways lines=trade.lines
  once
  db "insert into orders (id, amount) values ('b', 1); insert into lines values ('b', 1)"
  db "begin; insert into lines select 'a', n from generate_series(1, 12000) n; update lines set n = 0 where n = 7;
    insert into orders (id, amount) values ('a', 1); commit"
  once
  both_give 'select min(n), count(*) from lines' '0|12001'
  db "delete from orders where id = 'a'"
  once 1
  on 0 retry --deletes --yes
  once
  both_give 'select count(*) from lines' 1
  both_give 'select id from orders' b
}

scenario two_writers_end_equal_despite_a_constraint_that_the_contract_lacks
two_writers_end_equal_despite_a_constraint_that_the_contract_lacks() {
  share_items_with_partner
  db 'create unique index names on items (name)'
  at_partner db 'create unique index names on items (name)'
  db "insert into items values (4, 'same')"
  at_partner db "insert into items (id, name) values (5, 'same')"
  once
  at_partner once 1
  on 1 run --once
  take_advice 1 overrule_chain --yes
  once
  at_partner once
  both_give 'select id from items where id > 3' 4
  at_partner db_gives 'select id from items where id > 3' 4
}

scenario keeping_deleted_rows_asks_before_the_rest_is_applied sqlite
keeping_deleted_rows_asks_before_the_rest_is_applied() {
  create_items
  share_items 5
  limit_deletes 1
  transact "$(delete_step items 1)" "$(delete_step items 2)" "$(store_step items '{"id":3,"quantity":3}')"
  once 1
  on 2 discard --deletes --from chain
  err_has 'lets 1 other change of the same transactions go on'
  db_gives 'select quantity from items where id = 3' 1
}

scenario a_repair_of_several_tables_is_one_transaction sqlite
a_repair_of_several_tables_is_one_transaction() {
  create_orders
  create_items
  init 0 --both-ways items=trade.items --both-ways orders=trade.orders
  once
  db "$(db "select name from sqlite_master where type = 'trigger'" | sed 's/.*/drop trigger &;/')
    insert into items (id) values (1); insert into orders (id, amount) values ('a', 1000);
    $(db "select sql || ';' from sqlite_master where type = 'trigger'")"
  once 1
  on 1 verify --repair-from local
  once 1 # the order is refused
  chain_gives 'select count(*) from trade.items' 0
}

scenario the_deletes_of_a_large_repair_pause_until_a_person_confirms sqlite
the_deletes_of_a_large_repair_pause_until_a_person_confirms() {
  create_items
  share_items 1200
  mapfile -t keys < <(seq 1150)
  delete items "${keys[@]}"
  once 1
  on 0 discard --deletes --yes
  once 1
  on 1 verify --repair-from chain --yes
  once 1
  on 0 retry --deletes --yes
  once
  db_gives 'select count(*) from items' 50
}

scenario a_repair_sends_the_rows_without_a_key_that_a_discard_has_left
a_repair_sends_the_rows_without_a_key_that_a_discard_has_left() {
  propose_app 'events = { key = { "row_id" }, append_only = true, read = all, store = all, fields = { row_id = uuid, what = text{max=8} } }'
  create_orders
  db "create table events (what varchar(8)); insert into events values ('paid')"
  init 0 --both-ways events=app.events --both-ways orders=trade.orders
  once
  db "begin; insert into events values ('paid'); insert into orders (id, amount) values ('a', 1000); commit"
  once 1
  on 0 discard --all --yes
  once 1
  on 1 verify --repair-from local
  on 0 verify --repair-from local # they are on their way
  once
  chain_gives 'select count(*) from app.events' 2
  db_gives 'select count(*) from events' 2
}

scenario a_large_transaction_with_rows_without_a_key_is_discarded_whole
a_large_transaction_with_rows_without_a_key_is_discarded_whole() {
  local numbers='from s, (select 0 k union select 1 union select 2) t'
  log_and_order() {
    db "begin; insert into events $(series 800) select 'paid' $numbers;
      insert into orders (id, amount) $(series 800) select i + 800 * k, case when i + 800 * k = 2400 then $1 else 1 end $numbers order by 1; commit"
  }
  propose_app 'events = { key = { "row_id" }, append_only = true, read = all, store = all, fields = { row_id = uuid, what = text{max=8} } }'
  create_orders
  db 'create table events (what varchar(8))'
  init 0 --both-ways events=app.events --both-ways orders=trade.orders
  once
  log_and_order 1000 # which the chain refuses
  once 1
  [ "$(count_of orders)" -ge 1000 ] || fail 'no part was sent'
  on 0 discard "$(first_stuck)" --yes
  once_any
  both_give 'select count(*) from orders' 0
  chain_gives 'select count(*) from app.events' 0
  log_and_order 1
  once_any
  chain_gives 'select count(*) from trade.orders' 2400
  chain_gives 'select count(*) from app.events' 2400
  chain_gives 'select count(*) from distribution.open_transactions' 0
}

# They fill a window of the sender, so they are postponed before it reads the delete of their order.
scenario a_part_does_not_wait_for_rows_without_a_key sqlite
a_part_does_not_wait_for_rows_without_a_key() {
  propose_app 'events = { key = { "row_id" }, append_only = true, read = all, store = all, fields = { row_id = uuid, about = text{max=8} } }'
  create_orders
  db "create table events (about varchar(8) references orders (id)); insert into orders (id, amount) values ('a', 1), ('b', 1);
    insert into events $(series 10001) select case when i = 1 then 'b' else 'a' end from s"
  init 0 --capture events=app.events --capture orders=trade.orders
  limit_deletes 100000
  once
  db "begin; delete from events where about = 'a'; delete from orders where id = 'a'; commit"
  once 1 # the chain deletes no event
  chain_gives 'select count(*) from app.events' 10001
}

[ "$parts" -ne 1 ] || # parts also run under a sanitizer, which needs more memory
  scenario wide_rows_of_a_transaction_are_fetched_in_small_pages sqlite
wide_rows_of_a_transaction_are_fetched_in_small_pages() {
  local table='create table pages (id int primary key, body text not null)'
  db "$table"
  init 0 --capture pages=trade.pages
  once
  new_database partner
  at_partner db "$table"
  add_partner --receive pages=trade.pages
  db "insert into pages $(series 400) select i, printf('%.*c', 190000, 'x') from s"
  once
  "$tally" sync run partner.toml 2> sync.log &
  local pid=$! peak_kb
  background+=("$pid")
  soon at_partner db_is 'select count(*) from pages' 400
  peak_kb=$(awk '/^VmHWM/ { print $2 }' "/proc/$pid/status")
  [ "$peak_kb" -lt 200000 ] || fail "76 MB of rows have taken $peak_kb kB"
}
