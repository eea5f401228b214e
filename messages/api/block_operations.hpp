// The operations of a block, as one account may know of them. Value types; any thread. Comments
// with three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

struct block_operation_page {
  struct entry {
    std::uint64_t position = 0; ///< In the block, from 0
    std::string id, author;
    /// contract.action, if the account may know it and this node still has the batch. Left out
    /// after the request has read 8 MiB of batches
    std::optional<std::string> call;
    std::string result; ///< As in its receipt
    bool ok = false;
    named<std::uint64_t> changes; ///< By table, how many of its changes the account may see
  };

  std::vector<entry> operations;
  std::uint64_t left_out = 0;   ///< Operations in the range of this page that are not listed
  nullable<std::uint64_t> next; ///< For `from`; null on the last page
};
BOOST_DESCRIBE_STRUCT(block_operation_page::entry, (),
                      (position, id, author, call, result, ok, changes))
BOOST_DESCRIBE_STRUCT(block_operation_page, (), (operations, left_out, next))

} // namespace tallymesh::api
