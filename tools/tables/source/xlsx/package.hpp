// The container of a workbook: a ZIP archive of XML parts, which refer to each other by
// relationships (ECMA-376, part 2). Bounds what a hostile archive can cost. One thread.
#pragma once

#include "messages/base/result.hpp"
#include "messages/text/xml_parser.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

struct zip;
struct zip_file;

namespace tallymesh::tally::xlsx {

/// Unpacked size of a part that is kept in memory, other than the shared strings.
constexpr std::uint64_t max_description_bytes = 64 << 20;

/// Tables are packed to about a tenth; a ZIP bomb to a thousandth.
constexpr std::uint64_t max_unpacked_bytes(std::uint64_t packed_bytes) {
  return max_description_bytes + 200 * packed_bytes;
}

/// A start tag. Names have no namespace.
struct element {
  std::string_view name, parent;
  const char** attributes;

  /// Empty if there is none.
  std::string_view attribute(std::string_view wanted) const;
  bool flag(std::string_view wanted) const;
};

/// Parses a part block by block. Skips extensions, because they reuse the names of the
/// standard's elements.
class xml_part {
public:
  xml_part(std::string name, zip_file* file, std::uint64_t max_bytes);
  xml_part(const xml_part&) = delete;
  xml_part& operator=(const xml_part&) = delete;

  /// Parses another block. False at the end. Errors: malformed, too_large.
  result<bool> parse_block();
  result<void> parse_all();
  /// The callbacks below call this to end parsing with an error.
  void stop(errc code, std::string_view problem, std::string reason = {});

  std::function<void(const element&)> on_start = [](const element&) {};
  std::function<void(std::string_view name)> on_end = [](std::string_view) {};
  /// A piece of the text of the element `name`.
  std::function<void(std::string_view name, std::string_view text)> on_text = [](auto, auto) {};

private:
  struct closer {
    void operator()(zip_file* file) const;
  };
  void start(std::string_view full_name, const char** attributes);
  void end(std::string_view full_name);
  void add_text(std::string_view piece);

  std::string name_;
  std::unique_ptr<zip_file, closer> file_;
  text::xml_parser parser_;
  std::uint64_t bytes_left_;
  std::uint64_t token_bytes_ = 0; ///< since the parser has last reported something
  std::string namespace_;         ///< of the root
  std::vector<std::string> path_; ///< open elements
  std::size_t skipped_depth_ = 0;
  result<void> state_;
};

struct relationship {
  std::string id;
  std::string type; ///< the last word of its URI, such as "worksheet"
  std::string part;
};

class package {
public:
  /// Errors: malformed.
  static result<package> open(const std::string& file);

  bool has(const std::string& part) const;
  /// The result must not outlive the package. Errors: malformed.
  result<std::unique_ptr<xml_part>> read(const std::string& part,
                                         std::uint64_t max_bytes) const;
  /// `part` is empty for those of the package. Errors: those of xml_part.
  result<std::vector<relationship>> relationships(const std::string& part) const;

private:
  struct closer {
    void operator()(zip* archive) const;
  };
  std::int64_t find(std::string part) const;

  std::unique_ptr<zip, closer> archive_;
  std::uint64_t max_part_bytes_ = 0;
};

} // namespace tallymesh::tally::xlsx
