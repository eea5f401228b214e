# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 4: what is removed can be brought back.

# --- Undo

scenario undo_restores_deleted_rows
undo_restores_deleted_rows() {
  create_items
  share_items 3
  delete items 1 2
  once
  on 0 undo -o json
  out_satisfies 'map([.table, .action]) == [["items", "delete"], ["items", "delete"]]'
  on 0 undo "$(out_value '.[0].number')"
  db_gives 'select count(*) from items' 2
  on 0 undo --all --yes
  sends_nothing 1
  expect 0 "$tally" account grant erp manager # a reload must not repeat the deletes
  sends_nothing 1
  db_gives 'select id, name, cost from items order by id' '1|item|101' '2|item|102' '3|item|103'
  on 1 verify --repair-from local
  once
  chain_gives 'select id from trade.items order by id' 1 2 3
}

scenario undo_takes_back_no_older_delete_unasked
undo_takes_back_no_older_delete_unasked() {
  create_items
  share_items 4
  delete items 1
  once
  delete items 2 3
  once
  on 2 undo --table items
  err_has '3 deletes and 0 updates' --since --yes
  db_gives 'select id from items' 4
  on 0 undo
  take_advice 0 undo_since "$(db 'select number from tally_undo order by number limit 1 offset 1')"
  db_gives 'select id from items order by id' 2 3 4
}

scenario undo_gives_local_columns_to_rows_that_are_back
undo_gives_local_columns_to_rows_that_are_back() {
  create_items
  share_items 2
  delete items 1
  once
  put items '{"id":1,"name":"back","quantity":2}'
  once
  db_gives 'select count(cost) from items' 1
  on 0 undo --table items
  sends_nothing
  db_gives 'select name, quantity, cost from items where id = 1' 'back|2|101'
}

scenario undo_keeps_the_new_primary_key_of_a_row_that_is_back sqlite
undo_keeps_the_new_primary_key_of_a_row_that_is_back() {
  db 'create table items (local_id int default 8 primary key, id int not null unique, cost int); insert into items values (7, 1, 101);
    create table notes (parent int, foreign key (parent) references items (local_id))'
  init 0 --both-ways items=trade.items
  once
  delete items 1
  once
  put items '{"id":1}'
  once
  db 'insert into notes values (8)'
  on 0 undo --all --yes
  db_gives 'select local_id, cost from items join notes on parent = local_id' '8|101'
}

# With its escapes, the copy is larger than max_allowed_packet. The row may wait, or be deleted with a copy.
scenario a_large_local_value_stops_no_other_row mariadb
a_large_local_value_stops_no_other_row() {
  db "create table items (id int primary key, document longtext); insert into items values (1, repeat('\"', 9000000))"
  init 0 --both-ways items=trade.items
  once
  delete items 1
  put items '{"id":2}'
  once_any
  if [ "$exit_code" -eq 0 ]; then on 0 undo --all --yes; else out_satisfies '.referenced_rows[0].problem | test("max_allowed_packet")'; fi
  db_gives 'select id, coalesce(length(document), 0) from items order by id' '1|9000000' '2|0'
}

scenario undo_restores_values_of_all_types
undo_restores_values_of_all_types() {
  local columns='exact decimal(30,10), rough double, raw blob, moment datetime(6)' bytes="x'00ff5c27'" show='hex(raw)' before
  if is postgresql; then columns='exact decimal(30,10), rough float8, raw bytea, moment timestamptz' bytes="'\\x00ff5c27'" show=raw; fi
  db "create table items (id int primary key, $columns, body text, missing text, twice int generated always as (2 * id) stored);
    insert into items (id, exact, rough, raw, moment, body)
      values (1, 12345678901234567890.0123456789, 0.1e0 + 0.2e0, $bytes, '2026-11-05 08:30:00.123456', 'it''s \"null\" ')"
  local query="select exact, rough - 0.3e0, $show, moment, body, coalesce(missing, 'none'), twice from items"
  before=$(db "$query")
  init 0 --both-ways items=trade.items
  once
  delete items 1
  once
  db_gives 'select count(*) from items' 0
  on 0 undo --all --yes
  db_gives "$query" "$before"
}

