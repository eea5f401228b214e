-- PostgreSQL: the triggers that fill tally_outbox. Each table has a function of its own.
--
-- It runs as its owner, so the application needs no right to the outbox. It searches only pg_catalog, and values become
-- text only through the output functions of their types. So no other user can choose code that it runs (R5.1).

-- name: create_capture_function
create function {function} returns trigger language plpgsql
  security definer set search_path = {own_search_path} set row_security = off{output_settings} as {body};
alter function {function} owner to {user};
revoke all on function {function} from public;

-- name: create_column_check
-- R3.1. A trigger finds columns by their names, and a migration can give the name of a shared column to a private one. This
-- function says whether the names still mean the columns that tally_columns has. It is declared immutable, so a session
-- evaluates it only when it plans the trigger. The table is an argument, so each change of it makes a new plan.
create function {has_columns_function}(regclass, text, text[]) returns boolean language plpgsql immutable
  set search_path = {own_search_path} as {body};
alter function {has_columns_function}(regclass, text, text[]) owner to {user};
revoke all on function {has_columns_function}(regclass, text, text[]) from public;

-- name: column_check_body
begin
  return not exists (
    select from {known_columns} where local_table = $2 and column_name = any($3) and relation = $1 and {present_name} is distinct from column_name);
end
-- name: known_columns
-- A restore in another cluster can give a table the same oid, and its columns other numbers.
{tally_columns}, lateral (select case when split_part(column_id, ' ', 1) in ('', {cluster_function}) then split_part(column_id, ' ', 2)::oid end,
      split_part(column_id, ' ', 3)::smallint) id (relation, number)

-- name: revoke_function
-- Default privileges can have given it to others.
declare
  command text;
begin
  for command in
    select distinct format('revoke all on function %s from %I', oid::regprocedure, {role_name})
    from pg_proc, aclexplode(proacl) where oid = {function_literal}::regprocedure and grantee <> proowner
  loop
    execute command;
  end loop;
end

-- name: allow_new_partitions
-- Each new partition gets the triggers, which needs this right.
grant execute on function {function} to {owner}

-- name: create_capture_trigger
create trigger {trigger} {event} on {table} for each {level} execute function {function};
-- R5.2: it also fires for a replica.
alter table {table} enable always trigger {trigger};

-- name: drop_capture_function
drop function {function} cascade

-- name: output_of_value
-- A cast to text could be a function of the type's owner.
case when num_nulls({value}) = 0 then concat({value}) end

-- name: row_as_json
json_object({names}, array[
      {values}])::text

-- name: capture_body
#variable_conflict use_variable
declare
  new_row text;
  old_row text;
  query text;
  is_moving boolean;
  entry_number bigint;
begin
  {check_partition}
  if tg_op = 'TRUNCATE' then
    -- Reading the table could run code of its owner, or its columns have changed. An entry without rows is reported instead.
    -- The query has an IF of its own. Behind an AND, its plan would be started for each row.
    begin
      if exists ({foreign_functions}) then raise insufficient_privilege; end if;
      {check_columns}
      execute {capture_truncated} || tg_relid::regclass || ' tally_row';
    exception when {changed_definition} then
      insert into {tally_outbox} ({captured_columns})
      select {table_name}, {target}, 'update', null, null, txid_current(), 0;
    end;
    return null;
  end if;
  begin
    {check_columns}
    if tg_op <> 'DELETE' then new_row := {new_json}; end if;
    if tg_op <> 'INSERT' then old_row := {old_json}; end if;
  exception when {changed_definition} then
    -- A column or the table has gone, or has another name or type. The application goes on, with a slower query, which finds
    -- each column by the id that tally_columns has for it. Only a table that was restored has none.
    select 'select json_object(array[' || string_agg(quote_literal(label), ', ') || ']::text[], array['
        || string_agg(format('case when num_nulls(($1).%1$I) = 0 then concat(($1).%1$I) end', present), ', ') || '])::text'
      into query
      from (
        select label, case when relation is not null then {present_name}
          else (select attname::text from pg_attribute where attrelid = tg_relid and attname = label) end as present
        from unnest({names}) label left join (select column_name, relation, number from {known_columns} where local_table = {table_name}) known
          on column_name = label and relation = coalesce(pg_partition_root(tg_relid), tg_relid)
      ) labels where present is not null;
    if query is null then return new; end if;
    if tg_op <> 'DELETE' then execute query into new_row using new; end if;
    if tg_op <> 'INSERT' then execute query into old_row using old; end if;
  end;
  {note_partition}
  {pair_moves}
  if new_row is distinct from old_row then
    {omit_long_values}
    insert into {tally_outbox} ({captured_columns})
    select {table_name}, {target}, lower(tg_op), new_row, old_row, txid_current(), 0{note_move};
  end if;
  return null;
