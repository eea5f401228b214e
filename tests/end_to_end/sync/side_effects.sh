# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 2: applying has no side effects on the chain.

# --- Triggers of the application

# The partner has the same trigger, so its transaction has the payment and the new balance.
create_ledger() {
  db 'create table accounts (id int primary key, balance int); create table payments (id varchar(32) primary key, account int, amount int)'
  create_trigger add_payment 'after insert' payments 'update accounts set balance = balance + new.amount where id = new.account'
  init_with_trigger payments=add_payment --both-ways accounts=trade.accounts --both-ways payments=trade.payments
}
# partner_pays ID AMOUNT BALANCE
partner_pays() {
  transact "$(store_step accounts "{\"id\":1,\"balance\":$3}")" "$(store_step payments "{\"id\":\"$1\",\"account\":1,\"amount\":$2}")"
}

scenario a_payment_counts_once
a_payment_counts_once() {
  create_ledger
  once
  db 'insert into accounts values (1, 0)'
  db "insert into payments values ('mine', 1, 30)"
  once
  both_give 'select balance from accounts' 30
  partner_pays theirs 100 130
  sends_nothing
  sends_nothing
  both_give 'select balance from accounts' 130
}

scenario what_a_trigger_writes_into_a_blocked_table_is_not_sent sqlite
what_a_trigger_writes_into_a_blocked_table_is_not_sent() {
  db 'create table accounts (id int primary key, balance int); create table payments (id varchar(32) primary key, account int, amount int)'
  create_trigger add_payment 'after insert' payments 'update accounts set balance = balance + new.amount where id = new.account'
  init 0 --allow-trigger payments=add_payment --both-ways accounts=trade.accounts --receive payments=trade.payments
  db 'insert into accounts values (1, 0)'
  once
  local entries
  entries=$(db 'select count(*) from tally_outbox')
  db 'alter table accounts rename column balance to total'
  put payments '{"id":"theirs","account":1,"amount":100}'
  once 2
  db_gives 'select amount from payments' 100
  db_gives "select count(*) <= $entries from tally_outbox" 1
}

scenario a_payment_counts_once_in_the_initial_load
a_payment_counts_once_in_the_initial_load() {
  partner_pays theirs 100 100
  create_ledger
  sends_nothing
  sends_nothing
  both_give 'select balance from accounts' 100
  db_gives 'select amount from payments' 100
}

scenario rows_that_a_trigger_inserts_are_not_sent
rows_that_a_trigger_inserts_are_not_sent() {
  create_items
  db 'create table parts (id int primary key)'
  create_trigger first_part 'after insert' items 'insert into parts values (new.id)'
  init_with_trigger items=first_part --both-ways items=trade.items --capture parts=trade.parts
  once
  put items '{"id":1}'
  sends_nothing
  sends_nothing
  db_gives 'select id from items' 1
  both_give 'select count(*) from parts' 0
}

scenario deletes_of_a_trigger_are_not_sent
deletes_of_a_trigger_are_not_sent() {
  create_items
  fill_items 2
  db 'create table parts (id int primary key, parent int, cost int); insert into parts values (7, 1, 70)'
  create_trigger remove_parts 'after delete' items 'delete from parts where parent = old.id'
  init_with_trigger items=remove_parts --both-ways items=trade.items --capture parts=trade.parts
  once
  delete items 1
  if is mariadb; then # its triggers cannot be switched off, so the delete waits
    sends_nothing 1
    sends_nothing 1
    out_satisfies '.referenced == 1'
  else
    sends_nothing
    sends_nothing
    db_gives 'select id from items' 2
  fi
  chain_gives 'select id from trade.parts' 7
  db_gives 'select id, cost from parts' '7|70'
}

create_audit_trigger() {
  db 'create table audit (item int)'
  create_trigger audit_item 'after update' items 'insert into audit values (new.id)'
}