scenario undo_restores_a_value_that_the_chain_never_had
undo_restores_a_value_that_the_chain_never_had() {
  create_items
  share_items 2
  put items '{"id":1,"name":"theirs"}' '{"id":2,"name":"theirs"}'
  db "update items set name = 'mine' where id = 1"
  once 1
  on 0 discard --all
  once
  out_satisfies '.copies == 1'
  db_gives 'select name from items' theirs theirs
  on 0 undo --all --yes
  sends_nothing 1
  db_gives 'select name from items order by id' mine theirs
}

scenario undo_writes_no_value_into_another_row_with_the_key sqlite
undo_writes_no_value_into_another_row_with_the_key() {
  create_items
  share_items 2
  put items '{"id":1,"name":"theirs"}'
  db "update items set name = 'mine' where id = 1"
  once 1
  on 0 discard --all
  once
  delete items 1
  once
  put items '{"id":1,"name":"other"}'
  once
  on 1 undo --all --yes
  db_gives 'select name from items where id = 1' other
  db_gives "select count(*) from tally_undo where action = 'update'" 1
}

# --- Erasures

scenario erasures_reach_the_database
erasures_reach_the_database() {
  create_orders
  init 0 --both-ways orders=trade.orders --history
  once
  db "insert into orders values ('live', 1, 'SECRET', 0), ('deleted', 1, 'SECRET', 0), ('late', 1, 'SECRET', 0)"
  db "insert into tally_outbox (target, action, arguments) values ('trade.charge', 'call', '{\"id\": \"live\", \"amount\": 77.77, \"paid\": 0}')"
  once
  db "delete from orders where id = 'deleted'"
  db "update orders set amount = 1000 where id = 'live'"
  once 1
  db "update orders set amount = 2 where id = 'late'"
  local key
  for key in live deleted late; do expect 0 "$tally" erase trade.orders $key --reason asked; done
  new_order deleted 3 again | expect 0 "$tally" store - --format ndjson --table trade.orders --allow-erased
  once
  once
  db_gives 'select id, note from orders' 'deleted|again'

  set_in_file on_conflict '"local"'
  db "update orders set note = 'SECRET'"
  expect 0 "$tally" erase trade.orders deleted --reason asked
  put orders "$(new_order other 3 again)"
  once
  chain_has orders 'map(.id) == ["other"]'
  db_gives "select count(*) from tally_history where new_row like '%again%'" 1
  our_tables_lack 'SECRET\|77\.77'
}

scenario an_erasure_removes_the_copies
an_erasure_removes_the_copies() {
  create_items
  db "insert into items values (1, 'SECRET', 1, 0), (2, 'other', 1, 0), (3, 'SECRET', 1, 0)"
  init 0 --both-ways items=trade.items
  once
  delete items 1 2
  once
  out_satisfies '.copies == 2'
  erase items 1
  erase items 3
  once
  out_satisfies '.copies == 1'
  our_tables_lack SECRET
  on 0 undo --all --yes
  db_gives 'select id from items' 2
}

scenario an_erasure_clears_a_referenced_row
an_erasure_clears_a_referenced_row() {
  create_items
  create_children notes cascade
  db "insert into items values (1, 'SECRET', 1, 0); insert into notes values (7, 1)"
  init 0 --both-ways items=trade.items
  once
  erase items 1
  once 1
  out_satisfies '.referenced == 1 and .pending + .refused + .conflicts == 0'
  db_gives 'select count(*), count(name), count(quantity) from items' '1|0|0'
  db_gives 'select id from notes' 7
  our_tables_lack SECRET
  db 'delete from notes'
  once
  db_gives 'select count(*) from items' 0
}

