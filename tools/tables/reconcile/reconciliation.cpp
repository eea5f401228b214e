#include "tools/tables/reconcile/reconciliation.hpp"

#include "contracts/execution/floors.hpp"
#include "contracts/json/json_in.hpp"
#include "contracts/rows/row.hpp"
#include "contracts/rows/table_source.hpp"
#include "messages/base/json_keys.hpp"
#include "messages/base/keys.hpp"
#include "messages/encoding/encoding.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/reconcile/cell_encoder.hpp"
#include "tools/tables/reconcile/table_difference.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tables/reconcile/tolerance.hpp"

#include <algorithm>
#include <atomic>
#include <future>
#include <iostream>
#include <map>
#include <random>

namespace tallymesh::tally {

namespace {

using kind = row_difference::kind;

constexpr std::size_t max_histories = 2000;
/// The sample is every tenth of the first rows. Shorter sources need no early warning.
constexpr std::uint64_t sampled_rows = 10'000, sample_step = 10;
/// The sample is conclusive when this many more rows differ than are equal.
constexpr std::size_t conclusive_lead = 30;

/// A value that the account may not decrypt counts as hidden. Other markers stay, and differ.
value_map with_hidden_as_null(value_map row) {
  for (auto& each : row)
    if (contracts::encryption::is_withheld(unreadable_cause(each.second)))
      each.second = value();
  return row;
}

/// One run. The file can have millions of rows, so at first only their hashes are kept:
/// 1. It reads the file, while the node hashes its table.
/// 2. `find_difference` gives the lines and the rows of the chain that have no equal.
/// 3. It reads these lines once more, and pairs them with those rows by key.
/// 4. It reads the history of each row that differs.
///
/// Hashes know nothing of --tolerance or of hidden values, so step 3 can still find two rows
/// equal. If these lines have changed since step 1, the run fails instead of comparing the
/// wrong rows.
class comparison_job {
public:
  comparison_job(client::connection& client, const reconcile_request& request)
      : client_(client), request_(request) {}

  result<reconcile_result> perform() {
    TALLYMESH_CHECK(find_table());
    TALLYMESH_CHECK(read_conditions());
    comparison::terms terms;
    random_bytes(terms.secret);
    if (request_.source.file == "-" && !request_.source.encoding.empty())
      return make_error(
          errc::bad_config,
          "with --encoding, standard input cannot be read twice; save it to a file");
    TALLYMESH_TRY(auto reader, row_reader::open(request_.source));
    out_.sheet = reader.sheet();
    TALLYMESH_TRY(terms.fields, fields_of_file(reader));
    terms.where = where_;
    TALLYMESH_CHECK(compare_rows(reader, std::move(terms)));
    out_.footers = reader.footers();
    TALLYMESH_CHECK(explain());
    for (auto& each : out_.differences)
      if (request_.keeps_rows || each.type == kind::only_yours)
        if (auto local_row = local_rows_.extract(each.line))
          each.yours = std::move(local_row.mapped());
    return std::move(out_);
  }

  /// Whether `perform` has left out rows, by --where or by the name of the file.
  bool has_conditions() const { return !where_.empty(); }

private:
  result<void> find_table() {
    const auto dot = request_.table.find('.');
    if (dot == std::string::npos)
      return make_error(errc::bad_config, "the table is " + request_.table.substr(0, 80)
                                              + ", expected CONTRACT.TABLE");
    TALLYMESH_TRY(auto declared, contract_in_force(client_, request_.table.substr(0, dot)));
    contract_ = std::move(declared);
    table_ = contract_.find_table(request_.table.substr(dot + 1));
    if (table_ == nullptr)
      return make_error(errc::not_found, "contract " + contract_.name + " has no table "
                                             + request_.table.substr(dot + 1));
    if (request_.height) {
      TALLYMESH_CHECK(check_same_meaning(client_, request_.table, *request_.height));
    }
    out_.table = request_.table;
    out_.file = request_.source.name();
    request_.source.set_target(*table_);
    TALLYMESH_TRY(floor_, floor_at(client_, *table_, request_.height));
    TALLYMESH_TRY(hidden_, hidden_parts_of(client_, *table_));
    return {};
  }

  result<const contracts::field*> field_named(const std::string& name) const {
    if (const auto* found = table_->find_field(name)) return found;
    return make_error(errc::bad_config, request_.table + " has no field " + name);
  }

