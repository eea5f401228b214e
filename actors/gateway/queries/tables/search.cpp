// One search for keys, indexed values, operations, heights, accounts and tables.
#include "actors/gateway/queries/tables/row_scan.hpp"
#include "actors/gateway/queries/tables/selection.hpp"
#include "contracts/rows/row.hpp"
#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"
#include "storage/ledger/ledger.hpp"

#include <charconv>
#include <set>

namespace tallymesh::gateway {

namespace {

constexpr std::size_t max_search_bytes = 600, max_hits = 50, max_hits_per_table = 5;
constexpr std::size_t max_index_reads = 1024, max_owners = 128;

class row_search {
public:
  row_search(const query_context& context, const std::string& text,
             std::vector<search_hits::row>& hits)
      : context_(context), text_(text), hits_(hits) {}

  /// Each kind of search goes through all tables before the next kind begins. So rows whose
  /// whole key matches come first, and weaker hits cannot fill the page before them.
  result<void> run() {
    for (const auto step : {&row_search::by_key, &row_search::by_index, &row_search::by_prefix})
      for (const auto& [name, contract] : context_.rules->contracts())
        for (const auto& table : contract.declared.tables) {
          if (is_full()) return {};
          if (!context_.rights.may_read_some(table)) continue;
          contracts::visible_rows visible(context_.rights, table);
          TALLYMESH_CHECK((this->*step)(visible));
        }
    return {};
  }

private:
  bool is_full() const { return hits_.size() >= max_hits || hit_bytes_ > context_.page_bytes; }

  using relation = condition::relation;
  using conditions = std::vector<condition>;
  using key_texts = std::vector<std::string>;

  /// The ways to read the text as the first values of a key. If the first field of the key
  /// names the owner of a row (party_in), a user who searches for its own rows need not type
  /// it. So we also try the text with each of the reader's own values in front.
  std::vector<key_texts> readings_for(const contracts::table& table) const {
    constexpr std::size_t max_readings = 32;
    if (table.key.size() == 1) return {{text_}};
    std::vector<key_texts> readings{contracts::key_parts(text_)};
    for (const auto& row : own_rows_of(table, table.readers, context_.reader.actor())) {
      if (row[0].first != table.fields[table.key[0]].name || readings.size() == max_readings)
        continue;
      auto parts = readings.front();
      parts.insert(parts.begin(), row[0].second.to_text());
      readings.push_back(std::move(parts));
    }
    return readings;
  }

  result<void> by_key(contracts::visible_rows& visible) {
    for (const auto& parts : readings_for(visible.table()))
      TALLYMESH_CHECK(find_key(visible, parts));
    return {};
  }

  result<void> by_prefix(contracts::visible_rows& visible) {
    for (const auto& parts : readings_for(visible.table()))
      TALLYMESH_CHECK(find_prefix(visible, parts));
    return {};
  }

  /// Makes only queries that the reader could make itself, so it reveals nothing more.
  result<void> by_index(contracts::visible_rows& visible) {
    const auto& table = visible.table();
    // Built-in contracts are not searched by index. Nor are tables in which the reader sees
    // rows as their author, because the rows of other authors would have to be read and
    // skipped.
    if (context_.rules->owner_of(table).native || context_.rights.depends_on_author(table))
      return {};
    const auto enough = hits_.size() + max_hits_per_table;
    std::optional<conditions> owners;
    for (const auto number : searched_fields(table)) {
      if (!contracts::value_from_text(table.fields[number], text_)) continue;
      const condition equality{table.fields[number].name, relation::eq, text_};
      // `select_rows` reads nothing, and only tells whether this condition is enough. If it is
      // not, the index may begin with the owner, so we try it with each owner in front.
      if (select_rows(context_.rights, table, {table.full_name, {equality}})) {
        TALLYMESH_CHECK(add_selected(table, {equality}, enough));
        continue;
      }
      if (!owners) { // the index may need one
        TALLYMESH_TRY(owners, visible_owners(table));
      }
      for (const auto& owner : *owners)
        TALLYMESH_CHECK(add_selected(table, {owner, equality}, enough));
    }
    return {};
  }

  result<void> add_selected(const contracts::table& table, const conditions& selecting,
                            std::size_t enough) {
    if (is_full() || hits_.size() >= enough) return {};
    TALLYMESH_TRY(auto rows,
                  read(context_, table, selecting, std::min(enough, max_hits) - hits_.size()));
    for (auto& each : rows)
      add(table, std::move(each), /*is_exact=*/false);
    return {};
  }

  /// The first field of each index, apart from the one that names the owner of a row.
  static std::set<contracts::field_number> searched_fields(const contracts::table& table) {
    std::set<contracts::field_number> fields;
    for (const auto& index : table.indexes) {
      const std::size_t first = table.owner_fields > 0 && index[0] == table.key[0] ? 1 : 0;
      if (first < index.size()) fields.insert(index[first]);
    }
    return fields;
  }

  /// A condition for each value of the field of party_in in the rows that the reader sees. We
  /// read one row of each owner, and then jump to the keys above this owner.
  result<conditions> visible_owners(const contracts::table& table) {
    const auto& name = table.fields[table.key[0]].name;
    conditions owners, later;
    while (table.owner_fields > 0 && owners.size() < max_owners) {
      TALLYMESH_TRY(const auto next, read(context_.for_checks(), table, later, 1));
      if (next.empty()) break;
      owners.push_back({name, relation::eq, next.front().key.front().to_text()});
      later = {{name, relation::gt, owners.back().text}};
    }
    return owners;
  }

