# shellcheck shell=bash disable=SC2154 # shares variables with `applications`
# The log of PostgreSQL under faults. pgbench writes at hq while processes are killed, a synchronous standby takes over,
# and the slot is dropped. The partner must never see a part of a transaction.

# Both databases are on the server that fails over.
start_standby() {
  server_directory standby
  chmod 700 "$scratch/standby"
  expect 0 "${as_server[@]}" "$postgres_bin/pg_basebackup" -d "host=$scratch/pg user=tally application_name=standby" \
    -D "$scratch/standby" --write-recovery-conf --checkpoint fast --no-sync
  rm "$scratch/standby"/.s.PGSQL.*.lock
  local postgresql_pid
  postgresql_server=standby start_postgresql
  standby_pid=$postgresql_pid
  at hq as_administrator db "alter system set synchronous_standby_names = 'standby'"
  at hq as_administrator db 'select pg_reload_conf()' > /dev/null
}
standby_is_synchronous() { at hq as_administrator db_is "select sync_state from pg_stat_replication where application_name = 'standby'" sync; }
promote_standby() {
  soon standby_is_synchronous
  kill_postgresql
  rm -r "$scratch/pg"
  postgresql_server=standby at hq as_administrator db_gives 'select pg_promote()' t
  ln -s standby "$scratch/pg"
  postgresql_pid=$standby_pid
}
drop_active_slot() {
  [ -n "$(at hq db 'select pg_terminate_backend(active_pid, 5000), pg_drop_replication_slot(slot_name) from pg_replication_slots where not temporary')" ]
}

# until_stopped COMMAND...: repeats it in the background. It fails while the server is down.
until_stopped() {
  (while [ ! -e stop ]; do "$@" 2>> load.log || soon at hq db 'select 1' &> /dev/null; done) &
  loops+=($!) background+=($!)
}
# Each line has the number of different sums, and of transactions.
watch_partner() {
  at coop db 'select count(distinct sum), (select count(*) from pgbench_history) from (select sum(delta) from pgbench_history
    union all select sum(abalance) from pgbench_accounts union all select sum(tbalance) from pgbench_tellers
    union all select sum(bbalance) from pgbench_branches) sums; select pg_sleep(0.05)' >> seen # the rate of the samples
}
partner_has_more_than() { at coop db_is "select count(*) > $1 from pgbench_history" t; }

# fail_over [OPTION...]: of adopt. If set, the function other_load writes too.
fail_over() {
  local side loops=() round=0 faults=(promote_standby 'soon drop_active_slot') began=$SECONDS before
  local connection=(-h "$scratch/pg" -U erp)
  expect 0 "$postgres_bin/pgbench" "${connection[@]}" -i -I dtp "${shared}_coop"
  expect 0 "$postgres_bin/pgbench" "${connection[@]}" -i -I dtgp "${shared}_hq"
  local accounts=$((seconds < 60 ? 3000 : 100000))
  at hq db "delete from pgbench_accounts where aid > $accounts"
  "$postgres_bin/pgbench" --show-script tpcb-like 2>&1 | sed "s/100000/$accounts/" > load.sql
  share --capture log "$@"
  start_standby
  for side in "${sides[@]}"; do run_sync "$side"; done
  until_stopped "$postgres_bin/pgbench" "${connection[@]}" -n -f load.sql -c 2 -R 100 -T 2 "${shared}_hq" >> load.log
  until_stopped watch_partner
  [ -z "${other_load:-}" ] || until_stopped "$other_load" >> load.log

  while [ ${#faults[@]} -gt 0 ] || ((SECONDS < began + seconds)); do
    before=$(at coop db 'select count(*) from pgbench_history')
    soon partner_has_more_than $((before + 50))
    side=${sides[round / 5 % 2]}
    case $((round++ % 5)) in
      1) signal_node KILL "$side"; soon is_gone "$(pid_of "$side")"; up "$side" ;;
      2) kill_postgresql && start_postgresql ;;
      3 | 4) if [ ${#faults[@]} -gt 0 ] && ((SECONDS - began >= seconds / (1 + ${#faults[@]}))); then
        ${faults[0]}
        faults=("${faults[@]:1}")
      fi ;;
      *) kill -KILL "${sync_pids[$side]}"; wait "${sync_pids[$side]}" 2> /dev/null || [ $? -eq 137 ]; run_sync "$side" ;;
    esac
  done
  touch stop
  wait_for_all "${loops[@]}"
  become_equal
  ! grep -v '^1|\|^$' seen || fail 'the partner has seen a part of a transaction'
  [ "$(sort -u seen | wc -l)" -gt $((round / 2)) ] || fail 'the partner was hardly watched'
  echo "$(at coop db 'select count(*) from pgbench_history') transactions, $round rounds of faults, $(sort -u seen | wc -l) states seen"
  stop_syncs
}
