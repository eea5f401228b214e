#include "storage/snapshot.hpp"
#include "tools/admin/backup/backup.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/membership/directory.hpp"
#include "tools/common/processes.hpp"

#include <unistd.h>

namespace tallymesh::tally::backup {

namespace {

/// Reads all listed files and compares their checksums. Also copies them into `to`, unless that
/// is empty; dumps then become stores of this `chain`.
result<void> check_files(const fs::path& from, const manifest& listed,
                         const decryption_key& key, const fs::path& to = {},
                         const digest& chain = {}) {
  progress bar(to.empty() ? "MiB verified" : "MiB restored", listed.size_bytes() >> 20);
  std::uint64_t read_bytes = 0;
  const auto advance = [&](std::size_t more_bytes) {
    read_bytes += more_bytes;
    bar.update(read_bytes >> 20);
  };
  for (const auto& entry : listed.files) {
    const auto file = from / entry.first, copy = to.empty() ? to : to / entry.first;
    const auto in_data = fs::path(entry.first).lexically_relative("data");
    if (!copy.empty()) fs::create_directories(copy.parent_path());
    checksum actual;
    const auto read_dump = [&](const piece_handler& load) -> result<void> {
      const auto on_piece = [&](bytes_view piece) {
        advance(piece.size());
        return load(piece);
      };
      TALLYMESH_TRY(actual, read_clear(file, key, on_piece));
      return {};
    };
    if (!to.empty() && storage::is_dump(in_data)) {
      TALLYMESH_CHECK(storage::load_dump(to / "data", in_data, chain, read_dump));
    } else {
      TALLYMESH_TRY(actual, checksum_of(file, copy, advance, key));
    }
    if (actual != entry.second) return damaged_file(file, "has the wrong checksum");
  }
  return {};
}

/// Restores a backup whose checksums are verified. It first decides what to write, and changes
/// nothing if that fails. Then it builds the stores in `restore.incomplete` inside the data
/// directory, and opens them as a node would. Only then does it move them into place, so a node
/// never starts from a store that is half written.
class restorer {
public:
  restorer(const locations& at, const manifest& manifest, const decryption_key& key)
      : at_(at), manifest_(manifest), key_(key), home_(at.mesh / manifest.node) {}

  result<restored> run() {
    TALLYMESH_CHECK(read_configuration());
    TALLYMESH_CHECK(check_target());
    TALLYMESH_CHECK(choose_files());
    const auto unfinished = node_.data / "restore.incomplete";
    // `check_target` has found the data directory empty. So if this directory exists now,
    // another restore has just begun, and `work` must not remove its files.
    if (!fs::create_directories(unfinished)) return not_empty();
    const work_directory work{unfinished};
    TALLYMESH_CHECK(
        check_files(at_.backup, manifest_, key_, work.path, node_.config.mesh.chain));
    TALLYMESH_TRY(const auto height,
                  storage::check_snapshot(work.path / "data", node_.config.mesh.domain()));
    if (height != manifest_.height)
      return damaged_file(at_.backup, "has a ledger of another height");
    // A node with neither blocks nor this mark takes itself for new, and uses the vote key of
    // genesis, with which it may have voted before (S16.2). So the mark is written before any
    // key is installed, in case the restore is interrupted.
    if (!fs::exists(node_.vote_key_mark)) {
      fs::create_directories(node_.vote_key_mark.parent_path());
      TALLYMESH_CHECK(membership::reject_old_votes(node_.vote_key_mark, "restored"));
    }
    TALLYMESH_CHECK(install(work.path));
    if (std::ranges::count(missing_, node_.config.gateway.tokens_file) > 0)
      notes_.push_back(
          "Access tokens that were replaced since the backup become void when the node has "
          "caught up, and newer ones are lost. `tally account token NAME --file "
          + node_.config.gateway.tokens_file.string() + "` creates one.");
    notes_.push_back(manifest_.node + outlook());
    return restored{manifest_, node_.data, notes_};
  }

private:
  const char* outlook() const {
    const auto& mesh = node_.config.mesh;
    const auto epochs = configs::load_epochs(node_.config.epochs_file(), mesh);
    const auto last = epochs && !epochs->empty() ? epochs->back().next : mesh.first_voter_set();
    if (last.voters.size() == 1 && last.voters.front().name == manifest_.node)
      return " is the only voter, and backups have no votes. It will serve reads; to write "
             "again, run `tally node recover prepare` and `tally node recover accept`.";
    return " will catch up and serve clients. A voter gets a new vote key by itself, within an "
           "hour, if the others have a quorum. If a third of the voters or more were restored "
           "or lost, use `tally node recover`.";
  }

  /// Reads the configuration as the node will see it after the restore. Files that exist are
  /// kept, so they take precedence over those of the backup.
  result<void> read_configuration() {
    TALLYMESH_TRY(node_, files_of(at_, manifest_.node, [&](const fs::path& file) {
                    return fs::exists(file)
                               ? configs::read_file(file)
                               : read_small_file(at_.backup / at_.name_of(file), key_);
                  }));
    if (node_.config.mesh.chain.hex() == manifest_.chain && node_.config.node == manifest_.node)
      return {};
    return make_error(errc::conflict, node_.config.file.string()
                                          + " would describe another node or chain than the "
                                            "backup; restore into a new directory with --mesh");
  }

  /// For files that the operator must copy, but cannot read in an encrypted backup.
  fs::path decrypted_directory() const { return node_.data / "not-restored"; }

