-- PostgreSQL: what is read about tables. Nothing here changes the database.

-- name: relations
-- Each has the statements that give us a right; NULL if we have it.
(select r.oid, relnamespace, nspname || '.' || relname as plain_name,
    '"' || replace(nspname, '"', '""') || '"."' || replace(relname, '"', '""') || '"' as sql_name,
    case when not ({may_select}) then format({grant_format}, 'select') end as read_grant,
    case when not ({may_select} and has_table_privilege(r.oid, 'update'))
      then format({grant_format}, 'select, update') end as lock_grant,
    case when not ({may_select} and has_table_privilege(r.oid, 'insert') and has_table_privilege(r.oid, 'update')
        and has_table_privilege(r.oid, 'delete'))
      then format({grant_format}, 'select, insert, update, delete') end as write_grant
  from pg_class r join pg_namespace s on s.oid = relnamespace)
-- name: may_select
has_schema_privilege(relnamespace, 'usage') and has_table_privilege(r.oid, 'select')
-- name: grant_format
'grant usage on schema %1$s to %2$I; grant %4$s on %3$s to %2$I', relnamespace::regnamespace, current_user, r.oid::regclass

-- name: operators
(select oid, format('operator(%s.%s)', oprnamespace::regnamespace, oprname) as sql_name from pg_operator)

-- name: equalities
-- The equality of each operator class.
(select l.oid as class, opcdefault, opcintype, amopopr as operator from pg_opclass l join pg_amop
  on amopfamily = opcfamily and amoplefttype = opcintype and amoprighttype = opcintype and amopstrategy = 3
    and amopmethod = (select oid from pg_am where amname = 'btree'))

-- name: parts
-- The table, and its partitions.
(select {oid}::oid union select relid::oid from pg_partition_tree({oid}::oid))

-- name: user_schemas
select pg_catalog.unnest(pg_catalog.current_schemas(false)) as schema_name, current_user as user_name,
  pg_catalog.current_setting('server_encoding') as encoding

-- name: use_own_search_path
set search_path = {own_search_path}

-- name: schemas_with_state
select nspname from pg_class join pg_namespace n on n.oid = relnamespace where relname = 'tally_state'

-- name: has_schema
select 1 from pg_namespace where nspname = {schema}

-- name: list_tables
-- Without partitions, and without the tables of extensions.
select nspname, relname from pg_class c join pg_namespace n on n.oid = relnamespace
where relkind in ('r', 'p') and not relispartition and nspname !~ '^pg_' and nspname <> 'information_schema'
  and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
order by array_position({schemas}, nspname::text), 1, 2

-- name: describe_table
select c.oid, sql_name, read_grant, write_grant, relowner::regrole as owner, relkind = 'p' as is_partitioned,
  relkind not in ('r', 'p') or relkind = 'r' and exists (select from pg_inherits where inhparent = c.oid) as is_view_or_parent,
  relkind not in ('r', 'p') or not (rolsuper or pg_has_role(relowner, current_user, 'member')
    or pg_has_role(relowner, 'member') and not (select rolsuper from pg_roles where rolname = current_user)) as is_foreign,
  exists (select from pg_constraint where conrelid = c.oid and conname = {mark}) as has_mark,
  row_security_active(c.oid) as has_row_security, obj_description(c.oid, 'pg_class') as comment
from pg_class c join pg_namespace n on n.oid = c.relnamespace join pg_roles u on u.oid = relowner
  join {relations} r on r.oid = c.oid
where relname = {table_name} and array_position({schemas}, nspname::text) > 0
order by array_position({schemas}, nspname::text) limit 1

