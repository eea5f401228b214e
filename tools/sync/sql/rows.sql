-- What is done with the tables of the application, and with mirrors. {row} is a JSON object with the shared columns.

-- name: read_rows
select {readable}({row}) as row_json from {table} tally_row

-- name: read_first_row
{read_rows} limit 1

-- name: read_first_rows
{read_rows} limit {count}

-- name: read_matching_rows
{read_rows} where {condition} {lock}

-- name: read_matching_columns
select {columns} from {table} tally_row where {condition} {lock}

-- name: read_row
-- The database can take two keys of the chain for equal.
{read_rows} where {condition} limit 2 {lock}

-- name: read_whole_rows
select {values} from {table} where {condition} {lock_for_delete}

-- name: has_rows
select 1 from {table} limit 1

-- name: has_matching_rows
select 1 from {table} where {condition} limit 1

-- name: count_rows
select count(*) from {table}

-- name: count_rows_up_to
select count(*) from (select 1 as one from {table} limit {count}) first_rows

-- name: greatest_key
select max({column}) from {table}

-- name: insert_row
insert{conflict_clause} into {table} ({columns}) {overriding} values ({values})

-- name: update_rows
update{conflict_clause} {table} set {assignments} where {condition}

-- name: delete_rows
delete from {table} where {condition}

-- name: delete_all_rows
delete from {table}

-- Foreign keys that the database does not check for a replica (R2.4, R2.5)

-- name: lacks_parent
not exists (select 1 from {parent} tally_parent where {joining} {lock})

-- name: has_orphans
select 1 from {child} tally_child where {condition} and ({has_values}) and {lacks_parent} limit 1

-- name: find_parent
select 1 from {parent} where {condition} {lock}

-- name: count_children
select count(*) from {child} tally_child where {condition}

-- name: referring_values
-- By a join, because the columns can differ in type and collation.
select count(*) as row_count, {values} from (
  select {child_columns} from {parent} tally_parent join {child} tally_child on {joining} where {condition}
) children group by {columns}

-- Transactions. A database replaces what it needs.

-- name: begin
begin
-- name: commit_batch
commit
-- name: make_batches_durable
-- name: begin_applying
-- name: act_as_replica
-- name: skip_foreign_keys
-- name: check_constraints
-- name: enter_application
-- name: leave_application
-- name: lock_and_wait
for update
-- name: lock_for_update
-- name: lock_for_delete
-- name: lock_parent
-- name: lock_for_writing
-- name: refuse_locks
-- name: wait_for_locks
-- name: overriding
-- name: readable
-- name: bytes_literal
x{digits}
-- name: relax_conversions
-- name: restore_conversions
-- name: pass_key
-- name: limit_idleness
-- name: allow_idleness
-- name: catalog_version
-- name: keys_version
-- name: triggers_version
-- name: was_just_altered