scenario triggers_do_not_fire postgresql sqlite
triggers_do_not_fire() {
  create_items
  create_audit_trigger
  share_items 2
  put items '{"id":1,"name":"theirs"}'
  db "update items set name = 'mine' where id = 2"
  once
  db_gives 'select name from items order by id' theirs mine
  db_gives 'select item from audit' 2
}

scenario a_set_gives_each_row_its_own_values postgresql mariadb
a_set_gives_each_row_its_own_values() {
  db 'create table orders (id varchar(8) primary key, amount decimal(9,2), note varchar(20)); create table audit (note varchar(20))'
  create_trigger audit_order 'after update' orders 'insert into audit values (new.note)'
  init_with_trigger orders=audit_order --receive orders=trade.orders
  # store_orders VALUES: for jq. The keys need quotes in an array.
  store_orders() { expect 0 "$tally" call trade store --json "$(jq -nc '{table: "orders", fields: ["id", "amount", "note"],
    rows: ["a\"b", "c\\d", "e,f", "NULL", "{g}", " h"] | to_entries | map([.value, '"$1"'])}')"; }
  store_orders '"1.00", "old"'
  once
  store_orders '"\(.key).50", (if .key == 2 then null else "n\(.key)" end)'
  once
  db_gives "select id, amount, coalesce(note, '-') from orders where amount <> 1.5 order by amount" \
    'a"b|0.50|n0' 'e,f|2.50|-' 'NULL|3.50|n3' '{g}|4.50|n4' ' h|5.50|n5'
  on 0 verify
  ! is mariadb || db_gives 'select count(*), count(distinct note) from audit' '6|5'
}

# store_set TABLE COUNT ROW: in one operation. ROW is an object for jq, whose input is the number of the row from 0.
store_set() {
  expect 0 "$tally" call trade store --json "$(jq -nc "[range($2) | $3] | {table: \"$1\", fields: (.[0] | keys_unsorted), rows: map([.[]])}")"
}
# written_together TABLE: the rows of PostgreSQL show which statement has written them.
written_together() { db_gives "select count(distinct (xmin::text, cmin::text)) from $1" 1; }

