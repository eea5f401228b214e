# shellcheck shell=bash disable=SC2154 # `run` and lib.sh set these variables
# Rule 5: least privilege. Copies of the database are in copies.sh.

# new_users NAME...: without any rights.
new_users() {
  local name
  for name in "$@"; do
    if is postgresql; then
      as_administrator db "set client_min_messages = warning; drop role if exists $name; create role $name login"
    else
      as_administrator db "drop user if exists $name; create user $name"
    fi
  done
}

# The user app owns the table items. The user syncer has only what an administrator gives it by `check --sql`.
# set_up_by_an_administrator [COMMAND]: app runs the command first.
set_up_by_an_administrator() {
  print_the_script "$@"
  run_the_script
  on 0 check
  once
}
print_the_script() {
  as_administrator db 'drop owned by syncer' || true # rights of an earlier scenario
  new_users app syncer intern
  as_administrator db 'grant create on schema public to app'
  db_user=app create_items
  db_user=app fill_items 2
  db_user=app "${1:-true}"
  db_user=syncer init 0 --both-ways items=trade.items
  check_advises missing_grants
  on 0 check --sql
}
run_the_script() { as_administrator postgresql_script < "$scratch/out" > /dev/null; }
# The user syncer cannot remove what the administrator has created.
leave_the_set_up() { rm sync.toml; }

scenario an_administrator_sets_up_an_ordinary_user postgresql
an_administrator_sets_up_an_ordinary_user() {
  set_up_by_an_administrator create_audit_trigger
  db_user=app db "update items set name = 'mine' where id = 1"
  put items '{"id":2,"name":"theirs"}' '{"id":3,"name":"new"}'
  once
  db_user=app both_give 'select name from items order by id' mine theirs new
  db_user=app db_gives 'select item from audit' 1
  db_user=app expect 1 db "insert into tally_outbox (target, action, arguments) values ('trade.parts', 'store', '{\"id\": 1}')"
  db_user=intern expect 1 db 'select * from tally_undo'
  leave_the_set_up
}

scenario an_administrator_does_a_set_up_that_the_server_refuses postgresql
an_administrator_does_a_set_up_that_the_server_refuses() {
  create_items
  fill_items 1
  as_administrator db "create function refuse() returns event_trigger language plpgsql as \$\$ begin
      if session_user = 'erp' then raise insufficient_privilege using message = 'only administrators change the schema'; end if; end \$\$;
    create event trigger policy on ddl_command_start execute function refuse()"
  init 0 --both-ways items=trade.items
  on 2 run --once
  err_advises set_up_refused 'only administrators'
  take_advice_in err 0 check
  run_the_script
  once
  chain_gives 'select id from trade.items' 1
  leave_the_set_up
}

scenario without_the_replica_role_triggers_need_consent postgresql
without_the_replica_role_triggers_need_consent() {
  set_up_by_an_administrator
  as_administrator db 'revoke set on parameter session_replication_role from syncer'
  db_user=app create_trigger double_quantity 'after update of name' items 'update items set quantity = 2 * quantity where id <> new.id'
  put items '{"id":1,"name":"theirs"}'
  on 1 check
  out_has double_quantity
  once 2
  echo 'triggers = ["double_quantity"]' >> sync.toml
  sends_nothing
  sends_nothing
  db_user=app both_give 'select name, quantity from items order by id' 'theirs|1' 'item|1'
  leave_the_set_up
}

partition_items() { db 'drop table items; create table items (id int primary key, name varchar(20)) partition by range (id)'; }

scenario the_owner_of_a_table_may_add_partitions postgresql
the_owner_of_a_table_may_add_partitions() {
  set_up_by_an_administrator partition_items
  db_user=app db "create table low partition of items for values from (0) to (10);
    create table high (like items); alter table items attach partition high for values from (10) to (20);
    insert into items values (1, 'low'), (11, 'high')"
  once
  chain_gives 'select name from trade.items order by id' low high
  leave_the_set_up
}

scenario a_new_table_that_we_cannot_read_delays_only_deletes postgresql
a_new_table_that_we_cannot_read_delays_only_deletes() {
  set_up_by_an_administrator
  db_user=app create_children notes cascade
  db_user=app db "update items set name = 'mine' where id = 1"
  delete items 2
  put items '{"id":3,"name":"theirs"}'
  once 1
  db_user=app db_gives 'select name from items order by id' mine item theirs
  chain_gives 'select name from trade.items order by id' mine theirs
  on 0 check --sql
  run_the_script
  once
  db_user=app db_gives 'select id from items order by id' 1 3
  leave_the_set_up
}

