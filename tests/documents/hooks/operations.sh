# shellcheck shell=bash disable=SC2034 # the guide uses the variables
# Hooks of OPERATIONS.md: time passes, and the reader copies an id from an output. The second half tries some of the
# commands for production, which the guide prints in indented blocks.

after 'tally init mesh' reserve_ports
after 'tally store persons.csv --table people.persons --atomic' wait_until_healthy
before 'tally audit verify' wait_for_anchor
after 'tally contract propose' copy_id_and_wait_for_verdicts
before 'tally erase people.persons P-17 --certificate' copy_id_and_wait_for_erasure
after 'tally backup create hq-monday' try_backup_directory
after 'tally backup create hq-tuesday' try_nightly_backup
after 'tally compare' under 'Compare the copies' try_nightly_comparison
after 'tally down mesh service' try_steps_of_newcomer
after 'tally compare' under 'Repair a node that has halted or differs' wait_until_all_vote
before 'tally down mesh' under 'Recover a mesh that has lost its quorum' try_history_of_accounts
before 'tally node recover accept hq.statement coop.statement --fingerprint' copy_fingerprint

wait_until_healthy() { eventually why_says 'No problems found'; }

# hq has lost its data, and votes again when its new vote key is in force.
wait_until_all_vote() { eventually all_nodes_vote; }

# A node anchors its audit log every ten minutes. Instead of waiting, we run hq with a short interval for a moment.
wait_for_anchor() {
  cp mesh/hq/node.toml node.toml.original
  printf '\n[audit]\nanchor_interval_ms = 100\n' >> mesh/hq/node.toml
  restart_hq && eventually tally audit verify --as zhao && mv node.toml.original mesh/hq/node.toml && restart_hq
}
restart_hq() { tally down mesh hq && tally up mesh hq; }

first_id() { grep -oE '\b[0-9a-f]{32}\b' | head -n 1; }

copy_id_and_wait_for_verdicts() { ID=$(tally contract status | first_id) && eventually has_all_verdicts; }
has_all_verdicts() { [ "$(tally contract status "$ID" | grep -c ' good ')" -eq 4 ]; }

copy_id_and_wait_for_erasure() {
  OPERATION=$(tally export erasure.erasures | first_id) && eventually tally erase --certificate "$OPERATION"
}

copy_fingerprint() {
  FINGERPRINT=$(tally node recover accept hq.statement coop.statement --dry-run | sed -n 's/^Fingerprint: //p')
}

# production_line START [MESH]: prints the guide's first indented line that begins with START, and fails if there is none.
# We are not root, so it drops `sudo`, replaces /etc/tallymesh by MESH, and /srv by the current directory.
production_line() {
  local line
  line=$(grep -m 1 -E "^ {4,}$1" "$TESTS/../OPERATIONS.md") || return
  sed -E "s/^ *(sudo )?//; s|/etc/tallymesh|${2:-mesh}|g; s|/srv/||g" <<< "$line"
}

# run_production_line START [MESH [SED_SCRIPT]]: runs that line, after the script has edited it.
run_production_line() {
  local line
  line=$(production_line "$1" "$2") && sh -c "$(sed "${3:-}" <<< "$line")"
}

# The directory belongs to us, because there is no user `tallymesh`.
try_backup_directory() { run_production_line 'sudo install' mesh "s/tallymesh/$UID/"; }

# The line for cron, without its schedule and its user.
try_nightly_backup() {
  cp backup.key.pub mesh && run_production_line '0 3 ' mesh 's/^0 3 [* ]*tallymesh //' | grep 'is encrypted'
}

# The command of the systemd unit, with the guide's ARGUMENTS up to the URL. It must exit with 1, because the guide has
# erased rows that persons.csv still has.
try_nightly_comparison() {
  local command arguments
  mkdir export && cp persons.csv export || return
  command=$(sed -n 's/%i/persons/; s|^ExecStart=/usr/bin/||p' tools/package/tally-reconcile@.service)
  arguments=$(production_line ARGUMENTS= | sed 's/ARGUMENTS=//; s/ --url.*//')
  ARGUMENTS=$arguments sh -c "$command"
  [ $? -eq 1 ]
}

# The folder `newcomer` stands for the new host. The mesh has a node `east` already, so we call this one `west`.
try_steps_of_newcomer() {
  mkdir newcomer && (cd mesh && run_production_line 'sudo cp -rn' ../newcomer) &&
    run_production_line 'sudo tally node prepare east' newcomer s/east/west/g
}

# hq has started from a checkpoint, so it may still be fetching this history.
try_history_of_accounts() { eventually history_has_importer; }
history_has_importer() { run_production_line 'tally history table' | grep importer; }