scenario an_erasure_names_what_it_cannot_clear_and_cannot_be_discarded
an_erasure_names_what_it_cannot_clear_and_cannot_be_discarded() {
  db "create table items (id int primary key, name varchar(20) not null check (name like '%@%'), quantity int)"
  create_children notes cascade
  db "insert into items values (1, 'bob@example', 1); insert into notes values (7, 1)"
  init 0 --both-ways items=trade.items
  once
  erase items 1
  once 1
  on 1 status -o json
  out_satisfies '.referenced_rows[0].problem | test("\\bname\\b") and (test("quantity") | not)'
  on 1 status
  out_lacks 'sync discard'
  on 2 discard --deletes
  once 1
  out_satisfies '.referenced == 1'
  ! has_reported_the_erasure || fail 'the erasure counts as carried out'
  db 'update notes set parent = null'
  once
  db_gives 'select count(*) from items' 0
  has_reported_the_erasure || fail 'the erasure is not reported'
}
has_reported_the_erasure() {
  [ "$(on_chain 'select coalesce(max(height), 0) from erasure.confirmations')" -ge "$(on_chain 'select max(height) from erasure.erasures')" ]
}

scenario an_erased_row_can_stay_empty_for_its_invoices
an_erased_row_can_stay_empty_for_its_invoices() {
  create_items
  create_children invoices restrict
  db "insert into items values (1, 'SECRET', 1, 0), (2, 'other', 1, 0); insert into invoices values (7, 1)"
  init 0 --both-ways items=trade.items --on-conflict local
  start
  soon chain_is items 'length == 2'
  transact "$(store_step items '{"id":2,"name":"with it"}')" \
    '{"contract":"trade","action":"erase","arguments":{"table":"items","key":[1],"reason":"asked"}}'
  soon has_reported_the_erasure
  db_gives "select id, coalesce(name, '-') from items order by id" '1|-' '2|with it'
  soon state_is '.state == "running" and .referenced == 1'
  stop
  on 2 retry --deletes --yes
  err_has invoices
  on 1 status
  out_lacks 'sync retry'
  take_advice 0 discard_erased_deletes
  on 1 run --once
  take_advice 1 list_differences
  take_advice 0 accept_differences
  once
  db_gives 'select invoices.id, count(name) from invoices join items on items.id = parent group by invoices.id' '7|0'

  db 'update items set quantity = 2 where id = 1'
  once_any
  chain_gives 'select id from trade.items' 2
}

scenario the_text_of_a_problem_does_not_decide_about_a_retry sqlite
the_text_of_a_problem_does_not_decide_about_a_retry() {
  create_items
  create_children '"so no retry helps"' cascade
  share_items 1
  db 'insert into "so no retry helps" values (7, 1)'
  delete items 1
  once 1
  on 0 retry --deletes --yes
  once
  db_gives 'select count(*) from items' 0
}

# --- Anonymising, and certificates

# anonymise CONTRACT.TABLE KEY FIELDS: sets `erasure`.
anonymise() { expect 0 "$tally" erase "$1" "$2" --anonymise "$3" --reason asked -o json && erasure=$(out_value .id); }
certificate_is() { { "$tally" erase --certificate "$erasure" --to certificate -o json || true; } | json_satisfies "$1"; }
# certificate_says VERDICT COPIES: such as '{"hq/sync": "erased"}'.
certificate_says() { certificate_is ".verdict == \"$1\" and ([.places[] | select(.kind != \"node\") | {(.name): .state}] | add // {}) == $2"; }