  result<void> read_conditions() {
    TALLYMESH_TRY(auto conditions, conditions_of(request_.source));
    conditions.insert(conditions.end(), request_.where.begin(), request_.where.end());
    for (const auto& [name, text] : conditions) {
      TALLYMESH_TRY(const auto field, field_named(name));
      TALLYMESH_TRY(auto typed_value, contracts::value_from_text(*field, text));
      if (typed_value.is_null())
        return make_error(errc::bad_config, "--where needs a value for " + name);
      if (field->is_encrypted) // rows with an unreadable value would be skipped silently
        return error{errc::bad_config, "cannot select by " + name + ", because it is encrypted",
                     "bad_selection"};
      if (!hidden_.is_always_visible(name))
        return error{errc::forbidden,
                     "cannot select by " + name + ", because you may not read it in all rows",
                     "bad_selection"};
      if (const auto* other = find(where_, name); other != nullptr && *other != typed_value)
        return make_error(errc::bad_config, "no row can have two values of " + name
                                                + "; compare once for each value");
      put(where_, name, std::move(typed_value));
    }
    for (const auto& [name, text] : request_.tolerance) {
      TALLYMESH_TRY(const auto field, field_named(name));
      if (!field->is_exact_number())
        return make_error(errc::bad_config, "--tolerance is for numbers, and " + name + " is "
                                                + field->type_text());
      if (!is_decimal_text(text) || text.starts_with('-'))
        return make_error(errc::bad_config,
                          "--tolerance of " + name + ": expected a number such as 0.01");
      if (!tolerance_.emplace(name, text).second)
        return make_error(errc::bad_config, "--tolerance names " + name + " twice");
    }
    return {};
  }

  /// `is_complete`: the row has no values besides these. Otherwise a value that is not there
  /// may be one that could not be read, so its condition counts as met.
  bool matches_where(const value_map& row, bool is_complete = true) const {
    return std::all_of(where_.begin(), where_.end(), [&](const auto& each) {
      const auto* content = find(row, each.first);
      return content == nullptr ? !is_complete : *content == each.second;
    });
  }

  /// The fields that the file has. Others cannot be compared.
  result<std::vector<std::string>> fields_of_file(row_reader& reader) {
    std::set<std::string> names;
    for (const auto& each : reader.rules())
      names.insert(each.rule.field);
    // JSON has no header, and each object can have other members. So the whole file is read for
    // their names, and then opened again.
    while (!reader.has_columns()) {
      TALLYMESH_TRY(const auto row, reader.next());
      if (!row) break;
      if (!row->problem.empty()) continue;
      const auto parsed = parse_json(row->object);
      if (!parsed) continue;
      for (const auto& member : parsed->as_object())
        names.emplace(member.key());
    }
    if (!reader.has_columns()) {
      TALLYMESH_TRY(reader, row_reader::open(request_.source));
    }
    for (const auto& name : names)
      TALLYMESH_CHECK(field_named(name));
    for (const auto& name : hidden_.in_all_rows)
      if (names.erase(name) > 0) out_.hidden.push_back(name);
    for (const auto& [name, wanted] : where_)
      if (!names.contains(name))
        return error{errc::bad_config,
                     "cannot select by " + name + ", because " + request_.source.name()
                         + " lacks it; if all its rows have one value, add it to a mapping: "
                         + name + " = { value = \"...\" }",
                     "bad_selection"};
    out_.ignored = reader.unused_columns();
    for (const auto& field : table_->fields)
      if (names.contains(field.name))
        out_.compared.push_back(field.name);
      else if (std::ranges::find(out_.hidden, field.name) == out_.hidden.end())
        out_.not_in_file.push_back(field.name);
    for (const auto number : table_->key)
      if (!names.contains(table_->fields[number].name))
        return error{errc::bad_config,
                     request_.source.name() + " lacks " + table_->fields[number].name
                         + ", which is part of the key of " + request_.table,
                     "missing_key"};
    return std::vector<std::string>(names.begin(), names.end());
  }

  /// The next row in a line that is needed. Others are not converted.
  template <class Needed>
  static result<std::optional<input_row>> next_needed(row_reader& reader, Needed& is_needed) {
    while (!reader.has_columns()) {
      TALLYMESH_TRY(auto row, reader.next());
      if (!row || is_needed(row->line)) return row;
    }
    for (;;) {
      TALLYMESH_TRY(const bool any, reader.next_cells());
      if (!any) return std::optional<input_row>();
      if (is_needed(reader.cells().line)) return std::optional(reader.read(reader.cells()));
    }
  }

