// The output file of `tally delivery take`: one JSON object for each delivery, starting with
// its number and its inbox. Each delivery appears only once, even if the writer was killed and
// started again. Owned by the command; one thread.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "messages/base/result.hpp"

#include <map>
#include <string>
#include <vector>

namespace tallymesh::tally {

/// A set of numbers, stored as ranges.
class number_set {
public:
  void add(std::int64_t number);
  bool has(std::int64_t number) const;

private:
  std::map<std::int64_t, std::int64_t> runs_; ///< first to last
};

class inbox_file {
public:
  struct delivery {
    std::int64_t number = 0;
    std::string rest; ///< the line after number and inbox: ",\"table\":...}"
  };

  /// `inbox` names node and mesh, because each inbox numbers its deliveries separately. Creates
  /// the file if necessary, and removes an incomplete last line, which was never acknowledged.
  /// Syncs the file to disk. Errors: conflict (another process writes to it, or it belongs to
  /// another inbox), damaged (a line without number and inbox), bad_config (it is not a regular
  /// file), storage.
  static result<inbox_file> open(const std::string& path, std::string_view inbox);

  bool has(std::int64_t number) const { return numbers_.has(number); }
  /// Appends the deliveries that are not in the file yet and syncs it to disk. On an error the
  /// file is unchanged. Errors: storage.
  result<void> append(const std::vector<delivery>& all);

  /// The line for a delivery, without the newline.
  static std::string line_of(std::string_view inbox, const delivery& received);

private:
  inbox_file(std::string path, std::string inbox, int file)
      : path_(std::move(path)), inbox_(std::move(inbox)), file_(file) {}
  result<void> read_all();
  result<void> read_line(std::string_view head, std::size_t line);
  result<void> sync_directory() const;

  std::string path_, inbox_;
  file_descriptor file_;
  std::int64_t size_ = 0; ///< of all complete lines
  number_set numbers_;
};

} // namespace tallymesh::tally
