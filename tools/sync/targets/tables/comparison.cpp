#include "tools/sync/targets/tables/comparison.hpp"

#include "contracts/execution/floors.hpp"
#include "tools/sync/erasure/erased_rows.hpp"
#include "tools/sync/outbox/entries.hpp"
#include "tools/sync/targets/tables/keyless.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

namespace tallymesh::tally::sync {

namespace {

class table_comparer {
public:
  table_comparer(const table_binding& binding, const plan& planned, local_database& local,
                 chain_view& chain, const comparison_options& options)
      : binding_(binding), plan_(planned), local_(local), chain_(chain),
        options_(options), out_{&binding} {}

  result<comparison> run() {
    TALLYMESH_TRY(head_, head_height(chain_.node, /*is_latest=*/true));
    out_.height = head_;
    if (binding_.rules.is_keyless) return count_rows();
    TALLYMESH_TRY(const auto erasures, read_open_erasures());
    TALLYMESH_CHECK(read_local());
    // L9: the rows that are sent can be ahead of those that are applied.
    if (options_.log != nullptr) TALLYMESH_CHECK(read_chain(head_, /*are_logged=*/true));
    if (binding_.receives || !binding_.sends_by_log)
      TALLYMESH_CHECK(read_chain(out_.height, /*are_logged=*/false));
    TALLYMESH_CHECK(skip_retired());
    // `compare_row` has taken out each row that the chain has, so the rest is only here.
    for (const auto& [hex, content] : rows_here_.rest()) {
      const row_key key{binding_.settings.chain, hex};
      out_.differences.push_back(
          {difference::kind::only_local, key, key_text(*binding_.declared, key)});
    }
    if (options_.log != nullptr) TALLYMESH_CHECK(skip_unsent());
    TALLYMESH_CHECK(skip_open_erasures(erasures));
    std::ranges::stable_sort(out_.differences, {}, &difference::key);
    // The outbox and the inbox have given us the keys of all tables.
    std::erase_if(skipped_,
                  [&](const row_key& key) { return key.table != binding_.settings.chain; });
    out_.skipped = std::move(skipped_);
    return std::move(out_);
  }

private:
  result<void> read_chain(std::uint64_t height, bool are_logged) {
    return each_row_at(height, [&](const row_key& key, const value_map& row) {
      if (binding_.is_logged(key) == are_logged && !skipped_.contains(key))
        compare_row(key, row);
    });
  }

  result<void> each_row_at(std::uint64_t height,
                           const std::function<void(const row_key&, const value_map&)>& visit) {
    const auto on_page = [&](std::size_t rows) -> result<void> {
      TALLYMESH_CHECK(report_progress(rows));
      return local_.execute("keep_alive");
    };
    return each_chain_row(chain_.node, binding_, height, on_page,
                          [&](const row_key& key, const value_map& row) {
                            visit(key, row);
                            return result<void>();
                          });
  }

  /// A row that only the database has is no difference if the chain has retired it (R1.6). But
  /// an erased row must not hide among those, so it stays a difference.
  result<void> skip_retired() {
    const auto& declared = *binding_.declared;
    if (rows_here_.rest().empty() || !may_retire(declared)) return {};
    TALLYMESH_TRY(const auto floor, floor_at(chain_.node, declared, out_.height));
    std::set<std::string> ordered, erased;
    constexpr std::size_t orders_per_keep_alive = 1000;
    result<void> alive;
    std::size_t count = 0;
    const auto note = [&](const client::row& order) {
      if (rows_here_.rest().contains(order.text("row_key")))
        ordered.insert(order.text("row_key"));
      ++count;
      if (count % orders_per_keep_alive == 0) alive = local_.execute("keep_alive");
      return alive.has_value();
    };
    TALLYMESH_CHECK(
        chain_.node.each_row("erasure.erasures", {{"table", declared.full_name}}, note));
    if (!alive) return alive;
    for (const auto& hex : ordered) { // the key can have got a new row since
      TALLYMESH_CHECK(local_.execute("keep_alive"));
      TALLYMESH_TRY(const auto last,
                    last_change_of(chain_.node, declared, {declared.full_name, hex}));
      if (last.state == chain_row::presence::erased) erased.insert(hex);
    }
    // The built-in tables have no floor, and lose rows in no other way.
    std::vector<std::string> retired;
    for (const auto& [hex, content] : rows_here_.rest())
      if (!erased.contains(hex)
          && (!declared.retire || is_below_floor(declared, *from_hex(hex), floor)))
        retired.push_back(hex);
    for (const auto& hex : retired)
      rows_here_.take({declared.full_name, hex});
    out_.retired = retired.size();
    return {};
  }

  result<std::vector<erased_row>> read_open_erasures() {
    if (!binding_.settings.sends()) return std::vector<erased_row>();
    return erased_rows(plan_, local_, chain_).open_in(binding_);
  }

  /// A row whose erasure is open is no ordinary difference: `status` lists it by itself, and no
  /// repair may send it (R4.8). `earlier`: the orders that were open before the local rows were
  /// read. One of them can have ended since, while we still have the old values of its row.
  result<void> skip_open_erasures(const std::vector<erased_row>& earlier) {
    TALLYMESH_TRY(auto rows, read_open_erasures());
    append(rows, earlier);
    std::set<row_key> keys, with_values;
    for (const auto& row : rows)
      if (row.stage != erasure_stage::lost && row.stage != erasure_stage::replaced)
        keys.insert(row.local_key);
    std::erase_if(out_.differences, [&](const difference& found) {
      if (keys.contains(found.key)) with_values.insert(found.key);
      return keys.contains(found.key);
    });
    // R4.9: the row of an order can have got another key. Only if no row differs or was skipped
    // do we know that it has not survived under such a key.
    for (const auto& row : earlier)
      if (out_.differences.empty() && skipped_.empty() && row.height <= head_
          && !row.key.hex.empty() && !with_values.contains(row.local_key))
        out_.erased.push_back(row.number);
    std::set<row_key> stuck;
    for (const auto& row : rows)
      if (!row.problem.empty() && with_values.contains(row.local_key))
        stuck.insert(row.local_key);
    out_.to_erase = stuck.size();
    skipped_.merge(with_values); // so the comparison is repeated if a person keeps them
    return {};
  }

