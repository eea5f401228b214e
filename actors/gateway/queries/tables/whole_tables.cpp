// Reads whole tables, as they were after one block, for clients that compare them with their
// own data.
#include "actors/gateway/queries/queries.hpp"
#include "actors/gateway/queries/tables/hashed_tables.hpp"
#include "actors/gateway/queries/tables/row_scan.hpp"
#include "actors/runtime/tables/digest_salt.hpp"
#include "contracts/builtin/encryption.hpp"
#include "contracts/comparison/comparison.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/encoding/encoding.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

/// Rows that a query may compare. Reading them takes about two seconds.
constexpr std::size_t max_compared_rows = 2'000'000;
/// Rows that are read at once. A long read would block all others while the ledger grows.
constexpr std::size_t part_bytes = 128 * 1024;
/// A part counts as at least so many rows. Otherwise parts with few or no rows, such as those
/// of deleted keys, would never end a page.
constexpr std::size_t min_part_rows = 100;
constexpr std::size_t max_question_bytes = 1024 * 1024;
/// One page of digests reads as many bytes as this number of pages of rows. That takes up to a
/// second.
constexpr std::size_t digested_pages = 16;

/// The content of a cursor of digests, so that the node keeps nothing between pages.
struct digest_position {
  std::string table;
  storage::table_sum_at sum;
  std::uint64_t earlier_rows = 0; ///< of the tables before it
};

bytes encode_digest_position(const digest_position& at) {
  return encode(contracts::make_row({{"table", at.table},
                                     {"last", at.sum.last},
                                     {"content", to_bytes(at.sum.content.raw)},
                                     {"rows", static_cast<std::int64_t>(at.sum.records)},
                                     {"earlier", static_cast<std::int64_t>(at.earlier_rows)}}));
}

/// Cursors are authenticated, so this node has encoded it.
digest_position decode_digest_position(bytes_view encoded) {
  const auto fields = contracts::stored_row(encoded);
  digest_position at{contracts::text_in(fields, "table"), {}};
  at.sum.last = *find(fields, "last")->as<bytes>();
  std::ranges::copy(*find(fields, "content")->as<bytes>(), at.sum.content.raw.begin());
  at.sum.records = static_cast<std::uint64_t>(contracts::number_in(fields, "rows"));
  at.earlier_rows = static_cast<std::uint64_t>(contracts::number_in(fields, "earlier"));
  return at;
}

std::vector<std::string> fields_in(const comparison::question& question) {
  auto names = question.subject.fields;
  for (const auto& [name, wanted] : question.subject.where)
    names.push_back(name);
  return names;
}

result<void> check_question(const comparison::question& question,
                            const contracts::table& table) {
  if (question.count > comparison::max_symbols || question.first > comparison::max_symbols
      || question.wanted.size() > comparison::max_wanted)
    return make_error(errc::too_large, "a comparison has at most 50,000 symbols and rows");
  const auto& fields = question.subject.fields;
  if (std::ranges::adjacent_find(fields, std::ranges::greater_equal()) != fields.end()
      || !std::ranges::is_sorted(question.wanted))
    return make_error(errc::malformed,
                      "fields and fingerprints must be sorted, fields once each");
  // The work for each row grows with the number of fields in the question, so we accept only
  // fields that the table has.
  for (const auto& name : fields_in(question))
    if (table.find_field(name) == nullptr)
      return contracts::make_refusal(outcome::unknown_field, table.full_name + " has no field '"
                                                                 + name.substr(0, 64) + "'");
  for (const auto number : table.key)
    if (!std::ranges::binary_search(fields, table.fields[number].name))
      return make_error(errc::malformed, "the compared fields must include the key");
  return {};
}

/// Rows are hashed with only the compared fields decrypted. Those of the answer need all.
result<bytes> with_whole_rows(const query_context& context, const contracts::table& table,
                              comparison::answer answer) {
  if (table.encrypted.empty()) return encode(answer);
  contracts::visible_rows visible(context.rights, table, answer.height);
  for (auto& wanted : answer.rows) {
    TALLYMESH_TRY(const auto stored, context.row_at(table, wanted.key, answer.height));
    const auto row =
        stored.row ? visible.encoded({wanted.key, stored.created}, *stored.row) : std::nullopt;
    if (!row) return make_error(errc::unavailable, "a row has just been erased; compare again");
    wanted.row = {row->begin(), row->end()};
  }
  return encode(answer);
}

