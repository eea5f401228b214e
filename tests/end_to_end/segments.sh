# shellcheck shell=bash disable=SC2034,SC2154 # lib.sh and the tests share these variables
# Functions for the tests `archive` and `checkpoints`, whose nodes move all but their newest blocks into small segments.

readonly table=people.persons first_id=0123456789abcdef0123456789abcdef

start_archiving_mesh() {
  local each
  make_mesh
  for each in "${nodes[@]}"; do
    printf '\n[archive]\nlive_days = 0\nsegment_bytes = 16384\n' >> "$mesh/$each/node.toml"
    sed -i 's/^role = "read"/role = "control"/' "$mesh/$each/node.toml"
  done
  up
}

soon() { within "$deadline_s" "$@"; }
# api NODE PATH OPTION...
api() { curl -s -H "Authorization: Bearer $(token_of "$1")" "$(url_of "$1")$2" "${@:3}"; }
metric() { api "$1" /metrics | sed -n "s/^tallymesh_$2 //p"; }
# metric_is NODE NAME RELATION NUMBER
metric_is() { test "$(metric "$1" "$2")" "$3" "$4" 2> /dev/null; }
# store NODE KEY NAME [ID] [TIMES]: each time in a block of its own.
store() {
  api "$1" "/v1/operations?wait=finalized&timeout_ms=${deadline_s}000#[1-${5:-1}]" -H 'Content-Type: application/json' \
    -d "{${4:+\"id\":\"$4\",}\"contract\":\"people\",\"action\":\"store\",
         \"arguments\":{\"table\":\"persons\",\"row\":{\"id\":\"$2\",\"name\":\"$3\"}}}" > "$scratch/out"
}
add_blocks() { store hq filler filler '' "$1"; }
# archive_all NODE...: all blocks so far.
archive_all() {
  local height each
  height=$(height_at hq)
  add_blocks 100
  for each in "$@"; do soon metric_is "$each" archive_height -ge "$height"; done
}
why_says() { { "$tally" shell "$1" -c why || true; } | grep "$2" > /dev/null; }
# erase KEY: sets erasure to the id of the order.
erase() {
  expect 0 "$tally" erase "$table" "$1" --reason asked --node hq -o json
  erasure=$(out_value .id)
}
is_certified() { "$tally" erase --certificate "$erasure" --node hq > /dev/null 2>&1; }
# search NODE TEXT: names the files of a stopped node that have it, also in segments.
search() { expect 0 /usr/bin/python3 -B "$here/node_owner.py" search_files "$mesh/$1" "$2"; }
check_erased() {
  search "$1" secret-
  out_lacks data/
  search "$1" public-first
  out_has 'decrypted data/archive'
}

# pause ACTOR NODE..., resume ACTOR NODE...
pause() {
  local each
  for each in "${@:2}"; do in_shell "$each" "pause $1 --for 60s"; done
}
resume() {
  local each
  for each in "${@:2}"; do "$tally" shell "$each" -c "resume $1" > /dev/null 2>&1 || true; done
}

is_voting() { "$tally" get mesh.proposals "$1" -o json | json_satisfies '.row.state == "voting"'; }
# Version 2 of the contract appends "!" to each name.
migrate() {
  local each proposal
  sed 's/version = 1/version = 2/; s/-- migration/migrate = { from = 1, row = function(row) row.name = row.name .. "!"; return row end },/' \
    "$contract" > "$scratch/next.lua"
  expect 0 "$tally" contract propose "$scratch/next.lua" -o json
  proposal=$(out_value '.events[0].what.proposal')
  soon is_voting "$proposal"
  for each in hq coop platform; do expect 0 "$tally" contract approve "$proposal" --node "$each"; done
  expect 0 "$tally" contract status "$proposal" --follow
}

has_died() { ! grep -qsP '^State:\t[^ZX]' "/proc/$(pid_of coop)"/task/*/status; }
# set_byte FILE OFFSET NUMBER
set_byte() { printf '%b' "\\0$(printf %o "$3")" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }
reset_control() { head -c 64 /dev/zero > "$scratch/control"; }
# control OFFSET NUMBER: sets a member of preload_control.
control() { set_byte "$scratch/control" "$@"; }
