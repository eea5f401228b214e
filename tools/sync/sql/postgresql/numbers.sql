-- PostgreSQL: the numbers of tally_outbox.
--
-- A sequence would change what lastval() returns to the application (R8.1). So each entry writes an empty message to the
-- write-ahead log, and takes its position. Positions are unique, and ascend across all sessions, also after a fail-over.
-- A message has more than 32 bytes, so the numbers stay unique when they are divided by that.
--
-- The log of another cluster begins anew. So a dump that is restored there begins a new era, whose numbers are above all
-- earlier ones. The row 'numbering' of tally_state has the era, and the cluster in which it has begun.

-- name: next_entry_number
{first_number_function} + (pg_logical_emit_message(true, 'tally', ''::text) - '0/0'::pg_lsn)::bigint / 32

-- name: outbox_key
bigint primary key default {next_entry_number}

-- name: create_numbering
-- Both are declared immutable, so that a session evaluates them only when it plans a statement. Their results change
-- only with the cluster.
create function {cluster_function} returns text language plpgsql immutable
  security definer set search_path = {own_search_path} as {cluster_body};
create function {first_number_function} returns bigint language plpgsql immutable
  security definer set search_path = {own_search_path} as {first_number_body};
alter function {cluster_function} owner to {user};
alter function {first_number_function} owner to {user};
revoke all on function {cluster_function} from public;
-- For applications that insert into the outbox themselves.
grant execute on function {first_number_function} to public;

-- name: cluster_body
begin
  return (select system_identifier from pg_control_system());
exception when insufficient_privilege then
  -- A restore also gives each table a new id.
  return {outbox_literal}::regclass::oid;
end

-- name: first_number_body
begin
  return coalesce((
    select split_part(value, ' ', 1)::bigint + (split_part(value, ' ', 2) <> {cluster_function})::int
    from {tally_state} where name = 'numbering'), 0) << 44;
end

-- name: record_numbering
-- The era stays the same, and the next restore begins another one. But a dump can also come back to a cluster of the same
-- name with a shorter log. Then the next era begins now, and the sessions must plan their statements again.
declare
  era bigint := {first_number_function} >> 44;
  newest bigint := (select max(number) from {tally_outbox});
begin
  if {next_entry_number} <= newest then
    era := (newest >> 44) + 1;
    alter function {first_number_function} immutable;
  end if;
  insert into {tally_state} values ('numbering', concat(era, ' ', {cluster_function}))
  on conflict (name) do update set value = excluded.value;
end


-- name: clean_up_database
drop function if exists {first_number_function}, {cluster_function}, {has_columns_function}(regclass, text, text[]) cascade
