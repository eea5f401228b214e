#include "messages/operation.hpp"

#include "messages/base/limits.hpp"
#include "messages/encoding_archive.hpp"

namespace tallymesh {

std::optional<operation_id> operation_id::from_hex(std::string_view text) {
  const auto raw = tallymesh::from_hex(text);
  operation_id id;
  if (!raw || raw->size() != id.raw.size()) return std::nullopt;
  std::copy(raw->begin(), raw->end(), id.raw.begin());
  return id;
}

value make_step(std::string contract, std::string action, value_map arguments) {
  value_list step(3);
  step[0] = std::move(contract);
  step[1] = std::move(action);
  step[2] = std::move(arguments);
  return step;
}

std::vector<operation_step> transaction_steps(const value_map& arguments) {
  const bool has_steps = arguments.size() == 1 && arguments[0].first == "steps";
  const auto* list = has_steps ? arguments[0].second.as<value_list>() : nullptr;
  if (list == nullptr || list->size() > limits::max_transaction_steps) return {};
  std::vector<operation_step> steps;
  for (const auto& each : *list) {
    const auto* parts = each.as<value_list>();
    if (parts == nullptr || parts->size() != 3) return {};
    const auto *contract = (*parts)[0].as<std::string>(),
               *action = (*parts)[1].as<std::string>();
    const auto* given = (*parts)[2].as<value_map>();
    if (contract == nullptr || action == nullptr || given == nullptr) return {};
    steps.push_back({*contract, *action, *given});
  }
  return steps;
}

std::vector<operation_step> steps_of(const operation& operation) {
  if (is_transaction(operation)) return transaction_steps(operation.arguments);
  return {{operation.contract, operation.action, operation.arguments}};
}

static erased_arguments size_and_digest(bytes_view encoded_arguments) {
  return {static_cast<std::uint32_t>(encoded_arguments.size()),
          hash(digest_kind::arguments, encoded_arguments)};
}

static erased_arguments arguments_of(const operation& x) {
  return x.erased ? *x.erased : size_and_digest(encode(x.arguments));
}

/// Digests cover this encoding instead of the arguments, so erasing them changes no digest.
static std::array<std::uint8_t, 36> covered(const erased_arguments& x) {
  std::array<std::uint8_t, 36> out;
  write_little_endian(out.data(), x.size_bytes);
  std::copy(x.content.raw.begin(), x.content.raw.end(), out.begin() + 4);
  return out;
}

operation_summary summarize(const operation& operation, bytes_view encoded) {
  const std::size_t signature_bytes =
      operation.author_signature ? operation.author_signature->raw.size() : 0;
  const std::size_t home_bytes = operation.home ? sizeof *operation.home : 0;
  const std::size_t voucher_bytes =
      operation.carried ? sizeof(node_index) + sizeof(signature) : 0;
  // Everything before the arguments and the flag that says whether they are erased.
  const auto head = encoded.first(operation.id.raw.size() + 4 + operation.contract.size() + 4
                                  + operation.action.size() + 4 + operation.author.size() + 8
                                  + 1 + signature_bytes + 1 + home_bytes + 1 + voucher_bytes);
  const auto arguments =
      operation.erased ? *operation.erased : size_and_digest(encoded.subspan(head.size() + 1));
  return {head, arguments};
}

digest author_signing_digest(const digest& chain, node_index home, const operation& operation) {
  return hash(digest_kind::author,
              {chain.raw,
               encode_all(operation.id, operation.contract, operation.action, operation.author,
                          operation.valid_until_ms, home),
               covered(arguments_of(operation))});
}

digest voucher_digest(const digest& chain, node_index node, const operation& operation) {
  return hash(digest_kind::voucher, {author_signing_digest(chain, node, operation).raw,
                                     encode_all(operation.author_signature, operation.home)});
}

digest request_digest(const operation& operation) {
  return request_digest(operation, arguments_of(operation));
}

digest request_digest(const operation& operation, const erased_arguments& arguments) {
  return hash(digest_kind::request,
              {as_bytes(operation.contract), as_bytes(operation.action), covered(arguments)});
}

TALLYMESH_ENCODING(operation);

} // namespace tallymesh
