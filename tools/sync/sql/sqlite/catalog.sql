-- SQLite: what is read about tables. Nothing here changes the database.

-- name: list_tables
select name from pragma_table_list where schema = 'main' and type = 'table' and name not glob 'sqlite_*' order by 1

-- name: describe_columns
select c.name as name, lower(c.type) as type, hidden > 1 as is_generated, not "notnull" as is_nullable,
  cid as version, dflt_value as default_sql,
  exists (select 1 from sqlite_master
    where type = 'view' and instr(lower(sql), lower(c.name)) and instr(lower(sql), lower({table_name}))) as is_in_view
from pragma_table_xinfo({table_name}) c

-- name: primary_key
select name from pragma_table_xinfo({table_name}) where pk > 0 order by pk

-- name: describe_indexes
-- One row for each part of each index.
select seqno + 1 as place, i.name as name, "unique" as is_unique, not partial as is_plain, c.name as column_name
from pragma_index_list({table_name}) i, pragma_index_info(i.name) c order by i.name, seqno

-- name: describe_unique_indexes
select seqno + 1 as place, c.name as column_name, coll as collation, partial as is_partial, origin = 'pk' as is_primary,
  (select sql from sqlite_master where name = i.name) as definition
from pragma_index_list({table_name}) i, pragma_index_xinfo(i.name) c where "unique" and key order by i.name, seqno

-- name: try_conflict_condition
select 1 from {table} new where 0 < (select count(*) from {table} tally_row where {condition}) limit 0

-- name: describe_objects
-- The table with its indexes and triggers, and our triggers that have gone along with a renamed table.
select type, name, rootpage, tbl_name = {table_name} collate nocase as is_here, sql as definition,
  sql like 'create virtual%' as is_virtual,
  exists (select 1 from sqlite_master v
    where v.sql like 'create virtual%' and instr(lower(m.sql), lower(v.name))) as names_virtual_table
from sqlite_master m where is_here or name glob {mark} || '*' order by rowid

-- name: shape_of_table
-- Our triggers follow a column that is renamed, and keep it from being dropped. So only a new table matters, unless they are
-- missing. Then any statement counts that has done more than to create an object.
select rowid || ' ' || rootpage || ';' || case when exists (select 1 from sqlite_master where type = 'trigger' and name glob {mark} || '*')
  then '' else (select schema_version from pragma_schema_version) - (select count(*) from sqlite_master where name not glob 'sqlite_*') || ';' end
from sqlite_master where type = 'table' and name = {table_name} collate nocase

-- name: all_triggers
select name, sql as definition from sqlite_master where type = 'trigger'

-- name: keys_version
pragma schema_version

-- name: foreign_keys
-- One row for each column of each key.
select seq + 1 as place, c.name as child, p.name as parent, on_delete, on_update,
  (select name {of_child_column}) as child_column, (select name {of_parent_column}) as parent_column,
  (select upper(type) {of_child_column}) is (select upper(type) {of_parent_column}) as has_same_type
from sqlite_master c, pragma_foreign_key_list(c.name) k, sqlite_master p
where c.type = 'table' and p.type = 'table' and p.name = k."table" collate nocase order by c.name, k.id, seq
-- name: of_child_column
from pragma_table_xinfo(c.name) where name = "from" collate nocase
-- name: of_parent_column
from pragma_table_xinfo(p.name) where name = "to" collate nocase or "to" is null and pk = seq + 1

-- name: database_file
select file from pragma_database_list where name = 'main'

-- name: catalog_version
pragma schema_version
