-- SQLite: a switch-over.

-- name: create_write_guard
-- The session that applies changes has its triggers switched off.
create trigger {guard}_insert before insert on {table} begin select raise(abort, {read_only_message}); end;
create trigger {guard}_update before update on {table} begin select raise(abort, {read_only_message}); end;
create trigger {guard}_delete before delete on {table} begin select raise(abort, {read_only_message}); end;

-- name: has_counter
-- Without AUTOINCREMENT, a new row follows the greatest key of the table.
select 1 from sqlite_master where name = {table_name} and sql like '%autoincrement%'
  and exists (select 1 from sqlite_master where name = 'sqlite_sequence')
-- name: read_counter
select seq from sqlite_sequence where name = {table_name}
-- name: move_counter
update sqlite_sequence set seq = max(seq, {key}) where name = {table_name};
insert into sqlite_sequence select {table_name}, {key} where not exists ({read_counter});