/// Adds the rows of one part, and returns the position at which a limit has stopped it, if any.
///
/// One read made the part, but the same read can now end at another key: it is also charged for
/// the changes since the height, and for what it takes from the archive. So only the beginning
/// of the next part tells where this one ends.
result<std::optional<bytes>> add_hashed_part(const query_context& context, const row_scan& scan,
                                             const hashed_table& cached, std::size_t part,
                                             contracts::visible_rows& visible,
                                             comparison::responder& responder) {
  const auto end = part + 1 < cached.parts.size() ? cached.parts[part + 1].after : bytes();
  auto after = cached.parts[part].after;
  for (auto reads = max_compared_rows / min_part_rows;
       reads > 0 && responder.held() <= context.page_bytes && context.may_convert_more();
       --reads) {
    TALLYMESH_TRY(auto read, scan.read(after, part_bytes));
    for (const auto& each : read.rows) {
      if (!end.empty() && each.key > end) break;
      if (const auto row = visible.encoded({each.key, each.created}, each.row))
        responder.add(each.key, *row);
    }
    after = std::move(read.next);
    if (after.empty() || (!end.empty() && after >= end)) return std::optional<bytes>();
  }
  return std::optional(std::move(after));
}

/// Reads only the parts of the table with wanted rows.
result<bytes> answer_from_hashes(const query_context& context, const contracts::table& table,
                                 const comparison::question& question, block_height height,
                                 const hashed_table& cached, bytes_view binding) {
  comparison::answer answer{height, cached.all, {}, {}, {}};
  comparison::set_sketch sketch(question.first, question.count);
  std::vector<std::size_t> parts;
  std::size_t part = 0;
  for (std::size_t i = 0; i < cached.rows.size(); ++i) {
    while (part + 1 < cached.parts.size() && cached.parts[part + 1].first <= i)
      ++part;
    sketch.add(cached.rows[i]);
    if (std::ranges::binary_search(question.wanted, cached.rows[i].high)
        && (parts.empty() || parts.back() != part))
      parts.push_back(part);
  }
  answer.symbols = sketch.symbols();
  const auto hashing = context.for_fields(fields_in(question));
  contracts::visible_rows visible(hashing.rights, table, height);
  const row_scan scan(context, table, height);
  comparison::responder responder(question);
  for (const auto i : parts) {
    TALLYMESH_TRY(const auto stopped_at,
                  add_hashed_part(context, scan, cached, i, visible, responder));
    if (!stopped_at) continue;
    answer.next = context.cursor_at(*stopped_at, binding);
    break;
  }
  answer.rows = responder.finish(height, {}).rows;
  return with_whole_rows(context, table, std::move(answer));
}

result<shared_bytes> add_last_change(const query_context& context, bytes_view row,
                                     change_place place) {
  TALLYMESH_TRY(auto last, attribute(context, place));
  TALLYMESH_TRY(auto fields, decode<value_map>(row));
  put(fields, changed_at_field, contracts::datetime_text(last.time_ms));
  put(fields, changed_by_field, std::move(last.author));
  return shared_bytes(encode(fields));
}

/// A digest of the reader's rights, the contract, and the number of rows in the table of data
/// keys, which grows when a key is shared. It is part of the name of a cached table, so that a
/// reader who has lost a right gets no answer from the former fingerprints.
result<digest> rights_digest(const query_context& context, const std::string& table) {
  std::string description(context.reader.is_admin ? contracts::admin_role : "");
  for (const auto& each : context.reader.roles)
    description += "," + each;
  for (const auto& each : context.reader.scopes.texts())
    description += " " + each;
  if (context.reader.gets_masked_values) description += " masked";
  description += " " + std::string(to_string(context.reader.tier));
  if (context.rights.may_read_all(*context.rules->find_table(table))) description += " all";
  const auto* contract = context.rules->find_contract(table.substr(0, table.find('.')));
  TALLYMESH_TRY(const auto counts, context.node.ledger.tables.counts());
  const auto keys = std::ranges::find(counts, contracts::encryption::keys_table,
                                      &storage::table_count::table);
  if (keys != counts.end()) description += " " + std::to_string(keys->records);
  return hash(digest_kind::request, {contract->source.raw, as_bytes(description)});
}

} // namespace