scenario a_customer_with_an_invoice_is_anonymised
a_customer_with_an_invoice_is_anonymised() {
  local schema='create table people (id int primary key, name varchar(20) not null, phone varchar(20) not null unique, mail varchar(20), city varchar(9));
    create table bills (id int primary key, person int not null, foreign key (person) references people (id) on delete cascade)'
  db "$schema; insert into people values (1, 'SECRET a', 'SECRET 1', 'SECRET@', 'old'), (2, 'SECRET b', 'SECRET 2', null, 'x'); insert into bills values (7, 1)"
  expect 0 "$tally" sync adopt --db "$("${database}_target")" --contract app --as erp --capture triggers --writers hq --encrypt people.name \
    --personal people.name,people.phone,people.mail --erasers hq
  change_contract propose app.lua
  once
  new_database partner
  at_partner db "$schema"
  expect 0 "$tally" account add partner --scope "$all_scopes" --save
  expect 0 "$tally" sync join app --file partner.toml --db "$(at_partner "${database}_target")" --as partner
  at_partner once
  db "update people set city = 'new' where id = 1" # the partner gets it only when its history is erased
  once

  expect 1 "$tally" erase app.people 1 --reason asked
  out_has app.bills 7
  err_has --anonymise
  anonymise app.people 2 name,phone
  anonymise app.people 1 name,phone,mail
  soon certificate_says waiting '{"hq/sync": "waiting", "hq/partner": "waiting"}'
  certificate_is '.erasures[0].anonymised == ["mail", "name", "phone"]' || fail 'the certificate lacks the fields'
  expect 1 "$tally" erase --certificate "$erasure"
  out_has '(digits 1)'
  out_lacks complete
  at_partner once
  at_partner db_gives "select id, name, substr(phone, 1, 3), coalesce(mail, 'none'), city from people order by id" '1|***|***|none|new' '2|***|***|none|x'
  at_partner db_gives 'select id from bills' 7
  at_partner our_tables_lack SECRET
  once_any
  soon certificate_says waiting '{"hq/sync": "waiting"}' # erp only sends, and its application has not erased yet
  db "update people set name = '', phone = case id when 1 then '***0000000000000001' else '***0000000000000002' end, mail = null"
  once_any
  soon certificate_says complete '{"hq/sync": "erased", "hq/partner": "erased"}'
  ! search_data -q SECRET "$mesh/hq/data" || fail 'the node still has the values'
  expect 0 "$tally" verify certificate --mesh "$mesh/genesis.toml" --allow-few-voters
  out_has 'database hq/partner'
}

scenario anonymised_values_are_not_sent_again
anonymised_values_are_not_sent_again() {
  create_items
  db "insert into items values (1, 'SECRET', 1, 5)"
  init 0 --both-ways items=trade.items
  once
  db "update items set name = 'SECRET too' where id = 1"
  anonymise trade.items 1 name
  once_any
  once
  db_gives "select coalesce(name, 'none'), quantity, cost from items" 'none|1|5'
  our_tables_lack SECRET
  db 'update items set quantity = 2'
  once
  chain_has items '. == [{id: "1", quantity: "2"}]'
  soon erp_has_erased
}

share_a_secret() {
  create_items
  db "insert into items values (1, 'SECRET', 1, 5)"
  init 0 --both-ways items=trade.items "$@"
  once
}
erp_has_erased() { certificate_says complete '{"hq/sync": "erased"}'; }

scenario an_accepted_difference_leaves_no_digest_of_anonymised_values sqlite
an_accepted_difference_leaves_no_digest_of_anonymised_values() {
  share_a_secret
  db "insert into items values (2, 'other', 1, 5)"
  once
  miss_change 'update items set quantity = 7'
  once 1
  on 0 verify --accept
  db_gives "select length(accepted) - length(replace(accepted, ':', '')) from tally_tables" 2
  anonymise trade.items 1 name
  once_any
  db_gives "select length(accepted) - length(replace(accepted, ':', '')) from tally_tables" 1
  on 0 status
}

scenario anonymising_keeps_a_conflict_of_another_field
anonymising_keeps_a_conflict_of_another_field() {
  share_a_secret
  put items '{"id":1,"quantity":3}'
  db "update items set quantity = 2, name = 'SECRET too'"
  once 1
  anonymise trade.items 1 name
  once 1
  out_satisfies '.conflicts == 1'
  db_gives "select coalesce(name, 'none'), quantity, cost from items" 'none|2|5'
  our_tables_lack SECRET
  soon erp_has_erased
  start
  soon reported '.[0].entries | length == 1' admin
  out_satisfies '.[0].entries[0] | .before == {id: "1", quantity: "1"} and .row == {id: "1", quantity: "2"}'
  stop
  expect 0 curl -sf -H "Authorization: Bearer $(< "$mesh/hq/erp.token")" "$(url_of hq)/v1/syncs/sync_that_is_late" \
    -d '{"state": "running", "problem": "", "instance": "", "location": "", "decisions": [], "lag_blocks": 0, "pending": 0,
      "oldest_pending_ms": 0, "refused": 1, "conflicts": 0, "rejected": 0, "unverified": 0, "entries": [{"number": 1, "status": "refused",
      "reason": "", "version": "", "table": "trade.items", "row": {"id": "1", "name": "SECRET"}, "before": {"name": "SECRET"}}]}'
  get /v1/syncs admin
  out_has sync_that_is_late
  out_lacks SECRET
  on 0 retry --all --overwrite
  once
  chain_has items '. == [{id: "1", quantity: "2"}]'
}

