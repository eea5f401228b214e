-- What is done with tally_outbox. SYNC.md explains its statuses.

-- name: is_unsent
status in ('pending', 'loading')
-- name: is_failed
status in ('refused', 'conflict')
-- name: is_stuck
status in ('paused', 'refused', 'conflict', 'waiting')
-- name: is_paused
status = 'paused'
-- name: is_paused_delete
{is_paused} and {is_delete}
-- name: is_unfinished
status in ('pending', 'loading', 'paused', 'waiting', 'refused', 'conflict')
-- name: is_delete
action in ('delete', 'truncate')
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
  operation_id, request, row_key, old_key, decision, is_split, is_in_doubt, attempts, height, {created_ms} as created_ms, chain_row,
  is_reversal, is_judged

-- name: newest_entry
select max(number) from {tally_outbox}

-- name: has_unfinished_entries
select 1 from {tally_outbox} where {is_unfinished} limit 1

-- name: has_unsent_entries
select 1 from {tally_outbox} where {is_unsent} and (number <= {last} or {is_end_mark} or is_reversal = 1) limit 1

-- name: count_loading_entries
select count(*) from {tally_outbox} where status = 'loading'

-- name: delete_entries
delete from {tally_outbox} where number in {numbers}

-- A round of the sender

-- name: read_window
select {entry_columns} from {tally_outbox} where {condition} and {operation_condition} and {oldest_with_status}

-- name: groups_behind_window
select distinct name from (
  select coalesce(operation_id, transaction_id) as name from {tally_outbox} where number > {last} and status = 'pending'
) later where name in {names}

-- name: loads_behind_window
-- A load is long, but each of its operations was formed within one window.
select distinct name from (
  select coalesce(operation_id, transaction_id) as name from {tally_outbox} where number > {last} and {oldest_with_status}
) later where name in {names}

-- name: last_decision
-- People decide only about entries that are stuck, so without these there is nothing to look out for.
select value from {tally_state} where name = 'last_decision' and exists (select 1 from {tally_outbox} where {is_stuck})

-- name: lock_last_decision
select value from {tally_state} where name = 'last_decision' {lock_and_wait}

-- name: is_held
{is_stuck} or {sent_parts}

-- name: held_keys
select row_key, old_key, min(number) as first_entry
from {tally_outbox} where ({held}) and (row_key in {keys} or old_key in {keys})
group by row_key, old_key

-- name: held_links
select number, links from {tally_outbox} where ({held}) and links is not null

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

-- name: pause_cascaded_deletes
-- R7.6: the old triggers of this table may have followed a foreign key that no longer deletes.
update {tally_outbox} set decision = 'pause'
where status = 'pending' and action = 'delete' and decision is null and operation_id is null and local_table <> {table_name}

-- name: forget_unsent_rows
-- R3.1: they are refused then, like all that a trigger could not read.
update {tally_outbox} set arguments = null, expect = null where {is_unfinished} and local_table = {table_name} and operation_id is null

-- name: finish_entries
update {tally_outbox} set status = 'done', reason = 'done', height = {height} where {condition}

-- name: release_waiting
update {tally_outbox} set {pending_again} where status = 'waiting' and not ({is_postponed})

-- Transactions that are too large for one operation (R2.7)

-- name: is_end_mark
last_part is not null

-- name: is_part_of
is_split = 1 and transaction_id = {transaction} and number <= {last}

-- name: is_sent_part
-- Of a transaction that has not ended.
status = 'done' and is_split = 1
  and transaction_id in (select substr(transaction_id, 2) from {tally_outbox} marks where marks.status = 'ending')

-- name: has_split_transactions
select 1 from {tally_outbox} where status = 'ending' limit 1

-- name: unsent_end_marks
select number, status, reason, last_part, substr(transaction_id, 2) as name from {tally_outbox}
where status in ('ending', 'pending') and {is_end_mark} order by last_part

-- name: last_pending_part
(select last_number from (
  select max(number) as last_number from {tally_outbox} where status = 'pending' and is_split = 1 and transaction_id = {transaction}) parts)

-- name: split_transaction
-- The mark's transaction_id is that of the parts after a '$'. An application can use a name twice; these then end together.
update {tally_outbox} set is_split = 1
where status = 'pending' and operation_id is null and transaction_id = {transaction} and (local_table is not null) = {is_captured};
delete from {tally_outbox} where status = 'ending' and transaction_id = {mark_name};
insert into {tally_outbox} (target, action, arguments, status, transaction_id, last_part)
select 'distribution.end_transaction', 'call', {arguments}, 'ending', {mark_name}, coalesce({last_pending_part}, 0);

