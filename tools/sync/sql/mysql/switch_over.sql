-- MariaDB and MySQL: a switch-over. Only MariaDB has sequences.

-- name: create_write_guard
-- CREATE TRIGGER waits for the transactions that have written the table, so none of them commits later.
create trigger {guard}_insert before insert on {table} for each row {refuse_application};
create trigger {guard}_update before update on {table} for each row {refuse_application};
create trigger {guard}_delete before delete on {table} for each row {refuse_application};
-- name: refuse_application
if @tally_applying is null then signal sqlstate '25006' set message_text = {read_only_message}; end if

-- name: free_sequences
select table_name as name, concat('"', replace(table_name, '"', '""'), '"') as sql_name
from information_schema.tables where table_schema = database() and table_type = 'SEQUENCE' order by 1

-- name: read_sequence
-- The server may have handed out any of the values that it has cached.
select next_not_cached_value - increment as last_key, increment < 0 as is_descending,
  if(increment < 0, minimum_value, maximum_value) as final_key
from {sequence}

-- name: move_sequence
-- It never goes back.
select setval({sequence}, {key})

-- name: has_counter
select 1 from information_schema.tables where {is_this_table} and auto_increment is not null
-- name: refresh_counters
-- MySQL would answer from a cache that can be a day old. MariaDB has none, and skips the comment.
set @tally_counters = 1 /*!80003 , information_schema_stats_expiry = 0 */
-- name: read_counter
select auto_increment - 1 from information_schema.tables where {is_this_table}
-- name: move_counter
alter table {table} auto_increment = {next_key}