scenario anonymising_lets_unsent_changes_of_other_fields_pass
anonymising_lets_unsent_changes_of_other_fields_pass() {
  share_a_secret
  db "begin; update items set name = 'SECRET too', quantity = 2; insert into items values (2, 'with it', 1, 0); commit"
  db 'update items set quantity = 3 where id = 1'
  anonymise trade.items 1 name
  once
  chain_has items '. == [{id: "1", quantity: "3"}, {id: "2", name: "with it", quantity: "1"}]'
  db_gives "select coalesce(name, 'none'), quantity from items where id = 1" 'none|3'
  our_tables_lack SECRET
  soon erp_has_erased
}

scenario anonymising_lets_a_table_that_overwrites_send_other_fields
anonymising_lets_a_table_that_overwrites_send_other_fields() {
  share_a_secret --on-conflict local
  db 'update items set quantity = 2'
  anonymise trade.items 1 name
  once
  chain_has items '. == [{id: "1", quantity: "2"}]'
  db_gives "select coalesce(name, 'none'), quantity from items" 'none|2'
  our_tables_lack SECRET
}

scenario anonymising_keeps_the_copies_of_other_fields
anonymising_keeps_the_copies_of_other_fields() {
  share_a_secret --on-conflict chain
  put items '{"id":1,"quantity":3}'
  db "update items set quantity = 2, name = 'SECRET too'"
  once
  anonymise trade.items 1 name
  once
  our_tables_lack SECRET
  on 0 undo --all --yes
  db_gives "select coalesce(name, 'none'), quantity from items" 'none|2'
}

scenario anonymising_spares_a_new_row_with_the_same_key
anonymising_spares_a_new_row_with_the_same_key() {
  create_items
  share_items 1 # the first row is watched for a TRUNCATE, so it stays
  db "insert into items values (2, 'SECRET', 1, 0)"
  once
  db 'delete from items where id = 2'
  db "insert into items values (2, 'another', 2, 0)"
  anonymise trade.items 2 name
  once
  both_give 'select name, quantity from items where id = 2' 'another|2'
  our_tables_lack SECRET
  soon erp_has_erased
}

# send_secrets: the table only sends.
send_secrets() {
  create_items
  db "insert into items values (0, 'stays', 1, 5), (1, 'SECRET', 1, 5), (2, 'SECRET too', 1, 5)"
  init 0 --capture items=trade.items
  once
}

scenario a_table_that_only_sends_waits_for_its_application
a_table_that_only_sends_waits_for_its_application() {
  send_secrets
  erase items 2
  anonymise trade.items 1 name
  db 'update items set id = id + 10, quantity = 2 where id > 0'
  db 'delete from items where id = 12'
  db "insert into items values (12, 'SECRET too', 3, 5)"
  once 1
  out_satisfies '.erased_rows | map(.problem) == ["delete it from items", "set name in items to NULL or \u0027\u0027"]'
  chain_gives 'select id, name, quantity from trade.items' '0|stays|1' '11||2'
  our_tables_lack SECRET
  certificate_says waiting '{"hq/sync": "waiting"}' || fail 'the certificate does not wait'

  db "update items set name = '' where id = 11"
  once 1
  soon erp_has_erased
  db 'delete from items where id = 12'
  once
}

scenario an_open_erasure_follows_its_table_to_a_new_name sqlite
an_open_erasure_follows_its_table_to_a_new_name() {
  send_secrets
  anonymise trade.items 1 name
  once 1
  db 'create table goods (id int primary key, name varchar(20), quantity int, cost int);
    insert into goods select * from items; drop table items'
  set_in_file local '"goods"'
  once 1
  on 1 status
  out_has 'set name in goods to NULL'
  soon certificate_says waiting '{"hq/sync": "waiting"}'
}