  /// Goes through the rows in the lines that are needed. It calls `refuse` with those that
  /// cannot be read, and `visit` with the others if they meet the conditions.
  template <class Needed, class Visit, class Refuse>
  result<void> each_local(row_reader& reader, Needed is_needed, Visit visit, Refuse refuse) {
    for (;;) {
      TALLYMESH_TRY(auto row, next_needed(reader, is_needed));
      if (!row) return {};
      value_map fields;
      if (!reader.has_columns() && row->problem.empty())
        if (const auto twice = repeated_key(row->object))
          row->problem = "the field " + std::string(*twice) + " is given twice";
      if (!row->problem.empty())
        refuse(*row, row->problem);
      else if (const auto typed = contracts::read_fields(*table_, row->object,
                                                         /*blank_is_missing=*/false, fields);
               !typed)
        refuse(*row, typed.error().context);
      else if (matches_where(fields))
        visit(row->line, fields);
    }
  }

  row_difference& add_unreadable(std::size_t line, std::string problem,
                                 client::row_fault fault) {
    auto& difference = out_.differences.emplace_back();
    difference.type = kind::unreadable;
    difference.line = line;
    difference.problem = std::move(problem);
    difference.fault = std::move(fault);
    return difference;
  }

  /// Keeps the key of a row that does not fit the table, so that the chain's row does not count
  /// as missing. A number that does not fit, such as 1.505 for two decimals, is still compared.
  void add_unreadable(const input_row& row, std::string problem) {
    value_map fields;
    bool is_complete = row.problem.empty();
    auto fault = row.fault;
    auto parsed = parse_json(row.object);
    for (const auto& [name, input] :
         parsed && parsed->is_object() ? std::move(parsed->get_object()) : json::object()) {
      const auto* field = table_->find_field(name);
      value_map one;
      const auto fits =
          contracts::read_fields(*table_, json::serialize(json::object{{name, input}}),
                                 /*blank_is_missing=*/false, one);
      // `problem` is about the whole row. The field that fails with the same message is its
      // cause.
      if (!fits && field != nullptr && fits.error().context == problem)
        fault = {field->kind == contracts::field_kind::one_of ? "unknown_choice"
                                                              : "does_not_fit",
                 field->name};
      if (fits)
        put(fields, name, std::move(one[0].second));
      else if (field != nullptr && field->is_exact_number() && input.is_string()
               && is_decimal_text(input.get_string()))
        put(fields, name, std::string(input.get_string()));
      else
        is_complete = false;
    }
    // A footer is about the whole file, whatever its cells say.
    if (row.fault.code != unclear_footer && !matches_where(fields, is_complete)) return;
    auto& difference = add_unreadable(row.line, std::move(problem), std::move(fault));
    auto key = contracts::key_of(*table_, fields);
    if (!key) return;
    difference.key = key_of(fields);
    difference.encoded_key = std::move(*key);
    if (is_complete) local_rows_.emplace(row.line, std::move(fields));
  }

  /// Both sides read their rows at the same time.
  result<void> compare_rows(row_reader& reader, comparison::terms terms) {
    const auto question = first_question(std::move(terms), request_.height);
    // A connection is for one thread, and `check_sample` uses `client_` at the same time.
    client::connection node(client_.target());
    std::atomic<std::uint64_t> node_rows = 0;
    const auto remote = table_of(node, node_rows);
    auto first =
        std::async(std::launch::async, [&] { return ask_about_all(remote, question); });
    local_rows local(*table_, question.subject);
    TALLYMESH_CHECK(read_local(reader, local));
    local.finish();
    TALLYMESH_TRY(auto answer, await_node(std::move(first), node_rows));
    const bool same_sums = answer.all == local.all();
    auto search = std::async(std::launch::async, [&] {
      return find_difference(local, remote, question, std::move(answer));
    });
    TALLYMESH_TRY(const auto unmatched, await_node(std::move(search), node_rows));
    // The sums are a stronger check than the search, so we never report "equal" against them.
    // Repeated rows explain a difference too: they are in our sums, but not in the search.
    if (!same_sums && unmatched.only_local.empty() && unmatched.only_chain.empty()
        && local.repeated().empty())
      return make_error(errc::conflict, "the sums differ, but no row does; compare again");
    TALLYMESH_CHECK(check_unmasked(unmatched));
    out_.height = unmatched.height;
    out_.chain = unmatched.rows;
    out_.yours = local.size() + local.repeated().size() + out_.count(kind::unreadable);
    out_.equal = local.size() - unmatched.only_local.size();
    TALLYMESH_TRY(floor_,
                  floor_at(client_, *table_, out_.height)); // it can have risen meanwhile
    TALLYMESH_CHECK(compare_fields(unmatched, local));
    if (out_.height == 0) return {};
    TALLYMESH_TRY(const auto block, client_.block(out_.height));
    out_.time_ms = block.time_ms;
    return {};
  }

