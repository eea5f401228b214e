# shellcheck shell=bash disable=SC2154,SC2034 # shares variables with `run`, lib.sh and database_servers.sh
# Functions for the scenarios of `tally sync`. The working directory belongs to the scenario.

is_among() { [[ " ${*:2} " == *" $1 "* ]]; }
is() { is_among "$database" "$@"; }
soon() { (within "$deadline_s" "$@") || fail "$(cat sync.log)"; }
lines() { printf '%s\n' "$@"; }

# --- The database

# Statements and `tally sync` run as the owner of the database. In PostgreSQL, it may read the log, and set
# session_replication_role.
start_database() {
  is sqlite || "start_$database"
  db_name=erp db_user=tally
  is postgresql || return 0
  db_name=postgres postgresql 'create role erp login replication; grant set on parameter session_replication_role to erp'
  db_user=erp
}

# new_database NAME: replaces it by an empty one.
new_database() {
  case $database in
    postgresql) db_name=postgres as_administrator postgresql_script -c 'set client_min_messages = warning' \
      -c "drop database if exists $1 with (force)" -c "create database $1 owner erp" ;;
    mariadb) as_administrator mariadb_client -e "drop database if exists $1; create database $1; grant all on $1.* to tally" ;;
    sqlite) rm -f "$scratch/$1".db* ;;
  esac
}

as_administrator() { db_user='' "$@"; }
db() { "$database" "$1" | tr '\t' '|'; }
db_is() {
  local rows
  rows=$(db "$1") && [ "$rows" = "$2" ]
}
# db_gives SQL LINE...
db_gives() { db_is "$1" "$(lines "${@:2}")" || fail "$1 gives: $(db "$1"), not: ${*:2}"; }

# open_session SQL: runs it, and takes more statements on descriptor 4.
open_session() {
  rm -f session session.out
  mkfifo session
  "${database}_script" > session.out < session &
  exec 4> session
  echo "$1 select 'ready';" >&4
  soon grep -q ready session.out
}

series() { printf 'with recursive s (i) as (select 1 union all select i + 1 from s where i < %d)' "$1"; }
create_orders() { db 'create table orders (id varchar(8) primary key, amount decimal(9,2), note varchar(20), internal int)'; }
# create_items [CONSTRAINT]: the contract has no field for the column cost.
create_items() { db "create table items (id int primary key, name varchar(20), quantity int, cost int${1:+, $1})"; }
# fill_items COUNT: the cost of each is 100 more than its id.
fill_items() { db "insert into items $(series "$1") select i, 'item', 1, 100 + i from s"; }
# create_children TABLE ACTION: its rows refer to items, with this action on delete.
create_children() { db "create table $1 (id int primary key, parent int, foreign key (parent) references items (id) on delete $2)"; }

# create_trigger NAME 'after insert' TABLE STATEMENT
create_trigger() {
  case $database in
    postgresql) db "create function $1() returns trigger language plpgsql set search_path = public as \$\$ begin $4; return coalesce(new, old); end \$\$;
      create trigger $1 $2 on $3 for each row execute function $1()" ;;
    mariadb) db "create trigger $1 $2 on $3 for each row $4" ;;
    sqlite) db "create trigger $1 $2 on $3 begin $4; end" ;;
  esac
}

# bypass_capture SQL: changes items while it has no triggers.
bypass_capture() {
  local query="select name from sqlite_master where type = 'trigger' and tbl_name = 'items'"
  case $database in
    postgresql) db "alter table items disable trigger user; $1" && return ;;
    mariadb) query="select trigger_name from information_schema.triggers where trigger_schema = database() and event_object_table = 'items'" ;;
  esac
  db "$(db "$query" | sed 's/.*/drop trigger &;/') $1"
}

# miss_change SQL: the same for a shared value. SQLite gets its triggers back, because without them, the value could be
# that of a local column (R3.1).
miss_change() {
  local triggers=
  if is sqlite; then triggers=$(db "select sql || ';' from sqlite_master where type = 'trigger' and tbl_name = 'items'"); fi
  bypass_capture "$1${triggers:+; $triggers}"
}

