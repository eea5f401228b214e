-- PostgreSQL: `check` and `run` try the set-up in a transaction that is rolled back (R8.8).

-- name: begin_trial
savepoint tally_trial
-- name: end_trial
-- It also releases the locks, so that only one table of the application is locked at a time.
rollback to savepoint tally_trial

-- name: try_application_writes
do {body}
-- name: try_deletes
-- The server refuses to update or delete in a published table whose replica identity the publication cannot serve. It does
-- so before it looks at a row, and also for EXPLAIN, which fires no trigger.
declare
  part regclass;
begin
  for part in
    select leaf.oid from pg_publication_rel m join pg_publication p on p.oid = prpubid,
      lateral (select prrelid union select relid::oid from pg_partition_tree(prrelid)) parts (id) join pg_class leaf on leaf.oid = id
    where pubname = {slot} and relkind = 'r' and has_table_privilege(leaf.oid, 'delete')
  loop
    execute 'explain delete from only ' || part || ' where false';
  end loop;
end
