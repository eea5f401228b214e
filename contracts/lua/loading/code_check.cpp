#include "contracts/lua/loading/code_check.hpp"

#include "contracts/lua/loading/constructors.hpp"
#include "messages/base/result.hpp"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <lua.hpp>
#include <vector>

namespace tallymesh::contracts {

namespace {

// Lua 5.4's instructions that create or compare floats, or assign to a variable of an enclosing
// function.
enum opcode : std::uint32_t {
  op_loadf = 2,
  op_loadk = 3,
  op_setupval = 10,
  op_gettabup = 11,
  op_getfield = 14,
  op_settabup = 15,
  op_setfield = 18,
  op_addk = 22,
  op_powk = 26,
  op_divk = 27,
  op_idivk = 28,
  op_pow = 38,
  op_div = 39,
  op_eqk = 60,
  op_eqi = 61,
  op_gei = 65,
};
constexpr std::uint8_t float_constant = 0x13, int_constant = 0x03, short_text = 0x04,
                       long_text = 0x14;

struct upvalue {
  bool in_stack = false; ///< a variable of the directly enclosing function
  std::uint8_t index = 0;
  std::string name;
};

struct function_code {
  int first_line = 0;
  std::string_view body; ///< in the dump: parameters, instructions and constants
  std::vector<std::uint32_t> code;
  std::vector<bool> float_constants;
  std::vector<std::string> texts; ///< of constants; empty for others
  std::vector<upvalue> upvalues;
  std::vector<function_code> inner;
  std::vector<int> lines; ///< of each instruction
};

/// Reads the output of lua_dump from this process, so invalid data ends the process.
class dump_reader {
public:
  explicit dump_reader(std::string_view raw) : left_(raw) {
    static constexpr std::size_t header_bytes = 31;
    take(header_bytes);
    byte(); // number of upvalues
  }

  function_code function() {
    function_code decoded;
    text(); // source
    decoded.first_line = number();
    number(); // last line
    const auto* const body = left_.data();
    take(3); // parameters, vararg, stack size
    const auto instructions = count();
    decoded.code.resize(instructions);
    const auto raw = take(instructions * 4);
    if (instructions > 0) std::memcpy(decoded.code.data(), raw.data(), raw.size());
    read_constants(decoded);
    decoded.body = {body, left_.data()};
    for (auto n = count(); n > 0; --n) {
      upvalue& upvalue = decoded.upvalues.emplace_back();
      upvalue.in_stack = byte() != 0;
      upvalue.index = byte();
      byte(); // kind
    }
    for (auto n = count(); n > 0; --n)
      decoded.inner.push_back(function());
    read_lines(decoded);
    for (auto n = count(); n > 0; --n) { // local variables
      text();
      number();
      number();
    }
    const auto names = count();
    for (std::size_t i = 0; i < names; ++i) {
      auto name = text();
      if (i < decoded.upvalues.size()) decoded.upvalues[i].name = std::move(name);
    }
    return decoded;
  }

private:
  std::string_view take(std::size_t size) {
    TALLYMESH_INVARIANT(size <= left_.size());
    const auto taken = left_.substr(0, size);
    left_.remove_prefix(size);
    return taken;
  }
  std::uint8_t byte() { return static_cast<std::uint8_t>(take(1)[0]); }
  std::size_t count() {
    std::size_t number = 0;
    for (;;) {
      const auto next = byte();
      number = number << 7 | (next & 0x7F);
      if (next & 0x80) return number;
    }
  }
  int number() { return static_cast<int>(count()); }
  std::string text() {
    const auto size = count();
    return size == 0 ? std::string() : std::string(take(size - 1));
  }
  void read_constants(function_code& into) {
    for (auto n = count(); n > 0; --n) {
      const auto kind = byte();
      into.float_constants.push_back(kind == float_constant);
      if (kind == float_constant || kind == int_constant) take(8);
      into.texts.push_back(kind == short_text || kind == long_text ? text() : std::string());
    }
  }
  void read_lines(function_code& into) {
    const auto deltas = take(count());
    std::vector<std::pair<int, int>> absolute;
    for (auto n = count(); n > 0; --n) {
      const int at = number();
      absolute.emplace_back(at, number());
    }
    static constexpr std::int8_t see_absolute = -128;
    int line = into.first_line;
    std::size_t next = 0;
    for (std::size_t i = 0; i < deltas.size(); ++i) {
      const auto delta = static_cast<std::int8_t>(deltas[i]);
      if (delta != see_absolute)
        line += delta;
      else if (next < absolute.size())
        line = absolute[next++].second;
      into.lines.push_back(line);
    }
  }

