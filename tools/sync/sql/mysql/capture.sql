-- MariaDB and MySQL: the triggers that fill tally_outbox. They run as their definer, so the application needs no right to it.

-- name: create_capture_trigger
create trigger {trigger} {event} on {table} for each row {body}

-- name: probe_for_triggers
-- R8.8: the server checks the rights before it misses the column.
create trigger tally_probe after insert on {table} for each row set @tally_probe = new.tally_no_such_column

-- name: drop_trigger
drop trigger {trigger}

-- name: lock_for_triggers
-- No change may pass between the old triggers and the new ones.
lock tables {table} write, tally_outbox write;
-- A trigger keeps the mode in which it was created.
{relax_conversions};
drop trigger if exists tally_outbox_guard;
-- R5.2: a temporary table can take the name of the outbox, but cannot have a trigger. So the capture first inserts a row
-- that this trigger of the real outbox refuses, with an error of its own.
create trigger tally_outbox_guard before insert on tally_outbox for each row
  if new.number = -1 then signal sqlstate '45T01'; end if;

-- name: lock_for_removal
lock tables {table} write
-- name: unlock_after_triggers
{restore_conversions};
unlock tables;
-- name: unlock_after_removal
unlock tables

-- name: capture_body
capture: begin
  declare new_row, old_row, tally_member longtext {exact_collation};
  -- If the row is longer than max_allowed_packet, the application goes on, and the outbox shows the loss.
  declare exit handler for 1054, 1301 {insert_entry_without_rows};
  -- insert_id would choose the number of the entry.
  if @@session.insert_id <> 0 then
    signal sqlstate '45000' set message_text = 'tally sync cannot capture with insert_id';
  end if;
  begin
    declare exit handler for sqlstate '45T01' begin end;
    declare continue handler for 1054 begin end;
    insert into tally_outbox (number, status) values (-1, '');
    signal sqlstate '45000' set message_text = 'tally_outbox is not the table of tally sync';
  end;
  begin
    -- If a column is gone, the others are read one by one. It may only have another name for a moment, so the entry is marked.
    declare exit handler for 1054 begin
      declare continue handler for 1054 begin end;
      set new_row = if({action} = 'delete', null, json_object({incomplete_mark}, 1));
      {read_each_column}
    end;
    set new_row = {new_json};
    set old_row = {old_json};
  end;
  if not (new_row <=> old_row) then
    begin
      declare continue handler for 1054 begin end;
      {check_ignored_update}
      {omit_long_values}
    end;
    {set_transaction}
    insert into tally_outbox ({captured_columns})
    values ({table_name}, {target}, {action}, new_row, old_row, {transaction_id}, 0);
  end if;
  {release_staged}
end

-- name: add_member
-- A statement that fails sets its variable to NULL. In MySQL, json_object() has another collation than the variables.
set tally_member = {member};
      set {row}_row = json_merge_preserve(coalesce({row}_row, '{}'), coalesce(tally_member, '{}')), tally_member = null;

-- name: omit_long_value
-- R7.8
if length(new.{column}) > {long_value_bytes} and binary new.{column} = binary old.{column} and binary {new_key} = binary {old_key} then
      -- MariaDB gives NULL for what it cannot parse.
      if json_remove(new_row, {path}) is not null and json_remove(old_row, {path}) is not null then
        set new_row = json_remove(new_row, {path}), old_row = json_remove(old_row, {path});
      end if;
    end if;

-- name: is_too_long
-- No operation can hold it, and its JSON could be longer than max_allowed_packet.
length({value}) > 1048576

-- name: lacks_unicode
-- The server writes a question mark for such a character.
char_length(replace(convert({value} using utf8mb4), '?', '')) <> char_length(replace({value}, '?', ''))

-- name: insert_entry_without_rows
insert into tally_outbox ({captured_columns}) values ({table_name}, {target}, {action}, null, null, null, 0)

-- name: check_ignored_update
-- MariaDB fires the trigger also for a row that UPDATE IGNORE skips. Its entry is given up, and not left out, because a
-- temporary table could hide the row from this query.
if exists (select 1 from {table} tally_row where {has_old_key} and binary {row} = binary old_row lock in share mode) then
      insert into tally_outbox ({captured_columns}, decision)
      values ({table_name}, {target}, 'update', new_row, old_row, concat(connection_id(), ' ignored'), 1, 'discard');
      leave capture;
    end if;

