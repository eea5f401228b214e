-- What is done with tally_outbox. SYNC.md explains its statuses.

-- name: is_unsent
status in ('pending', 'loading')
-- name: is_failed
status in ('refused', 'conflict')
-- name: is_stuck
status in ('paused', 'refused', 'conflict', 'waiting')
-- name: is_paused_delete
status = 'paused' and {is_delete}
-- name: is_unfinished
status in ('pending', 'loading', 'paused', 'waiting', 'refused', 'conflict')
-- name: is_delete
action in ('delete', 'truncate')
-- name: is_unconfirmed_delete
status = 'pending' and {is_delete} and decision is null and operation_id is null
-- name: has_numbers
number in {numbers}
-- name: pending_again
status = 'pending', reason = null, detail = null, chain_row = null
-- name: age_ms
({now_ms} - {created_ms})
-- name: captured_columns
local_table, target, action, arguments, expect, transaction_id, is_split

-- name: oldest_with_status
-- With a range, no planner prefers the primary key and reads all other entries.
status between {status} and {status} order by status, number limit {count}

-- name: entry_columns
number, local_table, target, action, {readable}(arguments) as arguments, {readable}(expect) as expect, transaction_id,
  operation_id, request, row_key, old_key, decision, is_split, is_in_doubt, attempts, height, {created_ms} as created_ms, chain_row

-- name: newest_entry
select max(number) from {tally_outbox}

-- name: has_unfinished_entries
select 1 from {tally_outbox} where {is_unfinished} limit 1

-- name: has_unsent_entries
select 1 from {tally_outbox} where {is_unsent} and (number <= {last} or {is_end_mark}) limit 1

-- name: count_loading_entries
select count(*) from {tally_outbox} where status = 'loading'

-- name: delete_entries
delete from {tally_outbox} where number in {numbers}

-- A round of the sender

-- name: read_window
select {entry_columns} from {tally_outbox} where {oldest_with_status}

-- name: groups_behind_window
select distinct name from (
  select coalesce(operation_id, transaction_id) as name from {tally_outbox} where number > {last} and status = 'pending'
) later where name in {names}

-- name: loads_behind_window
-- A load is long, but each of its operations was formed within one window.
select distinct name from (
  select coalesce(operation_id, transaction_id) as name from {tally_outbox} where number > {last} and {oldest_with_status}
) later where name in {names}

-- name: deletes_behind_window
select target, count(*) as deletes from {tally_outbox} where {is_unconfirmed_delete} and number > {last} group by target

-- name: paused_tables
select distinct target, is_split from {tally_outbox} where {is_paused_delete}

-- name: has_stuck_entries
select 1 from {tally_outbox} where {is_stuck} limit 1

-- name: stuck_keys
select row_key, old_key, min(number) as first_entry, count(*) as entries,
  sum(coalesce(length(arguments), 0) + coalesce(length(expect), 0)) as size_bytes
from {tally_outbox} where {is_stuck} and (row_key in {keys} or old_key in {keys})
group by row_key, old_key order by 3

-- name: stuck_entries
select {entry_columns}, case when reason in ('transaction', 'earlier_entry') then 0 else 1 end as is_cause
from {tally_outbox} where {is_stuck} and (row_key in {keys} or old_key in {keys})

-- name: end_superseded_entry
-- R7.10. It keeps no operation, because that of its transaction can still be decided on.
update {tally_outbox} set status = 'done', reason = 'superseded', detail = 'see entry {later}', operation_id = null,
  request = null, links = null
where number = {earlier} and {is_stuck}

-- name: end_replaced_entry
-- R7.9
update {tally_outbox} set status = 'done', reason = 'replaced', detail = 'see entry {later}'
where number = {earlier} and status = 'pending' and decision is null

-- name: take_over_old_row
-- MySQL cannot read the table that it updates, except through a derived table with a limit.
update {tally_outbox}
set action = 'update', expect = (select expect from (select expect from {tally_outbox} where number = {earlier} limit 1) earlier)
where number = {later};
-- An erasure would not find these copies of the values, unless the entry had got its key.
update {tally_outbox} set arguments = null, expect = null where number = {earlier};

-- name: stuck_links
-- R7.2. A discarded entry concerns the entries up to last_dependent.
select number, links, last_dependent from {tally_outbox}
where ({is_stuck} or status = 'discarded') and links is not null
  and coalesce(last_dependent, number) >= case when status = 'discarded' then {first} else 0 end

-- name: pause_cascaded_deletes
-- R7.6: the old triggers of this table may have followed a foreign key that no longer deletes.
update {tally_outbox} set decision = 'pause'
where status = 'pending' and action = 'delete' and decision is null and operation_id is null and local_table <> {table_name}

-- name: finish_entries
update {tally_outbox} set status = 'done', reason = 'done', height = {height} where {condition}

