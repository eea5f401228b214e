// How far an erasure has come. Value types; any thread. Comments with three slashes are
// published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

/// A place that has had the erased values.
struct erasure_place {
  one_of<"node", "former_member", "database", "files", "topics", "spared_rows", "other_owner">
      kind;
  /// Of a node, PARTY/NAME of a copy, the table of spared rows, or an owner
  std::string name;
  /// An excepted place may still have the values, and nothing waits for it
  one_of<"erased", "excepted", "waiting"> state;
  std::string why; ///< For people, if it is excepted
};
BOOST_DESCRIBE_STRUCT(erasure_place, (), (kind, name, state, why))

struct erasure_certificate {
  one_of<"complete", "complete_except", "waiting"> verdict;
  std::vector<erasure_place> places;
  /// The content of a file for `tally verify`. It proves nothing until a voter has signed
  std::string certificate;
};
BOOST_DESCRIBE_STRUCT(erasure_certificate, (), (verdict, places, certificate))

} // namespace tallymesh::api
