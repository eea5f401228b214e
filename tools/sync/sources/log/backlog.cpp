#include "tools/sync/sources/log/backlog.hpp"

#include "messages/base/overload.hpp"
#include "tools/sync/sources/held_store.hpp"

namespace tallymesh::tally::sync {

static error gap_in_log() {
  return make_error(errc::conflict,
                    "the log has a gap, which `tally sync run` has not repaired yet");
}

log_backlog::~log_backlog() {
  if (!copy_.empty())
    std::ignore = local_.execute("drop_slot",
                                 {{"slot", local_.sql().text(copy_)}, {"condition", "true"}});
}

result<void> log_backlog::open() {
  TALLYMESH_TRY(const auto slot, read_slot(local_, plan_.log.slot));
  if (!slot.lsn) return gap_in_log();
  TALLYMESH_TRY(const auto rows,
                local_.select("copy_slot", {{"slot", local_.sql().quoted(plan_.log.slot)}}));
  copy_ = rows.at(0)["slot_name"];
  return {};
}

result<void> log_backlog::read(chain_view& chain, std::uint64_t height,
                               std::optional<std::uint64_t> max_messages,
                               const std::function<void(unsent_change)>& visit) {
  const auto& sql = local_.sql();
  TALLYMESH_TRY(const auto position, log_position_on_chain(chain, plan_.log.slot, height));
  TALLYMESH_TRY(const auto slot, read_slot(local_, copy_));
  if (!position || !slot.lsn || *slot.lsn > position->lsn
      || position->source.publications != plan_.log.version)
    return gap_in_log();
  // An asynchronous commit can be decoded only once it is on disk, so we flush the log first.
  TALLYMESH_CHECK(flush_log(local_));
  change_reader reader(plan_);
  pgoutput::begin transaction;
  std::uint64_t counted = 0;
  // It must count exactly as `log_cursor` does, so also the changes of tables that we ignore.
  const auto count_and_check_unsent = [&] {
    if (reader.is_applied()) return false;
    ++counted;
    return std::pair(transaction.commit.lsn, counted)
           > std::pair(position->lsn, position->changes);
  };
  const overload take{[&](const pgoutput::begin& begun) {
                        transaction = begun;
                        counted = 0;
                        reader.learn(begun);
                      },
                      [&](const pgoutput::logical_message& emitted) { reader.learn(emitted); },
                      [&](const pgoutput::relation& described) { reader.learn(described); },
                      [&](const pgoutput::change& change) {
                        const auto* binding = reader.binding_of(change.oid);
                        if (count_and_check_unsent() && binding != nullptr)
                          visit({*binding, transaction, reader.read(change)});
                      },
                      [&](const pgoutput::truncate& truncated) {
                        for (const auto oid : count_and_check_unsent()
                                                  ? truncated.oids
                                                  : std::vector<std::uint32_t>())
                          if (const auto* binding = reader.binding_of(oid))
                            visit({*binding, transaction, {}});
                      },
                      [](const auto&) {}};
  result<void> decoded;
  std::uint64_t messages = 0;
  TALLYMESH_CHECK(local_.each_row(
      "peek_at_slot",
      {{"copy", sql.quoted(copy_)},
       {"options", plan_.log.applier_mark.empty() ? "" : sql.fill("peek_at_messages")},
       {"count", max_messages ? sql_number(*max_messages) : "null"},
       {"publications", sql.quoted(join(plan_.log.publications, std::identity(), ","))}},
      [&](database::session::row row) {
        ++messages;
        const auto encoded = from_hex(*row["message"]).value_or(bytes());
        if (const auto message = pgoutput::decode(as_text(encoded)))
          std::visit(take, *message);
        else
          decoded = message.error();
      }));
  if (max_messages && messages >= *max_messages) cut_at_ms_ = transaction.commit.time_ms();
  return decoded;
}

namespace {

class table_in_log final : public logged_table {
public:
  table_in_log(const table_binding& binding, const plan& planned, local_database& local,
               chain_view& chain)
      : binding_(binding), local_(local), chain_(chain), held_(planned, local),
        backlog_(planned, local) {}

  result<void> open() { return backlog_.open(); }

  result<void> read(const std::function<result<void>()>& read_state,
                    const row_visitor& visit) override {
    const auto read_all = [&]() -> result<void> {
      TALLYMESH_TRY(snapshot_, transaction_snapshot::read(local_));
      TALLYMESH_CHECK(read_state());
      TALLYMESH_TRY(waiting_, held_.keys_of(binding_));
      return each_local_row(local_, binding_, visit);
    };
    return local_.transaction(read_all, "begin_snapshot");
  }

  result<std::set<row_key>> unsent_among(std::set<row_key> keys,
                                         std::uint64_t height) override {
    auto unsent = std::exchange(waiting_, {});
    std::erase_if(unsent, [&](const row_key& key) { return !keys.contains(key); });
    TALLYMESH_CHECK(each_unsent(height, [&](const log_backlog::unsent_change& logged) {
      for (const auto* key : {&logged.change->key, &logged.change->old_key})
        if (keys.contains(*key)) unsent.insert(*key);
    }));
    return unsent;
  }

  result<void> take_unsent(row_counts& rows, std::uint64_t height) override {
    return each_unsent(height, [&](const log_backlog::unsent_change& logged) {
      // A row that was committed after the snapshot is not among `rows`, and an equal one must
      // not be taken out in its place.
      if (snapshot_.sees(logged.transaction.xid))
        rows.take(*logged.change->request.arguments.as<value_map>());
    });
  }

private:
  result<void>
  each_unsent(std::uint64_t height,
              const std::function<void(const log_backlog::unsent_change&)>& visit) {
    result<void> visited;
    TALLYMESH_CHECK(backlog_.read(chain_, height, std::nullopt,
                                  [&](const log_backlog::unsent_change& logged) {
                                    if (&logged.binding != &binding_) return;
                                    if (logged.change)
                                      visit(logged);
                                    else
                                      visited = awaits_repair(binding_);
                                  }));
    return visited;
  }

  const table_binding& binding_;
  local_database& local_;
  chain_view& chain_;
  held_store held_;
  log_backlog backlog_;
  transaction_snapshot snapshot_;
  std::set<row_key> waiting_;
};

} // namespace

result<std::unique_ptr<logged_table>> open_table_in_log(const table_binding& binding,
                                                        const plan& planned,
                                                        local_database& local,
                                                        chain_view& chain) {
  auto table = std::make_unique<table_in_log>(binding, planned, local, chain);
  TALLYMESH_CHECK(table->open());
  return std::unique_ptr<logged_table>(std::move(table));
}

} // namespace tallymesh::tally::sync
