-- A switch-over (section 9 of RULES.md). A database replaces what it needs.

-- name: read_only_message
'tally sync has made this table read-only, because another database writes it now'

-- name: drop_write_guard
drop trigger if exists {guard}_insert;
drop trigger if exists {guard}_update;
drop trigger if exists {guard}_delete;

-- name: free_sequences
-- name: read_sequence
-- name: move_sequence
-- name: has_counter
-- name: refresh_counters
-- name: read_counter
-- name: move_counter
