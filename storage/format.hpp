// The version of the layout of all stores. A program opens only stores of its own format.
#pragma once

#include <cstdint>

namespace tallymesh::storage {

constexpr std::uint32_t store_format = 22;

} // namespace tallymesh::storage