end

-- name: check_columns
if not {has_columns_function}({table_literal}::regclass, {table_name}, {names}) then raise undefined_column; end if;
-- name: changed_definition
undefined_column or datatype_mismatch or undefined_table or invalid_schema_name or insufficient_privilege

-- name: omit_long_values
-- R7.8. Short rows are not worth the query.
if tg_op = 'UPDATE' and octet_length(new_row) > 1024 then
      select coalesce(min(now_json), new_row), coalesce(min(was_json), old_row) into new_row, old_row from (
        select json_object(array_agg(label), array_agg(now))::text as now_json, json_object(array_agg(label), array_agg(was))::text as was_json
        from rows from (json_each_text(new_row::json), json_each_text(old_row::json)) pair (label, now, same_label, was)
        where (label <> all({key_names}) and now = was and octet_length(now) > {long_value_bytes}) is not true
        having bool_and(label <> all({key_names}) or now = was)) short;
    end if;

-- name: capture_truncated
-- The function appends the table or the partition.
insert into {tally_outbox} ({captured_columns})
    select {table_name}, {target}, 'truncate', null, {row}, txid_current(), 0 from {only}

-- Only for a partitioned table

-- name: check_partition
-- Its owner could put this function on other tables.
if pg_partition_root(tg_relid) is distinct from to_regclass({table_literal}) then return new; end if;

-- name: note_partition
-- R6.1: a partition can come, get rows and go, all while nobody looks at the catalog.
if tg_op = 'INSERT' then new_row := {partition_mark} || tg_relid || '", ' || substr(new_row, 2); end if;

-- name: pair_moves
-- R6.3: a row that moves to another partition fires the triggers of a delete and an insert. So each change of a key is
-- noted before, and the two entries become one. A writer who forges these settings can only join two entries of their own
-- transaction.
if tg_when = 'BEFORE' then
    begin
      if {new_key} <> {old_key} then
        perform set_config({move_bucket}, {noted_moves} || md5(old_row), true);
      end if;
    exception when undefined_column or datatype_mismatch then null;
    end;
    return new;
  elsif tg_op = 'INSERT' and current_setting('tally.moving', true) <> '' then
    update {tally_outbox} entry set action = 'update', arguments = new_row
    where entry.number = current_setting('tally.moving')::bigint and entry.transaction_id = txid_current()::text
      and entry.action = 'delete' and entry.local_table = {table_name};
    if found then new_row := null; end if;
    perform set_config('tally.moving', '', true);
  elsif tg_op <> 'INSERT' and strpos({noted_moves}, md5(old_row)) > 0 then
    perform set_config({move_bucket}, replace({noted_moves}, md5(old_row), ''), true);
    is_moving := tg_op = 'DELETE';
  end if;
-- name: move_bucket
'tally.moved_' || left(md5(old_row), 3)
-- name: noted_moves
coalesce(current_setting({move_bucket}, true), '')

-- name: note_move
 returning number into entry_number;
    if is_moving then perform set_config('tally.moving', entry_number::text, true); end if
