#include "tools/sync/sources/log/backlog.hpp"

#include "messages/base/overload.hpp"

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
  TALLYMESH_CHECK(flush_log(local_));
  change_reader reader(plan_);
  pgoutput::begin transaction;
  std::uint64_t counted = 0;
  const auto is_unsent = [&] {
    return !reader.is_applied()
           && std::pair(transaction.commit.lsn, ++counted)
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
                        if (is_unsent() && binding != nullptr)
                          visit({*binding, transaction, reader.read(change)});
                      },
                      [&](const pgoutput::truncate& truncated) {
                        for (const auto oid :
                             is_unsent() ? truncated.oids : std::vector<std::uint32_t>())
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
       {"count", max_messages ? std::to_string(*max_messages) : "null"},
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

} // namespace tallymesh::tally::sync