scenario arrays_keep_the_values_of_each_type postgresql
arrays_keep_the_values_of_each_type() {
  db "create domain words as text; create type state as enum ('new', 'New', 'it''s');
    create table copies (id varchar(8) primary key, body words, whole bigint, amount numeric(9,2), flag boolean, raw bytea, day date, moment timestamptz, state state)"
  init 0 --receive copies=trade.copies
  once
  local shift row='{id: "k\"\(.)", body: [null, "NULL", "", " a ", "b\\\"c", "{d,e}", "f\u0000g", "\uffff0", "h\ni", "汉", "-", "+"][(. + SHIFT) % 12],
    whole: (. - SHIFT), amount: "\(. + SHIFT).25", flag: ((. + SHIFT) % 2 == 0), raw: "5c0\(SHIFT)22", day: "2027-01-1\(SHIFT)",
    moment: "2027-01-01T0\(SHIFT):00:00Z", state: ["new", "New", "it'"'"'s"][(. + SHIFT) % 3]}'
  for shift in 0 1 2; do # inserts, and then updates of all fields
    store_set copies 12 "${row//SHIFT/$shift}"
    once
    written_together copies
    on 0 verify
  done
  db_gives 'select count(*) from tally_undo' 0
}

scenario a_value_that_a_set_would_round_is_rejected postgresql mariadb
a_value_that_a_set_would_round_is_rejected() {
  create_orders
  init 0 --receive orders=trade.orders
  store_set orders 12 '{id: "\(.)", amount: "1.50"}'
  once
  if is postgresql; then db 'alter table orders alter amount type decimal(9,1)'; else db 'alter table orders modify amount decimal(9,1)'; fi
  store_set orders 12 '{id: "\(.)", amount: (if . == 7 then "2.55" else "2.50" end)}'
  once 1
  db_gives 'select distinct amount from orders' 1.5
}

scenario a_set_frees_unique_values_before_it_takes_them postgresql mariadb
a_set_frees_unique_values_before_it_takes_them() {
  create_items 'unique (name)'
  init 0 --receive items=trade.items
  store_set items 30 '{id: ., name: "n\(.)"}'
  once
  db 'update items set cost = 100 + id'
  local id steps=()
  for id in $(seq 0 11); do steps+=("$(store_step items "{\"id\":10$id,\"name\":\"n$id\"}")" "$(delete_step items "$id")"); done
  transact "${steps[@]}"
  once
  ! is postgresql || written_together 'items where id >= 100'
  on 0 verify
  db 'delete from items where id >= 100'
  on 0 undo --all --yes
  db_gives 'select count(*) from items where cost = 100 + id' 30
}

scenario a_listed_trigger_fires sqlite
a_listed_trigger_fires() {
  create_items
  fill_items 1
  db 'create table audit (item int primary key)'
  create_trigger audit_item 'after update' items 'insert or ignore into audit values (new.id)'
  init 0 --both-ways items=trade.items --allow-trigger items=audit_item
  once
  put items '{"id":1,"name":"theirs"}'
  sends_nothing
  db_gives 'select item from audit' 1
  put items '{"id":1,"name":"again"}' # now the trigger has a conflict to ignore
  sends_nothing
  db_gives 'select name from items' again
}

scenario a_full_text_index_follows_the_chain sqlite
a_full_text_index_follows_the_chain() {
  db 'create table items (id integer primary key, name text); create virtual table words using fts5 (name, content = items, content_rowid = id)'
  create_trigger index_item 'after insert' items 'insert into words (rowid, name) values (new.id, new.name)'
  init 1 --both-ways items=trade.items
  out_has 'triggers = ["index_item"]'
  echo 'triggers = ["index_item"]' >> sync.toml
  put items '{"id":1,"name":"two words"}'
  once
  db_gives "select rowid from words('two')" 1
}

scenario a_trigger_on_a_mirror_finds_its_tables postgresql
a_trigger_on_a_mirror_finds_its_tables() {
  init 0 --mirror trade.items=items
  once
  db "create table audit (item int);
    create function audit_item() returns trigger language plpgsql as 'begin insert into audit values (new.id); return new; end';
    create trigger audit_item after insert on items for each row execute function audit_item();
    alter table items enable always trigger audit_item"
  echo 'triggers = ["audit_item"]' >> sync.toml
  put items '{"id":1}'
  once
  db_gives 'select item from audit' 1
}

scenario a_trigger_that_cannot_be_rolled_back_is_refused mariadb
a_trigger_that_cannot_be_rolled_back_is_refused() {
  create_items
  create_audit_trigger
  db 'alter table audit engine = MyISAM'
  init 1 --both-ways items=trade.items --allow-trigger items=audit_item
  on 1 check
  out_has audit_item InnoDB
  status_advises trigger_without_rollback 'convert that table to InnoDB'
  db 'alter table audit engine = InnoDB'
  on 0 check
}

scenario foreign_keys_act_in_a_delete_trigger mariadb
foreign_keys_act_in_a_delete_trigger() {
  create_items
  fill_items 1
  db 'create table folders (id int primary key); insert into folders values (1);
    create table files (folder int, foreign key (folder) references folders (id) on update cascade); insert into files values (1)'
  create_trigger retire_folder 'after delete' items 'update folders set id = -id where id = old.id'
  init 0 --both-ways items=trade.items --allow-trigger items=retire_folder
  once
  delete items 1
  once
  db_gives 'select id from folders union all select folder from files' -1 -1
}

# Such a table has no triggers of ours, so its own delete is not among the captured changes.
scenario a_table_that_only_receives_may_log_its_deletes
a_table_that_only_receives_may_log_its_deletes() {
  create_items
  db 'create table audit (item int); create table notes (item int); insert into notes values (2)'
  create_trigger audit_item 'after delete' items 'insert into audit values (old.id)'
  create_trigger drop_notes 'after delete' items 'delete from notes where item = old.id'
  if is postgresql; then db 'alter table items enable always trigger audit_item, enable always trigger drop_notes'; fi
  init 0 --receive items=trade.items --allow-trigger items=audit_item --allow-trigger items=drop_notes
  put items '{"id":1}'
  put items '{"id":2}'
  once
  delete items 1
  once
  db_gives 'select id from items' 2
  db_gives 'select item from audit' 1
  delete items 2
  on 1 run --once
  status_says 'a trigger would delete 1 other rows'
  db_gives 'select item from notes' 2
}

# None of these errors is a violated constraint.
scenario any_error_of_the_table_rejects_only_its_row
any_error_of_the_table_rejects_only_its_row() {
  create_items
  case $database in
    postgresql)
      create_trigger inspect 'before insert' items "if new.id = 1 then raise sqlstate 'U0001'; elsif new.id = 2 then raise sqlstate 'XX000'; end if"
      db 'alter table items enable always trigger inspect' ;;
    mariadb) # a trigger keeps the sql_mode of its creation
      db "set sql_mode = strict_all_tables; create trigger inspect before insert on items for each row
        set new.cost = case new.id when 1 then (select 1 union select 2) when 2 then year(str_to_date(new.name, '%Y-%m-%d')) end" ;;
    sqlite) create_trigger inspect 'before insert' items "select case new.id when 1 then json(new.name) when 2 then raise(rollback, 'no') end" ;;
  esac
  init 0 --both-ways items=trade.items --allow-trigger items=inspect
  once
  put items '{"id":1,"name":"bad"}' '{"id":2,"name":"bad"}' '{"id":3}'
  once 1
  out_satisfies '.rejected == 2'
  db_gives 'select id from items' 3
}

