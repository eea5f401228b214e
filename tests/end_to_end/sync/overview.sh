# shellcheck shell=bash disable=SC2154,SC2034 # shares variables with `run` and lib.sh
# What the mesh knows about a copy: /v1/copies, `tally status` and `why`. tests/console/copies_test.py has several nodes.

# copies_satisfy FILTER [ACCOUNT]
copies_satisfy() { get /v1/copies "${2:-admin}" && json_satisfies "$1" < "$scratch/out"; }
# causes_are JSON [ACCOUNT]: by table, each with its count.
causes_are() {
  copies_satisfy "([.copies[].contracts[].tables[] | {(.table): [.cause, .count // empty]}] | add) == $1" "${@:2}"
}
eventually() { (within "$deadline_s" "$@") || fail "$(cat "$scratch/out" sync.log)"; }

scenario a_problem_is_shown_at_its_table_and_only_to_its_readers
a_problem_is_shown_at_its_table_and_only_to_its_readers() {
  create_items 'check (quantity < 5)'
  create_orders
  db 'create table people (id varchar(8) primary key, phone varchar(20), age int)'
  init 0 --both-ways items=trade.items --both-ways orders=trade.orders --both-ways people=trade.people
  start
  eventually copies_satisfy '[.total, .in_sync, .not_compared] == [1, 1, 1]'

  db "insert into orders values ('A', 5000, null, null)"
  put items '{"id":1,"quantity":5}' '{"id":2,"quantity":6}'
  eventually causes_are '{"trade.items": ["rejected", 2], "trade.orders": ["refused", 1], "trade.people": ["none"]}'
  expect 0 "$tally" status
  out_has '0 of 1 copy in sync' 'hq/sync' refused
  expect 1 "$tally" shell hq -c why

  expect 0 "$tally" account add visitor --save
  causes_are '{"trade.items": ["rejected", 2], "trade.orders": ["refused", 1]}' visitor || fail "$(cat "$scratch/out")"
  expect 0 "$tally" history table erasure.copies -o json
  out_has trade.people
  expect 0 "$tally" history table erasure.copies --as visitor -o json
  out_satisfies '.changes | length > 0 and (tostring | contains("people") | not)'
  expect 2 "$tally" history table distribution.copy_reports --as visitor
  err_has forbidden
  stop
}

scenario a_table_is_unknown_until_it_is_compared sqlite
a_table_is_unknown_until_it_is_compared() {
  local why_at=hq
  create_items
  share_items 1
  miss_change 'update items set quantity = 1'
  # A real process would have compared so small a table before its node reports this.
  expect 0 curl -sf -H "Authorization: Bearer $(< "$mesh/hq/erp.token")" "$(url_of hq)/v1/syncs/sync" \
    -d '{"state": "running", "problem": "", "instance": "", "location": "", "decisions": [], "lag_blocks": 0, "pending": 0,
      "oldest_pending_ms": 0, "refused": 0, "conflicts": 0, "rejected": 0, "unverified": 1, "entries": [],
      "copy": {"name": "sync", "max_lag_ms": 60000, "is_once": false,
        "tables": [{"table": "trade.items", "sends": true, "receives": true, "cause": "unverified"}]}}'
  advised sync_unverified
  run_advised 1 sync_unverified 'sync status' sync.toml

  start
  ended sync_unverified
  eventually copies_satisfy '[.in_sync, .not_compared] == [1, 0]'
  stop
}

scenario a_copy_that_falls_behind_says_since_when postgresql
a_copy_that_falls_behind_says_since_when() {
  create_items
  create_orders
  init 0 --both-ways items=trade.items --both-ways orders=trade.orders
  limit_lag 1
  start
  eventually copies_satisfy '.in_sync == 1'

  open_session 'begin; lock table items in share mode;'
  put items '{"id":1}'
  eventually causes_are '{"trade.items": ["receiving"], "trade.orders": ["none"]}'
  copies_satisfy '.now_ms - .copies[0].since_ms | . > 1000 and . < 120000' || fail "$(cat "$scratch/out")"

  echo 'commit;' >&4
  eventually copies_satisfy '.in_sync == 1'
  stop
}

scenario a_node_that_does_not_report_is_not_believed sqlite
a_node_that_does_not_report_is_not_believed() {
  sed -i 's/^role = "read"/role = "control"/' "$mesh/hq/node.toml"
  down && up
  create_items
  share_items 1
  start
  eventually copies_satisfy '.in_sync == 1'

  in_shell hq 'pause maintenance --for 60s'
  advised copies_unknown
  copies_satisfy '.in_sync == 0 and .copies[0].cause == "node_silent"' || fail "$(cat "$scratch/out")"

  in_shell hq 'resume maintenance'
  ended copies_unknown
  eventually copies_satisfy '.in_sync == 1'
  stop
}

scenario a_compared_file_is_a_copy sqlite
a_compared_file_is_a_copy() {
  local why_at=hq
  : > sync.log
  put counters '{"id":1,"n":1}'
  lines id,n 1,2 > own.csv
  expect 1 "$tally" reconcile trade.counters own.csv
  eventually copies_satisfy '.copies | map([.name, .cause, .count, .needs_person]) == [["trade.counters", "rows_differ", 1, false]]'

  expect 2 "$tally" reconcile trade.counters missing.csv --record nightly
  advised comparison_missing
  expect 1 "$tally" reconcile trade.counters own.csv --record nightly
  ended comparison_missing
  advised comparison_differs

  lines id,n 1,1 > own.csv
  expect 0 "$tally" reconcile trade.counters own.csv --record nightly
  expect 0 "$tally" reconcile trade.counters own.csv
  ended comparison_differs
  eventually copies_satisfy '[.total, .in_sync, .not_compared] == [2, 2, 0]'
}
