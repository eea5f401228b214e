-- PostgreSQL: who else may use our tables. Nobody gets a right to write them (R5.1). They have rows of the shared tables,
-- so only roles that may read all tables may read them. Otherwise the backups of these roles would fail (R8.4).

-- name: run_block
do {body}

-- name: our_objects
-- Our tables, and their sequences.
(select c.oid::regclass as object, relacl, relowner from pg_class c
    where c.oid = any({our_tables}::regclass[]) or relkind = 'S' and c.oid in (
      select objid from pg_depend
      where deptype = 'i' and classid = 'pg_class'::regclass and refobjid = any({our_tables}::regclass[])))

-- name: role_name
case grantee when 0 then 'public' else pg_get_userbyid(grantee) end

-- name: other_tables
(select c.oid, relacl, relowner from pg_class c join pg_namespace n on n.oid = relnamespace
      where relkind in ('r', 'p') and not relispartition and relname !~ '^tally_' and nspname !~ '^pg_'
        and nspname <> 'information_schema'
        and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e'))

-- name: set_readers
declare
  readers name[];
  reader name;
  command text;
begin
  select array_agg({role_name}) into readers from (
    select relowner as grantee from {other_tables} others
    union select grantee from {other_tables} others, aclexplode(relacl)
    union select grantee from {our_objects} ours, aclexplode(relacl) where privilege_type = 'SELECT'
  ) candidates
  where not exists (select from {other_tables} others where not has_table_privilege({role_name}, others.oid, 'select'));
  -- Default privileges can have given more.
  for command in
    select distinct format('revoke all on %s from %I', object, {role_name})
    from {our_objects} ours, aclexplode(relacl) where grantee <> relowner
  loop
    execute command;
  end loop;
  foreach reader in array coalesce(readers, '{}') loop
    execute format('grant select on %s to %I', (select string_agg(object::text, ', ') from {our_objects} ours), reader);
    if not has_schema_privilege(reader, {own_schema}, 'usage') then
      execute format('grant usage on schema %I to %I', {own_schema}, reader);
    end if;
  end loop;
end

-- name: limit_readers
-- For each table that becomes shared. An application that may insert into the outbox has its rights from a person.
declare
  command text;
begin
  for command in
    select distinct format('revoke select on %s from %I', object, {role_name})
    from {our_objects} ours, aclexplode(relacl)
    where grantee <> relowner and not has_table_privilege({role_name}, {table_literal}, 'select')
      and not has_table_privilege({role_name}, {outbox_literal}, 'insert')
  loop
    execute command;
  end loop;
end
