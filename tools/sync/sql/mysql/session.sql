-- MariaDB and MySQL: types, transactions and rights. {exact_collation} compares texts by their bytes.

-- name: serial_key
bigint auto_increment primary key
-- name: serial_attribute
auto_increment
-- name: key_text
varchar(640)
-- name: name_text
varchar(255)
-- name: long_text
longtext
-- name: created_at
datetime(3) not null default (utc_timestamp(3))
-- name: created_ms
(timestampdiff(microsecond, '1970-01-01', created_at) div 1000)
-- name: now_ms
(timestampdiff(microsecond, '1970-01-01', utc_timestamp(3)) div 1000)
-- name: table_options
 engine = InnoDB row_format = dynamic {exact_collation}

-- name: script_start
set names utf8mb4;
set sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES';

-- name: begin_snapshot
set transaction isolation level repeatable read;
start transaction with consistent snapshot;
-- name: begin_load
set transaction isolation level repeatable read;
begin;
-- name: begin_applying
set @tally_applying = 1, foreign_key_checks = 1
-- name: skip_foreign_keys
set foreign_key_checks = 0

-- name: relax_conversions
-- R8.2: in a strict mode, a character without a Unicode value would fail the statement that captures it.
set @tally_mode = @@sql_mode, sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'
-- name: restore_conversions
set sql_mode = @tally_mode

-- name: rows_to_load
select {table_name}, {target}, 'load', 'loading', {row}, null from {table} tally_row

-- name: load_in_one_statement
-- R8.5: at REPEATABLE READ, this would lock the rows that it reads, and could deadlock with the application. At READ
-- COMMITTED it locks none, but only one statement has one snapshot. So it also notes the changes that this snapshot has.
{relax_conversions};
insert into tally_outbox (local_table, target, action, status, arguments, height)
  select local_table, target, 'load', 'covered', if(false, arguments, null) collate {exact_collation_name}, number from tally_outbox
  where status = 'pending' and operation_id is null and (local_table, target) in ({targets})
  union all {rows_of_tables};
{restore_conversions};
delete covered from tally_outbox note straight_join tally_outbox covered on covered.number = note.height
  where note.status = 'covered';
delete from tally_outbox where status = 'covered';

-- name: lock_for_update
for update nowait
-- name: lock_for_delete
for update nowait
-- name: wait_for_row
for update
-- name: lock_parent
lock in share mode
-- name: lock_for_writing
select 1 from {table} where false for update nowait
-- name: refuse_locks
-- MySQL waits at least a second.
set @tally_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = 1 /*M! - 1 */
-- name: wait_for_locks
set innodb_lock_wait_timeout = @tally_wait

-- name: limit_idleness
set wait_timeout = 60
-- name: allow_idleness
-- The server's default can be short. This is the most that it takes on every system.
set wait_timeout = 2147483

-- The lock of the process (R5.5). No user can list the locks of others here. So the row 'lock' of tally_state has the
-- session and the random name of the one that counts. Until that table exists, a lock with a fixed name must do.

-- name: fixed_lock
concat('tally sync ', left(database(), 50))
-- name: random_lock
concat({token}, left(database(), 48))
-- name: holder_in_row
is_used_lock(concat(substring_index(value, ' ', -1), left(database(), 48)))
-- name: is_row_held
({holder_in_row} <=> cast(substring_index(value, ' ', 1) as unsigned))

-- name: announce_lock
-- It goes on if a stranger has the fixed name.
select get_lock({fixed_lock}, 0)
-- name: release_lock
do release_lock({fixed_lock}), release_lock({random_lock})

-- name: other_lock_holder
select other.id from information_schema.processlist other join information_schema.processlist own using (user)
where own.id = connection_id() and other.id <> own.id and other.id = is_used_lock({fixed_lock})

-- name: take_lock_row
do get_lock({random_lock}, 0);
insert into tally_state (name, value) values ('lock', concat(connection_id(), ' ', {token}))
  on duplicate key update value = if({is_row_held}, value, concat(connection_id(), ' ', {token}));
-- name: has_lock_row
select 1 from tally_state where name = 'lock' and {is_row_held} and {holder_in_row} = connection_id()
-- name: other_holder_of_lock_row
select 1 from tally_state where name = 'lock' and {is_row_held} and {holder_in_row} <> connection_id()

-- name: is_captured_here
transaction_id like concat(connection_id(), ' %')

-- name: greatest_key
-- The counter remembers deleted rows, but MySQL can show an old value of it.
select greatest(coalesce(max({column}), 0), coalesce((select auto_increment - 1 from information_schema.tables where {is_this_table}), 0))
from {table}

-- name: count_deleted_rows
show session status like 'Handler_delete'

-- name: comment_on_table
alter table {table} comment {comment}
-- name: comment_on_column
alter table {table} modify {definition}

-- name: grant_for_new_table
-- With CREATE among the rights, the table need not exist yet.
grant all on {table} to {user}

-- name: grant_for_triggers
-- Triggers run as the user of tally sync, also if an administrator creates them.
grant select, trigger on {table} to {user};
grant select, insert, update, trigger on tally_outbox to {user};
{grant_for_transaction_numbers};

-- name: grant_for_mysql_transactions
grant select on performance_schema.events_transactions_current to {user}

-- name: probe_for_new_table
-- R8.8: the server checks the rights before it finds the same name twice.
create table {table} (tally_probe int, tally_probe int)
