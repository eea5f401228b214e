# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Types, mirrors, the outbox, capture and conflicts.

scenario types_make_the_round_trip
types_make_the_round_trip() {
  local long
  long=a$(printf 'x%.0s' {1..62})
  put kinds '{"id":"a","whole":"9223372036854775807","amount":"92233720368547758.07","tiny":"0.000000000000000001","flag":true}' \
    '{"id":"A","whole":"-9223372036854775808","amount":"-92233720368547758.07","tiny":"-9.223372036854775807","flag":false}' \
    '{"id":"á","raw":"00ff5c27","day":"0001-01-01","moment":"0001-01-01T00:00:00.000Z","state":"New"}' \
    "{\"id\":\"a \",\"raw\":\"\",\"day\":\"9999-12-31\",\"moment\":\"9999-12-31T23:59:59.999Z\",\"state\":\"it's\"}" \
    '{"id":"a\u0000","body":"\u0000 \uffff0 \uffff\uffff 𠮷😀 \\ \\N \" \t\r\n; -- ?"}' '{"id":"","body":""}' '{"id":"007","body":"1e3"}' \
    "{\"id\":\"names\",\"order\":\"1\",\"Name\":\"N\",\"name\":\"n\",\"xmin\":\"x\",\"${long}1\":\"1\",\"${long}2\":\"2\"}" \
    "{\"id\":\"long\",\"body\":\"$(printf '京%.0s' {1..60})\"}"
  put keys '{"a":"a","b":"","c":"\u0000","d":"2026-11-05T08:30:00.001Z","e":""}' '{"a":"A","b":" ","c":"😀","d":"2026-11-05T08:30:00Z","e":"00"}'
  put wide "$(jq -nc '[range(1; 256) | {"f\(.)": ("京" * 100)}] | add + {id: "w"}')"
  init 0 --mirror trade.kinds=kinds --mirror trade.keys --mirror trade.wide --both-ways copies=trade.copies
  out_has 'the field Name has the column Name$'
  once
  put kinds '{"id":"a\u0000b","body":"\u0000\uffff\\"}' "{\"id\":\"A\",\"body\":\"'\"}" # not by the snapshot
  put keys '{"a":"a ","b":"","c":"\u0000","d":"2026-11-05T08:30:00.001Z","e":""}'
  expect 0 "$tally" delete trade.keys 'A, ,😀,2026-11-05T08:30:00Z,00'
  once
  db_gives "select whole, flag from kinds where id = 'a'" "9223372036854775807|$(is postgresql && echo t || echo 1)"
  db 'insert into copies select * from kinds'
  once
  [ "$(rows_of kinds)" = "$(rows_of copies)" ] || fail "$(rows_of kinds) came back as $(rows_of copies)"
  db 'update copies set whole = 1, body = null; delete from copies where flag' # each old value is a condition
  once
  chain_has copies 'length == 9 and all(.whole == "1" and .body == null)'
  put copies '{"id":"a\u0000","moment":"2026-11-05T08:30:00.001Z","raw":"00","tiny":"1.5","flag":true}'
  once
  on 0 verify -o json
  out_satisfies 'map(.equal) == [10, 2, 1, 9]'
  if is postgresql; then db_gives "select col_description('kinds'::regclass, attnum) from pg_attribute where attname = 'body' limit 1" 'Body / 正文'; fi
}

scenario applications_write_to_the_outbox
applications_write_to_the_outbox() {
  init 0 --mirror trade.orders=mirrored
  once
  db "insert into tally_outbox (target, action, arguments, expect, transaction_id) values
    ('trade.orders', 'store', '{\"id\": \"o1\", \"amount\": 12.50}', 'absent', null),
    ('trade.charge', 'call', '{\"id\": \"o1\", \"amount\": 0.1, \"paid\": 1}', null, null),
    ('trade.charge', 'call', '{\"id\": \"none\", \"amount\": 1, \"paid\": true}', null, null),
    ('trade.orders', 'store', '{\"id\": \"o2\", \"amount\": 1}', null, 'pair'),
    ('trade.lines', 'store', '{\"orderId\": \"none\", \"n\": 1}', null, 'pair'),
    ('trade.orders', 'store', '{\"id\": \"o1\", \"amount\": 2}', '{\"amount\": 12.5}', null),
    ('trade.orders', 'delete', '{\"id\": \"o1\"}', null, null),
    ('trade.orders', 'store', '{\"id\": \"o3\", \"amount\": 0.001}', null, null),
    ('trade.orders', 'store', 'no JSON', null, null), ('nothing', 'store', '{}', null, null), (null, null, null, null, null)"
  once 1
  db_gives 'select status, reason, case when height > 0 then 1 else 0 end from tally_outbox order by number' \
    'done|done|1' 'done|done|1' 'refused|refused_by_contract|1' 'refused|transaction|1' 'refused|missing_reference|1' \
    'conflict|conflict|1' 'waiting|earlier_entry|0' 'refused|wrong_type|0' 'refused|malformed|0' 'refused|malformed|0' 'refused|malformed|0'
  db_gives 'select id, amount from mirrored' 'o1|12.60'
  on 2 remove
  on 0 discard --all --yes
  once
  chain_has orders 'map(.id) == ["o1"]' # its delete was discarded with the conflict
}