  std::string_view left_;
};

int line_of(const function_code& x, std::size_t at) {
  return at < x.lines.size() ? x.lines[at] : x.first_line;
}

/// The constant that an instruction uses, if any.
std::optional<std::size_t> constant_in(std::uint32_t instruction) {
  const auto op = instruction & 0x7F;
  if (op == op_loadk) return instruction >> 15;
  if (op == op_eqk) return instruction >> 16 & 0xFF;
  if (op >= op_addk && op <= op_idivk) return instruction >> 24;
  const bool constant_operand = (instruction >> 15 & 1) != 0;
  if (op >= op_settabup && op <= op_setfield && constant_operand) return instruction >> 24;
  return std::nullopt;
}

const char* float_in(const function_code& x, std::uint32_t instruction) {
  static constexpr char fraction[] =
      "a number with a fraction is kept inexactly; write decimal(\"12.50\", 2)";
  const auto op = instruction & 0x7F;
  const bool float_operand = (instruction >> 24) != 0;
  if (op == op_div || op == op_divk)
    return "/ makes fractions that nodes may round apart; write // for whole numbers, or "
           "a:div(b, 2, \"half_up\") for decimals";
  if (op == op_pow || op == op_powk)
    return "^ makes fractions that nodes may round apart; multiply instead";
  if (op == op_loadf || (op >= op_eqi && op <= op_gei && float_operand)) return fraction;
  const auto constant = constant_in(instruction);
  if (constant && *constant < x.float_constants.size() && x.float_constants[*constant])
    return fraction;
  return nullptr;
}

/// Whether upvalue `index` of the last function in `path` is a variable outside the first one.
bool is_outside(const std::vector<const function_code*>& path, std::size_t index) {
  for (auto at = path.size(); at-- > 0;) {
    const auto& x = path[at]->upvalues[index];
    if (at == 0) return true;
    if (x.in_stack) return false;
    index = x.index;
  }
  return true;
}

/// The global name that the instruction at `i` uses: "os", or "os.time" if the next one reads a
/// field of it. Names after the first 255 constants are not found here, but when the function
/// runs.
struct global_use {
  std::string name, member;
  bool written = false;
};
global_use global_at(const function_code& function, std::size_t i) {
  const auto part = [&](std::size_t at, int shift) {
    return function.code[at] >> shift & 0xFF;
  };
  const auto text = [&](std::uint32_t constant) {
    return constant < function.texts.size() ? function.texts[constant] : std::string();
  };
  const auto is_globals = [&](std::uint32_t upvalue) {
    return upvalue < function.upvalues.size() && function.upvalues[upvalue].name == "_ENV";
  };
  const auto op = function.code[i] & 0x7F;
  if (op == op_settabup && is_globals(function.code[i] >> 7 & 0xFF))
    return {.name = text(part(i, 16)), .member = {}, .written = true};
  if (op != op_gettabup || !is_globals(part(i, 16))) return {};
  global_use used{.name = text(part(i, 24)), .member = {}};
  if (i + 1 < function.code.size() && (function.code[i + 1] & 0x7F) == op_getfield
      && part(i + 1, 16) == (function.code[i] >> 7 & 0xFF))
    used.member = text(part(i + 1, 24));
  return used;
}

std::optional<std::string> fault_of_names(const function_code& x, std::size_t i,
                                          const name_check& names) {
  const auto used = global_at(x, i);
  if (used.name.empty()) return std::nullopt;
  if (used.written)
    return in_quotes(used.name.substr(0, 64)) + " would be a global; write local before it";
  if (auto why = names(used.name)) return why;
  return used.member.empty() ? std::nullopt : names(used.name + "." + used.member);
}

std::optional<code_fault> check(std::vector<const function_code*>& path, bool outside_variables,
                                const name_check& names) {
  const auto& function = *path.back();
  for (std::size_t i = 0; i < function.code.size(); ++i) {
    if (names)
      if (auto why = fault_of_names(function, i, names))
        return code_fault{line_of(function, i), std::move(*why)};
    if (const char* why = float_in(function, function.code[i]))
      return code_fault{line_of(function, i), why};
    const auto variable = function.code[i] >> 16 & 0xFF;
    if (outside_variables && (function.code[i] & 0x7F) == op_setupval
        && is_outside(path, variable))
      return code_fault{line_of(function, i),
                        "assigns to " + in_quotes(function.upvalues[variable].name)
                            + ", which lies outside the function and would outlive the "
                              "operation; keep it in a table of the contract"};
  }
  // No constant may be a float, even if no instruction uses it.
  if (std::find(function.float_constants.begin(), function.float_constants.end(), true)
      != function.float_constants.end())
    return code_fault{std::max(function.first_line, 1), "holds a number with a fraction"};
  for (const auto& each : function.inner) {
    path.push_back(&each);
    if (auto fault = check(path, outside_variables, names)) return fault;
    path.pop_back();
  }
  return std::nullopt;
}

void append_code(const function_code& function, std::string& to) {
  to += function.body;
  for (const auto& inner : function.inner) {
    to += '(';
    for (const auto& each : inner.upvalues)
      to += {each.in_stack ? 's' : 'u', static_cast<char>(each.index)};
    to += ':';
    append_code(inner, to);
  }
  to += ')';
}

int append_dump(lua_State*, const void* raw, std::size_t size, void* into) {
  static_cast<std::string*>(into)->append(static_cast<const char*>(raw), size);
  return 0;
}

} // namespace

std::string dump_function(lua_State* lua) {
  std::string dumped;
  lua_dump(lua, &append_dump, &dumped, 0);
  return dumped;
}

std::string code_without_place(std::string_view dumped) {
  std::string code;
  append_code(dump_reader(dumped).function(), code);
  return code;
}

std::optional<code_fault> find_code_fault(std::string_view dumped, bool outside_variables,
                                          const name_check& names) {
  const auto whole = dump_reader(dumped).function();
  std::vector path{&whole};
  return check(path, outside_variables, names);
}

} // namespace tallymesh::contracts
