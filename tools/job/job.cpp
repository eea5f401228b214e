#include "tools/job/job.hpp"

#include "configs/document.hpp"
#include "configs/mapping/times.hpp"
#include "tools/cli/progress_listener.hpp"
#include "tools/job/compare/handlers.hpp"
#include "tools/job/sandbox.hpp"

#include <iostream>
#include <unistd.h>

namespace tallymesh::tally::job {

namespace {

constexpr std::size_t max_request_bytes = 1 << 20, max_download_bytes = 64 << 20;
constexpr std::size_t max_memory_bytes = std::size_t{1} << 30;

const std::map<std::string, handler*> kinds{{"ask", ask},     {"compare", compare},
                                            {"diff", diff},   {"preview", preview},
                                            {"sql", run_sql}, {"store", store}};

struct job_options {
  std::string kind, directory;
  gateway_options where;
};

void print_line(const char* name, json::value content) {
  std::cout << json::serialize(json::object{{name, std::move(content)}}) << std::endl;
}

void print_progress(std::string_view label, std::uint64_t done, std::uint64_t total) {
  print_line("progress", {{"label", valid_utf8(label)}, {"done", done}, {"total", total}});
}

/// Works on any thread, and allocates nothing.
[[noreturn]] void end_without_memory() {
  // The job may be in the middle of another line, so the text begins by ending that one.
  constexpr std::string_view line =
      "\n"
      R"({"error":{"code":"job_out_of_memory","detail":"the job needs more than 1 GiB"}})"
      "\n";
  std::ignore = ::write(STDOUT_FILENO, line.data(), line.size());
  ::_exit(static_cast<int>(exit_code::failed));
}

result<json::value> run(const job_options& options) try {
  const auto kind = kinds.find(options.kind);
  const bool is_check = options.kind == "check";
  if (kind == kinds.end() && !is_check)
    return make_error(errc::not_found, "no job is called " + options.kind);
  TALLYMESH_TRY(const auto gateway, client::http_target::from_url(options.where.url));
  std::filesystem::current_path(options.directory);
  ::setenv("TMPDIR", ".", 1); // archives are unpacked there
  TALLYMESH_CHECK(enter_sandbox({gateway.host, gateway.port, max_memory_bytes}));
  if (is_check) return json::value(true);

  TALLYMESH_TRY(const auto text, configs::read_bounded("request", max_request_bytes));
  TALLYMESH_TRY(auto request, parse_json(text));
  if (!request.is_object()) return make_error(errc::malformed, "the request must be an object");
  const auto zone = member(request, "zone") ? text_at(request, "zone") : "UTC";
  if (!configs::is_time_zone(zone))
    return error{errc::malformed, "the node does not know the time zone " + zone.substr(0, 80),
                 "unknown_zone"};
  cli::set_zone(zone);
  return kind->second({std::move(request), options.where});
} catch (const std::exception& failure) {
  return make_error(errc::internal, failure.what());
}

[[noreturn]] void run_and_exit(const job_options& options) {
  std::set_new_handler(end_without_memory);
  cli::set_progress_listener(print_progress);
  auto outcome = run(options);
  if (outcome)
    print_line("result", std::move(*outcome));
  else
    print_line("error", {{"code", outcome.error().name()},
                         {"detail", valid_utf8(outcome.error().context)}});
  // The sandbox does not allow what libraries and sanitizers do at exit.
  ::_exit(static_cast<int>(outcome ? exit_code::ok : exit_code::failed));
}

} // namespace

result<json::value> download_of(const std::filesystem::path& file, std::string_view name) {
  std::error_code unknown; // reading reports it
  if (const auto size = file_size(file, unknown); !unknown && size > max_download_bytes)
    return error{errc::too_large, "the file to download has more than 64 MiB",
                 "job_result_too_large"};
  TALLYMESH_TRY(const auto content, configs::read_bounded(file, max_download_bytes));
  return json::value{{"name", name}, {"base64", to_base64(as_bytes(content))}};
}

} // namespace tallymesh::tally::job

void tallymesh::tally::add_job(command& program) {
  const auto options = std::make_shared<job::job_options>();
  auto& subcommand = program.add(
      "job",
      "Run a job of the console in a sandbox; nodes use this.\nDIRECTORY has the files "
      "`request` and `file`. The job can read and write nothing outside of it.",
      {"tally job sql ./job --url http://127.0.0.1:8700 --token TOKEN"});
  subcommand.argument(
      "KIND", options->kind,
      "preview, compare, ask, store, sql or diff; check only tries the sandbox");
  subcommand.argument("DIRECTORY", options->directory, "Directory of the job");
  subcommand.required_option("--url", options->where.url,
                             "URL of a gateway, with an IPv4 address and without TLS");
  subcommand.option("--token", options->where.token, "Access token", "TALLYMESH_TOKEN");
  subcommand.on_run([options](const invocation&) -> exit_code { job::run_and_exit(*options); });
}
