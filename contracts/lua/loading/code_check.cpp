#include "contracts/lua/loading/code_check.hpp"

#include "contracts/lua/loading/constructors.hpp"
#include "messages/base/result.hpp"

#include <algorithm>
#include <array>
#include <bitset>
#include <cstdint>
#include <cstring>
#include <lua.hpp>
#include <map>
#include <utility>
#include <vector>

namespace tallymesh::contracts {

namespace {

// The instructions of Lua 5.4 that the checks look for, with the numbers of lopcodes.h. From
// the lowest bit on, an instruction has the opcode (7 bits), A (8), the flag k (1), B (8) and C
// (8). A is usually the register that it writes. LOADK has its constant in the 17 bits after A,
// and JMP its offset in the 25 bits after the opcode.
enum opcode : std::uint32_t {
  op_move = 0,
  op_loadi = 1,
  op_loadf = 2,
  op_loadk = 3,
  op_lfalseskip = 6,
  op_loadnil = 8,
  op_getupval = 9,
  op_setupval = 10,
  op_gettabup = 11,
  op_gettable = 12,
  op_getfield = 14,
  op_settabup = 15,
  op_setfield = 18,
  op_newtable = 19,
  op_self = 20,
  op_addi = 21,
  op_addk = 22,
  op_mulk = 24,
  op_powk = 26,
  op_divk = 27,
  op_idivk = 28,
  op_add = 34,
  op_mul = 36,
  op_pow = 38,
  op_div = 39,
  op_band = 41,
  op_bxor = 43,
  op_mmbin = 46,
  op_mmbink = 48,
  op_unm = 49,
  op_len = 52,
  op_close = 54,
  op_jmp = 56,
  op_eq = 57,
  op_eqk = 60,
  op_eqi = 61,
  op_gei = 65,
  op_test = 66,
  op_testset = 67,
  op_call = 68,
  op_return = 70,
  op_return1 = 72,
  op_forloop = 73,
  op_tforloop = 77,
  op_extraarg = 82,
};
constexpr std::uint8_t float_constant = 0x13, int_constant = 0x03, short_text = 0x04,
                       long_text = 0x14;

std::uint32_t opcode_of(std::uint32_t instruction) { return instruction & 0x7F; }
std::uint32_t operand_a(std::uint32_t instruction) { return instruction >> 7 & 0xFF; }
bool has_flag_k(std::uint32_t instruction) { return (instruction >> 15 & 1) != 0; }
std::uint32_t operand_b(std::uint32_t instruction) { return instruction >> 16 & 0xFF; }
std::uint32_t operand_c(std::uint32_t instruction) { return instruction >> 24; }
/// The constant of LOADK.
std::uint32_t operand_bx(std::uint32_t instruction) { return instruction >> 15; }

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
  std::vector<bool> number_constants; ///< integers, and texts such as "12.50"
  std::vector<std::string> texts;     ///< of constants; empty for others
  std::vector<upvalue> upvalues;
  std::vector<function_code> inner;
  std::vector<int> lines; ///< of each instruction
  /// For each instruction, how many local variables begin there, less those that end.
  std::vector<int> new_locals;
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
    decoded.new_locals.resize(instructions + 1);
    for (auto n = count(); n > 0; --n) {
      text(); // the name of the variable
      ++decoded.new_locals.at(count());
      --decoded.new_locals.at(count());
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
  /// Lua's varint: 7 bits in each byte, the highest first. The last byte has its top bit set.
  std::size_t count() {
    std::size_t number = 0;
    for (;;) {
      const auto next = byte();
      number = number << 7 | (next & 0x7F);
      if (next & 0x80) return number;
    }
  }
  int number() { return static_cast<int>(count()); }
  /// A dump has the length of a string plus one, so that 0 can mean no string.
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
      into.number_constants.push_back(kind == int_constant
                                      || is_number_text(into.texts.back()));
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

int line_of(const function_code& function, std::size_t at) {
  return at < function.lines.size() ? function.lines[at] : function.first_line;
}

/// The constant that an instruction uses, if any.
std::optional<std::size_t> constant_in(std::uint32_t instruction) {
  const auto op = opcode_of(instruction);
  if (op == op_loadk) return operand_bx(instruction);
  if (op == op_eqk) return operand_b(instruction);
  if (op >= op_addk && op <= op_idivk) return operand_c(instruction);
  const bool constant_operand = has_flag_k(instruction);
  if (op >= op_settabup && op <= op_setfield && constant_operand) return operand_c(instruction);
  return std::nullopt;
}

const char* float_in(const function_code& function, std::uint32_t instruction) {
  static constexpr char fraction[] =
      "a number with a fraction is kept inexactly; write decimal(\"12.50\", 2)";
  const auto op = opcode_of(instruction);
  // In a comparison with an immediate number, C says that the source had a float, such as 1.0.
  const bool float_operand = operand_c(instruction) != 0;
  if (op == op_div || op == op_divk)
    return "/ makes fractions that nodes may round apart; write // for whole numbers, or "
           "a:div(b, 2, \"half_up\") for decimals";
  if (op == op_pow || op == op_powk)
    return "^ makes fractions that nodes may round apart; multiply instead";
  if (op == op_loadf || (op >= op_eqi && op <= op_gei && float_operand)) return fraction;
  const auto constant = constant_in(instruction);
  if (constant && *constant < function.float_constants.size()
      && function.float_constants[*constant])
    return fraction;
  return nullptr;
}

/// Whether upvalue `index` of the last function in `path` is a variable outside the first one.
/// `path` has nested functions, the outermost first. An upvalue is either a local variable of
/// the function around it, or one of the upvalues of that function, which we then follow.
bool is_outside(const std::vector<const function_code*>& path, std::size_t index) {
  for (auto at = path.size(); at-- > 0;) {
    const auto& variable = path[at]->upvalues[index];
    if (at == 0) return true;
    if (variable.in_stack) return false;
    index = variable.index;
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
  const auto text = [&](std::uint32_t constant) {
    return constant < function.texts.size() ? function.texts[constant] : std::string();
  };
  const auto is_globals = [&](std::uint32_t upvalue) {
    return upvalue < function.upvalues.size() && function.upvalues[upvalue].name == "_ENV";
  };
  const auto instruction = function.code[i];
  const auto op = opcode_of(instruction);
  if (op == op_settabup && is_globals(operand_a(instruction)))
    return {.name = text(operand_b(instruction)), .member = {}, .written = true};
  if (op != op_gettabup || !is_globals(operand_b(instruction))) return {};
  global_use used{.name = text(operand_c(instruction)), .member = {}};
  if (i + 1 == function.code.size()) return used;
  const auto next = function.code[i + 1];
  if (opcode_of(next) == op_getfield && operand_b(next) == operand_a(instruction))
    used.member = text(operand_c(next));
  return used;
}

std::optional<std::string> fault_of_names(const function_code& function, std::size_t i,
                                          const name_check& names) {
  const auto used = global_at(function, i);
  if (used.name.empty()) return std::nullopt;
  if (used.written)
    return in_quotes(used.name.substr(0, 64)) + " would be a global; write local before it";
  if (auto why = names(used.name)) return why;
  return used.member.empty() ? std::nullopt : names(used.name + "." + used.member);
}

using registers = std::bitset<256>;

registers registers_below(std::uint32_t end) { return ~(~registers() << end); }

/// Whether the instruction is taken to write its register A. Stores into tables and upvalues,
/// comparisons and jumps do not.
bool writes_register(std::uint32_t op) {
  return !(op == op_setupval || (op >= op_settabup && op <= op_setfield)
           || (op >= op_mmbin && op <= op_mmbink) || (op >= op_close && op <= op_test)
           || op == op_extraarg);
}

/// Where the jump at `at` leads. Its offset counts from the next instruction, and is stored
/// with `zero_offset` added, so that it needs no sign.
std::size_t jump_target(const function_code& function, std::size_t at) {
  constexpr std::uint32_t zero_offset = (1 << 24) - 1;
  return at + 1 + (function.code[at] >> 7) - zero_offset;
}

/// Finds the registers that certainly hold an integer, or a text that looks like a number.
/// After `local zero = 0`, for example, `row.amount == zero` compares with such a register. A
/// contract is refused on this evidence, so it must never be wrong. The tracker therefore
/// forgets everything where two paths of the code join, and trusts no variable that an inner
/// function could assign to.
class number_tracker {
public:
  number_tracker(const function_code& function, const upvalue_set& number_upvalues)
      : function_(function), number_upvalues_(number_upvalues) {
    for (std::size_t at = 0; at < function.code.size(); ++at) {
      const auto op = opcode_of(function.code[at]);
      if (op == op_jmp) joins_.insert(jump_target(function, at));
      // The body of a `for` loop, and the code after the loop, begin behind such an
      // instruction.
      if (op >= op_forloop && op <= op_tforloop) joins_.insert(at + 1);
    }
    for (const auto& inner : function.inner)
      for (const auto& variable : inner.upvalues)
        if (variable.in_stack) captured_[variable.index] = true;
  }

  const registers& numbers() const { return numbers_; }

  /// Call it for each instruction, in order.
  void advance(std::size_t at) {
    const auto instruction = function_.code[at];
    const auto op = opcode_of(instruction), a = operand_a(instruction);
    if (writes_register(op)) {
      const bool is_number = yields_number(instruction) && !captured_[a];
      // These can write all registers from `a` on.
      if (op == op_loadnil || op >= op_call) numbers_ &= registers_below(a);
      numbers_[a] = is_number;
    }
    if (joins_.contains(at + 1)) numbers_.reset();
  }

private:
  bool yields_number(std::uint32_t instruction) const {
    const auto op = opcode_of(instruction), b = operand_b(instruction);
    return op == op_loadi || op == op_len || (op == op_move && numbers_[b])
           || (op == op_getupval && number_upvalues_[b])
           || (op == op_loadk && function_.number_constants[operand_bx(instruction)]);
  }

  const function_code& function_;
  const upvalue_set number_upvalues_;
  std::set<std::size_t> joins_; ///< instructions that a jump or a loop can lead to
  registers captured_;          ///< variables that inner functions use
  registers numbers_;
};

/// The upvalues of `inner` that hold numbers. `outer` has those of the function around it. Only
/// these count: a local variable of that function can get another value later.
upvalue_set inherited_numbers(const function_code& inner, const upvalue_set& outer) {
  upvalue_set numbers;
  for (std::size_t i = 0; i < inner.upvalues.size(); ++i)
    numbers[i] = !inner.upvalues[i].in_stack && outer[inner.upvalues[i].index];
  return numbers;
}

/// Lua calls __eq only for two values of the same type, so `row.amount == 0` would be false
/// for each amount. This follows decimals through the registers of one function to find such
/// comparisons. It reads a loop once, and knows nothing of arguments and upvalues.
class decimal_tracker {
public:
  decimal_tracker(const function_code& function, const field_name_set& decimal_fields)
      : function_(function), decimal_fields_(decimal_fields) {}

  bool equates_with_number(std::uint32_t instruction, const registers& numbers) const {
    const auto op = opcode_of(instruction), a = operand_a(instruction),
               b = operand_b(instruction);
    if (op == op_eq) return (decimals_[a] && numbers[b]) || (numbers[a] && decimals_[b]);
    return decimals_[a] && (op == op_eqi || (op == op_eqk && function_.number_constants[b]));
  }

  /// Call it for each instruction, in order.
  void advance(std::size_t at) {
    const auto op = opcode_of(function_.code[at]);
    if (op == op_jmp)
      jump(at);
    else if (op >= op_return && op <= op_return1)
      decimals_.reset();
    else if (writes_register(op))
      write(function_.code[at]);
    if (const auto joining = jump_targets_.extract(at + 1)) decimals_ |= joining.mapped();
  }

private:
  void write(std::uint32_t instruction) {
    const auto op = opcode_of(instruction), a = operand_a(instruction);
    const bool is_decimal = yields_decimal(instruction);
    factories_[a] = yields_factory(instruction);
    new_tables_[a] = op == op_newtable;
    if (op == op_loadnil || op >= op_call) { // these can write all registers from `a` on
      const auto below = registers_below(a);
      decimals_ &= below;
      new_tables_ &= below;
    }
    decimals_[a] = is_decimal;
  }

  /// A jump is conditional if a comparison or a test comes before it.
  void jump(std::size_t at) {
    const auto before = at == 0 ? 0 : function_.code[at - 1], op = opcode_of(before);
    auto carried = decimals_;
    // With k = 0, a test jumps if the value is nil or false, so that register has no decimal
    // there.
    const bool jumps_if_nil = (op == op_test || op == op_testset) && !has_flag_k(before);
    if (jumps_if_nil) carried[operand_a(before)] = false;
    if (const auto target = jump_target(function_, at); target > at)
      jump_targets_[target] |= carried;
    // After an unconditional jump, the next instruction is reached only by other jumps. It gets
    // its decimals from them, in `advance`.
    if (op < op_eq || op > op_testset) decimals_.reset();
  }

  bool yields_decimal(std::uint32_t instruction) const {
    const auto op = opcode_of(instruction), a = operand_a(instruction),
               b = operand_b(instruction), c = operand_c(instruction);
    if (op == op_getfield)
      return !new_tables_[b] && decimal_fields_.contains(function_.texts[c]);
    if (op == op_call) return factories_[a];
    if (op >= op_add && op <= op_mul) return decimals_[b] || decimals_[c];
    return (op == op_move || op == op_testset || op == op_unm
            || (op >= op_addi && op <= op_mulk))
           && decimals_[b];
  }

  bool yields_factory(std::uint32_t instruction) const {
    const auto op = opcode_of(instruction), b = operand_b(instruction),
               c = operand_c(instruction);
    const auto& texts = function_.texts;
    if (op == op_gettabup) return texts[c] == "decimal" && function_.upvalues[b].name == "_ENV";
    const bool is_named_method = op == op_self && has_flag_k(instruction);
    return is_named_method && decimals_[b] && (texts[c] == "round" || texts[c] == "div");
  }

  const function_code& function_;
  const field_name_set& decimal_fields_;
  registers decimals_;
  registers factories_;  ///< functions that return a decimal
  registers new_tables_; ///< made by this function, so their fields have no declared type
  std::map<std::size_t, registers> jump_targets_; ///< the decimals that arrive there
};

std::optional<code_fault> check(std::vector<const function_code*>& path, bool outside_variables,
                                const name_check& names, const field_name_set& decimal_fields,
                                const upvalue_set& number_upvalues) {
  const auto& function = *path.back();
  decimal_tracker decimals(function, decimal_fields);
  number_tracker integers(function, number_upvalues);
  for (std::size_t i = 0; i < function.code.size(); ++i) {
    if (decimals.equates_with_number(function.code[i], integers.numbers()))
      return code_fault{
          line_of(function, i),
          "this value is a decimal, or has the name of one, and no decimal equals "
          "an integer or a text; convert both sides, as in "
          "decimal(row.amount) == decimal(0)"};
    decimals.advance(i);
    integers.advance(i);
    if (names)
      if (auto why = fault_of_names(function, i, names))
        return code_fault{line_of(function, i), std::move(*why)};
    if (const char* why = float_in(function, function.code[i]))
      return code_fault{line_of(function, i), why};
    const auto variable = operand_b(function.code[i]);
    if (outside_variables && opcode_of(function.code[i]) == op_setupval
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
    if (auto fault = check(path, outside_variables, names, decimal_fields,
                           inherited_numbers(each, number_upvalues)))
      return fault;
    path.pop_back();
  }
  return std::nullopt;
}

// --- faults of Lua 5.4.4, which later releases have mended

/// For the message of an error, Lua works out where a value came from ("field 'c'"). It
/// recurses through the whole expression `a.b.c` down to local variables, and for each term it
/// reads the function from its start. So a long expression overflows the C stack, and a shorter
/// one in a long function takes time that no instruction pays for. This counts the terms in the
/// same way.
void measure_naming(const function_code& function, chunk_report& report) {
  constexpr std::uint64_t max_terms = 200;
  std::array<std::uint64_t, 256> terms{}; // by register
  int locals = 0;                         // they are in the lowest registers
  const auto terms_in = [&](std::uint32_t index) {
    return std::cmp_less(index, locals) ? 0 : terms[index];
  };
  for (std::size_t at = 0; at < function.code.size(); ++at) {
    locals += function.new_locals[at];
    const auto instruction = function.code[at];
    const auto op = opcode_of(instruction);
    std::uint64_t count = 1;
    if (op == op_move || op == op_getfield || op == op_gettable)
      count += terms_in(operand_b(instruction));
    if (op == op_gettable || (op == op_self && !has_flag_k(instruction)))
      count += terms_in(operand_c(instruction));
    if (count > max_terms) {
      report.fault = {line_of(function, at),
                      "this expression is too long; put a part of it into a local variable"};
      return;
    }
    if (writes_register(op)) terms[operand_a(instruction)] = count;
    // Each term makes Lua read the function up to this instruction at most.
    report.naming_steps = std::max(report.naming_steps, count * (at + 1));
  }
}

/// In two cases, the compiler puts the load of an operand behind a jump that belongs to the
/// other operand. When that jump is taken, the instruction uses what the register held before.
/// - `t[a < b]`, if `t` is a variable of an outer function. The load of `t` then comes directly
///   before the instruction that yields false.
/// - `1000 ~ (a or b)` and the other bitwise operators, once a function has so many constants
///   that 1000 needs a register.
std::optional<code_fault> find_skipped_load(const function_code& function) {
  constexpr std::size_t max_operand_constants = 255;
  const auto& code = function.code;
  std::optional<std::size_t> last_jump;
  // By register: where a jump leads that skips the load of its constant, or else SIZE_MAX.
  std::array<std::size_t, 256> skipped_to;
  skipped_to.fill(SIZE_MAX);
  for (std::size_t at = 1; at < code.size(); ++at) {
    const auto op = opcode_of(code[at]), a = operand_a(code[at]);
    if (op == op_lfalseskip && opcode_of(code[at - 1]) == op_getupval)
      return code_fault{
          line_of(function, at),
          "Lua 5.4.4 compiles a comparison between [ and ] wrongly; put its result "
          "into a local variable first"};
    if (op >= op_band && op <= op_bxor && function.texts.size() > max_operand_constants
        && skipped_to[operand_b(code[at])] <= at)
      return code_fault{
          line_of(function, at),
          "Lua 5.4.4 compiles `and` and `or` after a bitwise operator wrongly in so "
          "long a function; put their result into a local variable first"};
    if (op == op_jmp) last_jump = at;
    if (!writes_register(op)) continue;
    // In correct code such as `(a or 1000) ~ b`, the register has a value on the other path
    // too.
    const bool is_skipped = (op == op_loadi || op == op_loadk) && last_jump
                            && jump_target(function, *last_jump) > at
                            && operand_a(code[*last_jump - 1]) != a;
    skipped_to[a] = is_skipped ? jump_target(function, *last_jump) : SIZE_MAX;
  }
  return std::nullopt;
}

void examine_function(const function_code& function, chunk_report& report) {
  report.fault = find_skipped_load(function);
  if (!report.fault) measure_naming(function, report);
  for (const auto& inner : function.inner)
    if (!report.fault) examine_function(inner, report);
}

// --- digests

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

bool is_number_text(std::string_view text) {
  return !text.empty() && text.find_first_not_of("-.0123456789") == text.npos;
}

std::string dump_function(lua_State* lua) {
  std::string dumped;
  lua_dump(lua, &append_dump, &dumped, 0);
  return dumped;
}

chunk_report examine_chunk(std::string_view dumped) {
  chunk_report report;
  examine_function(dump_reader(dumped).function(), report);
  return report;
}

std::string code_without_place(std::string_view dumped) {
  std::string code;
  append_code(dump_reader(dumped).function(), code);
  return code;
}

std::optional<code_fault> find_code_fault(std::string_view dumped, bool outside_variables,
                                          const name_check& names,
                                          const field_name_set& decimal_fields,
                                          const upvalue_set& number_upvalues) {
  const auto whole = dump_reader(dumped).function();
  std::vector path{&whole};
  return check(path, outside_variables, names, decimal_fields, number_upvalues);
}

} // namespace tallymesh::contracts
