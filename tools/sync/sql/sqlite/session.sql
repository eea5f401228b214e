-- SQLite: types and transactions. Only one connection can write at a time, so nothing is locked.

-- name: serial_key
integer primary key autoincrement
-- name: key_text
text
-- name: long_text
text
-- name: created_at
text not null default (strftime('%Y-%m-%d %H:%M:%f', 'now'))
-- name: created_ms
cast(round((julianday(created_at) - 2440587.5) * 86400000) as integer)
-- name: now_ms
cast(round((julianday('now') - 2440587.5) * 86400000) as integer)

-- name: prepare_database
-- Otherwise each poll of the outbox could make a write of the application fail.
pragma journal_mode = wal;
-- See capture.sql.
create table if not exists tally_replaced (local_table, old_row, k0, k1, k2, k3, k4, k5, k6, k7);
-- name: clean_up_database
drop table if exists tally_replaced
-- name: forget_trigger_values
delete from tally_replaced

-- name: forget_old_pages
pragma wal_checkpoint(truncate)

-- name: begin
begin immediate
-- name: begin_snapshot
begin
-- name: begin_load
begin immediate
-- name: lock_and_wait

-- name: is_captured_here
true

-- name: tagged_value
case typeof({value}) when 'text' then 't' || {value} when 'blob' then 'x' || hex({value}) when 'null' then null
  else 'n' || replace(quote({value}), 'Inf', '9e999') end

-- The applier's session has switched triggers off, but temporary ones still fire. If the file lists some of the
-- application, ours must fire too, and others count the rows that are deleted.

-- name: create_temporary_trigger
create temp trigger if not exists {definition}

-- name: create_delete_counter
create temp table if not exists tally_counter as select 0 as deletes

-- name: count_deletes_of_table
create temp trigger if not exists {trigger} after delete on {table} begin update tally_counter set deletes = deletes + 1; end

-- name: count_deleted_rows
select deletes as "Value" from temp.tally_counter

-- name: drop_service_tables
drop table if exists {tally_outbox};
drop table if exists {tally_held};
drop table if exists {tally_inbox};
drop table if exists {tally_undo};
drop table if exists {tally_erasures};
drop table if exists {tally_history};
drop table if exists {tally_columns};
drop table if exists {tally_tables};
drop table if exists {tally_state};
