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
  erase_item 2
  soon certificate_says complete '{}'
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