  /// Fails if a compared field is masked, because its rows would all be reported as different.
  /// A mask equals no local value, so it is enough to search the rows that differ.
  result<void> check_unmasked(const table_difference& unmatched) const {
    if (table_->encrypted.empty()) return {};
    for (const auto& each : unmatched.only_chain)
      for (const auto& [name, content] : contracts::stored_row(each.row))
        if (unreadable_cause(content) == contracts::encryption::masked
            && std::ranges::count(out_.compared, name) > 0)
          return error{errc::forbidden, name + " is masked; send the header Tallymesh-Reveal",
                       "masked"};
    return {};
  }

  template <class T>
  static T await_node(std::future<T> work, const std::atomic<std::uint64_t>& node_rows) {
    progress bar("rows read by the node", 0);
    while (work.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready)
      bar.update(node_rows);
    return work.get();
  }

  /// Adds the rows that the node has read to `node_rows`.
  remote_table table_of(client::connection& node, std::atomic<std::uint64_t>& node_rows) const {
    const auto ask =
        [&](const comparison::question& next_question) -> result<comparison::answer> {
      const auto raw = encode(next_question);
      TALLYMESH_TRY(const auto answer, node.compare(request_.table, {raw.begin(), raw.end()},
                                                    next_question.height));
      TALLYMESH_TRY(auto decoded, decode<comparison::answer>(as_bytes(answer)));
      node_rows += decoded.all.rows;
      return decoded;
    };
    const auto read = [&](block_height at, const auto& visit) -> result<void> {
      TALLYMESH_TRY(auto done,
                    read_snapshot(node, request_.table, at, [&](const table_page& page) {
                      for (const auto& row : page.rows)
                        visit(row);
                      node_rows += page.rows.size();
                      return result<void>();
                    }));
      static_cast<void>(done);
      return {};
    };
    return {ask, read};
  }

  /// Why a row differs from the chain's. Empty if it is equal or the node does not answer.
  std::vector<std::string> causes_of(const value_map& row) const {
    if (const auto key = contracts::key_of(*table_, row);
        key && is_below_floor(*table_, *key, floor_))
      return {};
    const auto answer =
        client_.row_details(request_.table, key_parts(key_of(row)), {{"at", request_.height}});
    if (!answer && answer.error().code == errc::not_found)
      return {"the key is not on the chain"};
    std::vector<std::string> causes;
    if (const auto chain = answer ? state_in(answer->row.json) : std::nullopt)
      for (const auto& each : differing(row, *chain))
        causes.push_back(each.field + ": " + std::string(to_string(each.why)));
    return causes;
  }

  /// Stops as soon as half of the rows so far are equal, so it usually fetches only one.
  void warn_if_most_differ(std::vector<value_map> sample) const {
    std::shuffle(sample.begin(), sample.end(), std::minstd_rand()); // the same in each run
    std::map<std::string, std::size_t> counts;
    std::size_t equal = 0, different = 0;
    for (const auto& row : sample) {
      const auto causes = causes_of(row);
      if (causes.empty())
        ++equal;
      else
        ++different;
      for (const auto& each : causes)
        ++counts[each];
      if (equal >= different || different == equal + conclusive_lead) break;
    }
    if (different < equal + conclusive_lead) return;
    auto text = "warning: " + grouped(different) + " of " + grouped(different + equal)
                + " sampled rows differ; check the mapping\n";
    for (const auto& [cause, count] : counts)
      text += "  " + cause + " (" + grouped(count) + ")\n";
    std::cerr << text;
  }

