#include "configs/tokens.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/file_descriptor.hpp"
#include "messages/base/keys.hpp"

#include <algorithm>
#include <charconv>
#include <fcntl.h>
#include <sodium.h>
#include <span>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::configs {

namespace {

constexpr std::size_t max_tokens = 10'000;
constexpr std::size_t min_token_bytes = 32;
constexpr std::size_t max_token_bytes = 512;
constexpr std::string_view hash_prefix = "blake2b:";
constexpr std::string_view certificate_prefix = "certificate:";
constexpr std::string_view void_prefix = "void:";
constexpr std::string_view move_prefix = "moved:";

bool is_token(std::string_view text) {
  return text.size() >= min_token_bytes && text.size() <= max_token_bytes
         && std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c < 127; });
}

result<void> check_account(std::string_view text) {
  const auto at = std::min(text.find('@'), text.size());
  // If the columns of a line are swapped, this is a token, which must not get into the log.
  const auto shown = is_token(text) ? "a long text" : in_quotes(text);
  if (!is_name(text.substr(0, at)) || (at < text.size() && !is_name(text.substr(at + 1))))
    return make_error(errc::bad_config, "account: is " + shown
                                            + ", expected a name such as li-na, or li-na@hq "
                                              "for an account of another party");
  // A token of the account `node` could submit verdicts, confirmations and vote keys in the
  // name of the node.
  if (text.substr(0, at) == "node")
    return make_error(
        errc::bad_config,
        "account: `node` belongs to the node's own software and cannot have a token");
  return {};
}

std::string_view next_word(std::string_view& rest) {
  constexpr std::string_view whitespace = " \t\r"; // some editors end lines with \r\n
  rest.remove_prefix(std::min(rest.find_first_not_of(whitespace), rest.size()));
  const auto word = rest.substr(0, rest.find_first_of(whitespace));
  rest.remove_prefix(word.size());
  return word;
}

bool is_void_line(std::string_view line) {
  next_word(line);
  return next_word(line).starts_with(void_prefix);
}

/// "@mall moved:17"
result<party_moves::value_type> parse_move(std::string_view line) {
  const auto party = next_word(line).substr(1), word = next_word(line);
  const auto digits = word.substr(std::min(move_prefix.size(), word.size()));
  std::uint64_t height = 0;
  const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), height);
  if (!is_name(party) || !word.starts_with(move_prefix) || read.ec != std::errc()
      || read.ptr != digits.data() + digits.size() || !next_word(line).empty())
    return make_error(errc::bad_config,
                      "expected an account, or a line such as @mall moved:17");
  return party_moves::value_type(party, height);
}

// Errors never contain the token, because they are logged.
result<std::array<std::uint8_t, 32>> hash_of_word(std::string_view word) {
  if (word.starts_with(certificate_prefix)) {
    std::string fingerprint; // OpenSSL prints AB:CD:…
    for (const char c : word.substr(certificate_prefix.size()))
      if (c != ':') fingerprint += to_lower(c);
    if (fingerprint.size() != 64 || !from_hex(fingerprint))
      return make_error(
          errc::bad_config,
          "certificate: expected its SHA-256 fingerprint, 64 hexadecimal characters");
    // We hash the fingerprint as if it were a token, so that one lookup serves both.
    return hash_token(fingerprint);
  }
  if (word.starts_with(hash_prefix)) {
    const auto raw = from_hex(word.substr(hash_prefix.size()));
    if (!raw || raw->size() != 32)
      return make_error(errc::bad_config,
                        "token: expected blake2b: and 64 hexadecimal characters");
    std::array<std::uint8_t, 32> out;
    std::copy(raw->begin(), raw->end(), out.begin());
    return out;
  }
  if (!is_token(word))
    return make_error(errc::bad_config, "token: expected 32 to 512 printable ASCII characters");
  return hash_token(word);
}