our_tables() {
  case $database in
    postgresql) db "select tablename from pg_tables where tablename like 'tally%'" ;;
    mariadb) db "show tables like 'tally%'" ;;
    sqlite) db "select name from sqlite_master where type = 'table' and name like 'tally%'" ;;
  esac
}
# our_tables_lack PATTERN: no table tally_* has it.
our_tables_lack() {
  db "$(our_tables | sed 's/.*/select * from &;/')" > our_rows
  [ -s our_rows ] || fail 'there are no tables tally_*'
  ! grep -a "$1" our_rows || fail "the tables tally_* still have $1"
}

# --- tally sync

init() { expect "$1" "$tally" sync init sync.toml --db "$("${database}_target")" --as erp "${@:2}"; }
# init_with_trigger TABLE=TRIGGER OPTION...: consents to the trigger only where it cannot be switched off.
init_with_trigger() { if is mariadb; then init 0 --allow-trigger "$@"; else init 0 "${@:2}"; fi; }
# on CODE COMMAND OPTION...: with run_s, the command may take that long.
on() { expect "$1" timeout "${run_s:-$deadline_s}" "$tally" sync "$2" "${file:-sync.toml}" "${@:3}"; }
once() { on "${1:-0}" run --once -o json; }
# once_any: for cases in which a run may end in sync or wait for a person. Sets exit_code to 0 or 1.
# A run that fails has no status, and shows nothing about what it leaves unchanged.
once_any() {
  exit_code=0
  timeout "$deadline_s" "$tally" sync run "${file:-sync.toml}" --once -o json > "$scratch/out" 2> "$scratch/err" || exit_code=$?
  [ $exit_code -le 1 ] || fail "exit $exit_code: $(cat "$scratch/err")"
  out_satisfies '.state == "finished"'
}
start() {
  : > sync.log
  "$tally" sync run sync.toml 2>> sync.log &
  sync_pid=$!
  background+=("$sync_pid")
}
stop() { kill "$sync_pid" && wait "$sync_pid"; }
state_is() { { "$tally" sync status sync.toml -o json || true; } | json_satisfies "$1"; }
first_stuck() { db "select min(number) from tally_outbox where status in ('refused', 'conflict') and reason <> 'transaction'"; }

