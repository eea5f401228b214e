-- SQLite: the triggers that fill tally_outbox.

-- name: create_capture_trigger
create trigger {trigger} {event} on {table} begin
  {body}
end

-- name: drop_trigger
drop trigger {trigger}

-- name: json_member
-- json_object takes at most 63 columns, no bytes, and only 15 digits of a float.
{label} || case typeof({value}) when 'text' then {text} when 'integer' then {value}
    when 'real' then '{"float":"' || quote({value}) || '"}' when 'blob' then '{"hex":"' || hex({value}) || '"}' else 'null' end

-- name: unless_long_and_unchanged
-- R7.8
case when length(cast(new.{column} as blob)) > {long_value_bytes} and {is_same_value} and {has_same_key} then '' else {member} end

-- name: is_same_value
typeof(new.{column}) = typeof(old.{column}) and new.{column} is old.{column} collate binary

-- name: json_text
json_quote({value} || '')

-- name: marked_json_text
-- For a column without a type, which keeps '5' and 5 apart.
'{"text":' || {json_text} || '}'

-- name: insert_entries
-- There are no transaction ids, but total_changes grows within a connection.
insert into tally_outbox ({captured_columns})
  select {table_name}, {target},
    case when new_row is null then 'delete' when old_row is null then 'insert' else 'update' end,
    new_row, old_row, '~' || total_changes(), 0

-- name: capture_change
{insert_entries}
  from (select {new_json} as new_row, {old_json} as old_row) where new_row is not old_row;

-- REPLACE fires no trigger for the rows that it removes. So tally_replaced gets all that it could remove, before each
-- insert and update of a table with a key.

-- name: noted_rows
from tally_replaced where local_table = {table_name}

-- name: is_gone
not exists (select 1 from {table} tally_row where ({row_key}) is ({noted_key}))

-- name: note_conflicting_rows
delete {noted_rows};
  insert into tally_replaced (local_table, old_row, {key_columns})
  select {table_name}, {row}, {row_key} from {table} tally_row
  where ({conflicts})

-- name: before_insert
{note_conflicting_rows};

-- name: after_insert
{insert_entries}
  from (select null as new_row, old_row {noted_rows} and {is_gone});
  {insert_entries}
  from (select {new_json} as new_row, (select old_row {noted_rows} and ({new_key}) is ({noted_key})) as old_row)
  where new_row is not old_row;
  delete {noted_rows};

-- name: before_update
{note_conflicting_rows} and ({row_key}) is not ({old_key});

-- name: after_update
{insert_entries}
  from (select null as new_row, old_row {noted_rows} and ({is_gone} or ({new_key}) is ({noted_key})));
  {capture_change}
  delete {noted_rows};

-- name: after_delete
{insert_entries}
  from (select null as new_row, {old_json} as old_row);
  delete {noted_rows} and ({old_key}) is ({noted_key});