-- name: set_split_stage
update {tally_outbox} set reason = {stage} where number = {number}

-- name: has_pending_parts
select 1 from {tally_outbox} where status = 'pending' and {parts} limit 1

-- name: stuck_parts
select distinct status from {tally_outbox} where {is_stuck} and not ({is_postponed}) and {parts}

-- name: is_postponed
status = 'waiting' and coalesce(reason, '') = 'later_part'

-- name: has_unpostponed_parts
select 1 from {tally_outbox} where {is_unfinished} and not ({is_postponed}) and {parts} limit 1

-- name: release_postponed_parts
update {tally_outbox} set {pending_again} where {is_postponed} and {parts}

-- name: tables_of_parts
select distinct local_table from {tally_outbox} where {is_unfinished} and {parts} and local_table is not null

-- name: balance_of_parts
select local_table, target, action, decision, is_judged, count(*) as entries
from {tally_outbox} where status = 'pending' and {parts} group by 1, 2, 3, 4, 5

-- name: is_keyed
(local_table is null or local_table not in {keyless})

-- name: is_awaited_part
{is_postponed} and {parts} and {is_keyed}

-- name: has_unfinished_keyed_parts
select 1 from {tally_outbox} where {is_unfinished} and {parts} and {is_keyed} limit 1

-- name: may_be_on_chain
(status = 'done' and reason = 'done' or status = 'pending' and operation_id is not null or reason = 'outcome_unknown')

-- name: has_irreversible_parts
select 1 from {tally_outbox} where {parts} and is_reversal is null
  and (local_table is null or local_table not in {planned} or local_table in {keyless} and {may_be_on_chain}
    or {is_delete} and local_table not in {with_all_fields})
limit 1

-- name: has_sent_parts
select 1 from {tally_outbox} where {parts} and {may_be_on_chain} limit 1

-- name: leave_transaction
update {tally_outbox} set is_split = 0, transaction_id = null where {is_failed} and number in {numbers}

-- name: add_reversals
insert into {tally_outbox} ({captured_columns}, is_reversal)
select local_table, target, case action when 'insert' then 'delete' when 'update' then 'update' else 'insert' end,
  expect, arguments, transaction_id, 1, 1
from {tally_outbox} sent where status = 'done' and reason = 'done' and {parts} and local_table is not null
  and exists (select 1 from {tally_outbox} where status = 'discarded' and decision in ('discard', 'yield') and {parts})
  and not exists (select 1 from {tally_outbox} where is_reversal = 1 and {parts})
order by number desc

-- name: note_last_part
update {tally_outbox} set last_part = {last_pending_part} where number = {number}

-- name: release_end_mark
-- No partner waits for a transaction that has never started.
update {tally_outbox} set status = case when coalesce(reason, 'judged') = 'judged' then 'discarded' else 'pending' end
where number = {number};
{release_waiting};

-- name: counted_entries
-- SQLite has no transaction ids. Its entries have a counter, which grows within a connection.
select number, transaction_id from {tally_outbox} where status = 'pending' and number >= {first} and local_table is not null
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

-- name: is_unfinished_change
-- R7.10: the local table has its effect. It has that of a reversal only later.
{is_unfinished} and local_table = {table_name} and action <> 'load' and is_reversal is null

-- name: unsent_among_keys
select * from ({unsent_keys}) entries
where local_table in {table_names} and (row_key is null or row_key in {keys} or old_key in {keys}) limit {count}

-- name: unsent_changes
select {entry_columns} from {tally_outbox} where {is_unfinished_change} and action <> 'backfill' order by number

-- name: unsent_loads
select {entry_columns} from {tally_outbox} where {is_unfinished} and local_table = {table_name} and action in ('load', 'backfill')

-- name: unsent_inserts
select {entry_columns} from {tally_outbox}
where local_table = {table_name} and action in ('load', 'insert') and ({is_unfinished} or status = 'done' and height > {height})

-- name: is_discarded_insert
-- An erasure gives the entries from before it the reason 'erased'.
status = 'discarded' and coalesce(reason, '') <> 'erased' and (action = 'insert' or old_key is not null)

-- name: discarded_inserts
select number, {readable}(arguments) as arguments from {tally_outbox}
where local_table = {table_name} and {is_discarded_insert} and arguments is not null order by number

