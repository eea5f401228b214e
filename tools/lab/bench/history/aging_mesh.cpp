#include "tools/lab/bench/history/aging_mesh.hpp"

#include "contracts/rows/dates.hpp"
#include "messages/base/clock.hpp"
#include "tools/common/processes.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

namespace tallymesh::tally::bench {

namespace {

constexpr std::int64_t ms_per_day = 86'400'000;

faults::preload_control* map_control(const fs::path& file) {
  constexpr auto size = sizeof(faults::preload_control);
  const int number = ::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  void* at = ::ftruncate(number, size) == 0
                 ? ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, number, 0)
                 : MAP_FAILED;
  ::close(number);
  if (at == MAP_FAILED) fail("cannot map " + file.string());
  return new (at) faults::preload_control;
}

} // namespace

double seconds_of(const std::function<void()>& work) {
  const auto start_s = now_s();
  work();
  return now_s() - start_s;
}

void aging_mesh::unmapper::operator()(faults::preload_control* control) const {
  ::munmap(control, sizeof *control);
}

aging_mesh::aging_mesh(const settings& parameters, mesh_setup setup)
    : programs_(fs::absolute(parameters.programs)),
      first_day_(wall_clock_ms() / ms_per_day + 1), control_(map_control(space_ / "clock")) {
  jump_to(0);
  setup.environment = {{"LD_PRELOAD", program_directory() / "libtallymesh_faults_preload.so"},
                       {faults::control_variable, space_ / "clock"}};
  mesh_ = start_mesh(programs_, parameters.nodes, setup);
  gateways_ = value_of(find_gateways({.mesh = mesh_->directory()}));
  clients_ = clients_of(gateways_, {.timeout = std::chrono::seconds(120)});
}

std::string aging_mesh::date_of(std::int64_t day) const {
  return contracts::datetime_text((first_day_ + day) * ms_per_day).substr(0, 10);
}

void aging_mesh::jump_to(std::int64_t day) {
  control_->clock_offset_ms =
      (first_day_ + day) * ms_per_day + ms_per_day / 2 - wall_clock_ms();
}

client::receipt aging_mesh::submit(const client::operation& request, std::size_t node) {
  check_interrupt();
  auto receipt = value_of(clients_.at(node).submit(request));
  if (!receipt.ok) fail(request.action + " was refused: " + receipt.explanation());
  return receipt;
}

void aging_mesh::run_tally(std::vector<std::string> arguments) {
  const auto name = "tally " + arguments.front();
  arguments.insert(arguments.begin(), programs_ / "tally");
  const auto child = space_.start(arguments);
  wait_for(name, [&] { return space_.has_succeeded(child, name); });
}

void aging_mesh::wait_for(const std::string& description, const std::function<bool()>& done) {
  constexpr double limit_s = 3600;
  // Questions cost the nodes time, so we ask less often the longer we wait. The pause is a
  // hundredth of the time so far, so it adds at most 1 % to a measured time.
  const auto start_s = now_s();
  auto next_s = start_s;
  const auto ask_if_due = [&] {
    if (now_s() < next_s) return false;
    next_s = now_s() + std::min((now_s() - start_s) / 100, 1.0);
    mesh_->check_processes();
    return done();
  };
  wait_until(description, ask_if_due, limit_s);
}

void aging_mesh::wait_for_metric(const std::string& name, double min_value) {
  for (std::size_t node = 0; node < gateways_.size(); ++node)
    wait_for(name + " of " + gateways_[node].node,
             [&] { return number_after(mesh_->metrics(node), "\n" + name) >= min_value; });
}

double aging_mesh::replace_last_node() {
  mesh_->kill_last_node();
  fs::remove_all(gateways_.back().directory / "data");
  sync_disk();
  const auto height = value_of(client().status()).executed_height;
  auto& replaced = clients_.back();
  const auto seconds = seconds_of([&] {
    mesh_->restart_killed();
    wait_for("the node without data", [&] {
      const auto status = replaced.status();
      return status && status->executed_height >= height && replaced.is_ready()
             && replaced.row_page("bench.calls", {{"limit", "1"}});
    });
  });
  // Reads with `consistency=bounded` work only after the next status of the peers. We wait for
  // them outside the measured time.
  wait_for("bounded reads", [&] {
    return replaced.row_page("bench.calls", {{"limit", "1"}, {"consistency", "bounded"}})
        .has_value();
  });
  return seconds;
}

void aging_mesh::wait_for_history() {
  wait_for("the history", [&] {
    const auto metrics = mesh_->metrics(gateways_.size() - 1);
    // Both are 0 until the archiver has begun.
    return number_after(metrics, "\ntallymesh_archive_height") > 0
           && number_after(metrics, "\ntallymesh_archive_missing_blocks") == 0;
  });
}

void aging_mesh::wait_until_last_node_votes() {
  wait_for("the new vote key",
           [&] { return value_of(clients_.back().status()).state == "running"; });
}

} // namespace tallymesh::tally::bench