scenario a_trigger_that_fires_needs_consent postgresql mariadb
a_trigger_that_fires_needs_consent() {
  create_items
  share_items 1
  create_audit_trigger
  if is postgresql; then db 'alter table items enable always trigger audit_item'; fi
  put items '{"id":1,"name":"theirs"}'
  on 1 check
  out_has audit_item
  once 2
  db_gives 'select name from items' item
  echo 'triggers = ["audit_item"]' >> sync.toml
  once
  db_gives 'select name from items' theirs
  db_gives 'select item from audit' 1
}

# The column quantity counts updates, as a column updated_at would note their time.
create_counting_trigger() {
  case $database in
    postgresql) create_trigger touch 'before update' items 'new.quantity = old.quantity + 1' ;;
    mariadb) create_trigger touch 'before update' items 'set new.quantity = old.quantity + 1' ;;
    sqlite) create_trigger touch 'after update of name' items 'update items set quantity = quantity + 1 where id = new.id' ;;
  esac
}

scenario a_trigger_does_not_alter_shared_columns postgresql sqlite
a_trigger_does_not_alter_shared_columns() {
  create_items
  create_counting_trigger
  share_items 1
  put items '{"id":1,"name":"theirs","quantity":9}'
  sends_nothing
  db_gives 'select name, quantity from items' 'theirs|9'
}

scenario what_a_trigger_alters_does_not_stay postgresql mariadb
what_a_trigger_alters_does_not_stay() {
  create_items
  create_trigger capitals 'before insert' items "$(is postgresql || echo set) new.name = upper(new.name)"
  if is postgresql; then db 'alter table items enable always trigger capitals'; fi
  init 0 --both-ways items=trade.items --allow-trigger items=capitals
  once
  put items '{"id":1,"name":"small"}' '{"id":2,"name":"LARGE"}'
  once_any
  sends_nothing "$exit_code"
  # The row is either corrected or rejected.
  if [ "$exit_code" -eq 0 ]; then db_gives 'select name from items order by id' small LARGE; else db_gives 'select name from items' LARGE; fi
}

scenario a_trigger_may_set_a_local_column mariadb
a_trigger_may_set_a_local_column() {
  create_items
  fill_items 1
  create_counting_trigger
  init 1 --both-ways items=trade.items --allow-trigger items=touch
  status_advises trigger_sets_column 'move the column to local_columns'
  set_in_file columns '["id", "name"]'
  set_in_file local_columns '["quantity", "cost"]'
  once
  put items '{"id":1,"name":"theirs"}'
  sends_nothing
  db_gives 'select name, quantity from items' 'theirs|2'
}