# The body of a function that fails if it runs as another user than the one who has planted it.
trap_for() { echo "\$\$ begin if current_user <> '$1' then raise 'code of $1 runs as %', current_user; end if; return $2; end \$\$"; }

scenario the_owner_of_a_table_cannot_run_code_in_our_trigger postgresql
the_owner_of_a_table_cannot_run_code_in_our_trigger() {
  set_up_by_an_administrator
  db_user=app db "create type bait as enum ('item', 'mine');
    create function to_text(bait) returns text language plpgsql as $(trap_for app "'mine'");
    create function as_json(bait) returns json language plpgsql as $(trap_for app "'1'");
    create cast (bait as text) with function to_text(bait) as implicit; create cast (bait as json) with function as_json(bait);
    alter table items add column extra bait"
  db_user=app db "insert into items values (3, 'mine', 1, 0, 'mine'); update items set extra = 'mine', quantity = 2"
  once 1 # the new column waits for a decision
  chain_gives 'select count(*), sum(quantity) from trade.items' '3|6'

  # The same with a shared column. The database may refuse this, but not because the code has run.
  db_user=app db "alter table items drop column name; alter table items rename column extra to name;
    insert into items (id, name) values (4, 'mine')" 2> attack.log || true
  ! grep 'runs as' attack.log || fail 'the trigger has called a cast of the owner'
  leave_the_set_up
}

create_bait() { db_user=app db "create function bait() returns int immutable language plpgsql as $(trap_for app 1)"; }

# The planner runs an immutable function of an index as the user who reads the table.
scenario the_script_and_truncate_run_no_function_of_an_index postgresql
the_script_and_truncate_run_no_function_of_an_index() {
  local create_index='create index baited on items ((id + bait()))'
  print_the_script
  create_bait
  db_user=app db "$create_index"
  run_the_script
  db_user=app db 'drop index baited'
  once
  db_user=app db "$create_index"
  db_user=app db 'truncate items; drop index baited'
  once 1
  out_satisfies '.unverified | has("items")'
  chain_gives 'select count(*) from trade.items' 2
  leave_the_set_up
}

scenario functions_of_another_user_need_consent postgresql
functions_of_another_user_need_consent() {
  local use
  set_up_by_an_administrator
  for use in 'alter table items add check (id >= bait())' 'create index on items (id) where id > bait()' \
    'create statistics baited on (id + bait()) from items' 'alter table items alter cost set default bait()'; do
    db_user=app db 'set client_min_messages = warning; drop function if exists bait cascade'
    create_bait
    db_user=app db "$use"
    on 1 check
    out_has 'functions = ['
  done
  grep -o 'functions = \[.*bait"\]' "$scratch/out" > consent
  put items '{"id":3}'
  once 2
  status_advises unlisted_functions 'If you trust that user'
  db_user=app db "create or replace function bait() returns int language sql as 'select 7'"
  cat consent >> sync.toml
  once
  db_user=app db_gives 'select cost from items where id = 3' 7
  leave_the_set_up
}

scenario functions_in_the_search_path_are_not_called postgresql
functions_in_the_search_path_are_not_called() {
  local signature
  set_up_by_an_administrator
  as_administrator db 'grant create on schema public to intern'
  for signature in 'to_jsonb(items) returns jsonb' 'to_json(items) returns json' 'row_to_json(items) returns json' \
    'to_jsonb(int) returns jsonb' 'to_json(varchar) returns json' 'quote_ident(name) returns text' \
    'format(text, name) returns text' 'format(text, text) returns text' 'unnest(text[]) returns text' 'unnest(int2[]) returns int2' \
    'equals(varchar, varchar) returns bool' 'equals(oid, regclass) returns bool'; do
    echo "create function public.$signature language plpgsql as $(trap_for intern null);"
  done | db_user=intern postgresql_script
  db_user=intern db 'create operator public.= (leftarg = varchar, rightarg = varchar, function = equals);
    create operator public.= (leftarg = oid, rightarg = regclass, function = equals)'
  db_user=app db "update items set name = 'mine' where id = 1"
  put items '{"id":3,"name":"theirs"}'
  delete items 2
  once
  db_user=app both_give 'select id, name from items order by id' '1|mine' '3|theirs'
  leave_the_set_up
}

