-- Reads the state of the synchronisation, and loads the present rows of a table. model/state_rows.cpp writes the columns
-- of tally_tables and tally_columns that have changed.

-- name: read_state
select name, value from {tally_state}

-- name: clear_state
delete from {tally_state} where name = {name}

-- name: lock_cursor
select value from {tally_state} where name = 'position' {lock_for_update}

-- name: read_table_states
select * from {tally_tables}

-- name: lock_table_state
select * from {tally_tables} where local_table = {table_name} {lock_and_wait}

-- name: read_column_states
select * from {tally_columns}

-- name: read_columns_of_table
select * from {tally_columns} where local_table = {table_name}

-- name: forget_table
delete from {tally_tables} where local_table = {table_name}

-- name: forget_column
delete from {tally_columns} where local_table = {table_name} and column_name = {column_name}

-- name: keep_alive
-- The server ends an idle session.
select 1

-- name: load_into_outbox
insert into {tally_outbox} (local_table, target, action, status, arguments)
select {table_name}, {target}, 'load', 'loading', {row} from {table} tally_row {order}

-- name: drop_loaded_changes
-- The load has seen these in the same snapshot.
delete from {tally_outbox}
where status = 'pending' and operation_id is null and local_table = {table_name} and target = {target}

-- name: backfill_column
{relax_conversions};
insert into {tally_outbox} (local_table, target, action, arguments)
select {table_name}, {target}, 'backfill', {row} from {table} tally_row where not ({column} is null) {exception};
{restore_conversions};

-- name: is_not_default
and {column} <> {default}


-- name: note_last_backfilled
update {tally_columns} set last_backfilled = (select coalesce(max(number), 0) from {tally_outbox})
where local_table = {table_name} and column_name = {column_name}

-- name: stop_receiving
delete from {tally_inbox};
delete from {tally_history};

-- name: rewind_to_height
-- After a recovery of the mesh. Entries keep their ids, so none is executed twice.
update {tally_outbox} set status = 'ending', height = null where height > {height} and {is_end_mark};
update {tally_outbox} set {pending_again}, height = null where height > {height} and status = 'done' and reason = 'done';
update {tally_outbox} set height = {height} where height > {height};
update {tally_undo} set height = {height} where height > {height};
-- A delete that waits may have been lost too, so the node is asked again.
update {tally_inbox} set action = 'repair', status = 'waiting' where action = 'delete';

-- name: read_clock
select {now_ms}