  /// Warns early of a wrong mapping, in a thread of its own, so that reading does not wait for
  /// the node. That thread uses `client_` until the future is ready.
  std::future<void> check_sample(std::vector<value_map> sample) const {
    if (const auto& unreadable = out_.differences; unreadable.size() > sampled_rows / 2)
      std::cerr << "warning: most of the first rows cannot be read; check the mapping\n  line "
                << unreadable[0].line << ": " << printable(unreadable[0].problem) << '\n';
    return std::async(std::launch::async, &comparison_job::warn_if_most_differ, this,
                      std::move(sample));
  }

  result<void> read_local(row_reader& reader, local_rows& into) {
    progress bar("reading " + request_.source.name(), 0);
    std::uint64_t count = 0;
    cell_encoder encoder(*table_, reader);
    std::vector<value_map> sample;
    std::future<void> checking; // its destructor waits
    const auto is_sampled = [&] { return count <= sampled_rows && count % sample_step == 0; };
    // The fast path: it encodes a usual row from its cells, adds it, and returns false. All
    // other rows, and those of the sample, go by way of JSON.
    const auto needs_json = [&](std::size_t line) {
      // `count` does not include this row yet, so the sample is checked only if a row follows
      // it.
      if (count == sampled_rows) checking = check_sample(std::exchange(sample, {}));
      ++count;
      if (count % 1024 == 0) bar.update(count);
      if (is_sampled()) return true;
      const auto encoded = reader.has_columns() ? encoder(reader.cells()) : std::nullopt;
      if (encoded) into.add(line, encoded->key, encoded->row);
      return !encoded;
    };
    return each_local(
        reader, needs_json,
        [&](std::size_t line, const value_map& row) {
          if (is_sampled()) sample.push_back(row);
          if (const auto added = into.add(line, row); !added)
            add_unreadable(
                line,
                std::string(describe(added.error().why)) + " (" + added.error().detail + ")",
                {added.error().why == outcome::missing_field ? "no_key" : "does_not_fit"});
        },
        [&](const input_row& row, const std::string& problem) {
          add_unreadable(row, problem);
        });
  }

  bool is_tolerated(const std::string& field, const value& a, const value& b) const {
    const auto allowed = tolerance_.find(field);
    return allowed != tolerance_.end() && is_within(a.to_text(), b.to_text(), allowed->second);
  }

  /// A field that is null in `chain` is hidden, and is not compared.
  std::vector<field_difference> differing(const value_map& yours,
                                          const value_map& chain) const {
    static const value nothing;
    std::vector<field_difference> found;
    for (const auto& name : out_.compared) {
      const auto *a = find(yours, name), *b = find(chain, name);
      if (b != nullptr && b->is_null()) continue;
      const auto &x = a == nullptr ? nothing : *a, &y = b == nullptr ? nothing : *b;
      if (x == y || (unreadable_cause(y).empty() && is_tolerated(name, x, y))) continue;
      const auto& type = *table_->find_field(name);
      found.push_back({name, x, y, cause_of(x, y), type.kind == contracts::field_kind::datetime,
                       type.is_encrypted});
    }
    return found;
  }

  /// Compares a row that both sides have. False if it is equal as far as it can be compared.
  bool compare_row(row_difference& difference, const value_map& yours, bytes_view stored) {
    const auto chain = with_hidden_as_null(contracts::stored_row(stored));
    for (const auto& name : out_.compared)
      if (const auto* content = find(chain, name); content != nullptr && content->is_null())
        ++out_.hidden_in_rows[name];
    difference.type = kind::different;
    difference.problem.clear();
    difference.fields = differing(yours, chain);
    if (request_.keeps_rows) difference.chain = chain;
    out_.equal += difference.fields.empty() ? 1 : 0;
    return !difference.fields.empty();
  }

  std::string key_of(const value_map& row) const {
    std::string text;
    for (const auto number : table_->key) {
      const auto* content = find(row, table_->fields[number].name);
      append_key_part(text, number == table_->key.front(),
                      content == nullptr ? "" : content->to_text());
    }
    return text;
  }

