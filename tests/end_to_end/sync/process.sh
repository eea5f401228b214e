# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# R5.4, R5.5, R6.7 and R6.8: the process, its standby, and what `status` knows about them.

limit_lag() { sed -i "1a max_lag_seconds = $1" sync.toml; }
finds() { state_is "[.findings[].code] == $1"; }
crash() { kill -KILL "$1" && { wait "$1" || true; }; }
start_running() { start && soon grep -q running sync.log; }

scenario without_a_node_the_backlog_of_a_log_is_unknown postgresql
without_a_node_the_backlog_of_a_log_is_unknown() {
  db "$log_items"
  share_log
  down
  db "insert into items values (1, 'a', 1, 0)"
  on 1 status
  out_has 'the node does not answer' 'to the chain:   unknown'
  state_is '.pending == null'
  up
  on 0 status -o json
  out_satisfies '.state == "stopped" and .pending == 1'
  once
}

scenario only_changes_of_shared_tables_make_a_stopped_process_late sqlite
only_changes_of_shared_tables_make_a_stopped_process_late() {
  create_items
  share_items 1
  limit_lag 1
  put orders "$(new_order a 1)"
  db "update items set name = 'mine'"
  soon finds '["sending_late"]'
  put items '{"id":2}'
  soon finds '["sending_late", "receiving_late"]'
  on 1 status
  once
  on 0 status
}

scenario the_limit_of_the_lag_holds_for_a_change_that_waits_behind_nothing sqlite
the_limit_of_the_lag_holds_for_a_change_that_waits_behind_nothing() {
  create_items
  share_items 1
  db "update items set name = 'mine'; update tally_outbox set status = 'waiting', created_at = '2001-01-01' where status = 'pending'"
  on 1 status
  out_has 'changes that wait behind others: 1'
}

scenario status_notices_a_crash_at_once
status_notices_a_crash_at_once() {
  create_items
  share_items 1
  start_running
  on 0 status
  crash "$sync_pid"
  on 1 status
  out_has silent
}

scenario a_restart_of_the_node_forgets_no_synchronisation sqlite
a_restart_of_the_node_forgets_no_synchronisation() {
  # shellcheck disable=SC2034 # lib.sh reads it
  local why_at=hq
  create_items
  share_items 1
  start_running
  crash "$sync_pid"
  down && up
  reported '.[0].state == "silent"' admin
  advised sync_stopped
  get /metrics admin
  out_has 'tallymesh_sync_up{name="sync",account="erp@hq"} 0'
  ! grep '^tallymesh_sync_pending' "$scratch/out" || fail 'the node cannot know what is pending'

  expect 0 curl -sf -X DELETE -H "Authorization: Bearer $(< "$mesh/hq/admin.token")" "$(url_of hq)/v1/syncs/sync"
  down && up
  reported 'length == 0' admin
  finds '["no_process"]'
}

scenario a_blocked_commit_is_named_and_yields_to_a_signal postgresql
a_blocked_commit_is_named_and_yields_to_a_signal() {
  # shellcheck disable=SC2034 # database_servers.sh reads it
  local postgresql_server=blocked
  start_database
  new_database erp
  create_items
  share_items 1
  start_running
  require_standby absent
  soon db_is 'show synchronous_standby_names' absent
  db "set synchronous_commit = local; update items set name = 'late'"
  soon state_is '.problem | test("the database has not answered")'
  kill "$sync_pid"
  soon state_is '.state == "stopped"'
  wait "$sync_pid"
  require_standby ''
  once
  both_give 'select name from items' late
}

scenario a_user_without_rights_cannot_take_the_lock postgresql mariadb
a_user_without_rights_cannot_take_the_lock() {
  local take="select get_lock('tally sync erp', 0);"
  create_items
  share_items 1
  new_users guest
  if is postgresql; then
    start_running
    take=$(db "select format('select pg_advisory_lock(%s, %s);', classid::int, objid::int) from pg_locks where locktype = 'advisory'")
    stop
    db_user=guest open_session "$take"
  else
    db_user=guest db_name=information_schema open_session "$take"
  fi
  db "update items set name = 'sent'"
  start
  soon chain_is items '.[0].name == "sent"'
  on 2 run --once
  err_has 'another process'
  stop
}

# Another way to the same server stands for another host.
scenario a_standby_with_its_own_state_takes_over_and_back postgresql
a_standby_with_its_own_state_takes_over_and_back() {
  db "$log_items"
  share_log
  sed 's/dbname=erp/& connect_timeout=20/' sync.toml > standby.toml
  db "insert into items values (1, 'a', 1, 0)"
  file=standby.toml once
  db "insert into items values (2, 'b', 1, 0)"
  once
  app_gives 'select id from items' 1 2
}
