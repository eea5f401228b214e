#include "actors/runtime/keyring.hpp"

#include "configs/document.hpp"

#include <algorithm>
#include <sstream>

namespace tallymesh::node {

static result<std::string> read_private(const std::filesystem::path& file) {
  using std::filesystem::perms;
  std::error_code unknown;
  const auto status = std::filesystem::symlink_status(file, unknown);
  if (status.type() == std::filesystem::file_type::not_found) return std::string();
  TALLYMESH_TRY(auto text, configs::read_bounded(file));
  if ((std::filesystem::status(file, unknown).permissions()
       & (perms::group_all | perms::others_all))
      == perms::none)
    return text;
  return make_error(errc::forbidden, "the key file " + file.string()
                                         + " is readable by other users; run: chmod 600 "
                                         + file.string());
}

result<contracts::encryption::keyring> open_keyring(const std::filesystem::path& file,
                                                    const public_key& link_key) {
  TALLYMESH_TRY(auto text, read_private(file));
  contracts::encryption::keyring keys;
  contracts::encryption::secret raw;
  bool is_current = false;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const auto space = std::min(line.find(' '), line.size());
    const auto secret = from_hex(std::string_view(line).substr(0, space));
    const auto link = public_key::from_hex(line.substr(space).erase(0, 1));
    if (!secret || secret->size() != raw.size() || !link)
      return make_error(
          errc::malformed,
          file.string() + ":" + std::to_string(keys.size() + 1)
              + ": is damaged; restore the file from a backup, or remove the line "
                "and ask another reader for `tally encryption share`");
    // Only the first line counts, because it has the newest key.
    if (keys.empty()) is_current = *link == link_key;
    std::ranges::copy(*secret, raw.begin());
    keys.emplace_back(raw);
  }
  if (is_current) return keys;
  random_bytes(raw);
  TALLYMESH_CHECK(
      configs::replace_file(file, to_hex(raw) + " " + link_key.hex() + "\n" + text));
  keys.emplace(keys.begin(), raw);
  return keys;
}

} // namespace tallymesh::node