# --- Constraints

share_items_and_parts() {
  create_items
  create_children parts 'no action'
  init 0 --both-ways parts=trade.parts --both-ways items=trade.items
  once
}

scenario children_may_come_before_their_parents
children_may_come_before_their_parents() {
  share_items_and_parts
  transact "$(store_step parts '{"id":7,"parent":1}')" "$(store_step items '{"id":1}')"
  once
  db_gives 'select parts.id from parts join items on items.id = parent' 7
  transact "$(delete_step items 1)" "$(delete_step parts 7)"
  once
  db_gives 'select id from items union all select id from parts'
}

scenario a_child_waits_for_its_parent
a_child_waits_for_its_parent() {
  share_items_and_parts
  put parts '{"id":7,"parent":1}'
  once 1
  out_satisfies '.rejected == 1'
  db_gives 'select count(*) from parts' 0
  put items '{"id":1}'
  once
  db_gives 'select id, parent from parts' '7|1'
}

# circular_rows_arrive NULLABILITY [DEFERRABILITY]
circular_rows_arrive() {
  local to_parts="foreign key (parent) references parts (id) ${2:-}" to_items="foreign key (parent) references items (id) ${2:-}"
  if is sqlite; then
    db "create table items (id int primary key, parent int $1, $to_parts); create table parts (id int primary key, parent int $1, $to_items)"
  else
    db "create table items (id int primary key, parent int $1); create table parts (id int primary key, parent int $1, $to_items);
      alter table items add $to_parts"
  fi
  init 0 --both-ways items=trade.items --both-ways parts=trade.parts
  once
  transact "$(store_step items '{"id":1,"parent":7}')" "$(store_step parts '{"id":7,"parent":1}')"
  sends_nothing
  db_gives 'select id, parent from items union all select id, parent from parts order by 1' '1|7' '7|1'
  transact "$(delete_step items 1)" "$(delete_step parts 7)"
  sends_nothing
  db_gives 'select id from items union all select id from parts'
}

scenario rows_may_refer_to_each_other
rows_may_refer_to_each_other() { circular_rows_arrive 'not null'; }

# The rest of the scenario runs as a user that may not set session_replication_role.
lose_the_replica_role() {
  as_administrator db "create role ${FUNCNAME[1]} login; grant create on schema public to ${FUNCNAME[1]}"
  # shellcheck disable=SC2034 # database_servers.sh reads it
  db_user=${FUNCNAME[1]}
}

scenario deferred_references_need_no_replica_role postgresql
deferred_references_need_no_replica_role() {
  lose_the_replica_role
  circular_rows_arrive 'not null' deferrable
}

scenario nullable_references_need_no_replica_role postgresql
nullable_references_need_no_replica_role() {
  lose_the_replica_role
  circular_rows_arrive null
}

scenario a_reused_key_with_shared_children_needs_no_replica_role postgresql
a_reused_key_with_shared_children_needs_no_replica_role() {
  lose_the_replica_role
  db 'create table items (id int primary key, name text, cost int default 5);
    create table parts (id int primary key, parent int references items on update cascade)'
  init 0 --both-ways items=trade.items --both-ways parts=trade.parts
  db "insert into items values (1, 'old', 100); insert into parts values (7, 1)"
  once
  transact "$(delete_step parts 7)" "$(delete_step items 1)"
  transact "$(store_step items '{"id":1,"name":"new"}')" "$(store_step parts '{"id":7,"parent":1}')"
  sends_nothing
  db_gives 'select name, cost, parts.id from items join parts on parent = items.id' 'new|5|7'
}