-- name: insert_again
-- Each only once.
insert into {tally_outbox} (local_table, target, action, arguments, transaction_id)
select local_table, target, action, arguments, {transaction} from {tally_outbox} discarded where number in {numbers} order by number;
delete from {tally_outbox} where number in {numbers};

-- name: has_discarded_insert
select 1 from {tally_outbox} where {is_discarded_insert} and row_key = {key} limit 1

-- name: has_insert_discarded_since
select 1 from {tally_outbox} where {is_discarded_insert} and row_key = {key} and coalesce(height, {height} + 1) > {height} limit 1

-- name: own_operation
operation_id, case action when 'insert' then row_key end as inserted_key,
  case decision when 'overwrite' then 1 else 0 end as is_overwrite, case when {is_unsent} then 1 else 0 end as is_in_flight

-- name: operations_in_flight
select distinct operation_id from {tally_outbox} where {is_unsent} and operation_id is not null

-- name: is_in_local_table
-- The local table gets a reversal from the chain, like the change of a partner.
local_table is not null and is_reversal is null

-- name: own_operations
select {own_operation} from {tally_outbox} where {is_in_local_table} and operation_id in {operations} and {is_unsent}
union
select {own_operation} from {tally_outbox}
where {is_in_local_table} and operation_id in {operations} and height between {first} and {last}

-- name: is_captured_since
number > {last} and {is_captured_here}

-- name: is_change_since
number > {last} and local_table = {table_name} and (row_key is null or row_key = {key} or old_key = {key})

-- name: knows_operation
select 1 from {tally_outbox} where operation_id = {operation} and ({is_unsent} or height = {height}) limit 1

-- Erasures (R4.2) and old entries

-- name: is_finished_of_rows
status in ('done', 'discarded') and (row_key in {keys} or old_key in {keys})

-- name: is_finished_before_erasure
{is_finished_of_rows} and coalesce(height, 0) <= {height}

-- name: begin_another_transaction
-- SQLite counts the changes of a connection, and a counter that does not grow begins a transaction.
update {tally_outbox} set transaction_id = case when transaction_id like '~%' then '~0' else 'from ' || {number} end
where is_split = 0 and (number = {number} or number > {number} and transaction_id = {transaction} and transaction_id not like '~%')

-- name: forget_chain_rows
-- What a conflict has shown of the erased row, also in the entries of other rows.
update {tally_outbox} set chain_row = null where {is_stuck} and height <= {height} and (row_key in {keys} or old_key in {keys})

-- name: forget_finished_calls
update {tally_outbox} set arguments = null, request = null where action = 'call' and status = 'done' and height <= {height}
  and arguments is not null

-- name: discard_erased_entry
update {tally_outbox} set status = 'discarded', operation_id = null, row_key = {key}, old_key = {old_key} where number = {number}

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

-- name: forget_finished_values
-- A discarded insert keeps its reason, which shows that the local row is another one (R1.5).
update {tally_outbox} set arguments = null, expect = null, request = null, chain_row = null, detail = null, links = null
where {is_finished_of_rows} and coalesce(arguments, expect, request, chain_row, detail) is not null

-- name: forget_trigger_values

-- name: height_after_first_entries
select height from {tally_outbox} where height > 0 and height < {height} and {is_finished_change} order by height limit 1 offset {count}

-- name: is_finished_change
-- Applications read the outcomes of the entries that they have written, so those stay longer.
status = 'done' and local_table is not null and {removable}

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
delete from {tally_outbox} where number <= {last} and status = {status} and coalesce(height, 0) <= {height} and {removable}
  and not ({is_discarded_insert} and local_table in (
    select local_table from {tally_tables} where differences > 0 or coalesce(suspicion, comparing, accepted) is not null))

-- Decisions of people, and the status

-- name: is_failed_entry
select 1 from {tally_outbox} where {is_failed} and number = {number}

-- name: is_in_operations
operation_id in {operations}

-- name: is_in_transactions
-- A transaction that has failed in one operation is known by that, because an application can use a name again.
transaction_id in {transactions} and (local_table is not null) = {is_captured} and is_reversal is null
  and (operation_id is null or is_split = 1)

-- name: is_failed_with
-- The whole transactions of the failed entries that satisfy a condition. MySQL reads the table that it updates only through
-- a derived table.
{is_failed} and (
  operation_id in (select * from (select distinct operation_id from {tally_outbox} where {is_failed} and ({chosen})) failed)
  or is_split = 1 and is_reversal is null and transaction_id in (
    select * from (select distinct transaction_id from {tally_outbox} where {is_failed} and is_split = 1 and ({chosen})) failed))