scenario a_table_that_only_sends_can_let_us_erase
a_table_that_only_sends_can_let_us_erase() {
  send_secrets
  echo 'erase = true' >> sync.toml
  erase items 2
  anonymise trade.items 1 name
  db "update items set id = 12 where id = 2; insert into items values (2, 'next', 1, 6)"
  once
  db_gives "select id, coalesce(name, 'none'), cost from items order by id" '0|stays|5' '1|none|5' '2|next|6'
  chain_gives 'select id, name from trade.items' '0|stays' 1 '2|next'
  our_tables_lack SECRET
  soon erp_has_erased
}

scenario an_erasure_does_not_follow_an_ignored_update mariadb
an_erasure_does_not_follow_an_ignored_update() {
  send_secrets
  echo 'erase = true' >> sync.toml
  erase items 1
  erase items 2
  db 'update ignore items set id = 0 where id = 1; update ignore items set id = 2 where id = 0'
  once_any
  db_gives 'select id, name from items' '0|stays'
  chain_gives 'select id, name from trade.items' '0|stays'
  our_tables_lack SECRET
}

scenario a_row_that_may_have_got_a_new_key_unseen_is_not_confirmed sqlite
a_row_that_may_have_got_a_new_key_unseen_is_not_confirmed() {
  send_secrets
  miss_change 'update items set id = 11 where id = 1'
  anonymise trade.items 1 name
  once 1
  on 2 verify --repair-from local --yes
  certificate_says waiting '{"hq/sync": "waiting"}' || fail 'the certificate does not wait'
  on 0 verify --accept
  once
  soon certificate_says complete_except '{"hq/sync": "excepted"}'
}

scenario a_row_that_a_partner_has_given_another_key_is_not_confirmed sqlite
a_row_that_a_partner_has_given_another_key_is_not_confirmed() {
  create_orders
  init 0 --receive orders=trade.orders
  put orders "$(new_order first 1 SECRET)"
  once
  db "update orders set id = 'moved'"
  expect 0 "$tally" erase trade.orders first --reason asked -o json && erasure=$(out_value .id)
  once 1
  certificate_says waiting '{"hq/sync": "waiting"}' || fail 'the certificate does not wait'
  db 'delete from orders'
  on 0 verify
  once
  soon erp_has_erased
}

scenario an_erasure_does_not_pause
an_erasure_does_not_pause() {
  share_twenty_items
  delete items {1..6} --atomic
  once 1
  erase items 1
  erase items 20
  once 1
  out_satisfies '.paused_from_chain == 5'
  db_gives 'select count(*), min(id), max(id) from items' '18|2|19'
}

# --- Mass deletes

share_twenty_items() {
  create_items
  share_items 20
  limit_deletes 5
}

gauge_is_set() { curl -sf -H "Authorization: Bearer $(token_of hq)" "$(url_of hq)/metrics" > metrics && grep -q "^tallymesh_$1{.*} 1$" metrics; }

scenario paused_deletes_have_a_metric_of_their_own sqlite
paused_deletes_have_a_metric_of_their_own() {
  share_twenty_items
  delete items {1..8} --atomic
  start
  soon gauge_is_set sync_paused
  gauge_is_set sync_up || fail 'the process counts as down'
  stop
}

scenario mass_deletes_of_the_chain_pause
mass_deletes_of_the_chain_pause() {
  share_twenty_items
  delete items {1..8} --atomic
  put items '{"id":20,"name":"theirs"}'
  once 1
  out_satisfies '.paused_from_chain == 8'
  db_gives "select count(cost), max(name) from items" '20|theirs'
  on 2 retry --deletes
  err_has 8
  once 1
  db_gives 'select count(*) from items' 20
  on 0 retry --deletes --yes
  once
  out_satisfies '.copies == 8'
  db_gives 'select count(*) from items' 12
}

