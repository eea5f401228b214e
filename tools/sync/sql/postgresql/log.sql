-- PostgreSQL: what is needed to read its log. Only the publications and the slot are made in the database.

-- The catalog

-- name: describe_log
select current_setting('wal_level') as wal_level, current_setting('server_encoding') as encoding,
  current_setting('max_slot_wal_keep_size') = '-1' as is_unlimited, pg_is_in_recovery() as is_standby,
  current_setting('synchronous_standby_names') ~* {matches_us} as would_be_synchronous,
  least(current_setting('max_wal_senders')::int, current_setting('max_replication_slots')::int
    - (select count(*) from pg_replication_slots where not starts_with(slot_name, {slot}))) >= 2 as has_room,
  current_setting('server_version_num')::int >= 140000 as has_messages,
  current_setting('server_version_num')::int >= 180000 as publishes_generated_columns,
  exists (select from pg_roles where rolname = current_user and (rolsuper or rolreplication)
    or rolname = 'rds_replication' and pg_has_role(oid, 'usage')) as may_replicate,
  has_database_privilege(current_database(), 'create') as may_create
-- name: matches_us
'\*|(^|[\s,("])tally($|[\s,)"])'

-- name: describe_publications
-- Under another name, even for a moment, the log cannot be decoded with it. That gives its row another xmin.
select pubname as name, concat(oid, ' ', xmin) as version, pg_has_role(pubowner, 'usage') as may_alter,
  coalesce(to_jsonb(p) ->> 'pubgencols', 's') = 's' and
  pubinsert and pubviaroot and not puballtables and (pubname = {slot}) = all(array[pubupdate, pubdelete, pubtruncate]) as is_intact
from pg_publication p where starts_with(pubname, {slot}) order by pubname

-- name: published_tables
-- Filters of rows and columns exist since version 15.
select pubname as name, sql_name, m.oid as version,
  coalesce(to_jsonb(m) ->> 'prqual', to_jsonb(m) ->> 'prattrs') is null as is_whole
from pg_publication_rel m join pg_publication p on p.oid = prpubid join {relations} r on r.oid = prrelid
where starts_with(pubname, {slot})

-- name: replica_identities
-- One row for each table, and one for each of its partitions.
select r.oid, sql_name, pg_has_role(root.relowner, 'usage') as may_publish, part.relreplident = 'f' as is_full,
  part.relpersistence = 'p' and part.relkind in ('r', 'p') and not root.relispartition as is_logged,
  exists (select from pg_attribute where attrelid = part.oid and attgenerated = 'v' and not attisdropped) as has_virtual_column,
  (select string_agg('''' || replace(attname, '''', '''''') || '''', ',') from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey[:indnkeyatts - 1])
    where indrelid = part.oid and indimmediate and indisvalid
      and case part.relreplident when 'd' then indisprimary when 'i' then indisreplident end) as columns
from {relations} r join pg_class root on root.oid = r.oid,
  lateral (select root.oid union select relid::oid from pg_partition_tree(root.oid)) parts join pg_class part on part.oid = parts.oid
where root.relkind in ('r', 'p') and sql_name = any({names})

-- The set-up

-- name: grant_replication
alter role {user} replication

-- name: create_publication
create publication {publication} for table {tables} with (publish = {actions}, publish_via_partition_root = true{options})
-- name: with_generated_columns
-- Since version 18, the server refuses updates of a table with REPLICA IDENTITY FULL unless they are published.
, publish_generated_columns = stored
-- name: add_to_publication
alter publication {publication} add table {tables}
-- name: drop_from_publication
alter publication {publication} drop table {tables}
-- name: drop_publication
drop publication {publication}

-- The slot

-- name: describe_slot
select confirmed_flush_lsn as lsn, wal_status <> 'lost' and confirmed_flush_lsn is not null as is_usable,
  coalesce(pg_current_wal_lsn() - restart_lsn, 0) as retained_bytes
from pg_replication_slots where slot_name = {slot} and database = current_database()

-- name: drop_slot
select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = {slot} and {condition}
-- name: is_slot_of_this_database
database = current_database()

-- name: flush_log
-- Afterwards, the log on disk has all commits so far, also the asynchronous ones.
begin;
set local synchronous_commit = local;
select pg_logical_emit_message(true, 'tally', '');
commit;
-- name: end_of_log
select pg_current_wal_flush_lsn() as lsn

-- name: visible_transactions
select pg_current_snapshot()::text as snapshot

-- name: copy_slot
-- The session drops it when it ends.
select slot_name from pg_copy_logical_replication_slot({slot}, {slot} || '_' || pg_backend_pid(), true)
-- name: peek_at_slot
select encode(data, 'hex') as message from pg_logical_slot_peek_binary_changes({copy}, null, {count},
  'proto_version', '1', 'publication_names', {publications}{options})
-- name: peek_at_messages
, 'messages', 'true'

-- name: mark_as_applied
select pg_logical_emit_message(true, 'tally', {mark}::text)

-- On a replication connection

-- name: identify_system
IDENTIFY_SYSTEM
-- name: timeline_history
TIMELINE_HISTORY {timeline}
-- name: create_slot
CREATE_REPLICATION_SLOT {name} {lifetime} LOGICAL pgoutput EXPORT_SNAPSHOT
-- name: start_stream
START_REPLICATION SLOT {name} LOGICAL 0/0 (proto_version '1', publication_names {publications}{options})
-- name: stream_messages
, messages 'true'

-- A repair

-- name: import_snapshot
begin isolation level repeatable read read only;
set transaction snapshot {snapshot};

-- name: was_rewritten
-- A snapshot does not see the rows of a table that was rewritten since. pg_class is read as it was, the function as it is.
select 1 from pg_class where oid in {parts} and relkind = 'r' and relfilenode is distinct from pg_relation_filenode(oid) limit 1

-- name: read_columns
select {columns} from {table} tally_row where {condition} {order}
