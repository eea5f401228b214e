-- MariaDB and MySQL: what is read about tables. Nothing here changes the database.
-- {innodb} begins the names of InnoDB's own catalogs, which list all databases and need the right PROCESS.

-- name: is_this_table
table_schema = database() and table_name = {table_name}

-- name: describe_user
select current_user() as user_name, substring_index(version(), '.', 2) as version,
  @@log_bin and @@binlog_format = 'STATEMENT' as logs_statements

-- name: list_tables
select table_name from information_schema.tables
where table_schema = database() and table_type in ('BASE TABLE', 'SYSTEM VERSIONED') order by 1

-- name: describe_table
select coalesce(engine, '') <> 'InnoDB' or create_options like '%partitioned%' as is_unsupported,
  create_time as created, table_comment as comment,
  (select count(*) from information_schema.table_constraints where {is_this_table} and constraint_name = {mark}) as has_mark
from information_schema.tables where {is_this_table}

-- name: was_just_altered
-- The clock of the file system can lag a little.
select 1 from information_schema.tables
where {is_this_table} and unix_timestamp(now(6)) - unix_timestamp(create_time) between 0 and 1.05

-- name: innodb_table_id
-- TRUNCATE changes it.
select table_id from {innodb}tables where name = {innodb_name}

-- name: describe_columns
select column_name as name, column_type as type, data_type as type_name, column_comment as comment,
  coalesce(generation_expression, '') <> '' as is_generated, is_nullable = 'YES' as is_nullable,
  extra like '%on update%' as updates_itself, extra like '%auto_increment%' as is_serial,
  ordinal_position as version, character_set_name as charset, collation_name as column_collation, column_default as default_sql,
  privileges like '%insert%' or privileges like '%update%' as may_write
from information_schema.columns where {is_this_table} order by ordinal_position

-- name: shape_of_table
-- Each ALTER TABLE sets the time. But MySQL takes the second in which the statement began, so a slow one can end much later
-- with the same time as the one before it. The names of the columns then show the change.
select concat(unix_timestamp(create_time), ' ',
  (select sum(crc32(sha2(concat(ordinal_position, ' ', column_name), 256))) from information_schema.columns where {is_this_table}), ';')
from information_schema.tables where {is_this_table}

-- name: describe_indexes
-- One row for each part of each index.
select seq_in_index as place, index_name as name, non_unique = 0 as is_unique, index_type = 'BTREE' as is_plain,
  column_name as column_name
from information_schema.statistics where {is_this_table} order by index_name, seq_in_index

-- name: describe_triggers
select trigger_name as name, created as created, action_statement as body,
  action_timing = 'BEFORE' and event_manipulation = 'UPDATE' as is_before_update
from information_schema.triggers where event_object_schema = database() and event_object_table = {table_name}
order by trigger_name

-- name: stray_triggers
-- Ours that have gone along with a renamed table. This query opens all tables.
select trigger_name from information_schema.triggers
where event_object_schema = database() and locate({mark}, trigger_name) = 1 order by trigger_name

-- name: triggers_version
select trigger_name, created from information_schema.triggers
where event_object_schema = database() and event_object_table = {table_name}

-- name: tables_without_transactions
select table_name from information_schema.tables
where table_schema = database() and locate(table_name, {body}) > 0 and engine <> 'InnoDB'

-- name: database_with_hidden_constraints
-- MariaDB shows them only to a user with another right than SELECT to the whole database.
select database() from dual
where exists (select 1 from information_schema.key_column_usage where table_schema = database())
  and not exists (select 1 from information_schema.table_constraints where table_schema = database())

-- name: foreign_key_rules
select constraint_schema as child_schema, table_name as child, constraint_name as name, delete_rule as on_delete, update_rule as on_update
from information_schema.referential_constraints

-- name: foreign_keys
-- One row for each column of each key.
select ordinal_position as place, constraint_name as name, table_schema as child_schema, table_name as child,
  referenced_table_schema as parent_schema, referenced_table_name as parent,
  column_name as child_column, referenced_column_name as parent_column, database() as own_schema
from information_schema.key_column_usage
where referenced_table_name is not null and database() in (table_schema, referenced_table_schema)
order by table_schema, table_name, constraint_name, ordinal_position

-- name: foreign_keys_from_other_databases
select row_number() over (partition by id order by pos) as place, substring_index(id, '/', -1) as name,
  {child_schema} as child_schema, {child} as child, {parent_schema} as parent_schema, {parent} as parent,
  for_col_name as child_column, ref_col_name as parent_column, database() as own_schema
from {innodb}foreign join {innodb}foreign_cols using (id)
where locate({innodb_name}, ref_name) = 1 and locate({innodb_name}, for_name) <> 1 order by id, pos

-- name: describe_sequence
-- The server has one range for all tables.
select @@global.auto_increment_increment as increment, @@global.auto_increment_offset as first_key

-- name: describe_server
-- A replica has the time at which a trigger was created on its source. A dump has not.
select database() as name, concat_ws(' ', @@hostname, @@port, @@datadir) as location, coalesce(
  (select min(created) from information_schema.triggers where trigger_schema = database() and left(trigger_name, 6) = 'tally_'),
  (select create_time from information_schema.tables where table_schema = database() and table_name = 'tally_state')) as lineage