scenario a_table_is_captured
a_table_is_captured() {
  create_orders
  db 'create table order_lines (order_id varchar(8), n int, primary key (order_id, n))'
  put orders "$(new_order same 1)" "$(new_order other 2)" "$(new_order gone 3)"
  expect 0 "$tally" delete trade.orders gone
  db "insert into orders values ('same', 1, null, 0), ('other', 5, null, 0), ('gone', 3, null, 0), ('1', 1, '', 0), ('2', 2, 'x', 0);
    insert into order_lines values ('1', 1)"
  init 0 --capture order_lines=trade.lines --capture orders=trade.orders
  out_has 'columns that stay in the database: internal'
  on 0 check --sql # an administrator does the set-up
  as_administrator "${database}_script" < "$scratch/out" > /dev/null
  on 0 check
  ! grep 'create' "$scratch/out" || fail 'the script has left more than the initial load to the process'
  once 1
  out_satisfies '.done == 4 and .conflicts == 2' '.entries | map(.chain_row.amount) | sort == [null, "2.00"]'
  on 0 discard --all
  once 1
  on 0 verify --accept
  db "begin; update orders set id = '3' where id = '2'; update orders set note = null, internal = 1 where id = '1';
    insert into orders values ('2', 7, 'y', 0); insert into order_lines values ('2', 1); commit"
  db 'update orders set internal = 2'
  once
  chain_has orders 'map([.id, .amount, .note])[:3] == [["1", "1.00", null], ["2", "7.00", "y"], ["3", "2.00", "x"]]'
  db_gives "select count(distinct operation_id), count(*) from tally_outbox where action <> 'load'" '1|4'

  db "begin; update orders set note = 'lost' where id = '1'; update orders set amount = 1000 where id = '2'; commit"
  once 1
  db "update orders set amount = 4 where id = '1'"
  db "update orders set note = 'free' where id = '3'"
  once 1
  out_satisfies '.refused == 2 and .waiting == 1' '.entries | map(.detail | test("too_much")) == [true]'
  chain_has orders 'map(.note)[:3] == [null, "y", "free"]'
  on 0 discard "$(first_stuck)" --yes
  once 1 # what was given up is a difference
  chain_has orders 'map(.note)[:3] == [null, "y", "free"] and .[0].amount == "1.00"'

  if is sqlite; then db "insert or replace into orders values ('3', 2, 'replaced', 0)"; else db "update orders set note = 'replaced' where id = '3'"; fi
  once 1
  on 1 verify -o json
  out_satisfies '.[1].first | sort_by(.row) == [{kind: "different", row: "1"}, {kind: "different", row: "2"}, {kind: "only_local", row: "gone"}, {kind: "different", row: "other"}]'
  db "update orders set amount = 9 where id = '2'" # from 1000, which the chain never had
  once 1
  on 0 retry --all --overwrite
  once 1
  on 1 verify --repair-from local --yes
  once
  on 0 verify
}

scenario a_load_merges_new_rows
a_load_merges_new_rows() {
  local outcomes="select count(*), count(distinct operation_id) from tally_outbox where status = 'done' and reason = 'done'"
  create_orders
  put orders "$(new_order 1100 2)"
  db "insert into orders $(series 900) select 1901 - i, 1, null, 0 from s; update orders set amount = 1000 where id = '1150'"
  init 0 --capture orders=trade.orders
  once 1
  out_satisfies '.done == 898 and .conflicts == 1 and .refused == 1'
  db_gives "$outcomes" '898|3' # the refused row divides the first window
  db_gives "select place from (select status, row_number() over (order by number) as place from tally_outbox) entries
    where status <> 'done' order by 1" 100 150

  # As after a kill before the outcomes were stored. The last operation is larger than the first window.
  db "update tally_outbox set status = 'loading', reason = null, height = null where status = 'done'"
  delete orders 1900
  once 1
  db_gives "$outcomes" '898|3'
  chain_gives 'select count(*), max(id) from trade.orders' '898|1899'
}