scenario many_small_deletes_of_the_chain_pause
many_small_deletes_of_the_chain_pause() {
  share_twenty_items
  delete items 1 2 3
  once
  delete items 4 5
  once
  delete items 6
  once 1
  delete items 7
  once 1
  out_satisfies '.paused_from_chain == 2'
  on 0 discard --deletes
  sends_nothing 1
  db_gives 'select count(*), min(id) from items' '15|6'
}

scenario many_small_local_deletes_pause
many_small_local_deletes_pause() {
  local id
  share_twenty_items
  for id in 1 2 3 4 5; do db "delete from items where id = $id"; done
  once
  db 'delete from items where id = 6'
  db 'delete from items where id = 7'
  once 1
  out_satisfies '.paused == 2'
  chain_gives 'select count(*) from trade.items' 15
  on 2 retry --deletes
  on 0 discard --deletes
  once
  both_give 'select count(*) from items' 15
}

scenario a_pause_concerns_only_its_table_and_what_depends_on_it
a_pause_concerns_only_its_table_and_what_depends_on_it() {
  create_items
  create_orders
  fill_items 20
  db "insert into orders values ('old', 1, null, 0)"
  init 0 --capture items=trade.items --capture orders=trade.orders
  once
  limit_deletes 5
  db "begin; delete from items where id > 10; insert into orders values ('with', 1, null, 0); commit"
  db "insert into items values (20, 'again', 1, 0)"
  db "delete from orders where id = 'old'; insert into orders values ('later', 1, null, 0)"
  once 1
  out_satisfies '.paused == 10 and .waiting == 2'
  chain_gives 'select id from trade.orders' later
  on 0 retry --deletes --yes
  once
  both_give 'select count(*), max(id) from items' '11|20'
  both_give 'select id from orders order by id' later with
}

scenario emptying_a_table_on_the_chain_pauses
emptying_a_table_on_the_chain_pauses() {
  create_items
  share_items 10
  delete items {1..10} --atomic
  once 1
  db_gives 'select count(*) from items' 10
}

scenario each_direction_is_decided_alone
each_direction_is_decided_alone() {
  share_twenty_items
  delete items {1..6} --atomic
  db 'delete from items where id > 13'
  once 1
  out_satisfies '.paused == 7 and .paused_from_chain == 6'
  on 2 retry --row trade.items --from chain --yes
  err_has 'the side of --deletes'
  on 0 retry --deletes --from local --yes
  once 1
  out_satisfies '.paused == 0 and .paused_from_chain == 6'
  db_gives 'select min(id), max(id) from items' '1|13'
  chain_gives 'select min(id), max(id) from trade.items' '7|13'
}

scenario mass_deletes_of_a_repair_from_the_chain_pause
mass_deletes_of_a_repair_from_the_chain_pause() {
  share_twenty_items
  delete items {1..8} --atomic
  once 1
  on 0 discard --deletes
  on 2 verify --repair-from chain
  err_has 8
  on 1 verify --repair-from chain --yes
  once 1
  out_satisfies '.paused_from_chain == 8'
  db_gives 'select count(*) from items' 20
}

scenario a_row_selects_the_paused_deletes_of_its_transaction
a_row_selects_the_paused_deletes_of_its_transaction() {
  share_twenty_items
  delete items {1..6} --atomic
  delete items {7..12} --atomic
  once 1
  on 2 retry --row trade.items=8
  on 0 retry --row trade.items=8 --yes
  once 1
  out_satisfies '.paused_from_chain == 6'
  db_gives 'select count(*), max(id) from items where id < 13' '6|6'
}

scenario a_repair_can_select_rows sqlite
a_repair_can_select_rows() {
  share_twenty_items
  delete items {1..8} --atomic
  once 1
  on 0 discard --deletes
  on 1 verify --repair-from chain --row trade.items=2 --row trade.items=3 --yes
  once 1
  db_gives 'select id from items where id < 5 order by id' 1 4
}

scenario mass_deletes_of_a_repair_from_the_database_pause
mass_deletes_of_a_repair_from_the_database_pause() {
  share_twenty_items
  bypass_capture 'delete from items where id <= 8'
  once 1
  on 2 verify --repair-from local
  err_has 8
  on 1 verify --repair-from local --yes
  once 1
  out_satisfies '.paused == 8'
  chain_gives 'select count(*) from trade.items' 20
}

