# shellcheck shell=bash disable=SC2154,SC2034 # `run` sets these variables, and the helpers of removals.sh read `erasure`
# The register of copies, and what certificates say about them.

# erase_item KEY: sets `erasure`.
erase_item() { expect 0 "$tally" erase trade.items "$1" --reason asked --yes -o json && erasure=$(out_value .id); }
# without_administrator COMMAND...: its token is not in the mesh directory meanwhile.
without_administrator() {
  mv "$mesh/hq/admin.token" admin.token
  "$@"
  mv admin.token "$mesh/hq/admin.token"
}
verify_certificate() { expect "$1" "$tally" verify "${2:-certificate}" --mesh "$mesh/genesis.toml" --allow-few-voters; }
metrics_have() { curl -sf "$(url_of hq)/metrics" -H "Authorization: Bearer $(token_of hq)" | grep -F "$1" > /dev/null; }

scenario a_copy_runs_only_when_an_administrator_has_registered_it sqlite
a_copy_runs_only_when_an_administrator_has_registered_it() {
  put items '{"id":1,"name":"SECRET"}'
  without_administrator init 0 --mirror trade.items
  out_has 'tally copy register hq/sync --account erp --kind database --contracts trade'
  without_administrator on 2 run --once
  err_has 'tally copy register hq/sync'
  db_gives "select count(*) from sqlite_master where name = 'trade_items'" 0
  expect 1 "$tally" copy register sync --account erp --contracts trade --as erp
  expect 0 "$tally" copy register hq/sync --account erp --kind database --contracts trade
  without_administrator once
  db_gives 'select count(*) from trade_items' 1

  without_administrator on 0 remove
  out_has 'tally copy end hq/sync'
  erase_item 1
  soon certificate_says waiting '{"hq/sync": "waiting"}'
}

scenario a_removal_without_the_node_says_that_the_copy_stays_registered sqlite
a_removal_without_the_node_says_that_the_copy_stays_registered() {
  init 0 --mirror trade.items
  once
  down
  on 0 remove --mirrors --yes -o json
  out_satisfies '.notes | any(test("tally copy end"))'
  up
}

scenario an_administrator_ends_a_copy_that_is_gone sqlite
an_administrator_ends_a_copy_that_is_gone() {
  put items '{"id":1,"name":"SECRET"}' '{"id":2}'
  init 0 --mirror trade.items
  once
  erase_item 1
  advised erasure_open
  file_has "$scratch/why" 'for hq, database hq/sync'
  metrics_have 'erasure_waiting_seconds{kind="database",place="hq/sync"}' || fail 'no metric names the copy'
  expect 1 "$tally" copy end hq/sync --as erp
  expect 0 "$tally" copy end hq/sync
  ended erasure_open
  soon certificate_says complete_except '{"hq/sync": "excepted"}'
  verify_certificate 3
  out_has 'complete except for database hq/sync'
  sed 's/ excepted / erased /' certificate > forged
  verify_certificate 2 forged
  on 2 run --once # a restart does not undo the decision

  expect 0 "$tally" copy end hq/sync --destroyed
  on 2 run --once # nor this one
  err_has 'tally copy register hq/sync'
  erase_item 2
  soon certificate_says complete '{}'
  expect 0 "$tally" copy register hq/sync --account erp --kind database --contracts trade
  once
  db_gives 'select count(*) from trade_items' 0
}

scenario a_certificate_names_each_database_also_after_its_removal sqlite
a_certificate_names_each_database_also_after_its_removal() {
  put items '{"id":1,"name":"SECRET"}' '{"id":2}'
  init 0 --mirror trade.items
  once
  mkdir other
  new_database partner
  expect 0 "$tally" sync init other/sync.toml --db "$(at_partner sqlite_target)" --as erp --mirror trade.items
  file=other/sync.toml once
  erase_item 1
  once
  soon certificate_says waiting '{"hq/sync-2": "waiting"}'
  file=other/sync.toml on 0 remove
  soon certificate_says complete_except '{"hq/sync": "erased", "hq/sync-2": "excepted"}'
  on 0 remove --mirrors --yes
  erase_item 2
  soon certificate_says complete_except '{"hq/sync-2": "excepted"}'
}

scenario a_certificate_names_a_database_whose_file_has_lost_the_table sqlite
a_certificate_names_a_database_whose_file_has_lost_the_table() {
  create_items
  create_orders
  init 0 --both-ways orders=trade.orders
  mv sync.toml without_items.toml
  init 0 --both-ways orders=trade.orders --both-ways items=trade.items
  put items '{"id":1,"name":"SECRET"}' '{"id":2}'
  once
  cp without_items.toml sync.toml
  once
  erase_item 1
  once
  soon certificate_says complete_except '{"hq/sync": "excepted"}'
  verify_certificate 3
  out_has 'it no longer synchronises trade.items'
}

