// The source that reads Debezium's change events from Kafka (K1 to K7, K11 and K12 in
// RULES.md). Errors are those of the brokers, the state file and the gateway. One thread.
//
// A record goes from kafka::reader through the decoder to the merger, which makes transactions
// of them. This source turns their events into changes for the streamer. Each partition is a
// stream with a position of its own, and the main position names the cluster. The offsets go to
// the chain with the changes. If a consumer group had them, a crash between the operation and
// the commit of its offsets would send the changes twice.
//
// Unlike a database, Kafka cannot be asked what a row is now. So held rows keep their values
// (K7), and what the events cannot show makes the table unverified, while the stream goes on
// (K6). Two states interrupt the normal course:
//
// - *Replaying*: it reads events again that the position has passed, because the held rows were
//   lost (L6) or a blocked table goes on (K12). They are yielded as one transaction, which only
//   a repair can send, and the position stays until its end.
// - At a *barrier*: an event must be compared with the rows of the chain, as at the begin and
//   the end of a later snapshot. So reading stops until the chain has all earlier transactions.
#pragma once

#include "tools/sync/sources/change_source.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
std::unique_ptr<change_source> make_topic_source(const settings& file, const plan& planned,
                                                 local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
