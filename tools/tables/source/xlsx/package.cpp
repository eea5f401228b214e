#include "tools/tables/source/xlsx/package.hpp"

#include <algorithm>
#include <filesystem>
#include <zip.h>

namespace tallymesh::tally::xlsx {

namespace {

constexpr std::size_t block_bytes = 64 * 1024;
constexpr std::size_t max_token_bytes = 4 << 20; ///< the parser keeps a whole tag in memory
constexpr std::size_t max_depth = 64;

/// Without a namespace, `rfind` gives npos, and npos + 1 is 0.
std::string_view local_name(std::string_view name) {
  return name.substr(name.rfind(text::xml_parser::separator) + 1);
}

/// These enclose what a reader must take if it knows no extensions (ECMA-376, part 3).
bool is_wrapper(std::string_view name) {
  return name == "AlternateContent" || name == "Fallback";
}

} // namespace

std::string_view element::attribute(std::string_view wanted) const {
  for (auto* each = attributes; *each != nullptr; each += 2)
    if (local_name(*each) == wanted) return each[1];
  return {};
}

bool element::flag(std::string_view wanted) const {
  const auto value = attribute(wanted);
  return value == "1" || value == "true";
}

void xml_part::closer::operator()(zip_file* file) const { ::zip_fclose(file); }

xml_part::xml_part(std::string name, zip_file* file, std::uint64_t max_bytes)
    : name_(std::move(name)), file_(file),
      parser_(
          nullptr,
          {.on_start = [this](std::string_view tag,
                              const char** attributes) { start(tag, attributes); },
           .on_end = [this](std::string_view tag) { end(tag); },
           .on_text = [this](std::string_view piece) { add_text(piece); },
           .on_doctype = [this] { stop(errc::malformed, "a workbook must not have a DTD"); }}),
      bytes_left_(max_bytes) {}

void xml_part::stop(errc code, std::string_view problem, std::string reason) {
  if (state_) state_ = error{code, name_ + ": " + std::string(problem), std::move(reason)};
  parser_.stop();
}

void xml_part::start(std::string_view full_name, const char** attributes) {
  token_bytes_ = 0;
  if (path_.size() + skipped_depth_ >= max_depth)
    stop(errc::too_large, "elements are nested too deeply");
  const auto name = local_name(full_name);
  if (!state_ || is_wrapper(name)) return;
  const auto element_namespace = full_name.substr(0, full_name.size() - name.size());
  if (path_.empty()) namespace_ = element_namespace;
  // Extensions are skipped with all that they contain: a list of them, a Choice, which is the
  // alternative to a Fallback, and any element of another namespace than the root's.
  if (skipped_depth_ > 0 || name == "extLst" || name == "Choice"
      || (element_namespace != namespace_ && !element_namespace.empty())) {
    ++skipped_depth_;
    return;
  }
  on_start({name, path_.empty() ? std::string_view() : path_.back(), attributes});
  path_.emplace_back(name);
}

void xml_part::end(std::string_view full_name) {
  const auto name = local_name(full_name);
  if (!state_ || is_wrapper(name)) return;
  if (skipped_depth_ > 0) {
    --skipped_depth_;
    return;
  }
  path_.pop_back();
  on_end(name);
}

void xml_part::add_text(std::string_view piece) {
  token_bytes_ = 0;
  if (state_ && skipped_depth_ == 0 && !path_.empty()) on_text(path_.back(), piece);
}

result<bool> xml_part::parse_block() {
  char block[block_bytes];
  const auto bytes_read = ::zip_fread(file_.get(), block, sizeof block);
  if (bytes_read < 0) return make_error(errc::malformed, name_ + " is damaged");
  const auto size = static_cast<std::uint64_t>(bytes_read);
  token_bytes_ += size;
  if (size > bytes_left_ || token_bytes_ > max_token_bytes)
    return error{errc::too_large, name_ + " is too large when it is unpacked",
                 "unpacks_too_large"};
  bytes_left_ -= size;
  if (!parser_.feed({block, size}, size == 0)) stop(errc::malformed, parser_.problem());
  TALLYMESH_CHECK(state_);
  return size > 0;
}

result<void> xml_part::parse_all() {
  for (;;) {
    TALLYMESH_TRY(const bool more, parse_block());
    if (!more) return {};
  }
}

void package::closer::operator()(zip* archive) const { ::zip_discard(archive); }

result<package> package::open(const std::string& file) {
  package out;
  out.archive_.reset(::zip_open(file.c_str(), ZIP_RDONLY, nullptr));
  std::error_code failed;
  const auto file_bytes = std::filesystem::file_size(file, failed);
  if (!out.archive_ || failed)
    return make_error(errc::malformed, "this is not an XLSX workbook, or not a complete one");
  out.max_part_bytes_ = max_unpacked_bytes(file_bytes);
  return out;
}

/// Negative if there is no such part.
std::int64_t package::find(std::string part) const {
  const auto index = ::zip_name_locate(archive_.get(), part.c_str(), ZIP_FL_NOCASE);
  if (index >= 0) return index;
  std::ranges::replace(part, '/', '\\'); // as some programs for Windows write it
  return ::zip_name_locate(archive_.get(), part.c_str(), ZIP_FL_NOCASE);
}

bool package::has(const std::string& part) const { return find(part) >= 0; }

result<std::unique_ptr<xml_part>> package::read(const std::string& part,
                                                std::uint64_t max_bytes) const {
  const auto index = find(part);
  if (index < 0) return make_error(errc::malformed, "the workbook lacks its part " + part);
  // An archive can have two parts with one name. Programs differ in which they take, so we
  // could read other values than the person has seen.
  const auto name_at = [&](std::int64_t i) {
    const char* const name = ::zip_get_name(archive_.get(), static_cast<zip_uint64_t>(i), 0);
    return std::string_view(name == nullptr ? "" : name);
  };
  for (auto i = index + 1; i < ::zip_get_num_entries(archive_.get(), 0); ++i)
    if (name_at(i) == name_at(index))
      return make_error(errc::malformed, "the workbook has two parts " + part);
  auto* const file = ::zip_fopen_index(archive_.get(), static_cast<zip_uint64_t>(index), 0);
  if (file == nullptr)
    return make_error(errc::malformed, part + ": " + ::zip_strerror(archive_.get()));
  return std::make_unique<xml_part>(part, file, std::min(max_bytes, max_part_bytes_));
}

result<std::vector<relationship>> package::relationships(const std::string& part) const {
  const auto source = std::filesystem::path("/") / part;
  const auto list = source.parent_path() / "_rels" / (source.filename().string() + ".rels");
  std::vector<relationship> out;
  if (!has(list.relative_path())) return out;
  TALLYMESH_TRY(const auto xml, read(list.relative_path(), max_description_bytes));
  xml->on_start = [&](const element& tag) {
    if (tag.name != "Relationship") return;
    const auto type = tag.attribute("Type");
    std::string target(tag.attribute("Target"));
    std::ranges::replace(target, '\\', '/');
    out.push_back({std::string(tag.attribute("Id")),
                   std::string(type.substr(type.rfind('/') + 1)),
                   (source.parent_path() / target).lexically_normal().relative_path()});
  };
  TALLYMESH_CHECK(xml->parse_all());
  return out;
}

} // namespace tallymesh::tally::xlsx
