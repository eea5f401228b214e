-- What is done with tally_inbox, tally_undo and tally_history.

-- name: waits_for_confirmation
status in ('paused', 'referenced')

-- name: is_emptied
-- An erased row that others refer to, and that has none of its shared values any more.
(status = 'referenced' and action = 'erase' and is_emptied = 1)

-- name: is_beyond_retry
-- No consent lets this delete pass.
(status = 'referenced' and is_beyond_retry = 1)

-- name: inbox_columns
number, row_key, action, fields, was_erased, transaction_id, status, confirmed, problem, replaced, weight, changed_ms, origin_key, has_left, was_deleted,
  deleted_by, is_emptied, is_beyond_retry, row_identity

-- name: has_inbox_rows
select 1 from {tally_inbox} limit 1

-- name: has_inbox_rows_with_status
select 1 from {tally_inbox} where status = {status} limit 1

-- name: inbox_rows_of_keys
select {inbox_columns} from {tally_inbox} where row_key in {keys}

-- name: matching_inbox_rows
select {inbox_columns} from {tally_inbox} where {condition}
-- name: matching_inbox_numbers
select number, row_key from {tally_inbox} where {condition}

-- name: inbox_rows_of_tables
select {inbox_columns} from {tally_inbox} where chain_table in {targets}

-- name: inbox_rows_of_links
select {inbox_columns} from {tally_inbox} where link in {links}

-- name: has_erased_values
(was_erased = 1 or action = 'erase')

-- name: inbox_moves
select row_key, origin_key from {tally_inbox} where row_key in {keys} and origin_key is not null
union all
select row_key, origin_key from {tally_inbox} where origin_key in {keys}

-- name: inbox_keys
select row_key from {tally_inbox}

-- name: inbox_keys_with_status
select row_key from {tally_inbox} where status = {status}

-- name: waiting_inbox_keys
select row_key from {tally_inbox} where {is_waiting} or {is_in_waiting_group}

-- Groups, which transaction_id names. A row without one waits alone.

-- name: is_waiting
status = 'waiting'

-- name: is_in_waiting_group
transaction_id in (select transaction_id from {tally_inbox} where {is_waiting})

-- name: releasable_groups
select transaction_id, sum(weight) as weight from {tally_inbox} where transaction_id is not null and {condition}
group by transaction_id having sum(case when status in ('incomplete', 'paused') then 1 else 0 end) = 0 order by min(number)

-- name: overdue_groups
select distinct transaction_id from {tally_inbox} where row_key between {first_key} and {last_key} and changed_ms < {before_ms}
  and transaction_id is not null

-- name: detach_open_transactions
update {tally_inbox} set transaction_id = null, confirmed = 'many' where status = 'incomplete' and {is_in_inbox_group}

-- name: is_applied_in_part
chain_table = 'distribution.transaction_ends' and confirmed = 'many'

-- name: count_applied_in_part
select count(*) from {tally_inbox} where {is_applied_in_part}

-- name: has_incomplete_tables
select 1 from {tally_inbox} where chain_table in {targets} or {is_applied_in_part} limit 1

-- name: is_tried_alone
-- R4.2: an erasure does not wait for its group.
(transaction_id is null or {has_erased_values})

-- name: is_in_inbox_group
transaction_id = {group}

-- name: is_end_of_path
-- Of at least two moves: a row arrives here from a key that another one takes, and none leaves for another key.
exists (select 1 from {tally_inbox} earlier where earlier.row_key = inbox.origin_key and earlier.origin_key is not null)
  and not exists (select 1 from {tally_inbox} later where later.origin_key = inbox.row_key)

-- name: page_of_inbox
select number, row_key, weight from {tally_inbox} inbox where {condition} and number > {after} and number <= {last} order by number limit {count}

-- name: last_inbox_row
select max(number) from {tally_inbox} inbox where {condition}

-- name: weight_of_group
select sum(weight) from {tally_inbox} where {is_in_inbox_group}

-- name: keys_of_groups
select row_key, transaction_id from {tally_inbox} where transaction_id in {groups}

-- name: set_inbox_status
update {tally_inbox} set status = {status} where number in {numbers}

-- name: rename_groups
update {tally_inbox} set transaction_id = {group} where transaction_id in {groups}

-- name: forget_causes
update {tally_inbox} set status = 'behind', problem = null where {is_in_inbox_group} and status in {statuses}

-- name: note_cause
update {tally_inbox} set status = {status}, problem = {problem}, confirmed = {confirmed}, is_beyond_retry = {is_beyond_retry}
where row_key = {key} and {is_in_inbox_group} and status = 'behind'

-- name: pause_group
-- Also the requests that can turn out to be deletes.
update {tally_inbox} set status = 'paused'
where {is_in_inbox_group} and (action in ('delete', 'catch_up', 'repair') or {is_reinsert}) and confirmed = 'none' and chain_table in {targets}

-- name: pause_lost_rows
-- Not those that only get a new key. MySQL reads the table that it updates only through a derived table.
{pause_group} and (action = 'delete' or {is_reinsert}) and row_key not in (
  select * from (select distinct origin_key from {tally_inbox} where {is_in_inbox_group} and origin_key is not null) moved)