/// Keeps other programs from changing a file at the same time: one would overwrite the other's
/// change, and a token that has ended would be valid again. Locks the folder, because the file
/// is replaced.
file_descriptor lock_folder_of(const std::filesystem::path& file) {
  file_descriptor folder(
      ::open(file.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  while (folder && ::flock(folder.get(), LOCK_EX) != 0 && errno == EINTR) {
  }
  return folder;
}

/// Stands for the last day of a token that has none, so that last days can be compared.
constexpr token_day never = std::chrono::year(9999) / 12 / 31;

struct other_lines {
  std::string text;
  std::optional<token_day> former; ///< when the last of the removed tokens would have ended
  std::vector<token_hash> removed;
};
/// Returns the text of a valid tokens file without the account's tokens and void lines, and
/// what was removed. Its certificates stay, and with `keeps_tokens` its tokens, too.
other_lines without_account(std::string_view file, std::string_view account,
                            bool keeps_tokens = false) {
  other_lines out;
  while (!file.empty()) {
    const auto line = file.substr(0, file.find('\n'));
    file.remove_prefix(std::min(line.size() + 1, file.size()));
    auto words = line;
    const auto name = next_word(words), token = next_word(words);
    const bool stays = name != account || token.starts_with(certificate_prefix)
                       || (keeps_tokens && !token.starts_with(void_prefix));
    if (stays) {
      (out.text += line) += '\n';
      continue;
    }
    const auto hash = hash_of_word(token);
    if (token.starts_with(void_prefix) || !hash) continue;
    out.removed.push_back(*hash);
    out.former =
        std::max(out.former, std::optional(day_from_text(next_word(words)).value_or(never)));
  }
  return out;
}

/// The lines for the void tokens of the account, after those in `removed` have become void.
result<std::string> void_lines(std::vector<void_token> all, std::string_view account,
                               const std::vector<token_hash>& removed, renewed_by renewer) {
  const token_day today = std::chrono::floor<std::chrono::days>(wall_clock());
  std::erase_if(all, [&](const void_token& each) { return each.account != account; });
  // Each void token takes a row on the chain, so an account must not be able to make them
  // without limit. `all` is oldest first: if the first one is from today, all of them are.
  if (renewer == renewed_by::owner && all.size() >= max_void_tokens && all.front().day >= today)
    return make_error(errc::forbidden, std::string(account) + " has got "
                                           + std::to_string(max_void_tokens)
                                           + " new tokens today; ask an administrator");
  for (const auto& each : removed)
    all.push_back({std::string(account), void_digest(each), today});
  // The file keeps only the newest void tokens, but at least all that become void now, because
  // the node has not recorded these on the chain yet.
  const auto kept_count = std::min(all.size(), std::max(max_void_tokens, removed.size()));
  std::string text;
  for (const auto& each : std::span(all).last(kept_count))
    text += each.account + " " + std::string(void_prefix) + to_hex(each.fingerprint) + " "
            + text_of(each.day) + "\n";
  return text;
}

/// The file that symbolic links lead to. `replace_file` would otherwise replace the link
/// itself.
std::filesystem::path behind_links(const std::filesystem::path& file) {
  std::error_code ignored;
  return std::filesystem::weakly_canonical(std::filesystem::absolute(file), ignored);
}

result<void> write_tokens(const std::filesystem::path& file, const std::string& text,
                          std::size_t max_bytes = max_config_bytes) {
  if (text.size() > max_bytes)
    return make_error(errc::too_large, file.filename().string() + ": has too many tokens");
  TALLYMESH_CHECK(token_list::parse(text, file.string()));
  return replace_file(file, text);
}

} // namespace

// BLAKE2b without personalisation, so that b2sum prints the same hash.
token_hash hash_token(std::string_view token) {
  token_hash out;
  const auto raw = as_bytes(token);
  crypto_generichash(out.data(), out.size(), raw.data(), raw.size(), nullptr, 0);
  return out;
}

token_hash void_digest(const token_hash& hash) {
  return hash_token(std::string(void_prefix) + to_hex(hash));
}

std::string text_of(const token_day& day) {
  char text[16];
  std::snprintf(text, sizeof text, "%04d-%02u-%02u", int(day.year()), unsigned(day.month()),
                unsigned(day.day()));
  return text;
}

std::optional<token_day> day_from_text(std::string_view text) {
  const auto number = [&](std::size_t start, std::size_t count) {
    int parsed = -1;
    const auto part = text.substr(start, count);
    std::from_chars(part.data(), part.data() + part.size(), parsed);
    return parsed;
  };
  if (text.size() != 10 || text[4] != '-' || text[7] != '-'
      || std::ranges::count_if(text, [](char c) { return c >= '0' && c <= '9'; }) != 8)
    return std::nullopt;
  const token_day day{std::chrono::year(number(0, 4)),
                      std::chrono::month(static_cast<unsigned>(number(5, 2))),
                      std::chrono::day(static_cast<unsigned>(number(8, 2)))};
  return day.ok() ? std::optional(day) : std::nullopt;
}

result<token_list::entry> token_list::parse_line(std::string_view line) {
  const auto account = next_word(line), token = next_word(line), day = next_word(line);
  if (token.empty() || !next_word(line).empty())
    return make_error(errc::bad_config, "expected an account, a token, and perhaps a last day");
  TALLYMESH_CHECK(check_account(account));
  TALLYMESH_TRY(const auto hash, hash_of_word(token));
  const auto last_day = day_from_text(day);
  if (!day.empty() && !last_day)
    return make_error(errc::bad_config,
                      "last day: expected a date such as 2027-01-31 after the token");
  return entry{std::string(account), hash, last_day,
               token.starts_with(certificate_prefix) ? credential::certificate
                                                     : credential::token};
}

result<void_token> token_list::parse_void_line(std::string_view line) {
  const auto account = next_word(line);
  const auto raw = from_hex(next_word(line).substr(void_prefix.size()));
  const auto day = day_from_text(next_word(line));
  TALLYMESH_CHECK(check_account(account));
  if (!raw || raw->size() != sizeof(token_hash) || !day || !next_word(line).empty())
    return make_error(errc::bad_config,
                      "expected an account, void: with 64 hexadecimal characters, and a day");
  void_token out{std::string(account), {}, *day};
  std::ranges::copy(*raw, out.fingerprint.begin());
  return out;
}

result<token_list> token_list::parse(std::string_view text, const std::string& file) {
  token_list out;
  for (std::size_t number = 1; !text.empty(); ++number) {
    const auto line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (auto rest = line; next_word(rest).empty() || line.starts_with('#')) continue;
    const auto failed = [&](std::string_view message) {
      return make_error(errc::bad_config,
                        file + ":" + std::to_string(number) + ": " + std::string(message));
    };
    if (auto rest = line; next_word(rest).starts_with('@')) {
      const auto move = parse_move(line);
      if (!move) return failed(move.error().context);
      out.moves_[move->first] = move->second;
      continue;
    }
    if (is_void_line(line)) {
      auto replaced = parse_void_line(line);
      if (!replaced) return failed(replaced.error().context);
      out.void_.push_back(std::move(*replaced));
      continue;
    }
    auto read = parse_line(line);
    if (!read) return failed(read.error().context);
    if (std::any_of(out.entries_.begin(), out.entries_.end(),
                    [&](const auto& each) { return each.hash == read->hash; }))
      return failed("token: is in the file twice, expected a token for one account");
    if (out.entries_.size() == max_tokens) return failed("expected at most 10000 tokens");
    out.entries_.push_back(std::move(*read));
  }
  return out;
}

result<std::string> read_private(const std::filesystem::path& file, std::size_t max_bytes) {
  struct stat info {};
  if (::stat(file.c_str(), &info) == 0 && S_ISREG(info.st_mode) && (info.st_mode & 077) != 0)
    return make_error(errc::forbidden, file.string()
                                           + ": can be read by others; run: chmod 600 "
                                           + file.string());
  return read_bounded(file, max_bytes);
}

result<token_list> token_list::load(const std::filesystem::path& file) {
  TALLYMESH_TRY(const auto text, read_private(file));
  return parse(text, file.string());
}

std::optional<std::string> token_list::account_of(std::string_view token,
                                                  std::chrono::system_clock::time_point now,
                                                  credential kind) const {
  if (!is_token(token)) return std::nullopt;
  return account_of(hash_token(token), now, kind);
}

std::optional<std::string> token_list::account_of(const token_hash& hash,
                                                  std::chrono::system_clock::time_point now,
                                                  credential kind) const {
  const entry* found = nullptr;
  // We compare with all entries, so that the time does not depend on the token.
  for (const auto& each : entries_)
    if (sodium_memcmp(each.hash.data(), hash.data(), hash.size()) == 0) found = &each;
  // The fingerprint of a certificate is public, so it must not be accepted as a token.
  if (found == nullptr || found->kind != kind) return std::nullopt;
  if (found->last_day && now >= std::chrono::sys_days(*found->last_day) + std::chrono::days(1))
    return std::nullopt;
  return found->account;
}

std::uint64_t token_list::moved_height_of(std::string_view party) const {
  const auto found = moves_.find(party);
  return found == moves_.end() ? 0 : found->second;
}

std::vector<std::pair<token_day, std::string>> token_list::last_days() const {
  std::vector<std::pair<token_day, std::string>> out;
  for (const auto& each : entries_)
    if (each.last_day) out.emplace_back(*each.last_day, each.account);
  std::sort(out.begin(), out.end());
  return out;
}

result<std::string> renew_token(const std::filesystem::path& tokens_file,
                                std::string_view account, std::optional<token_day> last_day,
                                renewed_by renewer, std::size_t max_bytes) {
  TALLYMESH_CHECK(check_account(account));
  const auto file = behind_links(tokens_file);
  const auto lock = lock_folder_of(file);
  const auto valid = token_list::load(file); // the node would not accept a file with errors
  if (!valid && valid.error().code != errc::not_found) return valid.error();
  TALLYMESH_TRY(const auto before, valid ? read_bounded(file) : result<std::string>(""));
  auto [text, former, removed] = without_account(before, account);
  if (renewer == renewed_by::owner) {
    // The owner must not extend its own access, so the new token ends no later than the old
    // ones. `former` is their last day, and is missing only if the account has no token.
    if (!former)
      return make_error(errc::forbidden, std::string(account) + " has no token any more");
    last_day = std::min(last_day.value_or(never), *former);
  }
  TALLYMESH_TRY(const auto replaced,
                void_lines(valid ? valid->void_tokens() : std::vector<void_token>(), account,
                           removed, renewer));
  std::array<std::uint8_t, 32> raw{};
  random_bytes(raw);
  const auto token = to_hex(raw);
  (text += account) += " " + std::string(hash_prefix) + to_hex(hash_token(token));
  if (last_day.value_or(never) != never) text += " " + text_of(*last_day);
  text += '\n' + replaced;
  TALLYMESH_CHECK(write_tokens(file, text, max_bytes));
  return token;
}

result<void> note_moves(const std::filesystem::path& tokens_file, party_moves moves) {
  const auto file = behind_links(tokens_file);
  const auto lock = lock_folder_of(file);
  TALLYMESH_TRY(const auto before, read_private(file));
  TALLYMESH_TRY(const auto valid, token_list::parse(before, file.string()));
  std::erase_if(moves, [&](const auto& move) {
    return move.second <= valid.moved_height_of(move.first);
  });
  if (moves.empty()) return {};
  std::string text;
  for (std::string_view rest = before; !rest.empty();) {
    const auto line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    auto words = line;
    const auto account = next_word(words);
    const auto at = account.find('@');
    // This drops the lines of a moved party's accounts. Its earlier line "@PARTY moved:HEIGHT"
    // goes too, because the first word of that line also ends with "@PARTY".
    if (line.starts_with('#') || at == account.npos || !moves.contains(account.substr(at + 1)))
      (text += line) += '\n';
  }
  for (const auto& [party, height] : moves)
    text += '@' + party + ' ' + std::string(move_prefix) + std::to_string(height) + '\n';
  return write_tokens(file, text);
}

result<void> add_void(const std::filesystem::path& tokens_file, std::string_view account,
                      const token_hash& hash) {
  const auto file = behind_links(tokens_file);
  const auto lock = lock_folder_of(file);
  TALLYMESH_TRY(const auto before, read_private(file));
  TALLYMESH_TRY(const auto valid, token_list::parse(before, file.string()));
  TALLYMESH_TRY(const auto lines,
                void_lines(valid.void_tokens(), account, {hash}, renewed_by::administrator));
  return write_tokens(file,
                      without_account(before, account, /*keeps_tokens=*/true).text + lines);
}

} // namespace tallymesh::configs