# take_advice EXIT_CODE CODE [ARGUMENT...]: runs the command with this code of advice, which the last screen must have printed;
# see run_printed. tests/documents/advice_test.py looks for these calls.
take_advice() {
  local effect line
  effect=$("${tally%/*}/list_codes" | sed -n "s/^sync_command\t$2\t//p")
  [ -n "$effect" ] || fail "no command has the code $2"
  line=$(grep -m 1 -e "^  tally .*# $effect\$" "$scratch/out") || fail "$2 is not advised in: $(cat "$scratch/out")"
  line=${line%%#*}
  run_printed "$1" "${line#  tally }" "${@:3}"
}

# take_advice_in out|err CODE COMMAND [ARGUMENT...]: the same for `tally sync COMMAND` in a sentence of the last output.
take_advice_in() {
  [[ $(< "$scratch/$1") =~ \`tally\ (sync\ $3[^\`]*)\` ]] || fail "no 'tally sync $3' in: $(cat "$scratch/$1")"
  run_printed "$2" "${BASH_REMATCH[1]}" "${@:4}"
}

status_says() { on 1 status && out_has "$@"; }
# status_advises CODE TEXT..., check_advises CODE: of a failed precondition. The scenario then follows its advice, and sees it end.
# tests/documents/advice_test.py looks for these calls.
status_advises() { fails_precondition status "$1" && status_says "${@:2}"; }
check_advises() { fails_precondition check "$1"; }
fails_precondition() { on 1 "$1" -o json && out_satisfies "any(.failed_preconditions[]; .code == \"$2\")"; }

# set_in_file KEY VALUE: wherever the file has this key.
set_in_file() {
  grep -q "^$1 = " sync.toml || fail "no $1 in: $(cat sync.toml)"
  sed -i "s|^$1 = .*|$1 = $2|" sync.toml
}
limit_deletes() { sed -i "/^max_deletes = /d; /^\[database\]/a max_deletes = $1" "${file:-sync.toml}"; }

# share_items COUNT [OPTION]: fills the table, and loads it to the chain. By default it goes both ways.
share_items() {
  fill_items "$1"
  init 0 "${2:---both-ways}" items=trade.items
  once
}

# --- The chain

new_mesh() {
  make_mesh hq:level1
  up
  expect 0 "$tally" account add erp --scope "$all_scopes" --role clerk --save
}

# These write as another organisation.
# put TABLE JSON..., delete TABLE KEY..., erase TABLE KEY, transact STEP...
put() { lines "${@:2}" | expect 0 "$tally" store - --format ndjson --table "trade.$1"; }
delete() { expect 0 "$tally" delete "trade.$1" "${@:2}"; }
erase() { expect 0 "$tally" erase "trade.$1" "$2" --reason asked; }
transact() { (IFS=, && echo "[$*]") > steps.json && expect 0 "$tally" transaction steps.json; }
store_step() { echo "{\"contract\":\"trade\",\"action\":\"store\",\"arguments\":{\"table\":\"$1\",\"row\":$2}}"; }
delete_step() { echo "{\"contract\":\"trade\",\"action\":\"delete\",\"arguments\":{\"table\":\"$1\",\"key\":[$2]}}"; }
new_order() { echo "{\"id\":\"$1\",\"amount\":\"$2\"${3:+,\"note\":\"$3\"}}"; }

rows_of() { "$tally" list "trade.$1" --limit 1000 -o json | jq -cS '[.rows[].row]'; }
chain_is() { rows_of "$1" | json_satisfies "$2"; }
chain_has() { chain_is "$@" || fail "not true of $1: $2, in: $(rows_of "$1")"; }
# on_chain SQL: prints the rows as `db` does.
on_chain() { "$tally" sql -o csv "$1" | sed -E '1d; s/\r$//; s/("([^"]*)"|([^,]*))(,|$)/\2\3|/g; s/\|$//'; }
chain_gives() {
  local rows
  rows=$(on_chain "$1") || fail "$1 has failed"
  [ "$rows" = "$(lines "${@:2}")" ] || fail "$1 gives: $rows, not: ${*:2}"
}
# both_give SQL LINE...: in the database and on the chain.
both_give() { db_gives "$@" && chain_gives "${1/ from / from trade.}" "${@:2}"; }
count_of() { on_chain "select count(*) from trade.$1"; }
height() { "$tally" list mesh.accounts -o json | jq .height; }
# blocks_with_reports AFTER THROUGH: how many of these blocks say how a synchronisation is doing, or that something is erased.
blocks_with_reports() {
  for table in distribution.copy_reports erasure.{attestations,copies,confirmations}; do "$tally" history table "$table" -o json; done |
    jq -s "[.[].changes[].height | select(. > $1 and . <= $2)] | unique | length"
}
# sends_nothing [CODE]: the same as `once`, and the chain gets no other block.
sends_nothing() {
  local before after
  before=$(height)
  once "$@"
  after=$(height)
  [ "$after" -eq "$before" ] || [ "$after" -eq $((before + $(blocks_with_reports "$before" "$after"))) ] ||
    fail "something was sent: $(db 'select * from tally_outbox')"
}

# change_contract ARGUMENT...: of `tally contract`.
change_contract() {
  local proposal
  expect 0 "$tally" contract "$@"
  proposal=$(grep -o '[0-9a-f]\{32\}' "$scratch/out" | head -n 1)
  [ "$1" != propose ] || soon has_verdict "$proposal"
  expect 0 "$tally" contract approve "$proposal"
}
has_verdict() { "$tally" contract status "$1" -o json | json_satisfies '.node_verdicts | any(.good)'; }

# get PATH ACCOUNT, reported FILTER ACCOUNT
get() { expect 0 curl -sf -H "Authorization: Bearer $(< "$mesh/hq/$2.token")" "$(url_of hq)$1"; }
reported() { get /v1/syncs "$2" && json_satisfies "$1" < "$scratch/out"; }
