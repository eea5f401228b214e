-- The tables of the synchronisation itself, and those that it creates for tables of the chain.

-- name: create_tally_state
-- What concerns the whole database. model/state.hpp lists the names.
{create_service_table} {tally_state} (name {key_text} primary key, value {long_text}){table_options};

-- name: create_tally_tables
-- One row for each shared table. model/state.hpp explains the columns.
{create_service_table} {tally_tables} (
  local_table {name_text} primary key, role varchar(16), chain_table varchar(200), sql_name {long_text},
  is_created smallint, shared_ms bigint,
  sending varchar(16), receiving varchar(16), receives_from bigint, first_load bigint, missed_since bigint, load_version varchar(32),
  suspicion {long_text}, comparing {long_text}, skipped {long_text}, differences bigint, accepted {long_text},
  compared_ms bigint, comparisons bigint, first_valid bigint,
  fingerprint varchar(64), restore_seen varchar(32), witness {long_text}, witness_entry bigint,
  doubted_columns {long_text}, definition varchar(64)){table_options};

-- name: create_tally_columns
-- One row for each column of a shared table, and each that was once shared.
{create_service_table} {tally_columns} (
  local_table {name_text}, column_name {name_text}, field varchar(200), column_id varchar(64),
  place bigint, type_digest varchar(32), backfill varchar(16), last_backfilled bigint, awaits_values smallint,
  primary key (local_table, column_name)){table_options};

-- name: create_tally_outbox
{create_service_table} {tally_outbox} (
  number {outbox_key}, created_at {created_at},
  target varchar(200), action varchar(16), arguments {long_text}, expect {long_text}, transaction_id varchar(101),
  status varchar(16) not null default 'pending', reason varchar(64), detail {long_text}, height bigint,
  chain_row {long_text}, local_table varchar(128), operation_id varchar(32), request {long_text},
  row_key {key_text}, old_key {key_text}, decision varchar(16), is_split smallint not null default 0,
  attempts integer not null default 0, links {long_text}, last_part bigint, is_reversal smallint, is_judged smallint, is_in_doubt smallint){table_options}{outbox_options};
create index tally_outbox_status on {tally_outbox} (status, number);
create index tally_outbox_height on {tally_outbox} (height);

-- name: create_tally_held
-- Only with a log. held.sql explains it.
{create_service_table} {tally_held} (
  id {serial_key}, created_at {created_at},
  row_key {key_text}, chain_table varchar(200), stage varchar(8), number bigint, last_change bigint, group_id bigint,
  height bigint, status varchar(16), reason varchar(64), detail {long_text}, decision varchar(16), request {long_text},
  has_left smallint, written bigint, origin_key {key_text}, moved_since bigint, is_inserted smallint,
  erased_key {key_text}, erased_at bigint, row_digest varchar(32), row_values {long_text}, duplicates {long_text}, deleted {long_text}){table_options};
create index tally_held_row_key on {tally_held} (row_key);
create index tally_held_origin_key on {tally_held} (origin_key);
create index tally_held_erased_key on {tally_held} (erased_key);
create index tally_held_group on {tally_held} (group_id, row_key);
create index tally_held_status on {tally_held} (status, group_id);
create index tally_held_stage on {tally_held} (stage);

-- name: create_tally_inbox
{create_service_table} {tally_inbox} (
  number {serial_key}, created_at {created_at},
  chain_table varchar(200), row_key {key_text}, action varchar(16), fields {long_text}, was_erased smallint,
  transaction_id varchar(200), status varchar(16), confirmed varchar(16), problem {long_text},
  replaced bigint, weight bigint, changed_ms bigint, link varchar(64), origin_key {key_text}, has_left smallint, was_deleted smallint,
  deleted_by {long_text}, is_emptied smallint, is_beyond_retry smallint, row_identity varchar(48)){table_options};
create index tally_inbox_origin_key on {tally_inbox} (origin_key);
create index tally_inbox_link on {tally_inbox} (link);
create index tally_inbox_group on {tally_inbox} (transaction_id, number);
create index tally_inbox_status on {tally_inbox} (status, number);
create index tally_inbox_row_key on {tally_inbox} (row_key);

-- name: create_tally_undo
{create_service_table} {tally_undo} (
  number {serial_key}, created_at {created_at},
  local_table varchar(200), action varchar(16), row_id {long_text}, old_row {long_text}, height bigint,
  row_key {key_text}, row_identity varchar(48)){table_options};
create index tally_undo_row_key on {tally_undo} (row_key);

-- name: create_tally_erasures
-- One row for each order and local table, until the copy has confirmed it. erasure/erased_rows.hpp explains the columns.
{create_service_table} {tally_erasures} (
  number {serial_key}, created_at {created_at},
  height bigint, place bigint, local_table varchar(200), chain_table varchar(200), row_key {key_text}, row_identity varchar(48),
  is_earlier_key smallint, spared {long_text}, fields {long_text},
  stage varchar(16), local_key {key_text}, last_entry bigint, old_values varchar(64), problem {long_text}){table_options};
create index tally_erasures_local_key on {tally_erasures} (local_key);

-- name: create_tally_history
{create_service_table} {tally_history} (
  height bigint, number bigint, chain_table varchar(200), row_key {long_text}, row_id {key_text},
  changed_ms bigint, author varchar(200), operation_id varchar(32), action varchar(16),
  old_row {long_text}, new_row {long_text}, row_identity varchar(48), primary key (height, number)){table_options};
create index tally_history_row_id on {tally_history} (row_id);

-- name: drop_table
drop table if exists {table}

-- name: drop_service_tables
drop table if exists {tally_outbox}, {tally_held}, {tally_inbox}, {tally_undo}, {tally_erasures}, {tally_history}, {tally_columns}, {tally_tables}, {tally_state}

-- name: create_table
create table {table} (
  {definitions}){table_options}

-- name: add_column
alter table {table} add column {definition}

-- name: change_column
alter table {table} modify {column} {type}{attributes}

-- name: drop_column
alter table {table} drop column {column}

-- name: create_index
create index {index} on {table} ({columns})

-- Most databases need nothing else for these.

-- name: create_service_table
create table if not exists
-- name: name_text
{key_text}
-- name: outbox_key
{serial_key}
-- name: table_options
-- name: outbox_options
-- name: serial_attribute
-- name: prepare_database
-- name: clean_up_database
-- name: create_schema
-- name: take_table
-- name: convert_column
-- name: comment_on_table
-- name: comment_on_column
-- name: grant_for_new_table
-- name: grant_for_triggers
-- name: script_start
-- name: begin_trial
-- name: probe_for_new_table
-- name: probe_for_triggers
