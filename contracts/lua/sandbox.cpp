#include "contracts/lua/sandbox.hpp"

#include "contracts/lua/loading/code_check.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "messages/base/result.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <limits>
#include <locale.h>
#include <lua.hpp>
#include <utility>

namespace tallymesh::contracts {

// Address space; only pages that are used cost memory.
static constexpr std::size_t arena_bytes = std::size_t{1} << 30;
static constexpr std::size_t bytes_per_entry = 16; // in the array part of a table

static sandbox*& owner_of(lua_State* lua) {
  return *static_cast<sandbox**>(lua_getextraspace(lua));
}
sandbox& sandbox::of(lua_State* lua) { return *owner_of(lua); }

sandbox::sandbox(const parse_limits& limits)
    : limits_(limits), memory_(arena_bytes), max_bytes_(limits.memory_bytes),
      piece_bytes_(limits.memory_bytes), stack_bytes_(limits.memory_bytes),
      gas_(limits.steps * vm_prices.instruction) {
  lua_ = lua_newstate(&allocate, this);
  if (lua_ == nullptr) return; // the memory limit is too low; `run` reports it
  owner_of(lua_) = this;
  lua_sethook(lua_, &on_hook, LUA_MASKCOUNT, instructions_between_counts);
}

sandbox::~sandbox() {
  if (lua_ != nullptr) lua_close(lua_);
}

/// Lua takes its hash seed from time and addresses, so tables would have a different order on
/// every node. This overwrites the seed. It is in the first piece that Lua allocates, after the
/// allocator and its argument, and is not used before the second allocation. `check_lua`
/// verifies this.
void sandbox::fix_seed() {
  static constexpr std::size_t seed_after_allocator = 96;
  static constexpr std::uint32_t seed = 0x74616C6C;
  const auto function = &allocate;
  const void* const self = this;
  auto* const piece = static_cast<char*>(first_piece_);
  for (std::size_t at = 0; at + seed_after_allocator + sizeof seed <= first_size_; at += 8) {
    if (std::memcmp(piece + at, &function, sizeof function) != 0) continue;
    if (std::memcmp(piece + at + sizeof function, &self, sizeof self) != 0) continue;
    std::memcpy(piece + at + seed_after_allocator, &seed, sizeof seed);
    return;
  }
}

bool sandbox::may_grow(std::size_t old_size, std::size_t new_size) const {
  if (exhausted_) return false;
  if (new_size > piece_bytes_ || held_bytes_ - old_size + new_size > max_bytes_) return false;
  return !reading_ || churned_bytes_ + new_size <= limits_.churn_bytes;
}

// Lua's allocator. It enforces the memory limits, and measures the sizes on which surcharges
// depend. The first allocation is the state itself, and the second its stack.
//
// As Lua requires, size 0 frees, shrinking never fails, and for a new block `old_size` is the
// type of the object.
void* sandbox::allocate(void* self, void* old, std::size_t old_size, std::size_t new_size) {
  auto& box = *static_cast<sandbox*>(self);
  const int tag = old == nullptr ? static_cast<int>(old_size) : 0;
  if (old == nullptr) old_size = 0;
  box.measure_newest_text();
  box.moved_bytes_ += old_size + new_size;
  if (new_size == 0) {
    if (old == nullptr) return nullptr;
    if (box.reading_) {
      box.texts_read_.erase(old);
      box.nodes_read_.erase(old);
    }
    box.held_bytes_ -= old_size;
    box.memory_.release(old, old_size);
    if (old == box.stack_) box.note_stack();
    return nullptr;
  }
  box.deferred_gas_ += vm_prices.allocation;
  ++box.allocations_;
  if (box.allocations_ == 2) box.fix_seed();
  if (new_size > old_size) {
    if (!box.may_grow(old_size, new_size)) {
      // Lua now collects garbage and retries. A run must end instead. A file may go on loading,
      // but pays for the collection, or it could cause one with each new string.
      if (box.reading_)
        box.churned_bytes_ += box.held_bytes_;
      else
        box.exhausted_ = true;
      return nullptr;
    }
    box.churned_bytes_ += new_size;
  }
  void* const fresh = old == nullptr ? box.memory_.allocate(new_size)
                                     : box.memory_.resize(old, old_size, new_size);
  if (fresh == nullptr) return nullptr;
  if (box.allocations_ == 1) {
    box.first_piece_ = fresh;
    box.first_size_ = new_size;
  }
  if (box.allocations_ == 2) box.stack_ = fresh;
  if (old == nullptr) {
    box.latest_ = fresh;
    box.latest_size_ = new_size;
    box.measure_new(tag, fresh, new_size);
  } else {
    // Lua grows the array part of a table by resizing it. We cannot tell it from other blocks
    // that are resized, so these count as well.
    box.load_.entries = std::max(box.load_.entries, new_size / bytes_per_entry);
  }
  box.held_bytes_ += new_size;
  box.held_bytes_ -= old_size;
  return fresh;
}

/// Called when Lua frees its stack, which it does right after allocating a larger one. So the
/// newest allocation is the new stack. An allocator cannot raise an error. So if the stack is
/// too large, we take gas and memory away, and the run ends at its next use of either.
void sandbox::note_stack() {
  stack_ = latest_;
  load_.stack_bytes = std::max(load_.stack_bytes, latest_size_);
  if (reading_ || latest_size_ <= stack_bytes_) return;
  if (stop_ == stop_reason::none) stop_ = stop_reason::depth;
  exhausted_ = true;
  gas_ = 0;
}

// --- surcharges for expensive instructions

/// In the hash part of a table, which has 2^n nodes.
static constexpr std::size_t bytes_per_node = 24;

// Lua names the type of a new object, but not of a table's parts. So hash parts are recognized
// by their size. A wrong guess costs extra gas, but equally on all nodes.
void sandbox::measure_new(int tag, const void* piece, std::size_t size) {
  if (tag == LUA_TSTRING) {
    newest_text_ = piece;
    load_.text_bytes = std::max(load_.text_bytes, size);
    if (reading_) texts_read_.emplace(piece, size);
    return;
  }
  if (tag != 0) return; // an object of another type, and so no part of a table
  load_.entries = std::max(load_.entries, size / bytes_per_entry);
  if (size % bytes_per_node != 0 || !std::has_single_bit(size / bytes_per_node)) return;
  const auto nodes = size / bytes_per_node;
  load_.nodes = std::max(load_.nodes, nodes);
  if (reading_ && nodes > vm_prices.free_entries) nodes_read_.emplace(piece, nodes);
}

/// Lua keeps each short string once, in a hash table with chaining. Returns the length of the
/// chain from this string on; 0 for a long string. The offsets are those of Lua's TString.
static std::size_t chain_length(const void* text) {
  constexpr std::size_t type_offset = 8, next_offset = 16;
  if (static_cast<const char*>(text)[type_offset] != LUA_TSTRING) return 0;
  std::size_t length = 0;
  for (; text != nullptr; ++length)
    std::memcpy(&text, static_cast<const char*>(text) + next_offset, sizeof text);
  return length;
}

/// Counts the collisions of the last new string. That cannot be done in its own allocation,
/// because Lua puts the string at the head of its chain only afterwards.
void sandbox::measure_newest_text() {
  if (const auto* text = std::exchange(newest_text_, nullptr))
    load_.collisions = std::max(load_.collisions, chain_length(text));
}

/// Measures the strings and tables that remain after loading. Each run begins with their
/// surcharges.
void sandbox::measure_saved() {
  newest_text_ = nullptr;
  load_ = {};
  for (const auto& [piece, size] : texts_read_) {
    load_.text_bytes = std::max(load_.text_bytes, size);
    load_.collisions = std::max(load_.collisions, chain_length(piece));
  }
  for (const auto& [piece, nodes] : nodes_read_)
    load_.nodes = std::max(load_.nodes, nodes);
  saved_load_ = load_;
  texts_read_.clear();
  nodes_read_.clear();
}

static std::uint64_t gas_for_excess(std::uint64_t count, std::uint64_t free,
                                    std::uint64_t units_per_gas) {
  return count > free ? (count - free) / units_per_gas : 0;
}

std::uint64_t sandbox::collision_surcharge() const {
  return gas_for_excess(load_.nodes, vm_prices.free_entries, vm_prices.entries_a_gas)
         + gas_for_excess(load_.collisions, vm_prices.free_collisions, 1) * vm_prices.collision;
}

std::uint64_t sandbox::surcharge() const {
  const auto& peak = load_;
  return gas_for_excess(peak.text_bytes, vm_prices.free_text_bytes, vm_prices.text_bytes_a_gas)
         + (zero_bytes_ ? peak.text_bytes / vm_prices.zero_bytes_a_gas : 0)
         + collision_surcharge()
         + gas_for_excess(peak.stack_bytes, vm_prices.free_stack_bytes,
                          vm_prices.stack_bytes_a_gas);
}

void sandbox::spend_walk(lua_State* lua) {
  const auto largest = std::max(load_.entries, load_.nodes);
  spend(lua, gas_for_excess(largest, vm_prices.free_entries, 2 * vm_prices.entries_a_gas));
}

std::uint64_t sandbox::error_price() const {
  // A run that we stop has no message in which Lua would have to name a value.
  const bool has_message = stop_ == stop_reason::none;
  return vm_prices.caught_error + (has_message ? naming_surcharge_ : 0);
}

std::uint64_t sandbox::look_up_price() const { return reading_ ? 0 : collision_surcharge(); }

void sandbox::hold_outside(lua_State* lua, std::size_t size) {
  held_bytes_ += size;
  if (held_bytes_ <= max_bytes_) return;
  held_bytes_ -= size;
  if (reading_) {
    // These are Lua's own words for a failed allocation, which `read_file` reports as
    // too_large.
    lua_pushliteral(lua, "not enough memory");
    lua_error(lua);
  }
  stop(lua, stop_reason::memory);
}

// --- gas

/// The surcharge for the instructions since the last call of the hook, with the gas for the
/// memory that they have used. The allocator only adds that up, since it cannot stop a run.
std::uint64_t sandbox::price_of_period() {
  const auto moved = moved_bytes_ / vm_prices.moved_bytes_a_gas;
  moved_bytes_ %= vm_prices.moved_bytes_a_gas;
  measure_newest_text();
  return instructions_between_counts * surcharge() + moved + std::exchange(deferred_gas_, 0);
}

std::uint64_t sandbox::load_gas() {
  return spent_ + load_surcharges_ + price_of_period()
         + vm_prices.load_allocation * allocations_;
}

// An error is a C++ exception, whose time grows with the depth of the C stack. Lua limits that
// depth to `max_c_calls`. `lua_getstack` walks the stack from its top, so asking for each level
// would take quadratic time. We double the level instead, which rounds the depth up.
int sandbox::charge_unwinding(lua_State* lua) {
  constexpr int max_c_calls = 200;
  lua_Debug unused;
  int depth = 1;
  while (depth < max_c_calls && lua_getstack(lua, depth, &unused) != 0)
    depth *= 2;
  of(lua).deferred_gas_ += vm_prices.unwound_call * depth;
  return 1;
}

void sandbox::on_hook(lua_State* lua, lua_Debug*) {
  auto& box = of(lua);
  auto gas = instructions_between_counts * vm_prices.instruction;
  if (box.reading_)
    box.load_surcharges_ += box.price_of_period();
  else
    gas += box.price_of_period();
  box.spend(lua, gas);
}

void sandbox::give_gas(std::uint64_t left) {
  gas_ = left;
  spent_ = 0;
}

void sandbox::spend(lua_State* lua, std::uint64_t gas) {
  spent_ += gas;
  if (gas <= gas_) {
    gas_ -= gas;
    return;
  }
  gas_ = 0;
  if (!reading_) stop(lua, stop_reason::gas);
  luaL_where(lua, 0);
  lua_pushstring(lua, "the file runs too long; a contract only declares, so take the loop out");
  lua_concat(lua, 2);
  lua_error(lua);
}

void sandbox::stop(lua_State* lua, stop_reason why) {
  if (stop_ == stop_reason::none) stop_ = why;
  // The reason is in `stop_`, so the value of the error does not matter. A pointer needs no
  // memory, of which the run may have none left.
  lua_pushlightuserdata(lua, this);
  lua_error(lua);
  std::abort(); // lua_error does not return
}

void sandbox::stop(lua_State* lua, refusal why) {
  if (stop_ == stop_reason::none) refusal_ = std::move(why);
  stop(lua, stop_reason::refusal);
}

void sandbox::note_memory_error() {
  if (stop_ == stop_reason::none) stop_ = stop_reason::memory;
}

// --- runs

namespace {

/// Lua's number formatting depends on the locale.
class in_c_locale {
public:
  in_c_locale() : before_(uselocale(c_locale())) {}
  ~in_c_locale() { uselocale(before_); }
  in_c_locale(const in_c_locale&) = delete;
  in_c_locale& operator=(const in_c_locale&) = delete;

private:
  static locale_t c_locale() {
    static const locale_t locale = newlocale(LC_ALL_MASK, "C", nullptr);
    TALLYMESH_INVARIANT(locale != nullptr);
    return locale;
  }
  locale_t before_;
};

} // namespace

int sandbox::call_body(lua_State* lua) {
  auto& box = of(lua);
  // Restoring the memory after the run costs gas.
  if (!box.reading_) box.spend(lua, box.saved_bytes() / vm_prices.kept_bytes_a_gas);
  (*static_cast<const std::function<void(lua_State*)>*>(lua_touserdata(lua, 1)))(lua);
  return 0;
}

std::string sandbox::take_error(lua_State* lua) {
  std::string text = "the file failed without a message";
  if (lua_type(lua, -1) == LUA_TSTRING) {
    std::size_t size = 0;
    const char* raw = lua_tolstring(lua, -1, &size);
    text.assign(raw, size);
  }
  if (text.find("bad 'for' ") != std::string::npos && text.ends_with("got string)"))
    text += "; write tonumber(it)";
  return text;
}

// Pushing light functions and pointers allocates nothing, so nothing can fail outside
// lua_pcall.
std::optional<std::string> sandbox::run(const std::function<void(lua_State*)>& body) {
  if (lua_ == nullptr) return "there is not enough memory to read a contract";
  const in_c_locale scope;
  lua_pushcfunction(lua_, &call_body);
  lua_pushlightuserdata(lua_, const_cast<std::function<void(lua_State*)>*>(&body));
  if (lua_pcall(lua_, 1, 0, 0) == LUA_OK) return std::nullopt;
  auto text = take_error(lua_);
  lua_settop(lua_, 0);
  return text;
}

void sandbox::seal(const run_limits& limits) {
  TALLYMESH_INVARIANT(lua_ != nullptr && reading_);
  lua_gc(lua_, LUA_GCCOLLECT);
  lua_gc(lua_, LUA_GCSTOP);
  // The hook is set already. Setting it again resets its counter, so that each run begins with
  // a whole period of instructions.
  lua_sethook(lua_, &on_hook, LUA_MASKCOUNT, instructions_between_counts);
  measure_saved();
  reading_ = false;
  saved_held_bytes_ = held_bytes_;
  saved_stack_ = stack_;
  max_bytes_ = held_bytes_ + limits.bytes;
  piece_bytes_ = limits.piece_bytes;
  stack_bytes_ = limits.stack_bytes;
  memory_.save();
}

/// Notes the innermost line of contract code, for the receipt.
int sandbox::on_error(lua_State* lua) {
  auto& box = of(lua);
  lua_Debug at{};
  box.error_line_ = 0;
  for (int level = 0; lua_getstack(lua, level, &at) != 0; ++level) {
    lua_getinfo(lua, "l", &at);
    if (at.currentline <= 0) continue;
    box.error_line_ = at.currentline;
    break;
  }
  return charge_unwinding(lua);
}

sandbox::run_end sandbox::run_sealed(std::uint64_t gas,
                                     const std::function<void(lua_State*)>& body) {
  TALLYMESH_INVARIANT(!reading_);
  const in_c_locale scope;
  give_gas(gas);
  stop_ = stop_reason::none;
  exhausted_ = false;
  error_line_ = 0;
  load_ = saved_load_;
  zero_bytes_ = false;
  moved_bytes_ = deferred_gas_ = 0;
  lua_pushcfunction(lua_, &on_error);
  lua_pushcfunction(lua_, &call_body);
  lua_pushlightuserdata(lua_, const_cast<std::function<void(lua_State*)>*>(&body));
  const int status = lua_pcall(lua_, 1, 0, 1);
  // Any other status means a C++ exception, after which the state is undefined.
  TALLYMESH_INVARIANT(status == LUA_OK || status == LUA_ERRRUN || status == LUA_ERRMEM
                      || status == LUA_ERRERR);
  // Lua may have continued without the memory that it was refused.
  if (status == LUA_ERRMEM || exhausted_) note_memory_error();
  // LUA_ERRERR is a stack overflow while Lua handles another error.
  if (status == LUA_ERRERR && stop_ == stop_reason::none) stop_ = stop_reason::depth;
  run_end end;
  end.done = status == LUA_OK && stop_ == stop_reason::none;
  if (status != LUA_OK) {
    end.text = take_error(lua_);
    end.line = error_line_;
  }
  end.stopped = stop_;
  if (stop_ == stop_reason::refusal) end.why = std::move(refusal_);
  // The last period is incomplete, but its surcharge is charged in full.
  end.spent = spent_ + price_of_period() + (status == LUA_OK ? 0 : error_price());
  memory_.restore();
  held_bytes_ = saved_held_bytes_;
  stack_ = saved_stack_;
  return end;
}

// Lua converts strings to numbers in the bounds of a loop. That could create floats, and
// converting long strings is not covered by gas. So the linker replaces Lua's conversion
// function (luaO_str2num) by number_if_compiling, which works only for the compiler. check_lua
// verifies this.
static thread_local bool compiling = false;
std::size_t number_of_text(const char* text,
                           void* into) asm("__real__Z12luaO_str2numPKcP6TValue");
std::size_t number_if_compiling(const char* text,
                                void* into) asm("__wrap__Z12luaO_str2numPKcP6TValue");
std::size_t number_if_compiling(const char* text, void* into) {
  return compiling ? number_of_text(text, into) : 0;
}

// Lua calls strcoll once for each zero byte in the strings that it compares. Gas does not cover
// so many calls, so the linker substitutes this faster function. Between two zero bytes in a
// row, both pieces are empty, and it saves even the call of strcmp.
extern "C" int __wrap_strcoll(const char* a, const char* b);
int __wrap_strcoll(const char* a, const char* b) {
  return (*a | *b) == 0 ? 0 : std::strcmp(a, b);
}

static const char* read_all(lua_State*, void* source, std::size_t* size) {
  auto& left = *static_cast<std::string_view*>(source);
  const char* const start = left.data();
  *size = left.size();
  left = {};
  return *size == 0 ? nullptr : start;
}

int sandbox::compile(lua_State* lua, std::string_view source, const char* chunk_name) {
  compiling = true;
  const int code = lua_load(lua, &read_all, &source, chunk_name, "t");
  compiling = false;
  return code;
}

void sandbox::evaluate(lua_State* lua, std::string_view source, std::string_view file_name) {
  const auto chunk = "@" + std::string(file_name);
  piece_bytes_ = limits_.memory_bytes;
  if (compile(lua, source, chunk.c_str()) != LUA_OK) lua_error(lua);
  piece_bytes_ = limits_.piece_bytes;
  const auto report = examine_chunk(dump_function(lua));
  if (report.fault) {
    lua_pushfstring(lua, "%s:%d: %s", std::string(file_name).c_str(), report.fault->line,
                    report.fault->message.c_str());
    lua_error(lua);
  }
  naming_surcharge_ = gas_for_excess(report.naming_steps, vm_prices.free_naming_steps, 1)
                      * vm_prices.naming_step;
  lua_call(lua, 0, 1);
}

} // namespace tallymesh::contracts