-- name: is_paused_with
{is_paused} and ({chosen} or transaction_id in (
  select * from (select distinct transaction_id from {tally_outbox} where status = 'paused' and ({chosen})) paused))

-- name: is_of_rows
target in {targets} or row_key in {keys} or old_key in {keys}

-- name: is_open
(status in ('pending', 'paused', 'waiting', 'refused', 'conflict') or {sent_parts})

-- name: count_open_entries
select count(*) from {tally_outbox} where {is_open}

-- name: open_entries
select {entry_columns}, status, case when {selection} then 1 else 0 end as is_selected from {tally_outbox} where {is_open} order by number

-- name: is_failed_in_operations
{is_failed} and operation_id in {operations}

-- name: is_failed_with_numbers
{is_failed} and number in {numbers}

-- name: entry_version
select attempts, operation_id from {tally_outbox} where number = {number}

-- name: after_decision
-- MySQL assigns from left to right. A discarded entry keeps its height, so that its row waits until the applier has that block.
is_in_doubt = case when reason = 'outcome_unknown' then null else is_in_doubt end,
  {pending_again}, height = case when {decision} in ('discard', 'yield') then height end,
  attempts = attempts + case when operation_id is null then 0 else 1 end, operation_id = null,
  decision = case when decision in ('discard', 'yield') then decision else {decision} end

-- name: decide_entries
update {tally_outbox} set {after_decision} where {condition}

-- name: discard_entries
-- E1: a part that may have been sent needs its outcome first.
update {tally_outbox} set decision = {decision} where status = 'pending' and operation_id is not null and {members};
update {tally_outbox} set {after_decision} where ({is_stuck} or status = 'pending' and operation_id is null) and {members};

-- name: join_entries
-- The end mark of a transaction that loses its parts here is discarded, because that has never started.
update {tally_outbox} set transaction_id = {transaction}, is_split = 0
where ({is_stuck} or status = 'pending' and operation_id is null) and {members}

-- name: numbers_of_entries
select number from {tally_outbox} where {condition}

-- name: refused_entries_of_rows
select min(number) as first_entry, row_key from {tally_outbox}
where status = 'refused' and reason not in ('transaction', 'outcome_unknown') and row_key <> '-' and {condition}
group by row_key

-- name: replace_entry_rows
update {tally_outbox} set arguments = {arguments}, expect = {expect} where number = {number}

-- name: drop_entries
update {tally_outbox} set status = 'done', reason = 'replaced', detail = null, arguments = null, expect = null, request = null,
  operation_id = null, height = null
where number in {numbers}

-- name: confirm_paused
update {tally_outbox} set {pending_again}, decision = case when {is_delete} then 'confirm' else decision end where {condition}

-- name: earlier_replacements
select number, chain_row from {tally_outbox}
where {is_failed} and operation_id = {operation} and decision = 'replace' and reason = 'transaction' and chain_row is not null

-- name: replace_seen_row
update {tally_outbox} set decision = 'replace', chain_row = {seen}
where number = {number} and status = 'pending' and decision = 'retry' and operation_id is null

-- name: local_deletes_by_table
select target as chain_table, count(*) as deletes, 0 as referenced, max(number) as newest, sum(number) as checksum
from {tally_outbox} where {is_paused_delete} group by target order by target

-- name: count_selected_deletes
select count(*) from {tally_outbox} where ({decided}) and {is_delete}

-- name: counts
status, count(*) as entries, sum(case when {is_delete} then 1 else 0 end) as deletes, sum(is_split) as split

-- name: count_entries
select {counts} from {tally_outbox} group by status

-- name: count_unfinished_entries
select {counts} from {tally_outbox} where {is_unfinished} group by status

-- name: outbox_waits_by_table
-- What is sent together with a paused delete only waits for it.
select target as chain_table,
  case when status in ('refused', 'conflict') then status when status = 'paused' and {is_delete} then 'paused_deletes' end as cause,
  count(*) as row_count, max({age_ms}) as age_ms
from {tally_outbox} where status in ('paused', 'waiting', 'refused', 'conflict') group by 1, 2

-- name: age_of_oldest_entry
select {age_ms} from {tally_outbox} where {oldest_with_status}

-- name: first_failed_entries
select number, status, reason, detail, target, request, chain_row, attempts, operation_id, row_key, old_key, {created_ms} as created_ms
from {tally_outbox} where {is_failed} and reason <> 'transaction' order by status, number limit 20

-- name: long_value_bytes
-- R7.8: an update leaves out longer values, unless it changes them.
256