scenario a_certificate_names_the_mirror_of_an_auditor sqlite
a_certificate_names_the_mirror_of_an_auditor() {
  put items '{"id":1,"name":"SECRET"}'
  expect 0 "$tally" account grant erp auditor
  init 0 --mirror trade.items
  once
  erase_item 1
  once
  soon erp_has_erased
}

scenario a_certificate_names_a_database_that_keeps_a_former_table sqlite
a_certificate_names_a_database_that_keeps_a_former_table() {
  put items '{"id":1,"name":"SECRET"}' '{"id":2}'
  init 0 --mirror trade.items=former
  once
  set_in_file local '"present"'
  once
  erase_item 1
  once
  soon certificate_says complete_except '{"hq/sync": "excepted"}'
  db 'drop table former'
  erase_item 2
  once
  soon erp_has_erased
}

scenario a_removal_that_leaves_rows_does_not_declare_the_copy_destroyed sqlite
a_removal_that_leaves_rows_does_not_declare_the_copy_destroyed() {
  put items '{"id":1,"name":"SECRET"}'
  init 0 --mirror trade.items=former
  once
  set_in_file local '"present"'
  once
  on 0 remove --mirrors --yes
  db_gives 'select name from former' SECRET
  erase_item 1
  soon certificate_says complete_except '{"hq/sync": "excepted"}'
}

scenario a_certificate_names_a_database_whose_former_column_has_a_value
a_certificate_names_a_database_whose_former_column_has_a_value() {
  create_items
  put items '{"id":1,"name":"SECRET"}' '{"id":2,"name":"cleared"}' '{"id":3,"name":"SECRET"}'
  init 0 --receive items=trade.items
  once
  delete items 3
  once
  set_in_file columns '["id", "quantity"]'
  set_in_file local_columns '["name", "cost"]'
  db "update items set name = '' where id = 2"
  put items '{"id":3}'
  anonymise trade.items 1 name
  once
  soon certificate_says complete_except '{"hq/sync": "excepted"}'
  db_gives 'select name from items where id = 1' SECRET # it can be the application's own by now
  anonymise trade.items 2 name
  once
  soon erp_has_erased
  anonymise trade.items 3 name
  once
  soon erp_has_erased
  our_tables_lack SECRET
}

scenario a_hand_over_does_not_take_a_former_column_off_the_certificates postgresql
a_hand_over_does_not_take_a_former_column_off_the_certificates() {
  share_with_partner 'create table people (id int primary key, name varchar(20))' --capture log --personal people.name --erasers hq
  db "insert into people values (1, 'SECRET')"
  once
  sed -i 's/^columns = .*/columns = ["id"]\nlocal_columns = ["name"]/; /^local_columns = /d' sync.toml
  once
  on 0 hand-over --to sync-partner@hq --yes
  anonymise app.people 1 name
  once && at_partner once
  soon certificate_is '.verdict == "complete_except"'
  at_partner on 0 remove --force
}

scenario an_erasure_reaches_the_author_of_a_row_whose_key_was_reused sqlite
an_erasure_reaches_the_author_of_a_row_whose_key_was_reused() {
  sed 's/version = 1,/version = 2,/; s/personal = { "name" },/& read = { "author" },/' "$contract" > two.lua
  change_contract propose two.lua
  expect 0 "$tally" sync files lake.toml --to lake --table trade.items --as erp
  lines '{"id":1,"name":"SECRET"}' '{"id":2,"name":"other"}' | expect 0 "$tally" store - --format ndjson --table trade.items --as erp
  delete items 1
  put items '{"id":1}' '{"id":3}'
  delete items 1
  put items '{"id":1}'
  file=lake.toml once
  zgrep -q SECRET lake/trade.items/*/*.json.gz
  erase_item 1
  file=lake.toml once
  ! zgrep SECRET lake/trade.items/*/*.json.gz || fail 'the files keep the erased row'
  soon certificate_says complete '{"hq/lake": "erased"}'

  # It learns neither of later rows with that key, nor of keys that it has never had.
  expect 0 "$tally" store - --format ndjson --table trade.items --allow-erased <<< '{"id":1}'
  erase_item 1
  erase_item 3
  expect 0 "$tally" list erasure.erasures --as erp -o json
  out_satisfies '[.rows[].row] | sort_by(.height | tonumber) | map(.row_key != null) == [true, false, false]'

  expect 0 "$tally" copy end hq/lake --destroyed
  file=lake.toml on 2 run --once
}
