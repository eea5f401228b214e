#include "tools/common/contract/contract_files.hpp"

#include "configs/document.hpp"
#include "contracts/lua/loading/source_map.hpp"
#include "contracts/lua/program.hpp"
#include "tools/common/cli.hpp"

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <fstream>
#include <sys/wait.h>
#include <unistd.h>

namespace tallymesh::tally {

result<std::string> contract_template(const std::string& name) {
  const bool is_valid_name =
      !name.empty() && name.size() <= limits::max_name_bytes && name[0] >= 'a' && name[0] <= 'z'
      && std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
         });
  if (!is_valid_name)
    return make_error(errc::bad_config,
                      name.substr(0, 80)
                          + " is not a valid contract name: use a-z, 0-9 and _, starting with "
                            "a letter, at most 64 characters");
  return "-- " + name + R"(: what it is for, in a sentence.

return {
  contract = ")"
         + name + R"(", version = 1,

  tables = {
    items = {
      label  = { en = "Items", zh = "事项" },
      key    = { "item_id" },
      fields = {
        item_id = text{max=32, min=1},
        amount  = decimal{scale=2, min=0},
        state   = one_of{"new", "done"},
        due     = optional(date), -- 2026-11-05
        remark  = optional(text{max=200}),
      },
      labels = { -- what the console shows in place of the names
        item_id        = { en = "Item number", zh = "事项编号" },
        amount         = { en = "Amount", zh = "金额" },
        state          = { en = "State", zh = "状态" },
        ["state.new"]  = { en = "New", zh = "新建" },
        ["state.done"] = { en = "Done", zh = "已完成" },
        due            = { en = "Due date", zh = "截止日期" },
        remark         = { en = "Remark", zh = "备注" },
      },
      index  = { {"state"} },
      read   = { "anyone" }, -- tiers, nodes, accounts written account@node, or anyone
      store  = { "level1", "level2" }, -- who may add and change rows
      delete = { "level1" },
    },
  },

  actions = {
    finish = {
      label = { en = "Finish", zh = "办结" },
      doc = "Close an item that is new.",
      may = { "level2" },
      params = { item_id = text{max=32, min=1} },
      run = function(ctx, p)
        local item = ctx.get("items", p.item_id)
        ctx.require(item and item.state == "new", "not_new")
        ctx.store("items", { item_id = p.item_id, state = "done" })
      end,
    },
  },

  -- Run by `tally contract test`, and by every node that verifies a proposal.
  tests = {
    ["an item is finished once, by level 2"] = function(t)
      t.as("clerk@hq", "level1")
      t.store("items", { item_id = "A-1", amount = "12.50", state = "new" })
      t.refused("forbidden", "finish", { item_id = "A-1" })
      t.as("clerk@coop", "level2")
      t.run("finish", { item_id = "A-1" })
      t.equal(t.get("items", "A-1").state, "done")
      t.refused("not_new", "finish", { item_id = "A-1" })
    end,
  },
}

-- A field such as phone = encrypted(text{max=20}, { "level1" }) can be decrypted only by the
-- listed nodes. The price: it cannot be indexed, searched or read by Lua.
)";
}

result<std::string> read_contract_file(const std::string& file) {
  auto text = configs::read_bounded(file, contracts::max_source_bytes);
  if (!text && text.error().code == errc::not_found)
    return make_error(errc::not_found, "cannot read " + file + "; check the file name");
  if (!text && text.error().code == errc::too_large)
    return make_error(errc::too_large,
                      file + " is larger than 192 KiB, the limit for contracts");
  return text;
}

// --- check

/// Adds the line of the declaration to "orders.lua: tables.orders.key: ...".
static std::string with_line(std::string context, std::string_view source,
                             const std::string& file) {
  const auto start = file.size() + 2;
  if (!context.starts_with(file + ": ")) return context; // already has a line
  const auto end = context.find(": ", start);
  if (end == context.npos) return context;
  const auto path = std::string_view(context).substr(start, end - start);
  // A text with spaces is part of a sentence, and not the path of a declaration.
  if (path.find(' ') != path.npos) return context;
  const auto line = contracts::source_map(source).line_of(path);
  if (line > 0) context.insert(file.size(), ":" + std::to_string(line));
  return context;
}

static std::size_t number_after(std::string_view text, std::size_t at) {
  constexpr std::size_t max_line_number = 1'000'000; // contracts have fewer lines
  std::size_t number = 0;
  for (; at < text.size() && std::isdigit(static_cast<unsigned char>(text[at])); ++at)
    number = std::min(number * 10 + static_cast<std::size_t>(text[at] - '0'), max_line_number);
  return number;
}