-- Transactions

-- name: transaction_id
concat(connection_id(), ' ', @tally_transaction)

-- name: set_transaction
-- It is slow, so it happens once for each statement. If MySQL does not tell the number (1142), each statement counts as
-- a transaction.
if not (@tally_statement <=> now(6)) then begin
      declare continue handler for 1142 begin end;
      set @tally_statement = now(6), @tally_session = coalesce(@tally_session, uuid()), @tally_number = null;
      set @tally_number = {transaction_number};
      set @tally_transaction = concat(@tally_session, ' ', coalesce(@tally_number, now(6)));
    end; end if;

-- name: mariadb_transaction_number
-- MariaDB has no number for a transaction, but counts their ends.
if(@@in_transaction = 0, now(6), (select sum(variable_value) from information_schema.session_status
        where variable_name in ('COM_BEGIN', 'COM_COMMIT', 'COM_ROLLBACK', 'COM_XA_START')))

-- name: mysql_transaction_number
(select event_id from performance_schema.events_transactions_current
        where thread_id = ps_current_thread_id() and state = 'ACTIVE')

-- Cascades (R7.6). Foreign keys fire no trigger, so a trigger before the parent's change writes entries for the rows that
-- they are about to change. IGNORE can still skip the parent, so these count as discarded until its own trigger fires.
-- Meanwhile they form a list: {last_staged} has the number of the last one, and `height` the negative number of the one before.

-- name: staging_body
begin
  declare exit handler for 1054, 1146, 1301 {insert_entry_without_rows};
  set {last_staged} = null;
  if @@foreign_key_checks and ({cascades}) then
    {set_transaction}
    {stage_children}
  end if;
end

-- name: lock_cascaded_rows
-- The foreign key is about to lock these rows exclusively. If we shared them first, and another writer queued for one in
-- between, that would be a deadlock. The server refuses this lock if the application's statement uses the table (1442).
begin
      declare tally_count bigint;
      declare continue handler for 1142, 1176, 1442 begin end;
      select count(*) into tally_count{source} for update;
    end;

-- name: stage_rows_by_indexes
-- Only a locking read sees the newest rows, and without the right index it would also lock those of other parents. If an
-- index has been dropped or renamed (1176), the server chooses until the trigger is replaced. MariaDB cannot open a cursor
-- after another one has failed, so a query without rows finds that out.
begin
      declare tally_count bigint;
      begin
        declare exit handler for 1176 begin end;
        select {probes} into tally_count;
      end;
      if tally_count is not null then {with_indexes}
      else {without_indexes}
      end if;
    end;

-- name: probe_indexes
exists (select 1{source} and false)

-- name: stage_rows
begin
      declare tally_new, tally_old longtext {exact_collation};
      declare tally_rows cursor for {query};
      declare exit handler for not found begin end;
      open tally_rows;
      loop
        fetch tally_rows into tally_new, tally_old;
        insert into tally_outbox ({captured_columns}, status, reason, height)
        values ({table_name}, {target}, if(tally_new is null and tally_old is not null, 'delete', 'update'),
          tally_new, tally_old, {transaction_id}, 0, 'discarded', 'cascade', -{last_staged});
        set {last_staged} = last_insert_id();
      end loop;
    end;

-- name: cascaded_rows
-- The new and the old row. Each row comes once, with the effects of all ways that reach it.
select if({is_deleted}, null, {new_json}),
        {old_json}
        from (select {key}, {effects} from ({ways}) tally_ways group by {key}) tally_hit
        straight_join {table} tally_row{index_hint} on {is_hit} where not ({is_root}) lock in share mode

-- name: cascade_way
(select {way} as tally_way, {key} {source} lock in share mode)

-- name: unreadable_cascade
-- One entry without rows, which the sender reports.
select null, null from dual where {condition}

-- name: release_staged
begin
    declare tally_number, tally_next bigint default {last_staged};
    while tally_number is not null do
      select -max(height) into tally_next from tally_outbox where number = tally_number and reason = 'cascade';
      update tally_outbox set status = 'pending', reason = null, height = null
      where number = tally_number and reason = 'cascade';
      set tally_number = tally_next;
    end while;
  end;