  error not_empty() const {
    return {errc::conflict, node_.data.string()
                                + " is not empty; stop the node and move this directory away, "
                                  "if you want to replace its data"};
  }

  result<void> check_target() const {
    if (node_process::find(home_))
      return make_error(errc::conflict,
                        manifest_.node + " is running; stop it first with `tally down`");
    if (fs::exists(node_.data) && !fs::is_empty(node_.data)) return not_empty();
    if (at_.data.empty() && !is_inside(normalized(node_.config.data_directory), home_))
      return make_error(errc::forbidden, "data_directory in node.toml is outside "
                                             + home_.string() + "; confirm it with --data "
                                             + node_.data.string());
    if (!may_write(node_.vote_key_mark) && !fs::exists(node_.vote_key_mark))
      return make_error(errc::forbidden, "the vote key is outside " + home_.string()
                                             + "; write " + std::to_string(manifest_.created_ms)
                                             + " into " + node_.vote_key_mark.string()
                                             + " and try again");
    return {};
  }

  /// Whether the restore may create this file of the configuration. Its path comes from the
  /// backup, which may be forged. We allow the directory of the node, except for its data
  /// directory, which has the vote log. Elsewhere in the mesh directory, we allow shared files
  /// such as genesis.toml, but nothing that belongs to another node or would create one.
  bool may_write(const fs::path& file) const {
    if (!is_inside(file, at_.mesh) || is_inside(file, node_.data)) return false;
    if (is_inside(file, home_)) return true;
    const auto top = *file.lexically_relative(at_.mesh).begin();
    return file.filename() != "node.toml" && !fs::exists(at_.mesh / top / "node.toml")
           && std::ranges::none_of(node_.config.mesh.nodes,
                                   [&](const auto& x) { return x.name == top.string(); });
  }

  /// Decides about each file outside the data directory. One that exists is kept, with a note
  /// if it differs from the backup. A missing one is restored if `may_write` allows its path;
  /// otherwise the operator gets a note, and must copy it.
  result<void> choose_files() {
    auto needed_files = node_.needed;
    needed_files.erase(node_.vote_key_mark); // its count is out of date
    for (const auto& each : node_.optional)
      if (manifest_.files.contains(at_.name_of(each))) needed_files.insert(each);
    // node.toml does not name the saved tokens, so we find them in the manifest. Only those
    // that were directly in the directory of the node count.
    for (const auto& each : manifest_.files)
      if (const auto file = home_ / fs::path(each.first).filename();
          file.extension() == ".token" && at_.name_of(file) == each.first)
        needed_files.insert(file);
    for (const auto& file : needed_files) {
      const auto name = at_.name_of(file);
      const auto listed = manifest_.files.find(name);
      if (fs::exists(file)) {
        if (listed == manifest_.files.end() || !fs::is_regular_file(file)
            || ::access(file.c_str(), R_OK) != 0)
          continue;
        TALLYMESH_TRY(const auto present, checksum_of(file, {}, [](std::size_t) {}));
        if (present != listed->second)
          notes_.push_back("Kept " + file.string() + ", which differs from the backup.");
      } else if (listed == manifest_.files.end()) {
        return make_error(errc::not_found, "the node needs " + file.string()
                                               + ", but the backup has no " + name
                                               + "; create this file and try again");
      } else if (may_write(file)) {
        missing_.push_back(file);
      } else {
        // The operator cannot copy a file out of an encrypted backup, so `install` leaves a
        // decrypted copy.
        if (key_) to_copy_by_hand_.push_back(name);
        notes_.push_back("Not restored: " + file.string() + ". Check this path, then copy "
                         + ((key_ ? decrypted_directory() : at_.backup) / name).string()
                         + " there.");
      }
    }
    return {};
  }

  result<void> install(const fs::path& work) const {
    const auto move_data = [&](const char* name) {
      if (fs::exists(work / "data" / name)) fs::rename(work / "data" / name, node_.data / name);
    };
    TALLYMESH_CHECK(sync_file_system(work));
    move_data("archive"); // a ledger is never without its segments and batches
    move_data("batches");
    move_data("ledger");
    move_data("audit");
    for (const auto* each : small_data_files)
      move_data(each);
    for (const auto& file : missing_) {
      TALLYMESH_TRY(const auto text, configs::read_file(work / at_.name_of(file)));
      fs::create_directories(file.parent_path());
      TALLYMESH_CHECK(configs::replace_file(file, text));
    }
    for (const auto& name : to_copy_by_hand_) {
      fs::create_directories((decrypted_directory() / name).parent_path());
      fs::rename(work / name, decrypted_directory() / name);
    }
    TALLYMESH_CHECK(sync_file_system(node_.data));
    return sync_file_system(home_);
  }

  const locations& at_;
  const manifest& manifest_;
  const decryption_key& key_;
  const fs::path home_; ///< the node's directory
  node_files node_;
  std::vector<fs::path> missing_, to_copy_by_hand_;
  std::vector<std::string> notes_;
};

} // namespace

result<manifest> verify(const fs::path& directory, const decryption_key& key) {
  TALLYMESH_TRY(auto listed, read_manifest(directory, key));
  TALLYMESH_CHECK(check_files(directory, listed, key));
  return listed;
}

result<restored> restore(const locations& at, const decryption_key& key) {
  TALLYMESH_TRY(const auto listed, verify(at.backup, key));
  return restorer(at, listed, key).run();
}

} // namespace tallymesh::tally::backup