# unique_values_are_swapped NULLABILITY
unique_values_are_swapped() {
  db "create table items (id int primary key, name varchar(20) $1 unique, quantity int $1 unique, cost int);
    insert into items values (1, 'a', 1, 101), (2, 'b', 2, 102), (3, 'c', 3, 103)"
  create_children notes cascade
  db 'insert into notes values (7, 1), (8, 2), (9, 3)'
  init 0 --both-ways items=trade.items
  once
  transact "$(store_step items '{"id":1,"name":"b","quantity":2}')" "$(store_step items '{"id":2,"name":"a","quantity":3}')" \
    "$(store_step items '{"id":3,"quantity":1}')"
  sends_nothing
  db_gives 'select id, name, quantity, cost from items order by id' '1|b|2|101' '2|a|3|102' '3|c|1|103'
  db_gives 'select count(*) from notes' 3
}

scenario unique_values_may_be_swapped
unique_values_may_be_swapped() { unique_values_are_swapped null; }

scenario required_unique_values_may_be_swapped
required_unique_values_may_be_swapped() { unique_values_are_swapped 'not null'; }

scenario a_key_may_change_only_its_case mariadb sqlite
a_key_may_change_only_its_case() {
  db "create table marks (id varchar(32) $(is mariadb || echo collate nocase) primary key, counter int); insert into marks values ('bob', 1)"
  init 0 --both-ways marks=trade.marks
  once
  transact "$(delete_step marks '"bob"')" "$(store_step marks '{"id":"Bob","counter":1}')"
  sends_nothing
  db_gives 'select id from marks' Bob
}

scenario match_full_is_checked postgresql
match_full_is_checked() {
  db 'create table pairs (a int, b int, primary key (a, b));
    create table items (id int primary key, quantity int, parent int, foreign key (quantity, parent) references pairs match full)'
  init 0 --both-ways items=trade.items
  put items '{"id":1,"quantity":5}' '{"id":2}'
  once 1
  out_satisfies '.rejected == 1'
  db_gives 'select id from items' 2
}

scenario a_transaction_waits_as_a_whole
a_transaction_waits_as_a_whole() {
  create_items 'check (quantity < 100)'
  share_items 3
  transact "$(store_step items '{"id":1,"quantity":2}')" "$(store_step items '{"id":2,"quantity":100}')"
  put items '{"id":3,"quantity":3}'
  once 1
  out_satisfies '.rejected == 1 and .behind == 1'
  db_gives 'select quantity from items order by id' 1 1 3
  put items '{"id":2,"quantity":99}'
  once
  db_gives 'select quantity from items order by id' 2 99 3
}

scenario a_locked_row_holds_its_transaction_and_later_ones_but_no_earlier_one postgresql mariadb
a_locked_row_holds_its_transaction_and_later_ones_but_no_earlier_one() {
  create_items
  put items '{"id":1,"quantity":1}' '{"id":2,"quantity":1}' '{"id":3,"quantity":1}' '{"id":4,"quantity":1}'
  init 0 --receive items=trade.items
  once
  put items '{"id":2,"quantity":2}'
  transact "$(store_step items '{"id":1,"quantity":3}')" "$(store_step items '{"id":2,"quantity":3}')"
  transact "$(store_step items '{"id":2,"quantity":4}')" "$(store_step items '{"id":3,"quantity":4}')"
  put items '{"id":4,"quantity":5}'
  open_session 'begin; update items set cost = 0 where id = 1;'
  once 1
  db_gives 'select quantity from items order by id' 1 2 1 5
  echo "commit; select 'ended';" >&4
  soon grep -q ended session.out
  once
  out_satisfies '.copies == 0'
  db_gives 'select quantity from items order by id' 3 4 4 5
}

scenario the_rows_of_a_load_do_not_wait_for_each_other
the_rows_of_a_load_do_not_wait_for_each_other() {
  create_items 'check (quantity < 100)'
  share_items 3
  expect 0 "$tally" call trade store --json '{"table":"items","independent":true,"fields":["id","quantity"],"rows":[[1,2],[2,100]]}'
  once 1
  db_gives 'select quantity from items order by id' 2 1 1
}