-- name: delete_inbox_rows
delete from {tally_inbox} where number in {numbers}

-- name: delete_inbox_rows_of_other_tables
delete from {tally_inbox} where chain_table not in {targets}

-- Decisions of people, and the status

-- name: release_inbox_rows
update {tally_inbox} set status = 'waiting' where status = {status}

-- name: is_among_inbox_rows
(chain_table in {targets} or row_key in {keys})

-- name: groups_of_inbox_rows
select distinct transaction_id from {tally_inbox} where {named} and transaction_id is not null

-- name: is_with_inbox_rows
({named} or transaction_id in {groups})

-- name: tables_with_waiting_deletes
select distinct chain_table from {tally_inbox} where {waits_for_confirmation} and {chosen}

-- name: is_reinsert
-- R6.9: a new row takes the key of the deleted one.
(deleted_by is not null and action not in ('delete', 'erase') and origin_key is null and has_left = 0)

-- name: keep_reinserted_rows
-- Only the delete is given up, so the row gets the new values.
update {tally_inbox} set deleted_by = null, problem = null, status = 'waiting' where {waits_for_confirmation} and {is_reinsert} and {chosen}

-- name: discard_waiting_deletes
delete from {tally_inbox} where {waits_for_confirmation} and (action <> 'erase' or {is_emptied}) and {chosen}

-- name: count_changes_with_deletes
select count(*) from {tally_inbox} where not {waits_for_confirmation} and chain_table <> 'distribution.transaction_ends'
  and transaction_id in (select transaction_id from {tally_inbox} where {waits_for_confirmation} and {chosen})

-- name: release_chosen_rows
update {tally_inbox} set status = 'waiting' where status = 'behind' and {chosen}

-- name: confirm_waiting_deletes
-- MySQL assigns from left to right.
update {tally_inbox} set confirmed = case when status = 'paused' then 'many' else 'cascade' end, status = 'waiting'
where {waits_for_confirmation} and not {is_beyond_retry} and {chosen}

-- name: count_waiting_deletes
select count(*) as deletes, sum(case when status = 'referenced' then 1 else 0 end) as referenced
from {tally_inbox} where {waits_for_confirmation} and not {is_beyond_retry} and {chosen}

-- name: count_referenced_rows
select sum(case when action = 'erase' then 1 else 0 end) as erased, sum(case when {is_emptied} then 1 else 0 end) as emptied,
  sum(case when {is_beyond_retry} then 1 else 0 end) as beyond_retry
from {tally_inbox} where status = 'referenced'

-- name: chain_deletes_by_table
select chain_table, count(*) as deletes, sum(case when status = 'referenced' then 1 else 0 end) as referenced,
  max(number) as newest, sum(number) as checksum
from {tally_inbox} where {waits_for_confirmation} group by chain_table order by chain_table

-- name: count_deletes_behind_entries
-- Deletes of the chain that wait for these entries of the outbox.
select count(*) from {tally_inbox} where action = 'delete'
  and row_key in (select row_key from {tally_outbox} where {decided} and old_key is null and action = 'update')

-- name: age_of_oldest_inbox_row
select {age_ms} from {tally_inbox} order by number limit 1

-- name: count_inbox_rows
select status, count(distinct row_key) as row_count from {tally_inbox} group by status

-- name: inbox_waits_by_table
select chain_table, case when status = 'rejected' then status when status in ('paused', 'referenced') then 'paused_deletes' end as cause,
  count(distinct row_key) as row_count, max({age_ms}) as age_ms
from {tally_inbox} group by 1, 2

-- name: first_inbox_problems
select row_key, status, problem, origin_key, has_left from {tally_inbox} where status = {status} order by number limit 20

-- Copies for undo (R4.1)

-- name: read_copies
-- Those with the action 'undo' have what `tally sync undo` has overwritten.
select number, {created_ms} as created_ms, local_table, action, row_id, old_row, row_key, height, row_identity from {tally_undo}
where {condition} and ({table_name} = '' or local_table = {table_name}) and ({with_undone} or action <> 'undo')
order by number desc limit {count}

-- name: count_copies
select count(*) from {tally_undo}

-- name: later_delete_of_copy
select later.number from {tally_undo} earlier join {tally_undo} later
  on later.row_key = earlier.row_key and later.local_table = earlier.local_table and later.row_id = earlier.row_id
where earlier.number = {number} and later.number > earlier.number and later.action = 'delete' limit 1

-- name: copies_of_keys
select number, local_table, old_row, height, row_identity from {tally_undo} where row_key in {keys}

-- name: replace_copy_values
update {tally_undo} set old_row = {old_row} where number = {number}

-- name: delete_copy
delete from {tally_undo} where number = {number}

-- name: last_old_copy
select max(number) from (select number, created_at from {tally_undo} order by number limit {count}) oldest
where {age_ms} >= {keep_ms}

-- name: delete_old_copies
delete from {tally_undo} where number <= {last}

-- History

-- name: has_history_above
select 1 from {tally_history} where height > {height} limit 1

-- name: clear_history
delete from {tally_history}

-- name: erase_from_history
update {tally_history} set old_row = null, new_row = null where row_id = {row_id} and row_identity {rows}