-- name: release_waiting
update {tally_outbox} set {pending_again} where status = 'waiting'

-- name: release_paused
update {tally_outbox} set {pending_again} where status = 'paused'

-- Transactions that are too large for one operation (R2.7)

-- name: is_end_mark
target = 'distribution.end_transaction'

-- name: add_end_mark
-- It becomes pending when all entries of its transaction have their outcome. Its transaction_id is theirs after a '$'.
insert into {tally_outbox} (target, action, arguments, status, transaction_id)
values ('distribution.end_transaction', 'call', {arguments}, 'ending', {mark_name})

-- name: waiting_end_marks
select number, transaction_id from {tally_outbox} where status = 'ending'

-- name: has_unfinished_parts
select 1 from {tally_outbox} where {is_unfinished} and is_split = 1 and transaction_id = {transaction} limit 1

-- name: release_end_mark
update {tally_outbox} set status = 'pending' where number = {number}

-- name: split_transaction
update {tally_outbox} set is_split = 1
where {is_unfinished} and operation_id is null and transaction_id = {transaction} and (local_table is not null) = {is_captured}

-- name: counted_entries
-- SQLite has no transaction ids. Its entries have a counter, which grows within a connection.
select number, transaction_id from {tally_outbox} where status = 'pending' and number >= {first} and transaction_id like '~%'
order by number

-- name: name_counted_entries
update {tally_outbox} set transaction_id = {transaction}
where status = 'pending' and number between {first} and {last} and transaction_id like '~%'

-- After a restore (E6)

-- name: newest_height
select max(height) from {tally_outbox}

-- name: newest_finished_height
-- Not that of a conflict, which a decision takes away.
select height from {tally_outbox} where height > 0 and status = 'done' order by height desc limit 1

-- name: doubt_entries
update {tally_outbox} set is_in_doubt = 1 where {is_unfinished} and local_table is not null and action not in ('load', 'backfill')

-- What the applier and the comparison need to know (E3)

-- name: key_columns
-- The rows are needed only until the sender has stored the keys.
number, local_table, action, row_key, old_key,
  case when row_key is null then {readable}(arguments) end as new_row,
  case when row_key is null then {readable}(expect) end as old_row

-- name: captured_keys
select {key_columns} from {tally_outbox} where ({condition}) and local_table is not null order by number

-- name: unsent_keys
-- The block at this height does not have their outcome. It is one statement, because the sender changes these entries
-- meanwhile, and has two parts, so that indexes can serve it.
select {key_columns} from {tally_outbox} where {is_unfinished}
union all
select {key_columns} from {tally_outbox} where height > {height} and status in ('done', 'discarded')

-- name: unsent_among_keys
select * from ({unsent_keys}) entries
where local_table in {table_names} and (row_key is null or row_key in {keys} or old_key in {keys}) limit {count}

-- name: unsent_inserts
select {entry_columns} from {tally_outbox}
where local_table = {table_name} and action in ('load', 'insert') and ({is_unfinished} or status = 'done' and height > {height})

-- name: is_discarded_insert
-- An erasure gives the entries from before it the reason 'erased'.
status = 'discarded' and coalesce(reason, '') <> 'erased' and (action = 'insert' or old_key is not null)

-- name: has_discarded_insert
select 1 from {tally_outbox} where {is_discarded_insert} and row_key = {key} limit 1

-- name: own_operation
operation_id, case action when 'insert' then row_key end as inserted_key

-- name: own_operations
select {own_operation} from {tally_outbox} where local_table is not null and operation_id in {operations} and {is_unsent}
union
select {own_operation} from {tally_outbox}
where local_table is not null and operation_id in {operations} and height between {first} and {last}

-- name: is_captured_since
number > {last} and {is_captured_here}

-- name: is_change_since
number > {last} and local_table = {table_name} and (row_key is null or row_key = {key} or old_key = {key})

-- name: knows_operation
select 1 from {tally_outbox} where operation_id = {operation} and ({is_unsent} or height = {height}) limit 1

-- Erasures (R4.2) and old entries

-- name: is_before_erasure
-- A row that was stored under the same key afterwards is another row.
coalesce(height, 0) <= {height}

-- name: is_of_erased_row
{is_before_erasure} and (row_key = {key} or old_key = {key})

-- name: is_call_among
action = 'call' and operation_id in {operations}

-- name: is_of_earlier_row
-- An earlier key of an erased row, which another row has had since. What has got stuck later is of that one.
{is_of_erased_row} and (status in ('done', 'discarded') or height between 1 and {last})

-- name: is_stuck_among
{is_stuck} and ({condition})

-- name: has_open_outcomes
select 1 from {tally_outbox} where {is_unsent} and (operation_id is not null or decision is not null) limit 1

-- name: is_finished_of_row
status in ('done', 'discarded') and (row_key = {key} or old_key = {key})