# --- Deletes of rows that others refer to

# The chain deletes three items. A note refers to the first, and a link to the second.
delete_referenced_items() {
  create_items
  create_children notes cascade
  create_children links 'set null'
  share_items 4
  db 'insert into notes values (7, 1), (8, 4); insert into links values (9, 2)'
  delete items 1 2 3
  once 1
  out_satisfies '.referenced == 2'
  db_gives 'select id from items order by id' 1 2 4
  db_gives 'select id, parent from notes union all select id, parent from links order by 1' '7|1' '8|4' '9|2'
}

scenario a_confirmed_delete_follows_foreign_keys
a_confirmed_delete_follows_foreign_keys() {
  delete_referenced_items
  db "create table remarks (note int, foreign key (note) references notes (id) on delete cascade); insert into remarks $(series 40) select 7 from s"
  on 2 retry --deletes
  err_has '42 rows' # a note, its remarks and a link
  on 0 retry --deletes --yes
  sends_nothing
  db_gives 'select id from items' 4
  db_gives 'select id, parent from notes union all select id, coalesce(parent, 0) from links order by 1' '8|4' '9|0'
}

scenario set_null_clears_only_the_columns_that_it_lists postgresql
set_null_clears_only_the_columns_that_it_lists() {
  db "create table calls (region text, id int, primary key (region, id)); insert into calls values ('north', 1);
    create table notes (id int primary key, region text, parent int, foreign key (region, parent) references calls on delete set null (parent));
    insert into notes values (7, 'north', 1)"
  init 0 --both-ways calls=trade.calls
  once
  delete calls north,1
  once 1
  on 0 retry --deletes --yes
  once
  db_gives 'select region, parent from notes' 'north|'
}

# The children match only by the padding, collation or affinity of the parent's column.
scenario children_of_another_type_are_not_orphaned postgresql sqlite
children_of_another_type_are_not_orphaned() {
  local key_type='char(5)' child_key=abc number_type=bigint
  if is sqlite; then key_type='text collate nocase' child_key=ABC number_type=''; fi
  create_items
  fill_items 1
  db "create table marks (id $key_type primary key, counter int); insert into marks values ('abc', 1);
    create table notes (mark varchar(5) references marks (id), item $number_type references items (id)); insert into notes values ('$child_key', '1')"
  init 0 --both-ways marks=trade.marks --both-ways items=trade.items
  once
  delete marks abc
  delete items 1
  once 1
  out_satisfies '.referenced == 2'
  db_gives 'select count(*) from marks, items' 1
}

# The user of `tally sync` cannot see this foreign key.
scenario a_delete_never_cascades_into_another_database mariadb
a_delete_never_cascades_into_another_database() {
  local invoices
  create_items
  share_items 1
  as_administrator db 'create database billing;
    create table billing.invoices (item int, foreign key (item) references erp.items (id) on delete cascade); insert into billing.invoices values (1)'
  delete items 1
  once_any
  invoices=$(as_administrator db 'select count(*) from billing.invoices; drop database billing') # it would block the next scenario
  [ "$invoices" = 1 ] || fail "$invoices invoices are left"
  db_gives 'select count(*) from items' "$exit_code" # MySQL shows the foreign key to every user, so there the delete waits
  if [ "$exit_code" -eq 0 ]; then on 0 check && out_has 'grant process'; fi
}

scenario a_discarded_delete_keeps_the_referenced_row
a_discarded_delete_keeps_the_referenced_row() {
  delete_referenced_items
  on 0 discard --deletes
  sends_nothing 1
  out_satisfies '.referenced == 0' '.unverified | has("items")'
  db_gives 'select count(*) from items join notes on items.id = parent' 2
}

scenario a_delete_follows_when_nothing_refers_to_the_row
a_delete_follows_when_nothing_refers_to_the_row() {
  delete_referenced_items
  db 'delete from notes where parent = 1; delete from links'
  once
  db_gives 'select id from items' 4
}

