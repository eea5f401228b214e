// Visits the members that BOOST_DESCRIBE_STRUCT lists. Any thread.
#pragma once

#include <boost/describe/bases.hpp>
#include <boost/describe/class.hpp>
#include <boost/describe/members.hpp>
#include <boost/mp11/algorithm.hpp>

namespace tallymesh {

template <class T>
concept described_struct = boost::describe::has_describe_members<T>::value;

template <class T, template <class...> class Template>
constexpr bool is_instance_of = false;
template <template <class...> class Template, class... Arguments>
constexpr bool is_instance_of<Template<Arguments...>, Template> = true;

/// Converts to the type of any member, so that the members of a struct can be counted.
struct any_initializer {
  template <class T>
  operator T() const;
};
template <class Struct, std::size_t... Index>
constexpr bool can_initialize(std::index_sequence<Index...>) {
  return requires { Struct{(void(Index), any_initializer{})...}; };
}

/// `visit` gets an object with `name` and `pointer`; first for the members of the bases.
/// A member that is missing in BOOST_DESCRIBE_STRUCT would silently be left out. So this counts
/// how many initializers the struct takes, and does not compile if the list is shorter.
template <described_struct Struct, class Visit>
void for_each_member(Visit visit) {
  using namespace boost::describe;
  constexpr auto listed = boost::mp11::mp_size<describe_members<Struct, mod_public>>::value
                          + boost::mp11::mp_size<describe_bases<Struct, mod_public>>::value;
  static_assert(can_initialize<Struct>(std::make_index_sequence<listed>()),
                "the members cannot be counted");
  static_assert(!can_initialize<Struct>(std::make_index_sequence<listed + 1>()),
                "a member is missing in BOOST_DESCRIBE_STRUCT");
  boost::mp11::mp_for_each<describe_members<Struct, mod_public | mod_inherited>>(visit);
}

} // namespace tallymesh
