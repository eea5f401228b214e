// Writes and reads the structs of this folder as JSON. The keys are the names of their members,
// without a final underscore. Pure functions; any thread.
#pragma once

#include "messages/api/members.hpp"
#include "messages/base/described.hpp"
#include "messages/text/json_fields.hpp"
#include "messages/text/json_out.hpp"

#include <span>

namespace tallymesh::api {

template <class T>
concept has_choices = requires {
  T::choices;
};
template <class T>
concept has_digits = requires {
  T::digits;
};
template <class T>
concept may_be_null = is_instance_of<T, std::optional> || is_instance_of<T, nullable>;
template <class T>
concept is_named =
    is_instance_of<T, std::vector> && is_instance_of<typename T::value_type, std::pair>;

constexpr std::string_view key_of_member(std::string_view name) {
  return name.ends_with('_') ? name.substr(0, name.size() - 1) : name;
}

void write_tree(text::json_out& out, const boost::json::value& tree);

template <class T>
void write(text::json_out& out, const T& source) {
  if constexpr (std::same_as<T, bool>) {
    out.boolean(source);
  } else if constexpr (std::integral<T>) {
    out.number(source);
  } else if constexpr (std::derived_from<T, std::string>) {
    out.text(source);
  } else if constexpr (std::same_as<T, value>) {
    out.typed(source);
  } else if constexpr (may_be_null<T>) {
    if (source)
      api::write(out, *source);
    else
      out.null();
  } else if constexpr (is_instance_of<T, dynamic>) {
    if (source.json.is_null())
      api::write(out, source.typed);
    else
      write_tree(out, source.json);
  } else if constexpr (is_instance_of<T, std::variant>) {
    std::visit([&](const auto& alternative) { api::write(out, alternative); }, source);
  } else if constexpr (is_named<T>) {
    out.begin_object();
    for (const auto& [name, element] : source)
      api::write(out.key(name), element);
    out.end_object();
  } else if constexpr (is_instance_of<T, std::vector>) {
    out.begin_array();
    for (const auto& element : source)
      api::write(out, element);
    out.end_array();
  } else {
    out.begin_object();
    for_each_member<T>([&]<class Member>(Member) {
      constexpr auto key = key_of_member(Member::name);
      const auto& content = source.*Member::pointer;
      if constexpr (is_instance_of<std::remove_cvref_t<decltype(content)>, std::optional>)
        if (!content) return;
      api::write(out.key(key), content);
    });
    out.end_object();
  }
}

template <class T>
std::string to_json(const T& source) {
  std::string written;
  text::json_out out(written);
  api::write(out, source);
  return written;
}

/// Fills structs from a tree, out of which it moves the `dynamic` members. It stops at the
/// first failure.
class reader {
public:
  template <class T>
  bool read(boost::json::value& source, T& target) {
    if constexpr (std::same_as<T, bool>) {
      if (!source.is_bool()) return expected("true or false");
      target = source.get_bool();
    } else if constexpr (std::integral<T>) {
      boost::json::error_code failed;
      target = source.to_number<T>(failed);
      if (failed) return expected_number(std::is_signed_v<T>, sizeof(T));
    } else if constexpr (std::derived_from<T, std::string>) {
      if (!source.is_string()) return expected("a string");
      target.assign(source.get_string().data(), source.get_string().size());
      if constexpr (has_choices<T>) return check_choice(target, T::choices);
      if constexpr (has_digits<T>) return check_digits(target, T::digits);
    } else if constexpr (may_be_null<T>) {
      return source.is_null() || read(source, target.emplace(typename T::value_type{}));
    } else if constexpr (is_instance_of<T, dynamic>) {
      if (!has_shape(source, target.typed)) return false;
      target.json = std::move(source);
    } else if constexpr (is_instance_of<T, std::variant>) {
      return read_by_status(source, target);
    } else if constexpr (is_named<T>) {
      if (!source.is_object()) return expected("an object");
      for (auto& element : source.get_object()) {
        auto& [name, content] = target.emplace_back();
        name = element.key();
        if (!read(element.value(), content)) return inside(name);
      }
    } else if constexpr (is_instance_of<T, std::vector>) {
      if (!source.is_array()) return expected("an array");
      for (auto& element : source.get_array())
        if (!read(element, target.emplace_back()))
          return inside(std::to_string(target.size() - 1));
    } else {
      return source.is_object() ? read_members(source.get_object(), target)
                                : expected("an object");
    }
    return true;
  }

  /// "/peers/0/up is missing"
  error failure() const;

private:
  template <class Struct>
  bool read_members(boost::json::object& source, Struct& target) {
    bool is_valid = true;
    for_each_member<Struct>([&]<class Member>(Member) {
      constexpr auto key = key_of_member(Member::name);
      auto& content = target.*Member::pointer;
      if (!is_valid) return;
      if (auto* found = source.if_contains(key))
        is_valid = read(*found, content) || inside(key);
      else if (!is_instance_of<std::remove_cvref_t<decltype(content)>, std::optional>)
        is_valid = missing(key);
    });
    return is_valid;
  }

  /// The member `status` says which alternative it is.
  template <class... Structs>
  bool read_by_status(boost::json::value& source, std::variant<Structs...>& target) {
    const auto status = text::text_at(source, "status");
    std::optional<bool> is_valid;
    const auto attempt = [&]<class Struct>(Struct*) {
      if (std::ranges::count(decltype(Struct::status)::choices, status) > 0)
        is_valid = read(source, target.template emplace<Struct>());
    };
    (attempt(static_cast<Structs*>(nullptr)), ...);
    return is_valid ? *is_valid : expected("an object with a known status");
  }

  /// The members of a `dynamic` are declared by a contract, so we check only whether it is an
  /// array or an object. A `value` can be anything. The second parameter only gives the type.
  template <class Typed>
  bool has_shape(const boost::json::value& source, const Typed&) {
    if constexpr (may_be_null<Typed>)
      return source.is_null() || has_shape(source, typename Typed::value_type());
    else if constexpr (is_instance_of<Typed, std::vector> && !is_named<Typed>)
      return source.is_array() || expected("an array");
    else
      return std::same_as<Typed, value> || source.is_object() || expected("an object");
  }

  bool check_choice(std::string_view found, std::span<const std::string_view> choices);
  bool check_digits(std::string_view found, std::size_t digits);
  // These note the failure, and return false.
  bool expected(std::string_view description);
  bool expected_number(bool is_signed, std::size_t size_bytes);
  bool missing(std::string_view key);
  bool inside(std::string_view key);

  std::string pointer_, problem_;
};

/// Ignores unknown members, which a later release may have added. Errors: malformed, if a
/// member is missing or has another type.
template <class T>
result<T> from_json(boost::json::value tree) {
  T target{};
  if (reader in; !in.read(tree, target)) return in.failure();
  return target;
}

/// Errors: those of text::parse_json and from_json.
template <class T>
result<T> parse(std::string_view json_text) {
  TALLYMESH_TRY(auto tree, text::parse_json(json_text));
  return from_json<T>(std::move(tree));
}

} // namespace tallymesh::api