# MariaDB refuses to capture such a table.
scenario a_delete_never_cascades_into_a_shared_table postgresql sqlite
a_delete_never_cascades_into_a_shared_table() {
  create_items
  fill_items 2
  create_children parts cascade
  db 'insert into parts values (7, 1)'
  init 0 --both-ways items=trade.items --capture parts=trade.parts
  once
  delete items 1
  sends_nothing 1
  on 2 retry --deletes --yes
  err_has 'That table is shared'
  sends_nothing 1
  out_satisfies '.referenced == 1'
  both_give 'select id, parent from parts' '7|1'
  db_gives 'select count(*) from items' 2
}

scenario a_later_change_does_not_tear_a_waiting_transaction sqlite
a_later_change_does_not_tear_a_waiting_transaction() {
  create_items 'check (quantity >= 0)'
  share_items 2
  transact "$(store_step items '{"id":1,"quantity":-4}')" "$(store_step items '{"id":2,"quantity":6}')"
  once 1
  put items '{"id":2,"name":"later"}'
  once 1
  db_gives 'select sum(quantity) from items' 2
  put items '{"id":1,"quantity":0}'
  once
  db_gives 'select name, quantity from items order by id' 'item|0' 'later|6'
}

# Each attempt to write the batch finds only one more row whose parent is missing.
scenario a_chain_of_rejected_rows_does_not_hold_up_others sqlite
a_chain_of_rejected_rows_does_not_hold_up_others() {
  create_items "check (name <> 'bad'), foreign key (quantity) references items (id)"
  init 0 --both-ways items=trade.items
  once
  put items '{"id":1,"name":"bad"}' "$(seq 2 60 | jq -c '{id: ., quantity: (. - 1)}')" '{"id":99,"name":"good"}'
  once 1
  out_satisfies '.rejected + .behind == 60 and .held == 0'
  db_gives 'select id from items' 99
}

scenario a_foreign_key_that_was_just_added_is_checked postgresql sqlite
a_foreign_key_that_was_just_added_is_checked() {
  create_items
  db 'create table known (id int primary key)'
  init 0 --both-ways items=trade.items
  start
  soon state_is '.state == "running"'
  if is postgresql; then db 'alter table items add foreign key (quantity) references known'
  else db "pragma writable_schema = 1; update sqlite_master set sql = replace(sql, 'quantity int', 'quantity int references known') where name = 'items';
    create table makes_others_read_the_schema (id)"; fi
  put items '{"id":1,"quantity":5}'
  soon state_is '.rejected == 1'
  db_gives 'select count(*) from items' 0
  stop
}

scenario a_delete_waits_for_rows_of_a_database_that_we_cannot_read mariadb
a_delete_waits_for_rows_of_a_database_that_we_cannot_read() {
  create_items
  share_items 2
  new_users watcher
  as_administrator db "grant all on erp.* to watcher; grant process on *.* to watcher; create database shop;
    create table shop.invoices (item int, foreign key (item) references erp.items (id) on delete cascade); insert into shop.invoices values (1)"
  sed -i 's/user=tally/user=watcher/' sync.toml
  delete items 1
  delete items 2
  once_any
  db 'select id from items' > before_the_grant
  on 0 check --sql
  as_administrator mariadb_script < "$scratch/out"
  once_any
  db 'select id from items' > after_the_grant
  as_administrator db 'drop database shop' # it would block the next scenario
  [ "$(xargs < before_the_grant)|$(xargs < after_the_grant)|$exit_code" = '1 2|1|1' ] || fail "exit $exit_code, items: $(cat ./*_the_grant)"
}

scenario a_trigger_that_was_just_added_needs_consent postgresql mariadb
a_trigger_that_was_just_added_needs_consent() {
  create_items
  share_items 1
  start
  soon grep -q running sync.log
  create_audit_trigger
  if is postgresql; then db 'alter table items enable always trigger audit_item'; fi
  put items '{"id":1,"name":"theirs"}'
  soon grep -q audit_item sync.log
  stop
  db_gives 'select count(*) from audit' 0
}