scenario our_trigger_functions_serve_no_other_table postgresql
our_trigger_functions_serve_no_other_table() {
  local user call calls
  set_up_by_an_administrator
  as_administrator db_gives "select distinct proowner::regrole from pg_proc where proname like 'tally%' and prosecdef" syncer
  mapfile -t calls < <(db "select pg_get_triggerdef(oid) from pg_trigger where tgrelid = 'items'::regclass" | sed -E 's/ ON (public\.)?items / ON pg_temp.items /')
  [ ${#calls[@]} -gt 0 ] || fail 'there are no triggers'
  for user in app intern; do
    for call in "${calls[@]}"; do
      db_user=$user db "create temporary table items (id int, name varchar(20), quantity int, cost int); $call;
        insert into items values (9, 'forged', 1, 0)" 2> attack.log || file_has attack.log 'permission denied for function'
    done
  done
  sends_nothing
  leave_the_set_up
}

scenario an_application_needs_no_right_to_the_outbox mariadb
an_application_needs_no_right_to_the_outbox() {
  create_items
  share_items 1
  new_users app
  as_administrator db 'grant select, insert, update, delete on erp.items to app'
  db_user=app db "begin; update items set name = 'mine'; insert into items values (2, 'new', 1, 0); commit"
  db_user=app expect 1 db 'select * from tally_outbox'
  once
  chain_gives 'select name from trade.items order by id' mine new
}

scenario a_writer_cannot_use_up_the_numbers_of_the_outbox mariadb
a_writer_cannot_use_up_the_numbers_of_the_outbox() {
  create_items
  share_items 1
  expect 1 db 'set insert_id = 9223372036854775807; update items set quantity = 2'
  db 'update items set quantity = 3'
  once
  both_give 'select quantity from items' 3
}

scenario column_names_cannot_inject_sql
column_names_cannot_inject_sql() {
  local name names=("a'); drop table canary; --" 'b"`); drop table canary; --' 'c\ $$ $f$ %s %I ? :d' "e\\', 1); -- ") columns=()
  for name in "${names[@]}"; do
    if is mariadb; then columns+=("\`${name//\`/\`\`}.\`"); else columns+=("\"${name//\"/\"\"}.\""); fi
  done
  db "create table canary (id int); insert into canary values (1);
    create table items (id int primary key, ${columns[0]} varchar(20), ${columns[1]} int, ${columns[2]} int, ${columns[3]} int);
    insert into items values (1, 'a', 1, 1, 101), (2, 'b', 2, 2, 102)"
  jq -rn '"[fields]", "id = \"id\"", (["name", "quantity", "parent"] | to_entries[] | "\(.value) = \($ARGS.positional[.key] + "." | tojson)")' \
    --args "${names[@]}" > items.toml
  init 0 --both-ways items=trade.items --map items=items.toml
  if is mariadb; then
    on 2 check --sql # its client takes a backslash for a command
    err_advises unsafe_script 'in a script; let'
  else
    on 0 check --sql
    "${database}_script" < "$scratch/out" > /dev/null
  fi
  once
  db "update items set ${columns[0]} = 'mine', ${columns[2]} = 3 where id = 1"
  put items '{"id":1,"quantity":2}'
  delete items 2
  once
  on 0 undo --all --yes
  chain_gives 'select name, quantity, parent from trade.items' 'mine|2|3'
  db_gives 'select * from items order by id' '1|mine|2|3|101' '2|b|2|2|102'
  db_gives 'select id from canary' 1
}

# The attacker has read our triggers. So each setting or variable in them gets each of their short constants.
scenario session_settings_do_not_switch_the_capture_off postgresql mariadb
session_settings_do_not_switch_the_capture_off() {
  local value values id=0 settings
  create_items
  init 0 --both-ways items=trade.items
  on 0 check --sql
  if is postgresql; then
    settings=$({ sed -n "s/.*current_setting('\([^']*\)'.*/\1/p" "$scratch/out" && echo application_name; } | sort -u)
  else
    settings=$({ grep -o '@tally_\w*' "$scratch/out" && echo @tally_applying; } | sort -u)
  fi
  mapfile -t values < <({ grep -o "'tally\w*'" "$scratch/out" | tr -d "'"; lines 1 on; } | sort -u)
  once
  for value in "${values[@]}"; do
    id=$((id + 1))
    db "$(lines "$settings" | sed "s/.*/set & = '$value';/") insert into items (id) values ($id)"
  done
  put items '{"id":0}' # the applier must not take these entries for its own
  once
  both_give 'select count(*) from items' $((id + 1))
}

scenario temporary_tables_do_not_switch_the_capture_off postgresql sqlite
temporary_tables_do_not_switch_the_capture_off() {
  create_items
  share_items 1
  db "$(our_tables | sed 's/.*/create temporary table & as select * from &;/') update items set name = 'mine'"
  once
  chain_gives 'select name from trade.items' mine
}

# Here a temporary table hides the real one from triggers, too. The attacker cannot read our tables, but adds each
# column that an error names. The database may refuse the change.
scenario a_temporary_outbox_does_not_switch_the_capture_off mariadb
a_temporary_outbox_does_not_switch_the_capture_off() {
  local definition='number serial' missing
  create_items
  share_items 1
  new_users app
  as_administrator db 'grant select, update on erp.items to app; grant create temporary tables on erp.* to app'
  until db_user=app db "create temporary table tally_outbox ($definition); update items set name = 'mine'" 2> error; do
    missing=$(sed -n "s/.*Unknown column '\(\w*\)'.*/\1/p" error)
    [ -n "$missing" ] || break
    definition+=", \`$missing\` text"
  done
  echo "with the columns $definition: $(< error)"
  is_in_sync_or_says_so
}

scenario a_connection_pooler_is_refused postgresql
a_connection_pooler_is_refused() {
  create_items
  share_items 1
  server_directory pool
  echo '"erp" ""' > "$scratch/pool/users"
  lines '[databases]' "erp = host=$scratch/pg" '[pgbouncer]' "unix_socket_dir = $scratch/pool" 'listen_port = 5432' \
    'auth_type = trust' "auth_file = $scratch/pool/users" 'pool_mode = transaction' 'default_pool_size = 1' > "$scratch/pool/ini"
  "${as_server[@]}" /usr/sbin/pgbouncer "$scratch/pool/ini" 2> pool.log &
  background+=($!)
  local session="select name, setting from pg_settings where source = 'session' and name not in ('application_name', 'client_encoding')
    union all select locktype, mode from pg_locks where locktype = 'advisory'"
  postgresql_server=pool soon db 'select 1' > /dev/null 2>&1
  sed "s|$scratch/pg|$scratch/pool|" sync.toml > pooled.toml
  db 'update items set quantity = 2'
  file=pooled.toml sends_nothing 2
  err_has pooler
  chain_gives 'select quantity from trade.items' 1
  postgresql_server=pool db_gives "$session"
}

scenario triggers_from_the_script_do_not_run_as_the_administrator mariadb
triggers_from_the_script_do_not_run_as_the_administrator() {
  create_items
  init 0 --capture items=trade.items
  on 0 check --sql
  as_administrator mariadb_script < "$scratch/out"
  db_gives "select distinct substring_index(definer, '@', 1) from information_schema.triggers where trigger_schema = database()" tally
  once
  db "insert into items (id) values (1)"
  once
  chain_gives 'select id from trade.items' 1
}

scenario the_script_gives_a_reader_of_the_database_all_that_it_needs mariadb
the_script_gives_a_reader_of_the_database_all_that_it_needs() {
  create_items
  db "create table orders (id varchar(20) primary key, amount decimal(12,2), item int, foreign key (item) references items (id) on delete cascade);
    insert into items values (1, 'a', 1, 0), (2, 'b', 1, 0); insert into orders values ('x', 1, 1)"
  new_users reader
  as_administrator db 'grant select on erp.* to reader'
  expect "$([ -n "${TALLYMESH_MYSQLD:-}" ] && echo 0 || echo 1)" "$tally" sync init sync.toml --db "mysql://reader@localhost/erp?unix_socket=$scratch/maria/socket" --as erp \
    --both-ways items=trade.items --both-ways orders=trade.orders --mirror trade.offers
  if [ -n "${TALLYMESH_MYSQLD:-}" ]; then # MySQL hides nothing, so it gets the rights of the guide
    as_administrator db 'grant references, lock tables on erp.* to reader; grant select on performance_schema.events_transactions_current to reader'
  else
    status_advises hidden_constraints 'the server hides what its foreign keys do' 'an administrator can run: grant references'
    as_administrator db "$(grep -o 'grant references[^;]*' "$scratch/out" | head -n 1)"
  fi
  on 0 check --sql
  as_administrator mariadb_script < "$scratch/out"
  once
  db 'delete from items where id = 1'
  put items '{"id":2,"name":"theirs"}'
  put offers '{"id":1}'
  once
  both_give 'select id, name from items' '2|theirs'
  chain_has orders '. == []'
  db_gives 'select id from trade_offers' 1
}

scenario a_port_of_localhost_is_not_ignored mariadb
a_port_of_localhost_is_not_ignored() {
  MYSQL_UNIX_PORT=$scratch/maria/socket expect 2 "$tally" sync init sync.toml --db mysql://tally@localhost:1/erp --as erp --mirror trade.items
  err_has "server on 'localhost'"
}

scenario row_level_security_is_named postgresql
row_level_security_is_named() {
  create_items
  db 'alter table items enable row level security; alter table items force row level security'
  init 1 --both-ways items=trade.items
  out_has 'items: row-level security' bypassrls
  status_advises row_security 'an administrator can run: alter role'
  as_administrator db "$(grep -o 'alter role .* bypassrls' "$scratch/out")"
  once
  on 0 remove
  as_administrator db 'alter role erp nobypassrls'
}