  /// Reads the file once more, for the values of the rows that differ. Each local row takes its
  /// partner out of `chain`; so do the unreadable ones whose key is known. What is left there
  /// is only on the chain.
  result<void> compare_fields(const table_difference& unmatched, local_rows& local) {
    const auto& repeated = local.repeated();
    std::vector<comparison::fingerprint> seen;
    std::map<bytes_view, bytes_view, contracts::bytes_less> chain;
    for (const auto& each : unmatched.only_chain)
      chain.emplace(each.key, each.row);
    const auto is_in = [](const std::vector<std::size_t>& lines, std::size_t line) {
      return std::binary_search(lines.begin(), lines.end(), line);
    };
    // So far, the only differences are the unreadable rows. They are paired last, below.
    auto unreadable = std::exchange(out_.differences, {});
    const auto compare = [&](std::size_t line, const value_map& row) {
      row_difference difference;
      difference.line = line;
      difference.key = key_of(row);
      difference.type = is_in(repeated, line) ? kind::repeated : kind::only_yours;
      const auto key = contracts::key_of(*table_, row);
      const auto fingerprint = local.hash(row);
      if (!key || !fingerprint) return;
      // `only_yours` is provisional: it means that the chain has no equal row. If the chain has
      // the key, `compare_row` makes it `different`, or finds the rows equal after all.
      if (difference.type == kind::only_yours) seen.push_back(*fingerprint);
      const auto at = chain.find(*key);
      if (difference.type == kind::only_yours && at == chain.end()
          && is_below_floor(*table_, *key, floor_))
        return out_.retired_lines.push_back(line);
      difference.encoded_key = *key;
      if (difference.type == kind::only_yours && at != chain.end()) {
        const auto partner = chain.extract(at);
        if (!compare_row(difference, row, partner.mapped())) return;
      }
      local_rows_.emplace(line, row);
      out_.differences.push_back(std::move(difference));
    };
    if (!unmatched.only_local.empty() || !repeated.empty()) {
      TALLYMESH_TRY(auto reader, row_reader::open(request_.source));
      TALLYMESH_CHECK(each_local(
          reader,
          [&](std::size_t line) {
            return is_in(unmatched.only_local, line) || is_in(repeated, line);
          },
          compare, [](const input_row&, const std::string&) {}));
    }
    // The rows that we have just read must have the fingerprints that their lines had at first.
    std::ranges::sort(seen);
    if (local.lines_of(seen) != unmatched.only_local
        || out_.count(kind::repeated) != repeated.size())
      return make_error(errc::conflict,
                        request_.source.name()
                            + ": the rows or their order changed during the comparison; use "
                              "ORDER BY in a query, or compare an export");
    // An unreadable row stays a difference, unless its key has retired, or its only fault was a
    // number that does not fit, and `compare_row` finds it equal within the tolerance.
    for (auto& difference : unreadable) {
      const auto stored = chain.extract(difference.encoded_key);
      const auto yours = local_rows_.find(difference.line);
      if (!stored && is_below_floor(*table_, difference.encoded_key, floor_))
        out_.retired_lines.push_back(difference.line);
      else if (!stored || yours == local_rows_.end()
               || compare_row(difference, yours->second, stored.mapped()))
        out_.differences.push_back(std::move(difference));
    }
    std::ranges::sort(out_.retired_lines);
    std::stable_sort(out_.differences.begin(), out_.differences.end(),
                     [](const auto& a, const auto& b) { return a.line < b.line; });
    for (const auto& [key, row] : chain) {
      row_difference difference;
      difference.type = kind::only_chain;
      difference.chain = with_hidden_as_null(contracts::stored_row(row));
      difference.key = key_of(difference.chain);
      difference.encoded_key.assign(key.begin(), key.end());
      out_.differences.push_back(std::move(difference));
    }
    return {};
  }

  // --- who changed it, and since when

  result<void> explain() {
    progress bar("reading histories", std::min(out_.differences.size(), max_histories));
    std::size_t read = 0;
    for (auto& difference : out_.differences) {
      if (difference.type == kind::unreadable || difference.type == kind::repeated) continue;
      if (read == max_histories) {
        ++out_.not_explained;
        continue;
      }
      TALLYMESH_CHECK(explain(difference));
      difference.is_explained = true;
      // A row without any history may also be one that the account cannot see. That is ruled
      // out only if the account may read all rows with the owners that the key names.
      difference.may_be_hidden = difference.type == kind::only_yours && !difference.last
                                 && !may_read(*table_, hidden_.reader.actor(),
                                              owners_in(*table_, difference.encoded_key));
      ++read;
      bar.update(read);
    }
    return {};
  }