/// Counts from 1; empty if there are fewer lines.
static std::string_view line_of(std::string_view source, std::size_t number) {
  for (std::size_t line = 1; line < number && !source.empty(); ++line)
    source.remove_prefix(std::min(source.find('\n'), source.size() - 1) + 1);
  return source.substr(0, source.find('\n'));
}

std::string with_text_of_line(std::string context, std::string_view source,
                              const std::string& file) {
  if (!context.starts_with(file + ":")) return context;
  const auto number = number_after(context, file.size() + 1);
  if (number == 0) return context;
  const auto text = line_of(source, number).substr(0, 120);
  if (text.find_first_not_of(" \t\r") == text.npos) return context;
  return context + "\n  " + std::to_string(number) + " | " + printable(text);
}

/// Adds the column to a message about a name, such as `orders.lua:8: there is no "os"; ...`.
/// The message has only the line, so we look there for the first use of the quoted name that is
/// neither part of a longer name nor a member after a dot.
static std::string with_column(std::string context, std::string_view source,
                               const std::string& file) {
  if (!context.starts_with(file + ":")) return context;
  const auto end = context.find(": ", file.size() + 1);
  const auto from = context.find('"');
  if (end == context.npos || from == context.npos) return context;
  const auto message = std::string_view(context).substr(end + 2);
  if (!message.starts_with("there is no \"") && !message.starts_with("\"")) return context;
  const auto name = context.substr(from + 1, context.find('"', from + 1) - from - 1);
  const auto text = line_of(source, number_after(context, file.size() + 1));
  const auto is_name_character = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || c == '_';
  };
  for (auto at = text.find(name); at != text.npos; at = text.find(name, at + 1)) {
    const auto after = at + name.size();
    if ((at > 0 && (is_name_character(text[at - 1]) || text[at - 1] == '.'))
        || (after < text.size() && is_name_character(text[after])))
      continue;
    return context.insert(end, ":" + std::to_string(at + 1));
  }
  return context;
}

result<contracts::contract> check_contract(std::string_view source, const std::string& file) {
  const auto compiled = contracts::program::make(source, file);
  if (compiled) return (*compiled)->declared();
  auto context = with_column(with_line(compiled.error().context, source, file), source, file);
  return make_error(compiled.error().code, with_text_of_line(std::move(context), source, file));
}

// --- differences

namespace {

/// A temporary file, removed by the destructor.
class scratch_file {
public:
  explicit scratch_file(std::string_view text) {
    const int file = ::mkstemp(name_);
    if (file < 0) return;
    is_written_ = (std::ofstream(name_, std::ios::binary) << text << std::flush).good();
    ::close(file);
  }
  ~scratch_file() { ::unlink(name_); }
  scratch_file(const scratch_file&) = delete;
  scratch_file& operator=(const scratch_file&) = delete;
  const char* name() const { return name_; }
  bool is_written() const { return is_written_; }

private:
  bool is_written_ = false;
  char name_[32] = "/tmp/tally-diff-XXXXXX";
};

} // namespace

std::string text_difference(std::string_view before, const std::string& before_name,
                            std::string_view after, const std::string& after_name) {
  if (before == after) return {};
  const scratch_file old_text(before), new_text(after);
  // If the disk is full, the files are incomplete, and their difference would hide changes from
  // a voter.
  if (!old_text.is_written() || !new_text.is_written())
    return "the files differ; make room in /tmp to see where\n";
  int pipe_ends[2];
  if (::pipe(pipe_ends) != 0) return "the files differ (cannot create a pipe for diff)\n";
  const auto child = ::fork();
  if (child == 0) {
    ::dup2(pipe_ends[1], STDOUT_FILENO);
    ::close(pipe_ends[0]);
    ::execlp("diff", "diff", "-u", "--label", before_name.c_str(), "--label",
             after_name.c_str(), old_text.name(), new_text.name(), nullptr);
    ::_exit(127);
  }
  ::close(pipe_ends[1]);
  std::string out;
  char part[4096];
  for (ssize_t size; (size = ::read(pipe_ends[0], part, sizeof part)) > 0;)
    out.append(part, static_cast<std::size_t>(size));
  ::close(pipe_ends[0]);
  if (child > 0) ::waitpid(child, nullptr, 0);
  if (out.empty()) return "the files differ; install diffutils to see where\n";
  std::string harmless;
  for (std::size_t at = 0; at < out.size();) {
    const auto end = std::min(out.find('\n', at), out.size());
    harmless += printable(std::string_view(out).substr(at, end - at)) + '\n';
    at = end + 1;
  }
  return harmless;
}

} // namespace tallymesh::tally