-- name: foreign_functions
-- Those of other ordinary users in the table's defaults, constraints, indexes and statistics. The planner runs some of
-- them even for a SELECT.
select distinct p.oid::regproc::text from (
        select classid, objid from pg_depend where refclassid = 'pg_class'::regclass and refobjid in {parts}
          and classid in ('pg_class'::regclass, 'pg_attrdef'::regclass, 'pg_constraint'::regclass, 'pg_statistic_ext'::regclass)
        union select 'pg_class'::regclass, * from {parts} parts
        union select 'pg_constraint'::regclass, c.oid from pg_constraint c join pg_attribute on atttypid = contypid
          where attrelid = {oid}
      ) users join pg_depend d using (classid, objid)
      left join pg_operator o on d.refclassid = 'pg_operator'::regclass and o.oid = d.refobjid
      join pg_proc p on p.oid = case when d.refclassid = 'pg_proc'::regclass then d.refobjid else o.oprcode::oid end
      where not pg_has_role(proowner, current_user, 'member') order by 1

-- name: describe_columns
select attname as name, format_type(atttypid, atttypmod) as type, coalesce(b.typname, t.typname) as type_name,
  t.typcategory as category, coalesce(format_type(b.oid, t.typtypmod), format_type(atttypid, atttypmod)) as base_type,
  col_description(attrelid, attnum) as comment, attgenerated <> '' as is_generated, not attnotnull as is_nullable,
  attidentity = 'a' as is_always_numbered,
  exists ({dependents} and classid = 'pg_rewrite'::regclass) as is_in_view,
  exists (select from pg_index where indrelid = attrelid and (indisunique or indisexclusion) and (attnum = any(indkey)
    or exists ({dependents} and classid = 'pg_class'::regclass and objid = indexrelid))) as is_unique,
  (select sql_name from {operators} o where o.oid = (
    select operator from {equalities} e where opcdefault and opcintype = coalesce(b.oid, t.oid) limit 1)) as equals,
  -- A row of the catalog gets another xmin with each change.
  concat(attnum, ' ', pg_attribute.xmin, case when atttypid >= 16384 then ({version_of_type}) end) as version,
  (select string_agg('''' || replace(enumlabel, '''', '''''') || '''', ',' order by enumsortorder)
    from pg_enum where enumtypid in (t.oid, b.oid)) as choices,
  (select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = attrelid and adnum = attnum) as default_sql,
  (select sql_name from {relations} r where r.oid = (select seqrelid from pg_sequence where seqrelid in (
    select objid from pg_depend
    where refobjid = attrelid and refobjsubid = attnum and deptype = 'i' and refclassid = 'pg_class'::regclass
    union select refobjid from pg_attrdef d join pg_depend
      on classid = 'pg_attrdef'::regclass and objid = d.oid and refclassid = 'pg_class'::regclass
    where adrelid = attrelid and adnum = attnum) limit 1)) as sequence,
  {column_id} as column_id
from pg_attribute join pg_type t on t.oid = atttypid left join pg_type b on b.oid = t.typbasetype
where attnum > 0 and not attisdropped and attrelid = {oid} order by attnum
-- name: column_id
{cluster} || ' ' || attrelid || ' ' || attnum
-- name: version_of_type
-- Of the column's type, and of all types within it. A label or an attribute that changes there changes the column's values.
with recursive within (oid) as (
    select pg_attribute.atttypid union
    select inner_type from within join pg_type y using (oid), lateral (
      select y.typelem union all select y.typbasetype
      union all select member.atttypid from pg_attribute member where member.attrelid = y.typrelid and member.attnum > 0
      union all select rngsubtype from pg_range r where y.oid::text in (rngtypid::text, to_jsonb(r) ->> 'rngmultitypid')
    ) parts (inner_type) where inner_type >= 16384)
  select md5(string_agg(version::text, ' ' order by version::text)) from within join pg_type y using (oid), lateral (
    select y.xmin union all select xmin from pg_enum where enumtypid = y.oid
    union all select xmin from pg_attribute member where member.attrelid = y.typrelid and member.attnum > 0) parts (version)
-- name: dependents
select from pg_depend where refobjid = attrelid and refobjsubid = attnum

-- name: shape_of_table
-- Its columns and partitions. The names are those that a statement would find now, whatever snapshot this one has.
with recursive parts (oid) as (select to_regclass({table_literal})::oid union select inhrelid from parts join pg_inherits on inhparent = oid)
select {column_id} || ' ' || {present_name} from pg_attribute, lateral (select attrelid, attnum) id (relation, number)
where attrelid = to_regclass({table_literal}) and attnum > 0 and not attisdropped
union all
select oid::text from parts
-- name: present_name
-- Of the column `number` of the table `relation`; NULL if it was dropped.
case when has_column_privilege(relation, number, 'select') is not null
    then (pg_identify_object_as_address('pg_class'::regclass, relation, number)).object_names[3] end

-- name: find_sequence
-- By its name in a default such as nextval('name'::text), which the catalog does not record as a dependency.
select (select sql_name from {relations} r where r.oid = c.oid)
from pg_class c join pg_namespace n on n.oid = relnamespace, parse_ident({name}, false) parts
where relkind = 'S' and relname = parts[cardinality(parts)]
  and nspname::text = any(case when cardinality(parts) = 1 then {schemas} else array[parts[cardinality(parts) - 1]] end)
order by array_position({schemas}, nspname::text) limit 1

-- name: describe_money
-- With the locale that our session had before it chose C, which it then has again.
select locale, scale(amount) as decimals, set_config('lc_monetary', 'C', true)
from (select reset_val as locale, ('1' || left(set_config('lc_monetary', reset_val, true), 0))::money::numeric as amount
  from pg_settings where name = 'lc_monetary' offset 0) in_locale

-- name: describe_indexes
-- One row for each part of each index.
select i as place, relname as name, indisprimary as is_primary,
  indisunique and indisvalid and indpred is null and indexprs is null as is_unique,
  k.oid is not null as is_deferrable,
  indpred is null and relam = (select oid from pg_am where amname = 'btree') as is_plain,
  (select attname from pg_attribute where attrelid = indrelid and attnum = indkey[i - 1]) as column_name,
  pg_get_indexdef(indexrelid, i, true) as expression,
  (select sql_name from {operators} o where o.oid = coalesce(conexclop[i],
    (select operator from {equalities} e where class = indclass[i - 1] limit 1))) as conflicts,
  coalesce(pg_get_expr(indpred, indrelid), 'true') as predicate
from pg_index join pg_class c on c.oid = indexrelid
  left join pg_constraint k on conindid = indexrelid and condeferrable and contype in ('p', 'u', 'x'),
  generate_series(1, indnkeyatts) i
where indrelid = {oid} order by indexrelid, i

-- name: describe_triggers
-- Triggers and rules, and what else can show that a change has bypassed the capture (R6.1). The row of a trigger gets
-- another xmin when it is switched off or on. One of ours that somebody has narrowed counts as one for replicas.
select case when {is_our_function} and starts_with(tgname, '0_' || proname) then 'ours' else 'application' end as kind,
  tgname::text as name,
  case when tgenabled = 'A' and (tgqual is not null or tgattr::text <> ''
      or tgtype <> case when tgname ~ '_truncate$' then 34 when tgname ~ '_move$' then 19 else 29 end)
    then 'R' else tgenabled::text end as enabled,
  t.xmin::text as version
from pg_trigger t join pg_proc p on p.oid = tgfoid where tgfoid >= 16384 and tgrelid in {parts}
union all
select 'application', tgname, tgenabled::text, '' from pg_trigger where not tgisinternal and tgfoid < 16384 and tgrelid in {parts}
union all
select 'application', rulename, ev_enabled::text, '' from pg_rewrite where ev_type <> '1' and ev_class in {parts}
union all
select 'part', oid::text, '', case relkind when 'p' then xmin::text else relfilenode::text end from pg_class where oid in {parts}
union all
select 'membership', inhrelid::text, '', xmin::text from pg_inherits where inhrelid in {parts}
union all
select 'function', proname, '', xmin::text from pg_proc p
where {is_our_function} and (starts_with(proname, {mark}) or p.oid in (select tgfoid from pg_trigger where tgrelid = {oid}))
order by 1, 2, 3, 4
-- name: is_our_function
proname ~ '^tally_[0-9a-f]{12}' and pg_get_userbyid(proowner) = current_user
  and pronamespace::regnamespace::text = quote_ident({own_schema})

-- name: triggers_version
select count(*), sum(xmin::text::bigint) from (select xmin from pg_trigger union all select xmin from pg_rewrite) parts

-- name: foreign_keys
-- One row for each column of each key.
select i as place, conname as name, confdeltype as on_delete, confupdtype as on_update,
  condeferrable as is_deferrable, confmatchtype = 'f' as matches_full,
  (select sql_name from {relations} r where r.oid = conrelid) as child,
  (select sql_name from {relations} r where r.oid = confrelid) as parent,
  (select sql_name from {relations} r where r.oid = coalesce(pg_partition_root(conrelid)::oid, conrelid)) as child_table,
  (select sql_name from {relations} r where r.oid = coalesce(pg_partition_root(confrelid)::oid, confrelid)) as parent_table,
  (select plain_name from {relations} r where r.oid = conrelid) as child_name,
  (select read_grant from {relations} r where r.oid = conrelid) as read_child_grant,
  (select read_grant from {relations} r where r.oid = confrelid) as read_parent_grant,
  (select lock_grant from {relations} r where r.oid = confrelid) as lock_parent_grant,
  (select attname from pg_attribute where attrelid = conrelid and attnum = conkey[i]) as child_column,
  (select attname from pg_attribute where attrelid = confrelid and attnum = confkey[i]) as parent_column,
  (select sql_name from {operators} o where o.oid = conpfeqop[i]) as equals,
  -- confdelsetcols exists since version 15.
  coalesce(nullif(to_jsonb(c) -> 'confdelsetcols', 'null') @> to_jsonb(conkey[i]), true) as is_cleared
from pg_constraint c, generate_subscripts(conkey, 1) i
where contype = 'f' and conparentid = 0 order by c.oid, i

-- name: catalog_version
-- Changes with the rows of the catalog that the queries here read. Temporary tables come and go, and are left out.
select concat_ws(' ', count(*), sum(xmin::text::bigint), pg_conf_load_time(), (select md5(string_agg(r::text, '' order by oid)) from pg_roles r))
from (
  select xmin from pg_class where oid >= 16384 and relpersistence <> 't'
  union all select a.xmin from pg_attribute a join pg_class c on c.oid = attrelid
    where c.oid >= 16384 and attrelid >= 16384 and relpersistence <> 't' and relkind in ('r', 'p', 'c') and attnum > 0
  union all select xmin from pg_proc where oid >= 16384
  union all select xmin from pg_constraint where oid >= 16384
  union all select xmin from pg_index where indexrelid >= 16384
  union all select xmin from pg_trigger union all select xmin from pg_rewrite union all select xmin from pg_attrdef
  union all select xmin from pg_inherits union all select xmin from pg_type where oid >= 16384 and typtype in ('d', 'e', 'r')
  union all select xmin from pg_enum union all select xmin from pg_sequence union all select xmin from pg_namespace
  union all select xmin from pg_statistic_ext union all select xmin from pg_auth_members
  union all select xmin from pg_database where datname = current_database()
  union all select xmin from pg_publication union all select xmin from pg_publication_rel
) parts

-- name: keys_version
select count(*), sum(oid::bigint) from pg_constraint where contype = 'f'

-- name: describe_sequence
select seqincrement as increment, pg_has_role(relowner, 'usage') as is_owned,
  has_sequence_privilege(seqrelid, 'select') and has_sequence_privilege(seqrelid, 'update') as may_move,
  case when has_sequence_privilege(seqrelid, 'select') then pg_sequence_last_value(seqrelid) end as last_value
from pg_sequence join pg_class c on c.oid = seqrelid where seqrelid = {sequence_literal}::regclass

-- name: describe_user
select current_setting('is_superuser') = 'on' as is_superuser,
  current_setting('server_version_num')::int / 10000 as version

-- name: grant_replica_role
grant set on parameter session_replication_role to {user}

-- name: describe_server
select current_database() as name, concat(inet_server_addr(), ' ', current_setting('port')) as location

-- name: cluster_identifier
select system_identifier from pg_control_system()
