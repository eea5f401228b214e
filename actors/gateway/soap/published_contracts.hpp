// Contracts as clients know them. The address in a WSDL names the version that it describes, so
// a client gets rows without the fields that later versions added. Any thread.
#pragma once

#include "actors/gateway/queries/context.hpp"

#include <mutex>

namespace tallymesh::gateway::soap {

using contract_ptr = std::shared_ptr<const contracts::contract>;

class published_contracts {
public:
  /// The former version with the digest `version`. If the contract has had none with this
  /// digest, the version in force. Errors: not_found.
  result<contract_ptr> find(const query_context& context, const std::string& name,
                            const std::optional<std::string>& version);
  /// True if `find` would read and parse a former version, which can take long.
  bool must_load(const query_context& context, const std::string& name,
                 const std::optional<std::string>& version);

private:
  static constexpr std::size_t max_former = 32;

  std::mutex mutex_;
  std::map<std::string, contract_ptr> former_; ///< by digest; guarded by the mutex
};

} // namespace tallymesh::gateway::soap