scenario a_repair_spares_erased_rows_and_those_of_others
a_repair_spares_erased_rows_and_those_of_others() {
  create_items
  share_items 3 --capture
  put items '{"id":4}'
  erase items 1
  bypass_capture 'delete from items where id = 2'
  once 1
  on 1 verify --repair-from local --yes
  once 1
  chain_gives 'select id from trade.items order by id' 3 4
}

# --- The question

# answer TEXT COMMAND OPTION...: at a terminal.
answer() { answer_from_input "${@:2}" <<< "$1"; }
answer_from_input() { script --quiet --command "$(printf '%q ' "$tally" sync "$1" sync.toml "${@:2}")" /dev/null > "$scratch/out"; }

scenario a_person_at_a_terminal_is_asked sqlite
a_person_at_a_terminal_is_asked() {
  share_twenty_items
  db 'delete from items where id <= 13'
  once 1
  answer no retry --deletes
  out_has 13
  sends_nothing 1
  answer yes retry --deletes
  once
  chain_gives 'select count(*) from trade.items' 7
}

scenario a_discard_that_removes_a_row_asks
a_discard_that_removes_a_row_asks() {
  create_items
  share_items 2
  delete items 1
  db "update items set name = 'mine' where id = 1"
  once 1
  on 2 discard --all
  once 1
  db_gives 'select count(*) from items' 2
  on 0 discard --all --yes
  once
  db_gives 'select id from items' 2
  on 0 undo --all --yes
  db_gives 'select name, cost from items where id = 1' 'mine|101'
}

scenario removing_mirrors_asks
removing_mirrors_asks() {
  put parts '{"id":1}'
  create_items
  fill_items 2
  init 0 --both-ways items=trade.items --mirror trade.parts=parts
  once
  on 2 remove --mirrors
  db_gives 'select count(*) from parts' 1
  on 0 remove --mirrors --yes
  [ -z "$(our_tables)" ] || fail "left: $(our_tables)"
  db 'update items set quantity = 2'
  db_gives 'select count(*) from items' 2
}

# --- Objects of the application that are named like ours

scenario a_table_with_the_name_of_a_dropped_mirror_stays
a_table_with_the_name_of_a_dropped_mirror_stays() {
  init 0 --mirror trade.items=items
  once
  db 'drop table items'
  create_items
  fill_items 1
  expect 0 "$tally" account grant erp manager # causes a reload
  once 2
  on 0 remove --mirrors --yes
  db_gives 'select id, cost from items' '1|101'
}

scenario a_trigger_with_our_prefix_stays
a_trigger_with_our_prefix_stays() {
  create_orders
  db 'create table audit (id varchar(8))'
  create_trigger tally_orders 'after insert' orders 'insert into audit values (new.id)'
  init 0 --capture orders=trade.orders
  once
  on 0 remove
  db "insert into orders values ('a', 1, null, 0)"
  db_gives 'select id from audit' a
}

scenario a_table_with_one_of_our_names_stays
a_table_with_one_of_our_names_stays() {
  db 'create table tally_history (votes int); insert into tally_history values (7)'
  init 2 --mirror trade.items=items
  once 2
  err_has 'needs the name tally_history'
  on 0 remove
  db_gives 'select votes from tally_history' 7
  on 2 status
  err_advises service_name_taken 'another table with this name; rename it'
  db 'alter table tally_history rename to votes'
  once
}

scenario a_repair_deletes_no_more_rows_than_were_confirmed postgresql
a_repair_deletes_no_more_rows_than_were_confirmed() {
  create_items
  share_items 3
  miss_change "delete from items where id = 1; update items set name = 'mine'"
  once 1
  mkfifo reply
  answer_from_input verify --repair-from local < reply &
  exec 4> reply
  soon grep -q 'deletes 1 row' "$scratch/out"
  bypass_capture 'delete from items where id = 2'
  echo yes >&4
  wait $!
  out_has 'more rows of items would be deleted'
  sends_nothing 1
}
