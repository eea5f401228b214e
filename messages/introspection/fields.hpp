// Converts structs to and from value_map, the form in which introspection data travels and is
// shown as JSON. The keys are the names in the struct's BOOST_DESCRIBE_STRUCT, so no code
// spells them as text. Any thread.
#pragma once

#include "messages/base/described.hpp"
#include "messages/introspection/introspection.hpp"

#include <algorithm>
#include <array>
#include <optional>

namespace tallymesh::introspection {

namespace fields {

template <class T>
concept scalar = std::same_as<T, bool> || std::same_as<T, std::int64_t> || std::same_as<
    T, std::string> || std::same_as<T, bytes>;

template <class T>
value write(const T& source) {
  if constexpr (scalar<T>) {
    return value(source);
  } else if constexpr (is_instance_of<T, std::optional>) {
    return source ? fields::write(*source) : value();
  } else if constexpr (described_struct<T>) {
    value_map map;
    for_each_member<T>([&](auto field) {
      if (auto written = fields::write(source.*field.pointer); !written.is_null())
        put(map, field.name, std::move(written));
    });
    return value(std::move(map));
  } else {
    value_list list;
    for (const auto& element : source)
      list.push_back(fields::write(element));
    return value(std::move(list));
  }
}

template <class Struct>
void read_struct(const value_map& map, Struct& target);

/// False if `source` has another type; then `target` keeps its value.
template <class T>
bool read(const value& source, T& target) {
  if constexpr (scalar<T>) {
    if (!source.as<T>()) return false;
    target = *source.as<T>();
    if constexpr (std::same_as<T, std::int64_t>)
      target = std::clamp(target, -max_number, max_number);
  } else if constexpr (is_instance_of<T, std::optional>) {
    typename T::value_type content{};
    if (!fields::read(source, content)) return false;
    target = std::move(content);
  } else if constexpr (described_struct<T>) {
    if (!source.as<value_map>()) return false;
    fields::read_struct(*source.as<value_map>(), target);
  } else {
    const auto* list = source.as<value_list>();
    if (!list) return false;
    if constexpr (is_instance_of<T, std::vector>) {
      for (const auto& element : *list)
        if (!fields::read(element, target.emplace_back())) target.pop_back();
    } else {
      for (std::size_t i = 0; i < std::min(list->size(), target.size()); ++i)
        fields::read((*list)[i], target[i]);
    }
  }
  return true;
}

template <class Struct>
void read_struct(const value_map& map, Struct& target) {
  for_each_member<Struct>([&](auto field) {
    if (const auto* found = find(map, field.name)) fields::read(*found, target.*field.pointer);
  });
}

} // namespace fields

/// Members can be bool, std::int64_t, std::string, bytes, such structs, and vectors, arrays and
/// optionals of them. Empty optionals are left out.
template <described_struct Struct>
value_map to_map(const Struct& source) {
  return std::get<value_map>(fields::write(source).data);
}

/// For maps from outside. A member that is missing or has another type keeps its default, and
/// such an element of a vector is skipped. Unknown keys are ignored.
template <described_struct Struct>
Struct from_map(const value_map& map) {
  Struct target;
  fields::read_struct(map, target);
  return target;
}

} // namespace tallymesh::introspection