scenario a_waiting_update_lacks_long_values_that_it_does_not_change
a_waiting_update_lacks_long_values_that_it_does_not_change() {
  local long
  long=$(printf 'long%04d' {1..200})
  db "create table pages (id int primary key, views int, body text); insert into pages values (1, 0, '$long'), (2, 0, '$long'), (3, 0, '$long')"
  expect 0 "$tally" sync adopt --db "$("${database}_target")" --contract app --as erp --capture triggers
  change_contract propose app.lua
  once
  db 'update pages set views = 1'
  db_gives "select count(*) from tally_outbox where status = 'pending' and length(arguments) + length(expect) < 100" 3
  db "begin; update pages set views = 2 where id = 1; update pages set id = 11 where id = 1; update pages set views = 3 where id = 11; commit"
  db "update pages set body = 'short' where id = 3"
  once
  expect 0 "$tally" delete app.pages 2
  db 'update pages set views = 4 where id = 2'
  once 1
  once 1 # it removes finished entries, which must not look like a restore
  on 0 retry --all --overwrite
  once
  chain_gives 'select id, views, length(body) from app.pages' '2|4|1600' '3|1|5' '11|3|1600'
}

scenario new_rows_replace_stray_rows_of_a_mirror
new_rows_replace_stray_rows_of_a_mirror() {
  init 0 --mirror trade.counters=counters
  once
  db 'insert into counters (id, n) values (7, 0)'
  put counters "$(printf '{"id":%d,"n":1}\n' {1..30})"
  once
  db_gives 'select count(*), sum(n) from counters' '30|30'
}

scenario large_transactions_are_split
large_transactions_are_split() {
  db 'create table counters (id int primary key, n int)'
  init 0 --capture counters=trade.counters
  once
  db "insert into counters $(series 999) select i + 999 * k, 0 from s, (select 0 k union select 1 union select 2) t"
  once
  out_satisfies '.done == 2998 and .in_parts == 2997' # with the end mark
  db 'update counters set n = 1 where id <= 900'
  once
  db_gives "select count(distinct operation_id) from tally_outbox where action = 'update'" 1

  db 'delete from counters where id > 900'
  once 1
  out_satisfies '.paused == 2097'
  [ "$(count_of counters)" = 2997 ] || fail 'a mass delete has not paused'
  on 0 retry --deletes --yes
  once
  db 'delete from counters where id > 400'
  once
  [ "$(count_of counters)" = 400 ] || fail "$(count_of counters) rows are left"
  if is postgresql; then db 'truncate counters'; else db 'delete from counters'; fi
  once 1
  on 0 discard --deletes
  once 1
  [ "$(count_of counters)" = 400 ] || fail 'an emptied table has emptied the chain'
}