result<table_page> read_snapshot(const query_context& context, const std::string& table,
                                 block_height height, const std::optional<std::string>& cursor,
                                 bool with_last_change, std::vector<bytes> keys) {
  TALLYMESH_TRY(const auto* declared, context.readable_table(table));
  const auto binding =
      context.cursor_binding(*declared, "snapshot", as_bytes(std::to_string(height)));
  TALLYMESH_TRY(auto after, context.position_of(cursor, binding));
  table_page page{height, {}, {}};
  contracts::visible_rows visible(context.rights, *declared, height);
  const row_scan scan(context, *declared, height);
  std::size_t page_bytes = 0;
  const auto add = [&](storage::row_page& read) -> result<void> {
    for (auto& each : read.rows) {
      auto row = visible.encoded({each.key, each.created}, each.row);
      if (!row) continue;
      if (with_last_change) {
        TALLYMESH_TRY(row, add_last_change(context, *row, each.last));
      }
      TALLYMESH_TRY(auto anonymised, context.anonymised_in(*declared, each.created, each.row));
      page.rows.push_back({{std::move(each.key), {row->begin(), row->end()}},
                           each.created,
                           std::move(anonymised)});
      page_bytes += row->size();
    }
    return {};
  };
  const auto has_room = [&] {
    return page_bytes < context.page_bytes && context.may_convert_more();
  };
  // A page that ended after a fixed amount of stored rows would reveal how many hidden rows of
  // other authors it has skipped. So, as in list_rows, we read on until the page is full, or up
  // to `max_page_reads` times its size.
  const auto read_bytes = std::min(part_bytes, context.page_bytes);
  for (auto reads = max_page_reads * (context.page_bytes / read_bytes);
       keys.empty() && reads > 0 && has_room(); --reads) {
    TALLYMESH_TRY(auto read, scan.read(after, read_bytes));
    TALLYMESH_CHECK(add(read));
    after = std::move(read.next);
    if (after.empty()) break;
  }
  // With `keys`, the loop above has not run, and the cursor is the last key that was looked up.
  // Each key is read as a range of its own: [key, key followed by a zero byte).
  std::ranges::sort(keys);
  for (const auto& key : keys) {
    if (key <= after) continue;
    if (!has_room()) break;
    auto end = key;
    end.push_back(0);
    TALLYMESH_TRY(auto read, scan.read({}, read_bytes, {key, end}));
    TALLYMESH_CHECK(add(read));
    after = key;
  }
  if (!keys.empty() && after >= keys.back()) after.clear();
  page.next = context.cursor_at(after, binding);
  return page;
}

result<table_digests> digest_tables(const query_context& context, block_height height,
                                    const std::optional<std::string>& cursor) {
  const auto& ledger = context.node.ledger;
  const auto binding = context.reader.full_name() + '\0' + "digests " + std::to_string(height);
  digest_position at;
  if (cursor) {
    TALLYMESH_TRY(const auto position, context.position_of(cursor, as_bytes(binding)));
    at = decode_digest_position(position);
  }
  TALLYMESH_TRY(const auto tables, ledger.tables.counts());
  TALLYMESH_TRY(const auto salt, digest_salt(ledger, height));
  table_digests page{height, genesis_execution(context.node.chain),
                     hash(digest_kind::record, salt)};
  if (height > 0) {
    TALLYMESH_TRY(const auto block, ledger.blocks.at(height));
    page.execution = block.execution;
  }
  const auto read_bytes = std::min(part_bytes, context.page_bytes);
  auto reads = digested_pages * (context.page_bytes / read_bytes);
  for (const auto& table : tables) {
    page.rows_stored += table.records;
    // The tables are sorted by name. We skip those of earlier pages, and those after the end of
    // this page, but `rows_stored` counts them all.
    if (table.table < at.table || !page.next.empty()) continue;
    if (table.table != at.table) at = {table.table, {}, at.earlier_rows + at.sum.records};
    for (; !at.sum.done && reads > 0; --reads)
      TALLYMESH_CHECK(ledger.tables.add_rows_at(table.table, height, at.sum, read_bytes));
    if (!at.sum.done)
      page.next = context.cursor_at(encode_digest_position(at), as_bytes(binding));
    else if (at.sum.records > 0) // otherwise it may be newer than the block
      page.tables.push_back(
          {table.table, at.sum.records, hash(digest_kind::table, {salt, at.sum.content.raw})});
  }
  page.rows_read = at.earlier_rows + at.sum.records;
  return page;
}

