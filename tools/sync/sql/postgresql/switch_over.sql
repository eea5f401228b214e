-- PostgreSQL: a switch-over.

-- name: create_write_guard
-- CREATE TRIGGER waits for the transactions that have written the table, so none of them commits later.
create function {function}() returns trigger language plpgsql set search_path = {own_search_path}
  as $$ begin raise read_only_sql_transaction using message = {read_only_message}, detail = tg_relid::regclass; end $$;
alter function {function}() owner to {user};
create trigger {guard}_insert before insert on {table} for each row when ({is_application}) execute function {function}();
create trigger {guard}_update before update on {table} for each row when ({is_application}) execute function {function}();
create trigger {guard}_delete before delete on {table} for each row when ({is_application}) execute function {function}();
create trigger {guard}_truncate before truncate on {table} execute function {function}();
alter table {table} enable always trigger {guard}_insert, enable always trigger {guard}_update,
  enable always trigger {guard}_delete, enable always trigger {guard}_truncate;
-- name: is_application
current_setting('tally.applying', true) is distinct from 'on'

-- name: drop_write_guard
drop function if exists {function}() cascade

-- name: free_sequences
-- Those that no default, identity column or extension uses.
select regexp_replace(plain_name, '^public\.', '') as name, sql_name
from pg_sequence join {relations} r on r.oid = seqrelid
where plain_name !~ '^pg_' and has_schema_privilege(relnamespace, 'usage')
  and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = seqrelid and deptype in ('i', 'e'))
  and not exists (select from pg_depend where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass and refobjid = seqrelid)
order by 1

-- name: read_sequence
select {last_key} as last_key, seqincrement < 0 as is_descending, case when seqincrement < 0 then seqmin else seqmax end as final_key
from {sequence}, pg_sequence where seqrelid = {sequence_literal}::regclass
-- name: last_key
last_value::numeric - (not is_called)::int * seqincrement

-- name: move_sequence
select setval({sequence_literal}::regclass, {key}) from {sequence}, pg_sequence
where seqrelid = {sequence_literal}::regclass and sign(seqincrement) * sign(({key}) - ({last_key})) > 0