scenario a_table_goes_both_ways
a_table_goes_both_ways() {
  create_orders
  local consent=()
  if is mariadb; then
    create_trigger revision 'before update' orders 'set new.internal = old.internal + 1'
    consent=(--allow-trigger orders=revision)
  fi
  db "insert into orders values ('a', 1, 'a', 0), ('b', 1, 'b', 0), ('c', 1, 'c', 0), ('d', 1, 'd', 0)"
  put orders "$(new_order e 5)"
  init 0 --both-ways orders=trade.orders "${consent[@]}"
  once
  db_gives 'select count(*) from orders' 5
  put orders '{"id":"a","note":"theirs"}' '{"id":"b","note":"theirs"}' '{"id":"d","note":"theirs"}'
  expect 0 "$tally" delete trade.orders c
  local change
  for change in "note = 'mine' where id = 'a'" "amount = 2 where id = 'b'" "note = 'mine' where id = 'c'"; do
    db "update orders set $change"
  done
  once 1
  db_gives 'select id, note from orders where amount < 5 order by id' 'a|mine' 'b|theirs' 'c|mine' 'd|theirs'
  chain_has orders 'map([.id, .amount])[:3] == [["a", "1.00"], ["b", "2.00"], ["d", "1.00"]]'
  on 1 status
  out_has 'mine' 'theirs' 'no such row'
  on 0 retry "$(first_stuck)" --overwrite
  on 0 discard --all --yes
  once
  db_gives "select id, note from orders where id in ('a', 'c')" 'a|mine'

  set_in_file on_conflict '"chain"'
  put orders '{"id":"a","note":"wins"}'
  db "update orders set note = 'loses' where id = 'a'"
  once
  db_gives "select note from orders where id = 'a'" wins

  # What the table cannot hold is left out, and nothing else.
  db 'create unique index notes on orders (note, amount)'
  put orders "$(new_order f 1 wins)" "$(new_order g 1 fits)" "$(new_order A 1 case)" "$(new_order h 1 'more than twenty characters')"
  once 1
  out_satisfies ".rejected == $(case $database in sqlite) echo 1 ;; postgresql) echo 2 ;; *) echo 3 ;; esac)" \
    '.rejected_rows | any(.row == "trade.orders f")'
  for change in f h A; do expect 0 "$tally" delete trade.orders $change; done
  once
  db_gives "select note from orders where id in ('a', 'g') order by id" wins fits
  on 0 verify

  local before after
  before=$(height)
  start
  put orders '{"id":"g","note":"live"}'
  soon db_is "select note from orders where id = 'g'" live
  db "update orders set note = 'back' where id = 'g'"
  soon chain_is orders 'any(.note == "back")'
  expect 2 "$tally" sync run sync.toml --once
  err_has 'another process'
  stop
  once
  after=$(height)
  [ "$after" -le $((before + 2 + $(blocks_with_reports "$before" "$after"))) ] || fail 'a change has an echo'
}

scenario columns_are_mapped
columns_are_mapped() {
  local plain=datetime zoned='timestamp(6) null' moment='2026-11-05 00:30:00.25'
  if is postgresql; then plain=timestamp zoned=timestamptz; fi
  if is sqlite; then moment=2026-11-05T00:30:00.25Z; fi
  db "create table calls (no int primary key, began $plain, logged $zoned, cents bigint, st char(1))"
  init 1 --both-ways calls=trade.calls
  if is sqlite; then out_has 'no column has the key field'; else out_has 'has no time zone'; fi
  cat > calls.toml << 'END'
[fields]
region = { value = "north" }
id = "no"
began = { from = "began", as = "datetime", zone = "Asia/Shanghai" }
logged = "logged"
fee = { from = "cents", as = "number", unit = "0.01" }
state = { from = "st", values = { O = "open", C = "closed" } }
END
  sed -i '/^columns = /d; /^local_columns = /d' sync.toml
  echo 'map = "calls.toml"' >> sync.toml
  once
  local zone=
  if is postgresql; then zone="set timezone = 'Asia/Shanghai';" moment='2026-11-05 08:30:00.25'; fi
  if is mariadb; then zone="set time_zone = '+08:00';" moment='2026-11-05 08:30:00.25'; fi
  db "$zone insert into calls values (1, '2026-11-05 08:30:00', '$moment', 1250, 'O')"
  put calls '{"region":"north","id":2,"began":"2026-11-05T16:00:00Z","fee":"0.05","state":"closed"}' '{"region":"south","id":1}'
  once
  chain_has calls '.[0] == {region: "north", id: "1", began: "2026-11-05T00:30:00.000000Z", logged: "2026-11-05T00:30:00.250000Z", fee: "12.50", state: "open"}'
  db_gives "select no, cents, st from calls where began >= '2026-11-06'" '2|5|C'

  # A column is renamed while a change waits.
  db "update calls set cents = 7 where no = 2; alter table calls rename column cents to fen"
  once 2
  err_has 'column cents'
  sed -i 's/"cents"/"fen"/' calls.toml
  is postgresql || on 0 accept --yes
  once
  db 'update calls set fen = 8 where no = 1'
  once
  chain_has calls 'map(.fee)[:2] == ["0.08", "0.07"]'

  db "insert into calls (no, logged) values (3, '2026-11-05T00:30:00.0001$(! is sqlite || echo Z)')"
  db "insert into calls (no, began) values (4, '$(is postgresql && echo infinity || echo '0000-00-00 00:00:00')')"
  once 1
  out_satisfies '.refused == 1'
  chain_has calls '.[2].logged | endswith(":30:00.000100Z")'
}