  /// No rows if the reader may not select them so, or if the search has read too much.
  result<std::vector<visible_row>> read(const query_context& context,
                                        const contracts::table& table,
                                        const conditions& selecting, std::size_t limit) {
    const row_query query{table.full_name, selecting, {}, {limit, {}}};
    ++index_reads_;
    if (index_reads_ > max_index_reads || !select_rows(context_.rights, table, query))
      return std::vector<visible_row>();
    TALLYMESH_TRY(auto page, list_rows(context, query));
    return std::move(page.rows);
  }

  result<void> find_key(contracts::visible_rows& visible, const key_texts& parts) {
    const auto key = encoded_key(visible.table(), parts);
    if (!key || !visible.may_have(*key)) return {};
    const auto stored = context_.row_at(visible.table(), *key);
    if (!stored && stored.error().code != errc::not_found) return stored.error();
    if (!stored || !stored->row) return {};
    return add(visible, {*key, *stored->row, stored->last, stored->created}, /*is_exact=*/true);
  }

  result<void> find_prefix(contracts::visible_rows& visible, const key_texts& parts) {
    const auto& table = visible.table();
    const row_scan scan(context_, table, UINT64_MAX);
    // As in `by_index`, we skip a table in which the reader sees rows as their author, because
    // the scan would also return the rows of others.
    if (!scan.is_exact() || parts.size() > table.key.size()) return {};
    row_query range{table.full_name};
    for (std::size_t i = 0; i < parts.size(); ++i) {
      const auto& field = table.fields[table.key[i]];
      const bool is_prefix = i + 1 == parts.size() && field.kind == contracts::field_kind::text;
      range.conditions.push_back(
          {field.name, is_prefix ? relation::gte : relation::eq, parts[i]});
      // U+10FFFF is the highest code point, so this bound lies above the texts with this
      // prefix.
      if (is_prefix)
        range.conditions.push_back({field.name, relation::lte, parts[i] + "\U0010FFFF"});
    }
    const auto selected = select_rows(context_.rights, table, range);
    if (!selected) return {}; // no key of this table begins so
    TALLYMESH_TRY(
        const auto found,
        scan.read({}, context_.page_bytes, {selected->from, selected->to}, max_hits_per_table));
    for (const auto& each : found.rows) {
      TALLYMESH_CHECK(add(visible, each, /*is_exact=*/false));
    }
    return {};
  }

  result<void> add(contracts::visible_rows& visible, const storage::table_row& stored,
                   bool is_exact) {
    if (is_full()) return {};
    auto fields = visible.fields({stored.key, stored.created}, stored.row);
    if (!fields) return {};
    TALLYMESH_TRY(auto key, decoded_key(visible.table(), stored.key));
    TALLYMESH_TRY(auto anonymised,
                  context_.anonymised_in(visible.table(), stored.created, stored.row));
    add(visible.table(),
        {std::move(key), std::move(*fields), {}, stored.created, std::move(anonymised)},
        is_exact);
    return {};
  }

  void add(const contracts::table& table, visible_row row, bool is_exact) {
    const auto is_same = [&](const search_hits::row& each) {
      return each.key == row.key && each.table == table.full_name;
    };
    if (is_full() || std::ranges::any_of(hits_, is_same)) return;
    hit_bytes_ += text::json_size(row.fields);
    hits_.push_back({std::move(row), table.full_name, is_exact});
  }

  const query_context& context_;
  const std::string& text_;
  std::vector<search_hits::row>& hits_;
  std::size_t hit_bytes_ = 0, index_reads_ = 0;
};

void search_names(const query_context& context, const std::string& text, search_hits& hits) {
  const auto offer = [&](std::vector<std::string>& names, const std::string& name) {
    if (name.find(text) != name.npos && names.size() < max_hits) names.push_back(name);
  };
  for (const auto& home : context.mesh().parties)
    for (const auto& each : *home.accounts)
      offer(hits.accounts, each.first + "@" + home.name);
  for (const auto& [name, contract] : context.rules->contracts())
    for (const auto& table : contract.declared.tables)
      if (context.rights.may_read_some(table)) offer(hits.tables, table.full_name);
}

} // namespace

result<search_hits> search(const query_context& context, const std::string& text) {
  constexpr std::size_t max_authors = 8;
  if (text.empty() || text.size() > max_search_bytes)
    return make_error(errc::malformed, "q must have 1 to 600 bytes");
  search_hits hits;
  TALLYMESH_CHECK(row_search(context, text, hits.rows).run());
  if (const auto id = operation_id::from_hex(text)) {
    TALLYMESH_TRY(hits.operations, context.node.ledger.receipts.with_id(*id, max_authors));
    for (auto& each : hits.operations) {
      contracts::withhold_from(context.reader, each);
      remove_result(each);
    }
  }
  TALLYMESH_TRY(const auto head, context.node.ledger.head());
  block_height height = 0;
  const auto* end = text.data() + text.size();
  if (std::from_chars(text.data(), end, height).ptr == end && height > 0
      && height <= head.height)
    hits.block = height;
  search_names(context, text, hits);
  return hits;
}

} // namespace tallymesh::gateway
