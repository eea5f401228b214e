# shellcheck shell=bash disable=SC2034 # the tests read these variables
# Functions for the shell tests. A test sources this file with `set -euo pipefail` and calls start_test.
# All files are in a temporary directory, which is removed at the end.

readonly nodes=(hq coop platform service)
readonly deadline_s=120 # long, for loaded machines
# shellcheck disable=SC2034
all_scopes=write,decrypt,settle,erase # so that only contracts limit an account
helpers=$(realpath "$(dirname "${BASH_SOURCE[0]}")")

# start_test BIN_DIRECTORY CONTRACT_FILE
start_test() {
  readonly tally=$1/tally tallyd=$1/tallyd contract=$2
  exec < /dev/null # `timeout` runs a command in the background, where a terminal would stop it
  scratch=$(mktemp -d)
  mesh=$scratch/mesh
  export TALLYMESH_MESH=$mesh TZ=UTC
  background=() # processes that end with the test
  other_meshes=() # mesh directories besides $mesh
  trap clean_up EXIT
  trap 'exit 143' INT TERM
}

# belongs_to_test PID: it descends from this script, or is a daemon that works in its directory.
belongs_to_test() {
  local pid=$1
  while [ "${pid:-0}" -gt 1 ]; do
    [ "$pid" -ne $$ ] || return 0
    pid=$(sed -n 's/^PPid:\t//p' "/proc/$pid/status" 2> /dev/null) || return 1
  done
  [[ $(readlink "/proc/$1/cwd")/ == "$scratch"/* ]]
}
# Some have ended long ago, and another program can have their number now.
end_background() {
  local each
  for each in "${background[@]}"; do
    if belongs_to_test "$each"; then kill "$each" 2> /dev/null || true; fi
  done
}

clean_up() {
  local code=$? each
  trap - EXIT INT TERM
  end_background
  for each in "${nodes[@]}"; do signal_node CONT "$each" 2> /dev/null || true; done
  for each in "$mesh" "${other_meshes[@]}"; do
    "$tally" down "$each" --timeout 10 --force > /dev/null 2>&1 || true
    if [ "$code" -ne 0 ]; then tail -n 20 "$each"/*/tallyd.log >&2 || true; fi
  done
  within "$deadline_s" rm -rf -- "$scratch" # a server that shuts down can still create files
  exit "$code"
}

fail() {
  printf '%s: %s\n' "${0##*/}" "$*" >&2
  exit 1
}

# expect CODE COMMAND...: checks the exit code. Writes the output to $scratch/out and errors to $scratch/err.
expect() {
  local wanted=$1 code=0
  shift
  "$@" > "$scratch/out" 2> "$scratch/err" || code=$?
  [ "$code" -eq "$wanted" ] ||
    fail "exit $code instead of $wanted: $* $(cat "$scratch/out" "$scratch/err")"
}

# out_has TEXT..., err_has TEXT...: the output of the last `expect` contains all texts.
out_has() { file_has "$scratch/out" "$@"; }
err_has() { file_has "$scratch/err" "$@"; }
# out_advises CODE TEXT..., err_advises CODE TEXT...: the same for advice of `tally sync` whose code the output does not show.
# The test then follows it. tests/documents/advice_test.py looks for these calls.
out_advises() { out_has "${@:2}"; }
err_advises() { err_has "${@:2}"; }
# out_has_monitored_metrics PREFIX: the output has all metrics with this prefix that our alerts and dashboard use.
out_has_monitored_metrics() {
  local names name
  names=$(grep -ohE "tallymesh_$1_\w+" "$helpers"/../../configs/monitoring/{alerts.yml,dashboard.json}) || fail "no metric of $1 is used"
  for name in $names; do out_has "# TYPE $name "; done
}
out_lacks() {
  local text
  for text in "$@"; do
    ! grep -qaF -e "$text" "$scratch/out" || fail "unexpected '$text' in: $(head -c 2000 "$scratch/out")"
  done
}
file_has() {
  local file=$1 text
  shift
  for text in "$@"; do grep -qF -e "$text" "$file" || fail "no '$text' in: $(tail -n 20 "$file")"; done
}

# search_data GREP_OPTION... TEXT PATH...: in all files below. The stores are sparse files; with -z, grep skips their holes.
search_data() { grep -razF "$@"; }

# json_satisfies FILTER: the input is one JSON value, for which the jq filter gives exactly one `true`.
# These functions use gojq, because jq 1.6 needs 50 ms to start.
json_satisfies() { gojq --exit-status --slurp "length == 1 and [.[0] | $1] == [true]" > /dev/null; }
# out_satisfies FILTER...: the same for the output of the last `expect`, and all filters.
out_satisfies() {
  local filter
  for filter in "$@"; do
    json_satisfies "$filter" < "$scratch/out" || fail "not true: $filter, in: $(head -c 4000 "$scratch/out")"
  done
}
# out_value FILTER: prints a part of that output, which must not be null.
out_value() { gojq --exit-status --raw-output --null-input "input | $1" "$scratch/out" || fail "no $1 in: $(head -c 4000 "$scratch/out")"; }

# within SECONDS COMMAND...: repeats the command until it succeeds. Each attempt starts programs, so the pauses grow
# from 50 to 500 ms in a long wait. They stay short before the deadline.
within() {
  local first_ms=$((${EPOCHREALTIME/[.,]/} / 1000)) limit_ms=$(($1 * 1000)) waited_ms pause_ms
  shift
  until "$@"; do
    waited_ms=$((${EPOCHREALTIME/[.,]/} / 1000 - first_ms))
    ((waited_ms < limit_ms)) || fail "timeout: $*"
    pause_ms=$((waited_ms < 4000 ? waited_ms / 8 : 500))
    ((pause_ms > 50 && waited_ms + pause_ms < limit_ms)) || pause_ms=50
    printf -v pause_ms %03d "$pause_ms"
    sleep "0.$pause_ms"
  done
}

# make_mesh [NODES [OPTION...]]: by default the four nodes. Other tests cannot take their ports, even while they are down.
# shellcheck disable=SC2120
make_mesh() {
  "$tally" init "$mesh" --nodes "${1:-hq:level1,coop:level2,platform:level3,service:service}" \
    --contract "$contract" "${@:2}" > /dev/null
  /usr/bin/python3 -IS "$helpers/reserve_ports.py" "$mesh" $$
}
# up [NODE], down [NODE]: all nodes by default. With start_s, `up` waits that long.
# Each node would need 70 ms to load the certificate authorities of the system, which no test uses.
# shellcheck disable=SC2120
up() { SSL_CERT_FILE=/dev/null "$tally" up ${1:+--node "$1"} --timeout "${start_s:-$deadline_s}" > "$scratch/up" || fail "up: $(cat "$scratch/up")"; }
# shellcheck disable=SC2120
down() { "$tally" down ${1:+--node "$1"} --timeout 10 > /dev/null || fail "down $*"; }

# stop_process PID...: each must still run, and then end with the exit code 0.
stop_process() {
  local pid
  for pid in "$@"; do
    kill "$pid" || fail "the process $pid has ended by itself"
    wait "$pid" || fail "exit $? of the process $pid"
  done
}
# wait_for_all PID...: `wait` alone has only the exit code of the last one.
wait_for_all() {
  local pid
  for pid in "$@"; do wait "$pid" || fail "exit $? of the process $pid"; done
}

pid_of() { cat "$mesh/$1/tallyd.pid"; }
signal_node() { kill "-$1" "$(pid_of "$2")"; }
log_of() { printf '%s\n' "$mesh/$1/tallyd.log"; }

# setting NODE KEY: the first such value in quotes from node.toml.
setting() { sed -n "s/^$2 = \"\(.*\)\"/\1/p" "$mesh/$1/node.toml" | sed -n 1p; }
url_of() { printf 'http://%s\n' "$(setting "$1" listen)"; }
token_of() { cat "$mesh/$1/admin.token"; }
link_address_of() { grep -A 3 "^name = \"$1\"" "$mesh/genesis.toml" | sed -n 's/^address = "\(.*\)"/\1/p'; }

# free_address: for the link of a new node.
free_address() {
  rm -rf "$scratch/spare"
  "$tally" init "$scratch/spare" --nodes solo -o json | jq -r '.nodes[0] | "\(.host):\(.link_port)"'
}

# prepare_founder NODE MESH_DIRECTORY [OPTION...]: on free ports of loopback.
prepare_founder() {
  rm -rf "$scratch/spare"
  local ports
  ports=$("$tally" init "$scratch/spare" --nodes solo -o json | jq -r '.nodes[0] | "\(.link_port) \(.gateway_port)"')
  expect 0 "$tally" node prepare "$1" --founder --address "127.0.0.1:${ports% *}" --gateway-port "${ports#* }" --mesh "${@:2}"
}

# status_of NODE: a JSON array that begins with this node.
status_of() { "$tally" status --url "$(url_of "$1")" --token "$(token_of "$1")" -o json 2> /dev/null || [ $? -eq 1 ]; }
status_satisfies() { status_of "$1" | json_satisfies ".[0] | $2"; }

# voter_set_at [MESH_DIRECTORY]: the fingerprint of the present voter set.
# shellcheck disable=SC2120
voter_set_at() { { "$tally" node list --mesh "${1:-$mesh}" -o json || true; } | jq -r .voter_set; }

# has_new_vote_key NODE: since it has lost its votes.
has_new_vote_key() { sed -n '/only observes/,$p' "$(log_of "$1")" | grep 'this node votes' > /dev/null; }

# street_rows FIRST LAST: CSV rows with a header.
street_header=code,name,areaCode,provinceCode,cityCode
street_rows() {
  printf '%s\n' "$street_header"
  seq -f '%09.0f' "$1" "$2" | sed 's/$/,street,110101,11,1101/'
}

# identical [RECORDS]: all four nodes are identical, and have this number of records.
identical() {
  expect 0 "$tally" compare --timeout "$deadline_s" -o json
  out_satisfies '.verdict == "identical"'
  if [ $# -gt 0 ]; then
    expect 0 "$tally" status -o json
    out_satisfies "map(select(.records == $1)) | length == 4"
  fi
}

# compared_records TABLE RECORDS: in the output of `tally compare -o json`, all nodes have this number of records.
compared_records() { out_satisfies "[.nodes[].tables[] | select(.table == \"$1\").records] | unique == [$2]"; }

# identical_besides_members RECORDS: the same, without the rows that new epochs have added.
identical_besides_members() {
  identical
  identical $(($1 + $({ "$tally" list mesh.members -o json && "$tally" list mesh.epochs -o json; } |
    jq --slurp '[.[].rows[]] | length')))
}

# start_load FIRST [CONDITION]: stores streets through all nodes, in the background, until stop_load.
# Pauses while the command `CONDITION NEXT_ROW` fails.
start_load() {
  mkfifo "$scratch/rows"
  "$tally" store - --encoding UTF-8 --table divisions.streets --all-nodes --request-rows 50 \
    --timeout "$deadline_s" < "$scratch/rows" > "$scratch/load" 2>&1 &
  load_pid=$!
  background+=("$load_pid")
  # Writes the number of rows to $scratch/fed at the end.
  rm -f "$scratch/stop"
  (
    exec 3> "$scratch/rows"
    printf '%s\n' "$street_header" >&3
    next=$1
    while [ ! -e "$scratch/stop" ]; do
      "${2:-true}" "$next" || { sleep 0.05 && continue; }
      street_rows "$next" $((next + 99)) | tail -n +2 >&3
      next=$((next + 100))
    done
    printf '%d\n' "$((next - $1))" > "$scratch/fed"
  ) &
  feed_pid=$!
  background+=("$feed_pid")
}

# stop_load: checks that all rows were stored, and sets fed_rows to their number.
stop_load() {
  touch "$scratch/stop"
  wait "$feed_pid" || fail "storing ended early: $(cat "$scratch/load")"
  wait "$load_pid" || fail "not every row was stored: $(cat "$scratch/load")"
  fed_rows=$(< "$scratch/fed")
  rm -f "$scratch/rows"
  background=()
}

# Faults need the role "control" in node.toml.
in_shell() { expect 0 "$tally" shell "$1" -c "$2"; }
# links cut|heal NODE: those to all other nodes.
links() {
  local each
  for each in "${nodes[@]}"; do
    if [ "$each" != "$2" ]; then in_shell "$2" "fault $1 $each --for 60s"; fi
  done
}
height_at() { status_of "$1" | jq '.[0].height'; }
# progresses NODE: by ten blocks.
progresses() { within "$deadline_s" status_satisfies "$1" ".height > $(height_at "$1") + 10"; }

# --- The advice of `why`. A test waits for a finding with `advised`, does what it says, and calls `ended`.
# tests/documents/advice_test.py looks for these pairs.

declare -A advice advised_node # by code
why_options=()
# why_satisfies FILTER: asks all nodes. With why_at=NODE, it asks only that one, as the console does.
why_satisfies() {
  if [ -n "${why_at:-}" ]; then
    curl -s -H "Authorization: Bearer $(token_of "$why_at")" "$(url_of "$why_at")/v1/why" || true
  else
    "$tally" shell --all -o json -c why "${why_options[@]}" 2> /dev/null || true
  fi > "$scratch/why"
  json_satisfies "$1" < "$scratch/why" 2> /dev/null
}
await_why() { (within "$deadline_s" why_satisfies "$1") || fail "$(head -c 4000 "$scratch/why")"; }

# advised CODE [NODE]
advised() {
  local finding="first(.findings[] | select(.code == \"$1\"${2:+ and .node == \"$2\"}))"
  await_why "$finding != null"
  advice[$1]=$(gojq -r "$finding.advice" "$scratch/why")
  advised_node[$1]=$(gojq -r "$finding.node" "$scratch/why")
}
# ended CODE: its node must answer, because a node that does not has no other findings.
ended() {
  local absent='"not_running", "crashed", "disk_failed", "process_stopped", "unreachable", "unreachable_from_here", "key_refused"'
  await_why ".findings | all(.node != \"${advised_node[$1]}\" or (.code | IN(\"$1\", $absent) | not))"
}

# run_advised EXIT_CODE CODE START [ARGUMENT...]: runs the command of the advice that begins with `tally START`.
run_advised() {
  [[ ${advice[$2]} =~ \`tally\ ("$3"[^\`]*)\` ]] || fail "no 'tally $3' in: ${advice[$2]}"
  run_printed "$1" "${BASH_REMATCH[1]}" "${@:4}"
}
# run_printed EXIT_CODE WORDS [ARGUMENT...]: of `tally`. The arguments replace the words in capitals, and the rest is appended.
run_printed() {
  local code=$1 words i
  read -ra words <<< "$2"
  shift 2
  for i in "${!words[@]}"; do
    if [[ ${words[i]} =~ ^[A-Z]+(\.\.\.)?$ ]]; then words[i]=$1 && shift; fi
  done
  expect "$code" timeout "$deadline_s" "$tally" "${words[@]}" "$@"
}