scenario mirrors_follow_contracts_and_rights
mirrors_follow_contracts_and_rights() {
  put people '{"id":"p","phone":"SECRET-p","age":30}'
  init 0 --mirror trade.people=people --history
  once
  db_gives 'select count(*) from tally_history' 1
  if is postgresql; then db 'create view phones as select phone from people'; fi
  start
  sed -e 's/version = 1,/version = 2, migrate = function(ctx) for _, p in ipairs(ctx.range("people")) do ctx.store("people", { id = p.id, city = "x" }) end end,/' \
    -e 's/age = int64 }/age = decimal{scale=1}, city = id }, index = { {"city"} }, hide = { phone = { "admin@hq" } }/' "$contract" > two.lua
  change_contract propose two.lua
  soon db_is 'select city, age from people' 'x|30.0'
  soon db_is 'select count(distinct height) from tally_history' 2
  if is postgresql; then db_gives 'select count(phone) from phones' 0 && db 'drop view phones'; fi
  soon lacks_phone
  db_gives "select count(*) from tally_history where new_row like '%SECRET%'" 0

  expect 0 "$tally" account revoke erp clerk
  soon db_is 'select count(*) from people' 0
  db_gives 'select count(*) from tally_history' 0
  put people '{"id":"q","phone":"1","age":1,"city":"y"}'
  expect 0 "$tally" account grant erp clerk
  soon db_is 'select count(*) from people' 2
  expect 0 "$tally" account disable erp
  soon db_is 'select count(*) from people' 0
  stop
}
lacks_phone() { ! db 'select phone from people' 2> /dev/null && db_is 'select city from people' x; }

scenario a_disabled_account_loses_its_mirrors_while_a_load_is_pending sqlite
a_disabled_account_loses_its_mirrors_while_a_load_is_pending() {
  put people '{"id":"p","phone":"1","age":30}'
  init 0 --mirror trade.people=people --history
  once
  db "delete from tally_state where name = 'loaded_for'"
  expect 0 "$tally" account disable erp
  timeout "$deadline_s" "$tally" sync run sync.toml --once > /dev/null 2>&1 && fail "a disabled account has run"
  db_gives 'select count(*) from people; select count(*) from tally_history' 0 0
}

scenario no_height_is_claimed_while_a_mirror_is_blocked sqlite
no_height_is_claimed_while_a_mirror_is_blocked() {
  local claim="select count(*) from tally_state where name = 'height'"
  init 0 --mirror trade.people=people --mirror trade.marks=marks
  once
  db 'create table notes (mark text references marks (id))'
  put marks '{"id":"m","counter":1}'
  put people '{"id":"p","phone":"1","age":30}'
  once 2
  db_gives "select count(*) from people; $claim" 1 0
  db 'drop table notes'
  once
  db_gives "select count(*) from marks; $claim" 1 1
}

scenario the_only_value_column_of_a_mirror_may_change_its_type mariadb
the_only_value_column_of_a_mirror_may_change_its_type() {
  init 0 --mirror trade.marks=marks
  once
  sed 's/version = 1,/version = 2,/; s/counter = int64/counter = decimal{scale=1}/' "$contract" > two.lua
  change_contract propose two.lua
  once
  put marks '{"id":"m","counter":"1.5"}'
  once
  db_gives 'select counter from marks' 1.5
}

scenario a_mirror_stays_if_a_recovery_loses_its_account sqlite
a_mirror_stays_if_a_recovery_loses_its_account() {
  down && cp -a "$mesh/hq/data" earlier && up
  expect 0 "$tally" account add late --scope "$all_scopes" --role clerk --save
  expect 0 "$tally" sync init sync.toml --db "$(sqlite_target)" --as late --mirror trade.marks=marks
  put marks '{"id":"lost","counter":1}'
  once
  down && rm -r "$mesh/hq/data" && mv earlier "$mesh/hq/data"
  expect 0 "$tally" node recover prepare
  expect 0 "$tally" node recover accept "$mesh/hq/hq.statement" --yes
  up
  once 2
  db_gives 'select id from marks' lost
  err_has unknown_account
  rm sync.toml
}

