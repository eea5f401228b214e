// `result<T>`: a value or an error. For errors caused by input, peers or disks; a broken
// internal invariant ends the process instead. Any thread.
#pragma once

#include <boost/assert/source_location.hpp>
#include <boost/system/result.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace tallymesh {

enum class errc {
  malformed,     ///< bytes or text in the wrong format
  too_large,     ///< exceeds a limit, which the context names
  bad_signature, ///< an invalid signature or certificate
  not_found,
  conflict,    ///< contradicts existing data
  forbidden,   ///< not permitted
  overloaded,  ///< a queue is full; try again later
  expired,     ///< its last valid time has passed
  bad_config,  ///< an error in a config or contract file; the context names file, line and key
  storage,     ///< the disk or a store failed
  damaged,     ///< a stored record with a wrong checksum
  unsupported, ///< a format or protocol of another version
  unavailable, ///< a peer or service cannot be reached
  refused,     ///< well-formed, but against the rules of a contract
  unauthenticated,
  internal, ///< a bug, such as an unexpected exception
};

std::string_view to_string(errc code);

/// A cause that code in this process must recognise. Unlike `error::reason`, clients never see
/// it, and it does not survive when an error is made anew from the code and text of another.
enum class error_tag {
  none,
  disk_full,  ///< set by the LMDB environments of storage/
  would_wait, ///< see storage::would_wait
  not_sent,   ///< the HTTP client has failed before it sent any of the request
};

struct error {
  errc code;
  std::string context; ///< one line: what is wrong, where, and what to do
  /// For programs, if `code` does not say enough: the name of an outcome, or "catching_up".
  std::string reason{};
  error_tag tag = error_tag::none;

  /// What clients see as the code of this error.
  std::string_view name() const { return reason.empty() ? to_string(code) : reason; }
};

/// Only the execution of operations has another error type, contracts::refusal. It is stored on
/// the chain, so a failure of one node must never convert to it.
template <class T, class Error = error>
using result = boost::system::result<T, Error>;

inline error make_error(errc code, std::string context) { return {code, std::move(context)}; }

/// Boost calls a function with this name if `value()` is used on a result that holds an error.
/// Ours throws nothing, but ends the process.
[[noreturn]] void throw_exception_from_error(const error& failure,
                                             const boost::source_location&);

/// Ends the process with a message on stderr; in release builds, too.
[[noreturn]] void invariant_broken(const char* condition, const char* file, int line);

} // namespace tallymesh

#define TALLYMESH_INVARIANT(condition)                                                         \
  (static_cast<bool>(condition)                                                                \
       ? void(0)                                                                               \
       : ::tallymesh::invariant_broken(#condition, __FILE__, __LINE__))

/// `TALLYMESH_TRY(const auto row, read(key));` declares `row` with the value of a result, or
/// returns its error from this function.
#define TALLYMESH_TRY(declared, ...)                                                           \
  TALLYMESH_TRY_AS(TALLYMESH_JOIN(result_, __COUNTER__), declared, __VA_ARGS__)
/// `TALLYMESH_CHECK(write(row));` returns the error of a result, if it has one.
#define TALLYMESH_CHECK(...)                                                                   \
  if (auto result_ = (__VA_ARGS__); !result_) return std::move(result_).error()

#define TALLYMESH_TRY_AS(name, declared, ...)                                                  \
  auto name = (__VA_ARGS__);                                                                   \
  if (!name) return std::move(name).error();                                                   \
  declared = *std::move(name)
#define TALLYMESH_JOIN(a, b) TALLYMESH_JOIN_(a, b)
#define TALLYMESH_JOIN_(a, b) a##b
