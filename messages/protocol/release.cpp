#include "messages/protocol/release.hpp"

namespace tallymesh {

const release& this_release() {
  static const release own{.name = TALLYMESH_RELEASE, .oldest_protocol = 1, .newest = 1};
  return own;
}

} // namespace tallymesh