scenario a_recovery_loses_no_local_change
a_recovery_loses_no_local_change() {
  create_orders
  init 0 --both-ways orders=trade.orders --mirror trade.marks=marks
  db "insert into orders values ('kept', 1, null, 0)"
  once
  expect 0 "$tally" backup create backup
  db "insert into orders values ('lost', 1, null, 0)"
  db "update orders set amount = 2"
  put marks '{"id":"lost","counter":1}' '{"id":"personal","counter":1}'
  once
  down
  rm -r "$mesh/hq"
  expect 0 "$tally" backup restore backup
  expect 0 "$tally" node recover prepare
  expect 0 "$tally" node recover accept "$mesh/hq/hq.statement" --yes
  up
  expect 0 "$tally" account token erp --save
  put marks '{"id":"new","counter":1}' '{"id":"personal","counter":2}'
  erase marks personal
  once 1
  db_gives 'select id from marks' lost
  on 1 status
  out_has 'last copy' 'discard sync.toml --lost'
  take_advice 1 list_lost_rows
  out_has only_local
  on 2 discard --lost < /dev/null
  on 1 status
  take_advice 0 discard_lost_rows --yes
  once
  db_gives 'select id from marks' new
  chain_has orders 'map([.id, .amount]) == [["kept", "2.00"], ["lost", "2.00"]]'
  on 0 verify

  down
  rm -r "$mesh"
  new_mesh
  once 2
  err_has 'another mesh'
}

scenario late_commits_and_frozen_contracts_wait
late_commits_and_frozen_contracts_wait() {
  create_orders
  init 0 --capture orders=trade.orders
  start
  soon state_is '.state == "running"'
  if ! is sqlite; then
    open_session "begin; insert into orders values ('first', 1, null, 0);"
    db "insert into orders values ('second', 1, null, 0)"
    soon chain_is orders 'length == 1'
    echo 'commit;' >&4
    exec 4>&-
    soon chain_is orders 'length == 2'
  fi
  change_contract freeze trade
  db "insert into orders values ('frozen', 1, null, 0)"
  soon state_is '.problem | test("frozen")'
  change_contract unfreeze trade
  soon chain_is orders 'any(.id == "frozen")'

  db "insert into orders values ('much', 1000, 'SECRET', 0)"
  soon reported '.[0].refused == 1' erp
  reported '.[0].entries[0].row.note == "SECRET"' admin || fail "no values in the report: $(cat "$scratch/out")"
  expect 0 "$tally" account add stranger --scope "$all_scopes" --save
  reported 'length == 0' stranger || fail 'another account sees the report'
  expect 0 curl -sf -H "Authorization: Bearer $(< "$mesh/hq/erp.token")" "$(url_of hq)/v1/syncs/z" \
    -d '{"state": "failing", "problem": "SECRET", "instance": "", "location": "", "decisions": [], "lag_blocks": 0, "pending": 0,
      "oldest_pending_ms": 0, "refused": 1, "conflicts": 0, "rejected": 0, "unverified": 0, "entries": [{"number": 1,
      "status": "refused", "reason": "", "version": "", "table": "trade.people", "row": {"id": "p", "phone": "SECRET"}}]}'
  expect 0 "$tally" account add boss --admin --save
  reported '.[1] | .entries[0].row.phone == "SECRET"' admin || fail "no values in the report: $(cat "$scratch/out")"
  reported '.[1] | .state == "failing" and (tostring | test("SECRET") | not)' boss || fail "a report leaks: $(cat "$scratch/out")"
  get /metrics admin
  out_has_monitored_metrics sync
  out_has 'tallymesh_sync_refused{name="sync",account="erp@hq"} 1'
  stop
}

scenario the_chain_wins_only_where_the_file_says_so
the_chain_wins_only_where_the_file_says_so() {
  create_orders
  local numbered='int primary key'
  if is postgresql; then numbered='int generated always as identity primary key'; fi
  db "create table counters (id $numbered, n int generated always as (7) stored); create table calls (region varchar(8), id int, primary key (region, id))"
  init 0 --both-ways orders=trade.orders --both-ways counters=trade.counters --on-conflict chain
  printf '[[table]]\nchain = "trade.calls"\nlocal = "calls"\ndirection = "capture"\ncolumns = ["region", "id"]\n' >> sync.toml
  put orders "$(new_order a 1)"
  put counters '{"id":1,"n":7}'
  once
  db_gives 'select id, n from counters' '1|7'
  put orders "$(new_order a 2)"
  db "begin; update orders set amount = 3; insert into calls values ('north', 1); commit"
  once 1
  out_satisfies '.conflicts == 2 and .discarded == 0'
}

