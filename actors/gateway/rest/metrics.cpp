// Metrics in the text format of Prometheus 0.0.4.
#include "actors/gateway/rest/handlers.hpp"
#include "actors/gateway/routing/route.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "messages/base/clock.hpp"

#include <algorithm>
#include <cstdio>
#include <span>
#include <sys/resource.h>
#include <unistd.h>

namespace tallymesh::gateway::rest {

namespace {

class metric_writer {
public:
  explicit metric_writer(std::string& out) : out_(out) {}
  void family(std::string_view name, std::string_view kind, std::string_view help) {
    out_.append("# HELP tallymesh_").append(name).append(" ").append(help).append("\n");
    out_.append("# TYPE tallymesh_").append(name).append(" ").append(kind).append("\n");
  }
  void sample(std::string_view name, std::string_view number, std::string_view labels = {}) {
    out_.append("tallymesh_").append(name);
    if (!labels.empty()) out_.append("{").append(labels).append("}");
    out_.append(" ").append(number).append("\n");
  }
  void gauge(std::string_view name, std::uint64_t amount, std::string_view help) {
    family(name, "gauge", help);
    sample(name, std::to_string(amount));
  }

private:
  std::string& out_;
};

std::uint64_t resident_bytes() {
  unsigned long long total = 0, resident = 0;
  if (auto* file = std::fopen("/proc/self/statm", "r")) {
    if (std::fscanf(file, "%llu %llu", &total, &resident) != 2) resident = 0;
    std::fclose(file);
  }
  return resident * static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
}

std::string cpu_seconds() {
  rusage used{};
  getrusage(RUSAGE_SELF, &used);
  const auto micros = (used.ru_utime.tv_sec + used.ru_stime.tv_sec) * std::int64_t{1'000'000}
                      + used.ru_utime.tv_usec + used.ru_stime.tv_usec;
  return decimal{micros, 6}.to_text();
}

} // namespace

static void write_awaited_places(metric_writer& out, const backend& node) {
  using contracts::erasure::place_state;
  const auto open = node::erasure_reader(node.ledger, node.rules()).open_operations();
  if (!open) return;
  // The operations come oldest first, and emplace keeps the first entry for each place.
  std::map<std::string, std::int64_t> oldest_ms; // by labels
  for (const auto& operation : *open)
    for (const auto& place : operation.places.places())
      if (place.state == place_state::waiting)
        oldest_ms.emplace("kind=\"" + std::string(to_string(place.kind)) + "\",place=\""
                              + place.name + "\"",
                          operation.ordered_ms);
  out.family("erasure_waiting_seconds", "gauge",
             "Age of the oldest erasure that waits for this node or copy.");
  for (const auto& [labels, ordered_ms] : oldest_ms)
    out.sample("erasure_waiting_seconds",
               std::to_string(std::max<std::int64_t>(wall_clock_ms() - ordered_ms, 0) / 1000),
               labels);
}

static void write_comparisons(metric_writer& out, const std::vector<api::comparison>& all) {
  const auto family = [&](std::string_view name, std::string_view help, auto amount_of) {
    out.family(name, "gauge", help);
    for (const auto& each : all)
      out.sample(name, amount_of(each),
                 "name=\"" + each.name + "\",account=\"" + each.account + "\"");
  };

  if (all.empty()) return;
  family("reconcile_started_seconds",
         "When local data was last compared with the chain, in seconds since 1970.",
         [](const auto& x) {
           return decimal{x.started_ms, 3}.to_text();
         });
  family("reconcile_duration_seconds", "Duration of the last comparison.", [](const auto& x) {
    return decimal{x.duration_ms, 3}.to_text();
  });
  family("reconcile_compared", "1 if the last comparison succeeded.",
         [](const auto& x) { return std::string(x.result == "failed" ? "0" : "1"); });
  family("reconcile_differences", "Rows that differed in the last comparison.",
         [](const auto& x) { return std::to_string(x.differences); });
}

static void write_webhooks(metric_writer& out, const std::vector<webhook_counts>& all) {
  const auto now_ms = wall_clock_ms();
  const auto family = [&](std::string_view name, std::string_view kind, std::string_view help,
                          auto amount_of) {
    out.family(name, kind, help);
    for (const auto& each : all)
      out.sample(name, std::to_string(amount_of(each)), "webhook=\"" + each.id + "\"");
  };
  if (all.empty()) return;
  family("webhook_delivered_total", "counter", "Events that the target accepted.",
         [](const auto& x) { return x.delivered; });
  family("webhook_failed_total", "counter", "Attempts that failed.",
         [](const auto& x) { return x.failed; });
  family("webhook_oldest_undelivered_seconds", "gauge",
         "Age of the first event that was not delivered; 0: there is none.",
         [&](const auto& x) {
           return x.oldest_undelivered_ms == 0
                      ? 0
                      : std::max<std::int64_t>(now_ms - x.oldest_undelivered_ms, 0) / 1000;
         });
}

static void write_usage(metric_writer& out, const std::vector<node::usage_report>& all) {
  const auto by_node = [&](std::string_view name, std::string_view help, auto amount_of) {
    out.family(name, "gauge", help);
    for (const auto& each : all)
      out.sample(name, std::to_string(std::invoke(amount_of, each)),
                 "member=\"" + each.node + "\"");
  };
  const auto by_account = [&](std::string_view name, std::string_view help, auto rate) {
    out.family(name, "gauge", help);
    for (const auto& node : all)
      for (const auto& each : node.accounts)
        out.sample(name, std::to_string(each.recent.*rate),
                   "member=\"" + node.node + "\",account=\"" + each.name + "\"");
  };
  using report = node::usage_report;
  by_node("budget_bytes", "What a node may add in a day.", &report::budget_bytes);
  by_node("budget_left_bytes", "What it may add now.", &report::budget_left_bytes);
  by_node("deferred_operations", "Ordered operations that wait for their share.",
          &report::deferred);
  by_account("account_gas_per_second",
             "Average of a minute, for the ten busiest accounts of each node.",
             &report::rates::gas_per_second);
  by_account("account_bytes_per_second",
             "Average of a minute, for the ten busiest accounts of each node.",
             &report::rates::bytes_per_second);
}

static void write_syncs(metric_writer& out, const std::vector<node::sync_state>& all) {
  using report = node::sync_state;
  // The backlog of a silent process grows, and nobody counts it. Its last reported numbers
  // would look healthy, so the metrics that pass `grows_unseen` as `needs_report` have no
  // sample for it.
  constexpr bool grows_unseen = true;
  const auto family = [&](std::string_view name, std::string_view help, auto amount_of,
                          bool needs_report = false) {
    out.family(name, "gauge", help);
    for (const auto& each : all)
      if (!needs_report || !each.is_silent())
        out.sample(name, std::to_string(std::invoke(amount_of, each)),
                   "name=\"" + each.name + "\",account=\"" + each.account + "\"");
  };
  if (all.empty()) return;
  family("sync_up", "1 if the process of `tally sync` works and reports.", [](const report& x) {
    return int{!x.is_silent() && x.state != "failing" && x.state != "stopped"};
  });
  family("sync_paused", "1 if deletes wait for a person.",
         [](const report& x) { return int{x.state == "paused"}; });
  family("sync_lag_blocks", "Blocks that its database lacks.", &report::lag_blocks,
         grows_unseen);
  family("sync_pending", "Changes in its outbox that are not final.", &report::pending,
         grows_unseen);
  family(
      "sync_oldest_pending_seconds", "Age of the oldest of them.",
      [](const report& x) { return x.oldest_pending_ms / 1000; }, grows_unseen);
  family("sync_refused", "Refused changes that wait for a person.", &report::refused);
  family("sync_conflicts", "Conflicts that wait for a person.", &report::conflicts);
  family("sync_rejected", "Rows of the chain that its database cannot hold.",
         &report::rejected);
  family("sync_unverified", "Tables that may differ from the chain.", &report::unverified);
  family("sync_retained_log_bytes", "Write-ahead log that its database keeps for it.",
         [](const report& x) { return x.retained_log_bytes.value_or(0); });
}

/// The account of a monitor may be allowed to read no table, and would then miss copies. So for
/// the node's own accounts, we count the copies that its administrator sees.
static void write_copies(metric_writer& out, const call& handled) {
  const auto& node = handled.api.node;
  auto viewer = handled.caller;
  if (viewer.standing == contracts::standing::own)
    static_cast<principal&>(viewer) =
        contracts::principal_named(node.rules()->mesh(), node.name, "admin@" + node.name);
  const auto list = copies_seen_by(handled.api.query_as(viewer));
  if (!list) return;
  out.family("copies", "gauge", "Databases and files of all parties, by their state.");
  for (const auto state : decltype(api::copy_condition::state)::choices)
    out.sample("copies",
               std::to_string(std::ranges::count_if(
                   list->copies, [&](const auto& copy) { return copy.state == state; })),
               "state=\"" + std::string(state) + "\"");
}

static void write_expiries(metric_writer& out, const std::vector<node::expiry>& all) {
  // The certificate is the entry without an account. The tokens are sorted, earliest first.
  const auto first = [&](bool of_certificate) -> std::uint64_t {
    for (const auto& each : all)
      if (each.account.empty() == of_certificate) return each.last.time_since_epoch().count();
    return 0;
  };
  out.gauge("certificate_expiry_seconds", first(/*of_certificate=*/true),
            "When the TLS certificate expires, in seconds since 1970; 0: no TLS.");
  out.gauge("token_expiry_seconds", first(/*of_certificate=*/false),
            "When the next token expires, in seconds since 1970; 0: never.");
}

/// The node keeps percentiles for steps of ten seconds, which cannot be merged. A scrape would
/// miss most steps if it got only the newest, so it gets the worst of the last minute.
static void write_latency(metric_writer& out, const load_history& load) {
  const auto hour = load.last_hour(std::chrono::steady_clock::now());
  const auto minute =
      std::span(hour.samples).last(std::chrono::minutes(1) / load_history::step);
  out.family(
      "latency_seconds", "gauge",
      "From accepting an operation until it is final, in the worst ten seconds of the last "
      "minute. No sample if no client has waited for one.");
  for (const auto& [labels, percentile] :
       {std::pair{"percentile=\"50\"", &load_sample::p50_us},
        std::pair{"percentile=\"99\"", &load_sample::p99_us}})
    if (const auto worst_us = std::ranges::max(minute, {}, percentile).*percentile)
      out.sample("latency_seconds", decimal{*worst_us, 6}.to_text(), labels);
}

result<response> get_metrics(const call& handled) {
  const auto& node = handled.api.node;
  const auto& counters = handled.api.counters;
  const auto now = node.status();
  response exposition;
  exposition.content_type = "text/plain; version=0.0.4; charset=utf-8";
  metric_writer out(exposition.body);
  out.gauge("height", now.height, "Height of the last final block.");
  out.gauge("executed_height", now.executed_height, "Height of the last executed block.");
  out.gauge("attested_height", now.attested_height,
            "Highest block whose result a quorum has attested.");
  out.gauge("view", now.view, "Current view.");
  out.gauge("finalized_view", now.finalized_view, "View of the last final block.");
  std::uint64_t up = 0;
  for (const auto& peer : now.peers)
    up += peer.up ? 1 : 0;
  out.gauge("peers_up", up, "Connected peers.");
  out.gauge("peers", now.peers.size(), "Voters and observers that should be connected.");
  out.gauge("epoch", now.epoch, "Grows when the voters or their keys change.");
  out.gauge("pending_operations", now.pending_operations,
            "Operations that wait in this node's mempool.");
  out.gauge("evidence", now.evidence, "Proofs found that a node misbehaved.");
  out.gauge("ready", now.ready ? 1 : 0, "1 if the node accepts operations.");
  out.gauge("waiting_operations", counters.waiting_operations,
            "Operations for which clients wait at this gateway.");
  std::string_view family;
  for (const auto& each : now.counters) {
    if (each.name != family)
      out.family(each.name, each.is_gauge ? "gauge" : "counter", each.help);
    family = each.name;
    out.sample(each.name, std::to_string(each.amount), each.labels);
  }
  out.family("operations_total", "counter", "Operations executed since the start, by result.");
  for (std::size_t i = 0; i < now.operations_by_outcome.size(); ++i)
    out.sample("operations_total", std::to_string(now.operations_by_outcome[i]),
               "result=\"" + std::string(to_string(static_cast<outcome>(i))) + "\"");
  out.family("http_requests_total", "counter", "HTTP responses since the start, by status.");
  for (std::size_t i = 0; i < counters.responses.size(); ++i)
    if (const auto count = counters.responses[i].load())
      out.sample("http_requests_total", std::to_string(count),
                 "code=\"" + std::to_string(i) + "\"");
  write_latency(out, handled.api.load);
  // The webhooks, comparisons and synchronisations of a hosted party are shown only to that
  // party, and it sees those of no other party.
  const auto& caller = handled.caller;
  const auto visible = [&](auto all) {
    std::erase_if(all, [&](const auto& each) {
      const auto party = party_of(each.account);
      return party != caller.party && (caller.is_hosted() || node.hosts(party));
    });
    return all;
  };
  write_webhooks(out, visible(counters.webhooks()));
  write_comparisons(out, visible(node.comparisons->all()));
  write_syncs(out, visible(node.syncs->all()));
  write_copies(out, handled);
  write_usage(out, node.usage());
  write_awaited_places(out, node);
  if (!caller.is_hosted()) write_expiries(out, node.expiries());
  if (const auto entries = node.ledger.unmerged_entries())
    out.gauge("unmerged_entries", *entries,
              "Rows and index entries that are still in sorted runs.");
  out.gauge("resident_bytes", resident_bytes(), "Resident memory of the process.");
  out.family("cpu_seconds_total", "counter", "Processor time used by the process.");
  out.sample("cpu_seconds_total", cpu_seconds());
  return exposition;
}

} // namespace tallymesh::gateway::rest