  result<void> skip_unsent() {
    std::set<row_key> differing;
    for (const auto& found : out_.differences)
      if (!found.key.empty()) differing.insert(found.key);
    TALLYMESH_TRY(auto unsent, options_.log->unsent_among(std::move(differing), head_));
    std::erase_if(out_.differences,
                  [&](const difference& found) { return unsent.contains(found.key); });
    skipped_.merge(unsent);
    return {};
  }

  result<sent_rows> read_logged_rows() {
    sent_rows rows{row_counts(binding_), {}, out_.height};
    const auto count = [&](const row_image& row) {
      rows.counts.add(row.values);
      return report_progress(1);
    };
    TALLYMESH_CHECK(options_.log->read([] { return result<void>(); }, count));
    return rows;
  }

  /// R7.5: rows without a key cannot be paired, so both sides are compared as multisets.
  result<comparison> count_rows() {
    TALLYMESH_TRY(auto local, options_.log != nullptr
                                  ? read_logged_rows()
                                  : read_sent_rows(binding_, local_, out_.height));
    out_.height = local.height;
    TALLYMESH_CHECK(each_row_at(out_.height, [&](const row_key& key, const value_map& row) {
      if (local.open.contains(key)) return;
      if (local.counts.take(row))
        ++out_.equal;
      else if (binding_.receives || is_of_this_account(row))
        out_.differences.push_back(
            {difference::kind::only_chain, key, key_text(*binding_.declared, key)});
      else
        ++out_.of_others;
    }));
    if (options_.log != nullptr)
      TALLYMESH_CHECK(options_.log->take_unsent(local.counts, head_));
    out_.differences.insert(out_.differences.end(), local.counts.size(),
                            {difference::kind::only_local,
                             {},
                             "one of " + grouped(local.counts.size()) + " without a key"});
    out_.only_local = std::move(local.counts);
    return std::move(out_);
  }

  bool is_of_this_account(const value_map& row) const {
    const auto* author = find(row, changed_by_field);
    return author != nullptr && author->to_text() == chain_.self.account;
  }

  result<void> read_local() {
    const auto add = [&](const row_image& row) {
      add_local(row);
      return report_progress(1);
    };
    if (options_.log != nullptr) return options_.log->read([&] { return read_state(); }, add);
    const auto read = [&]() -> result<void> {
      TALLYMESH_CHECK(read_state());
      return each_local_row(local_, binding_, add);
    };
    return local_.transaction(read, "begin_snapshot");
  }

  result<void> read_state() {
    TALLYMESH_TRY(const auto state, local_.state());
    if (binding_.receives)
      out_.height =
          binding_.settings.is_mirror() ? state.height : state.local_height.value_or(0);
    if (binding_.settings.sends() && !binding_.sends_by_log) {
      if (!binding_.receives) {
        TALLYMESH_TRY(out_.height, height_to_compare(local_, head_));
      }
      TALLYMESH_TRY(skipped_, all_unsent(local_, plan_, out_.height));
    }
    TALLYMESH_TRY(const auto waiting_rows, options_.with_held
                                               ? local_.ours().select("waiting_inbox_keys")
                                               : local_.ours().select("inbox_keys"));
    for (const auto& row : waiting_rows)
      skipped_.insert(row_key::from_text(row["row_key"]));
    return {};
  }

  result<void> report_progress(std::size_t more_rows) {
    rows_ += more_rows;
    if (options_.report(rows_)) return {};
    return make_error(errc::expired, "the comparison was stopped");
  }

  void add_local(const row_image& image) {
    if (image.key.empty()) {
      out_.differences.push_back({difference::kind::unreadable, {}, image.problem});
      return;
    }
    if (skipped_.contains(image.key)
        || (options_.log == nullptr && binding_.is_logged(image.key)))
      return;
    if (!rows_here_.add(image.key, content_of(binding_, image)))
      out_.differences.push_back(
          {difference::kind::unreadable,
           {},
           "two rows have the key " + key_text(*binding_.declared, image.key)});
  }

  void compare_row(const row_key& key, const value_map& row) {
    using enum difference::kind;
    const bool is_ours = is_of_this_account(row);
    const auto local = rows_here_.take(key);
    const auto content = content_of(binding_, row);
    // A table that only sends does not get the rows of other accounts, so it may lack those.
    if (local && is_same_content(*local, content)) {
      ++out_.equal;
    } else if (local || binding_.receives || is_ours) {
      auto type = local ? different : only_chain;
      if (!binding_.decryption_problem(row).empty()) type = undecryptable;
      out_.differences.push_back({type, key, key_text(*binding_.declared, key),
                                  comparable(binding_, binding_.project(row)), is_ours,
                                  local ? local->short_hex() + content.short_hex() : ""});
    } else {
      ++out_.of_others;
    }
  }

  const table_binding& binding_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  const comparison_options& options_;
  comparison out_;
  std::uint64_t head_ = 0, rows_ = 0;
  std::set<row_key> skipped_;
  table_diff rows_here_;
};

} // namespace

result<comparison> compare(const table_binding& binding, const plan& planned,
                           local_database& local, chain_view& chain,
                           const comparison_options& options) {
  return table_comparer(binding, planned, local, chain, options).run();
}

} // namespace tallymesh::tally::sync