# Both insert the same key, and the application commits while the process waits for its lock.
scenario an_insert_of_the_application_is_not_overwritten postgresql
an_insert_of_the_application_is_not_overwritten() {
  create_orders
  init 0 --both-ways orders=trade.orders --on-conflict local
  start
  soon state_is '.state == "running"'
  open_session "begin; insert into orders values ('k', 1, 'mine', 0);"
  put orders "$(new_order k 2 theirs)"
  echo "do \$\$ begin while not exists (select from pg_locks where not granted) loop perform pg_sleep(0.001); end loop; end \$\$; commit;" >&4
  exec 4>&-
  soon chain_is orders '.[0].note == "mine"'
  stop
  once
  db_gives 'select note from orders' mine
}

scenario a_view_in_the_way_stops_only_its_mirror postgresql
a_view_in_the_way_stops_only_its_mirror() {
  put people '{"id":"p","phone":"1","age":30}'
  init 0 --mirror trade.people=people --mirror trade.marks=marks
  once
  db 'create view ages as select age from people'
  sed 's/version = 1,/version = 2,/; s/age = int64 }/age = decimal{scale=1} }/' "$contract" > two.lua
  change_contract propose two.lua
  once 2
  err_has 'a view keeps its column age'
  status_advises mirror_in_view 'drop the view, and create it again afterwards'
  start
  put marks '{"id":"m","counter":1}'
  soon db_is 'select count(*) from marks' 1
  db_gives 'select count(*) from ages' 0
  db 'drop view ages'
  soon db_is 'select age from people' 30.0
  stop
  db 'create view ages as select age from people'
  once
  db 'drop view ages'
}

scenario dangerous_tables_are_refused
dangerous_tables_are_refused() {
  create_orders
  init 1 --mirror trade.orders=orders --capture missing=trade.lines --mirror trade.nothing
  out_has 'a mirror would replace its rows' 'missing: there is no such table' 'no table trade.nothing'
  on 2 run
  is mariadb || return 0
  rm sync.toml
  db 'create table parts (orderId varchar(8), n int, primary key (orderId, n),
    foreign key (orderId) references orders (id) on delete cascade)'
  init 1 --capture parts=trade.lines
  out_has 'without firing triggers'
}

# The sanitizers run this one, because sender, applier and comparison work at the same time.
scenario a_running_process_works_in_both_directions
a_running_process_works_in_both_directions() {
  local id
  create_items
  fill_items 20
  init 0 --both-ways items=trade.items --mirror trade.marks=marks --history
  start
  soon state_is '.state == "running" and .done == 20'
  for id in 1 2 3 4 5; do
    db "update items set quantity = 2 where id = $id"
    transact "$(store_step items "{\"id\":$id,\"name\":\"theirs\"}")" "$(store_step marks "{\"id\":\"$id\",\"counter\":1}")" \
      "$(delete_step items "1$id")"
  done
  soon db_is "select count(*), count(case when name = 'theirs' and quantity = 2 then 1 end) from items" '15|5'
  soon chain_is items 'map(select(.name == "theirs" and .quantity == "2")) | length == 5'
  db_gives 'select count(*) from marks' 5
  db "insert into items values (21, 'mine', 1, 0)"
  soon chain_is items 'length == 16'
  stop
  on 0 verify
}

scenario unusual_types_of_mariadb_make_the_round_trip mariadb
unusual_types_of_mariadb_make_the_round_trip() {
  db "create table 货品 (编号 year primary key, 名称 set('1', '2', 'b'), 数量 tinyint(1), 上级 bit(64));
    create table parts (id int primary key, name enum('2', '1', '0'))"
  printf '[fields]\nid = "编号"\nname = "名称"\nquantity = "数量"\nparent = "上级"\n' > items.toml
  init 0 --both-ways 货品=trade.items --map 货品=items.toml --both-ways parts=trade.parts
  once
  db "insert into 货品 values (2025, '2,b', 7, 200); insert into parts values (1, '1')"
  put items '{"id":2026,"name":"2","quantity":5,"parent":49}'
  put parts '{"id":2,"name":"2"}'
  once
  chain_gives 'select id, name, quantity, parent from trade.items where id = 2025' '2025|2,b|7|200'
  db_gives 'select 名称, 数量, 上级 + 0 from 货品 where 编号 = 2026' '2|5|49'
  both_give 'select id, name from parts order by id' '1|1' '2|2'
}
