-- What is done with tally_erasures, the orders that this copy has not confirmed yet.

-- name: is_open_erasure
stage not in ('erased', 'kept')

-- name: erased_through
select value from {tally_state} where name = 'erased_through'

-- name: read_erasures
select * from {tally_erasures} where {condition} order by number

-- name: is_erasure_under_keys
{is_open_erasure} and local_key in {keys}

-- name: is_erasure_after
{is_open_erasure} and number > {number}

-- name: is_erasure_in_table
{is_open_erasure} and local_table = {table_name}

-- name: update_erasure
update {tally_erasures}
set stage = {stage}, local_key = {local_key}, last_entry = {last_entry}, old_values = {old_values}, problem = {problem}
where number = {number} and stage <> 'kept'

-- name: copy_erasure
-- Gives another local table this order as it stands, unless that table has it already.
insert into {tally_erasures} (height, place, local_table, chain_table, row_key, row_identity,
  is_earlier_key, spared, fields, stage, local_key, last_entry, old_values)
select e.height, e.place, {table_name}, e.chain_table, e.row_key, e.row_identity,
  e.is_earlier_key, e.spared, e.fields, e.stage, e.local_key, e.last_entry, e.old_values
from {tally_erasures} e
left join {tally_erasures} same on same.local_table = {table_name} and same.height = e.height and same.row_key = e.row_key
  and (same.place = e.place or (same.place is null and e.place is null))
  and coalesce(same.row_identity, '') = coalesce(e.row_identity, '') and coalesce(same.fields, '') = coalesce(e.fields, '')
where e.number = {number} and same.number is null

-- name: set_erasure_stage
update {tally_erasures} set stage = {stage}, problem = null where number in {numbers} and {is_open_erasure}

-- name: delete_erasures
delete from {tally_erasures} where number in {numbers}

-- name: delete_lost_erasures
-- A recovery has lost these orders, and their places are used again.
delete from {tally_erasures} where height > {height}

-- name: accept_lost_erasures
update {tally_erasures} set stage = 'kept', problem = 'a person has accepted a table that may have the row'
where local_table = {table_name} and stage in ('open', 'lost', {stage})

-- name: count_open_erasures
select case when problem is null then 0 else 1 end as needs_person, count(*) as row_count, max({age_ms}) as age_ms
from {tally_erasures} where {is_open_erasure} group by 1

-- name: erasure_waits_by_table
select chain_table, case when problem is not null then 'erasure' end as cause, count(*) as row_count, max({age_ms}) as age_ms
from {tally_erasures} where {is_open_erasure} group by 1, 2

-- name: first_erasure_problems
select local_key, problem from {tally_erasures} where {is_open_erasure} and problem is not null order by number limit 20

-- name: forget_inbox_values
-- A digest would confirm a guess, and the message of a constraint can quote a value.
update {tally_inbox} set replaced = 0, problem = case when status = 'rejected' then 'it is tried again' else problem end
where row_key in {keys}