-- name: is_of_anonymised_row
-- Later entries can have the values too. A change of the key is given up, because the row cannot be followed through it.
{is_finished_of_row} or old_key = {key} or old_key is not null and row_key = {key}

-- name: entries_of_rows
-- The sender has not yet stored the keys of new entries.
select {entry_columns}, status, reason, detail from {tally_outbox}
where ({is_unfinished} or height > {height}) and target = {target} and (row_key is null or row_key in {keys} or old_key in {keys})
order by number

-- name: replace_entry_values
update {tally_outbox}
set arguments = {arguments}, expect = {expect}, request = {request}, chain_row = {chain_row}, links = {links}, detail = {detail}
where number = {number}

-- name: purge_entries
update {tally_outbox}
set arguments = null, expect = null, request = null, chain_row = null, detail = null, links = null, reason = 'erased',
  status = case when status = 'done' then status else 'discarded' end
where status not in ('pending', 'loading') and coalesce(reason, '') <> 'erased' and ({condition});
{release_waiting};

-- name: forget_trigger_values

-- name: height_after_first_entries
select height from {tally_outbox} where height > 0 and height < {height} and {is_finished_change} order by height limit 1 offset {count}

-- name: is_finished_change
-- Applications read the outcomes of the entries that they have written, so those stay longer.
status = 'done' and local_table is not null and coalesce(reason, '') <> 'superseded'

-- name: delete_finished_entries
-- The applier knows its own changes by their entries, and a restore is noticed by the newest ones (E6).
delete from {tally_outbox} where height < {height} and {is_finished_change}

-- name: is_first_row_old
-- Of the outbox, or of tally_undo.
select 1 from (select number, created_at from {table} order by number limit 1) oldest where {age_ms} >= {keep_ms}

-- name: last_old_entry
select max(number) from (select number, created_at from {tally_outbox} where {oldest_with_status}) oldest
where {age_ms} >= {keep_ms}

-- name: delete_old_entries
-- The applier knows its own changes by their entries, so those above its height stay. So does what shows that a row
-- which differs is the application's own (R1.5).
delete from {tally_outbox} where number <= {last} and status = {status} and coalesce(height, 0) <= {height}
  and not ({is_discarded_insert} and local_table in (
    select local_table from {tally_tables} where differences > 0 or coalesce(suspicion, comparing, accepted) is not null))

-- Decisions of people, and the status

-- name: operation_of_failed_entry
select operation_id from {tally_outbox} where {is_failed} and number = {number}

-- name: is_failed_in_operations
{is_failed} and operation_id in {operations}

-- name: is_failed_with_numbers
{is_failed} and number in {numbers}

-- name: entry_version
select attempts, operation_id from {tally_outbox} where number = {number}

-- name: decide_entries
-- MySQL assigns from left to right. A discarded entry keeps its height, so that its row waits until the applier has that block.
update {tally_outbox}
set is_in_doubt = case when reason = 'outcome_unknown' then null else is_in_doubt end,
  {pending_again}, height = case when {decision} = 'discard' then height end,
  attempts = attempts + case when operation_id is null then 0 else 1 end, operation_id = null, decision = {decision}
where {condition}

-- name: earlier_replacements
select number, chain_row from {tally_outbox}
where {is_failed} and operation_id = {operation} and decision = 'replace' and reason = 'transaction' and chain_row is not null

-- name: replace_seen_row
update {tally_outbox} set decision = 'replace', chain_row = {seen}
where number = {number} and status = 'pending' and decision = 'retry' and operation_id is null

-- name: local_deletes_by_table
select target as chain_table, count(*) as deletes, 0 as referenced, max(number) as newest, sum(number) as checksum
from {tally_outbox} where {is_paused_delete} group by target order by target

-- name: count_deletes_sent_by_discard
select count(*) from {tally_outbox} where ({retried}) and not ({decided}) and {is_delete}

-- name: count_deletes_sent_by_retry
select count(*) from {tally_outbox} where ({decided} or {retried} or {paused}) and {is_delete}

-- name: counts
status, count(*) as entries, sum(case when {is_delete} then 1 else 0 end) as deletes, sum(is_split) as split,
  sum(case reason when 'superseded' then 1 else 0 end) as superseded

-- name: count_entries
select {counts} from {tally_outbox} group by status

-- name: count_unfinished_entries
select {counts} from {tally_outbox} where {is_unfinished} group by status

-- name: age_of_oldest_entry
select {age_ms} from {tally_outbox} where {oldest_with_status}

-- name: first_failed_entries
select number, status, reason, detail, target, request, chain_row, attempts, operation_id, row_key, old_key, {created_ms} as created_ms
from {tally_outbox} where {is_failed} and reason <> 'transaction' order by status, number limit 20

-- name: long_value_bytes
-- R7.8: an update leaves out longer values, unless it changes them.
256
