// What the gateway asks of the actor `jobs`, which runs `tally job` for the console. Value
// types; any thread.
#pragma once

#include "actors/gateway/scheduling/callback.hpp"

#include <array>
#include <chrono>
#include <optional>

namespace tallymesh::gateway {

inline constexpr std::size_t max_job_file_bytes = 128 << 20;

enum class job_writes : std::uint8_t { nothing, questions, rows };

struct job_kind {
  std::string_view name;
  job_writes writes;
  std::chrono::seconds max_time;
};
inline constexpr std::array<job_kind, 6> job_kinds{
    {{"preview", job_writes::nothing, std::chrono::minutes(1)},
     {"compare", job_writes::nothing, std::chrono::minutes(10)},
     {"ask", job_writes::questions, std::chrono::minutes(10)},
     {"store", job_writes::rows, std::chrono::minutes(10)},
     {"sql", job_writes::nothing, std::chrono::minutes(2)},
     {"diff", job_writes::nothing, std::chrono::minutes(1)}}};

/// The client's connection owns it. The job is cancelled when it is destroyed.
struct job_ticket {
  job_kind kind;
  std::string account; ///< its principal::share_name
  std::string token;   ///< of the client; the job never gets it
  std::chrono::milliseconds time_limit;
  std::string client_address{};
  bool gets_masked_values = false;
  bool is_hosted = false;
};

struct job_request {
  enum class step : std::uint8_t {
    open,  ///< creates the job, unless there are too many
    write, ///< appends `bytes` to the input: one line of JSON, then the file
    read,  ///< ends the input, and waits for the next output
  };
  step next;
  std::weak_ptr<const job_ticket> job;
  std::string bytes;
  /// For `read`: the output; none at its end. Errors: overloaded, too_large, storage,
  /// unavailable.
  callback<std::optional<std::string>> done;
};

} // namespace tallymesh::gateway