  /// A row before or after a change. JSON does not say whether a field is
  /// missing or hidden, so it counts as hidden unless it is among `visible`.
  std::optional<value_map> state_in(const json::value& side,
                                    const std::vector<field_difference>& visible = {}) const {
    const auto* row = side.if_object();
    if (row == nullptr) return std::nullopt;
    json::object readable;
    for (const auto& each : *row)
      if (unreadable_cause(each.value()).empty()) readable[each.key()] = each.value();
    value_map fields;
    if (!contracts::read_fields(*table_, json::serialize(readable), /*blank_is_missing=*/false,
                                fields))
      return std::nullopt;
    for (const auto& each : *row)
      if (const auto why = unreadable_cause(each.value()); !why.empty())
        put(fields, std::string(each.key()), contracts::encryption::unreadable(why));
    for (const auto& name : hidden_.in_rows_of_others)
      if (find(fields, name) == nullptr
          && std::ranges::count(visible, name, &field_difference::field) == 0)
        put(fields, name, value());
    return with_hidden_as_null(std::move(fields));
  }

  /// The last 100 changes of the key up to the compared height, the newest first. None if it
  /// was never on the chain. A history begins at the present, so later changes can fill whole
  /// pages.
  result<std::vector<api::row_change>> last_changes_of(const row_difference& difference) {
    constexpr std::size_t max_changes = 100;
    std::vector<api::row_change> changes;
    std::optional<std::string> before;
    do {
      auto page =
          client_.history(request_.table, key_parts(difference.key),
                          {{"limit", max_changes}, {"before", before}, {"follow", "false"}});
      if (!page && page.error().code == errc::not_found) break;
      // Old blocks can be in an archive that is down. We then make do with the changes that we
      // have, as long as there is one.
      if (!page && !changes.empty()) break;
      if (!page) return page.error();
      for (auto& each : page->changes)
        if (each.height <= out_.height && changes.size() < max_changes)
          changes.push_back(std::move(each));
      before = page->next;
    } while (before && changes.size() < max_changes);
    return changes;
  }

  /// Goes back through the last changes of a row. The newest one that is no migration becomes
  /// `difference.last`. If the state before a change equals the local row, that row is only
  /// outdated, and this change says since when.
  result<void> explain(row_difference& difference) {
    TALLYMESH_TRY(const auto changes, last_changes_of(difference));
    const auto local_row = local_rows_.find(difference.line);
    bool is_converted = false; // then older values cannot be compared with the local ones
    for (const auto& each : changes) {
      chain_change change{static_cast<std::int64_t>(each.height), each.time_ms, each.author,
                          each.action, each.operation};
      if (change.action == "delete" && each.erased.value_or(false)) change.action = "erase";
      if (each.migration && each.before.json.is_object() && each.after.json.is_object()) {
        is_converted = is_converted || each.before.json != each.after.json;
        continue;
      }
      if (!difference.last) difference.last = change;
      if (local_row == local_rows_.end() || is_converted) return {};
      const auto before = state_in(each.before.json, difference.fields);
      if (before && differing(local_row->second, *before).empty()) {
        difference.outdated_since = std::move(change);
        return {};
      }
    }
    return {};
  }

  client::connection& client_;
  reconcile_request request_;
  contracts::contract contract_;
  const contracts::table* table_ = nullptr;
  value_map where_;
  std::string floor_;
  hidden_parts hidden_;
  std::map<std::string, std::string> tolerance_; ///< by field
  std::map<std::size_t, value_map> local_rows_;  ///< by line; those that differ
  reconcile_result out_;
};

} // namespace

std::size_t reconcile_result::count(row_difference::kind type) const {
  return static_cast<std::size_t>(
      std::count_if(differences.begin(), differences.end(),
                    [&](const row_difference& x) { return x.type == type; }));
}

std::size_t reconcile_result::outdated() const {
  return static_cast<std::size_t>(
      std::count_if(differences.begin(), differences.end(),
                    [](const row_difference& x) { return x.outdated_since.has_value(); }));
}

result<reconcile_result> reconcile(client::connection& client,
                                   const reconcile_request& request) {
  comparison_job job(client, request);
  TALLYMESH_TRY(auto compared, job.perform());
  if (request.is_repeated) return compared;
  const bool is_partial = job.has_conditions() || request.height.has_value();
  TALLYMESH_CHECK(client.report_comparison(compared.table,
                                           {compared.chain, compared.differences.size(),
                                            client::unless_empty(request.name), is_partial}));
  return compared;
}

} // namespace tallymesh::tally
