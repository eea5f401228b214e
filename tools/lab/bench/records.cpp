#include "tools/lab/bench/records.hpp"

#include "messages/base/clock.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <span>

namespace tallymesh::tally::bench {

namespace {

/// Fills the field with leading zeros, and leaves its last character, the null, alone.
void write_digits(std::span<char> field, std::uint64_t number) {
  for (auto i = field.size() - 1; i-- > 0; number /= 10)
    field[i] = static_cast<char>('0' + number % 10);
}

void append_hex(std::string& out, std::uint64_t number) {
  for (int shift = 60; shift >= 0; shift -= 4)
    out += "0123456789abcdef"[number >> shift & 15];
}

} // namespace

std::uint64_t scramble(std::uint64_t number) {
  number += 0x9e3779b97f4a7c15;
  number = (number ^ number >> 30) * 0xbf58476d1ce4e5b9;
  number = (number ^ number >> 27) * 0x94d049bb133111eb;
  return number ^ number >> 31;
}

record::record(std::uint64_t number, std::uint64_t among) {
  constexpr std::uint64_t billion = 1'000'000'000;
  constexpr std::string_view characters = // three bytes each
      "东西南北中新大小上下前后长安平和兴永金银山河湖海江川林田石桥"
      "王李张刘陈杨黄赵周吴家庄村镇街路门口湾沟岭坪园城关阳光明华龙";
  auto state = number;
  const auto below = [&](std::uint64_t limit) {
    state = scramble(state);
    return state % limit;
  };
  // The first nine digits give the place of the key: the record's own number, or with `among`
  // that of a random earlier record. The last nine make the key unique.
  write_digits(id, (among == 0 ? number : below(among)) * billion + number);
  write_digits(province, 11 + below(31));
  write_digits(caller, 13 * billion + below(7 * billion));
  write_digits(callee, 13 * billion + below(7 * billion));
  std::to_chars(seconds, seconds + 4, 1 + below(1800));
  for (auto i = 4 + below(3); i-- > 0;)
    characters.copy(place + 3 * i, 3, 3 * below(characters.size() / 3));
}

void record::make_change_of(const record& row) {
  std::ranges::copy(row.id, id);
  std::ranges::copy(row.province, province);
}

void record::append_json(std::string& out) const {
  out.append(R"({"id":")").append(id).append(R"(","province":")").append(province);
  out.append(R"(","caller":")").append(caller).append(R"(","callee":")").append(callee);
  out.append(R"(","seconds":)").append(seconds).append(R"(,"place":")").append(place);
  out.append("\"}");
}

void record::append_values(std::string& out) const {
  out += '[';
  for (const auto* text : {id, province, caller, callee})
    out.append("\"").append(text).append("\",");
  out.append(seconds).append(",\"").append(place).append("\"]");
}

void append_operation_id(std::string& out, std::uint64_t number, bool is_random) {
  const std::uint64_t ms = wall_clock_ms();
  const auto unique = scramble(~number);
  // 48 bits of time and 16 random ones. The second half alone makes the id unique.
  append_hex(out, is_random ? scramble(unique) : ms << 16 | scramble(unique) >> 48);
  append_hex(out, unique);
}

} // namespace tallymesh::tally::bench
