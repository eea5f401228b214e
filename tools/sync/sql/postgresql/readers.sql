-- PostgreSQL: who else may use our tables. Nobody gets a right to write them (R5.1). They have rows of the shared tables,
-- so only roles that may read all rows of all tables may read them. Otherwise the backups of these roles would fail (R8.4).
-- The row 'readers' of tally_state has the roles that got their right from us. What a person has granted stays.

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

-- name: reads_all_rows
-- For `grantee`, and a row `other` of pg_class.
(has_table_privilege({role_name}, other.oid, 'select') and has_schema_privilege({role_name}, other.relnamespace, 'usage')
      and (not other.relrowsecurity or grantee = other.relowner and not other.relforcerowsecurity
        or exists (select from pg_roles r where r.oid = grantee and (rolbypassrls or rolsuper))))

-- name: other_tables
(select c.* from pg_class c join pg_namespace n on n.oid = relnamespace
      where relkind in ('r', 'p') and not relispartition and relname !~ '^tally_' and nspname !~ '^pg_'
        and nspname <> 'information_schema'
        and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e'))

-- name: set_readers
declare
  readers name[];
  reader name;
  command text;
  is_ours_alone boolean := not exists (
    select from pg_depend, pg_identify_object(classid, objid, 0) member
    where refclassid = 'pg_namespace'::regclass and refobjid = to_regnamespace(quote_ident({own_schema}))
      and classid <> 'pg_default_acl'::regclass and member.identity !~ '[.]"?tally_');
begin
  select coalesce(array_agg({role_name}), '{}') into readers from (
    select relowner as grantee from {other_tables} other
    union select grantee from {other_tables} other, aclexplode(relacl)
    union select grantee from {our_objects} ours, aclexplode(relacl) where privilege_type = 'SELECT'
  ) candidates
  where not exists (select from {other_tables} other where not {reads_all_rows})
    and grantee not in (select relowner from {our_objects} ours)
    and (is_ours_alone or has_schema_privilege({role_name}, {own_schema}, 'usage'));
  -- Default privileges can have given more.
  for command in
    select distinct format('revoke all on %s from %I', object, {role_name})
    from {our_objects} ours, aclexplode(relacl) where grantee <> relowner
  loop
    execute command;
  end loop;
  foreach reader in array readers loop
    execute format('grant select on %s to %I', (select string_agg(object::text, ', ') from {our_objects} ours), reader);
    if not has_schema_privilege(reader, {own_schema}, 'usage') then
      execute format('grant usage on schema %I to %I', {own_schema}, reader);
    end if;
  end loop;
  insert into {tally_state} values ('readers', readers::text) on conflict (name) do update set value = excluded.value;
end

-- name: limit_readers
declare
  reader name;
begin
  for reader in
    select distinct {role_name} from pg_class ours, aclexplode(ours.relacl), {tally_tables} shared, pg_class other
    where ours.oid = {outbox_literal}::regclass
      and {role_name} in (select unnest(value::name[]) from {tally_state} where name = 'readers')
      and role is not null and other.oid = to_regclass(sql_name) and not {reads_all_rows}
  loop
    execute format('revoke select on %s from %I', (select string_agg(object::text, ', ') from {our_objects} ours), reader);
    update {tally_state} set value = array_remove(value::name[], reader)::text where name = 'readers';
  end loop;
end