/// Answers one question (contracts/comparison/README.md). It hashes the visible rows, up to the
/// limits of a page. If that has covered the whole table, the fingerprints are cached for the
/// next questions. Their name in the cache covers the compared fields and conditions, account,
/// height, erasures and rights.
result<bytes> compare_rows(const query_context& context, const std::string& table,
                           bytes_view encoded, hashed_tables& hashed) {
  const auto& ledger = context.node.ledger;
  TALLYMESH_TRY(const auto* declared, context.readable_table(table));
  if (encoded.size() > max_question_bytes)
    return make_error(errc::too_large, "a question has at most 1 MiB");
  TALLYMESH_TRY(const auto question, decode<comparison::question>(encoded));
  TALLYMESH_CHECK(check_question(question, *declared));
  for (const auto& [field, wanted] : question.subject.where)
    context.reader.trail->select(field + " = ?");
  TALLYMESH_TRY(const auto head, ledger.head());
  if (question.height > head.height)
    return make_error(errc::malformed,
                      "this node has no block " + std::to_string(question.height) + " yet");
  const auto height = question.height == 0 ? head.height : question.height;
  const auto binding =
      context.cursor_binding(*declared, "comparison", as_bytes(std::to_string(height)));
  const bool is_first = question.after.empty();
  TALLYMESH_TRY(auto after, is_first ? bytes() : context.position_of(question.after, binding));
  // An erasure also removes rows from past heights, so fingerprints from before it are void.
  TALLYMESH_TRY(const auto erased_through, ledger.erasures.unreadable_through());
  TALLYMESH_TRY(const auto rights, rights_digest(context, table));
  const auto name = hash(digest_kind::request, {encode(question.subject), binding,
                                                encode(erased_through), rights.raw});
  if (const auto cached =
          is_first && !question.wants_fingerprints ? hashed.find(name) : nullptr)
    return answer_from_hashes(context, *declared, question, height, *cached, binding);
  const auto hashing = context.for_fields(fields_in(question));
  contracts::visible_rows visible(hashing.rights, *declared, height);
  const row_scan scan(context, *declared, height);
  comparison::responder responder(question);
  const auto fingerprints = std::make_shared<hashed_table>();
  std::size_t compared = 0;
  do {
    fingerprints->parts.push_back({after, fingerprints->rows.size()});
    TALLYMESH_TRY(auto read, scan.read(after, part_bytes));
    compared += std::max(read.rows.size(), min_part_rows);
    for (const auto& each : read.rows)
      if (const auto row = visible.encoded({each.key, each.created}, each.row))
        if (const auto fingerprint = responder.add(each.key, *row))
          fingerprints->rows.push_back(*fingerprint);
    after = std::move(read.next);
  } while (!after.empty() && compared < max_compared_rows
           && responder.held() < context.page_bytes && context.may_convert_more());
  fingerprints->all = responder.all();
  // Later answers come from the cache, and do not read and log these rows again. So the audit
  // log must have them before the cache does.
  TALLYMESH_CHECK(context.reader.trail->commit());
  if (is_first && after.empty()) hashed.keep(name, fingerprints);
  return with_whole_rows(context, *declared,
                         responder.finish(height, context.cursor_at(after, binding)));
}

} // namespace tallymesh::gateway
