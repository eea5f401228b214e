#include "messages/protocol/operation.hpp"

#include "messages/protocol/row_set.hpp"

#include "messages/base/limits.hpp"
#include "messages/encoding/encoding_archive.hpp"

namespace tallymesh {

std::optional<operation_id> operation_id::from_hex(std::string_view text) {
  const bool is_uuid = text.size() == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-'
                       && text[23] == '-';
  if (is_uuid) {
    std::string digits(text);
    std::erase(digits, '-');
    return from_hex(digits);
  }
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

bool is_native_action(std::string_view name) {
  return std::ranges::count(native_actions, name) > 0;
}

bytes_view part_of(const encoded_map& arguments) {
  const auto encoded = map_view(arguments).find("part_of");
  return holds<bytes>(encoded) && content_of(encoded).size() == sizeof(operation_id)
             ? content_of(encoded)
             : bytes_view();
}

std::vector<operation_step> transaction_steps(const encoded_map& arguments) {
  const map_view entries(arguments);
  // We count the arguments that are valid. If the map has more, one is unknown or malformed.
  std::size_t expected_entries = 1; // "steps"
  if (!part_of(arguments).empty()) ++expected_entries;
  if (order_size(arguments) > 0) ++expected_entries;
  const auto list = entries.size() == expected_entries ? entries.find("steps") : bytes_view();
  if (!holds<value_list>(list) || length_of(list) > limits::max_transaction_steps) return {};
  std::vector<operation_step> steps;
  for (auto rest = content_of(list); !rest.empty();) {
    const auto step = take_value(rest);
    if (!holds<value_list>(step) || length_of(step) != 3) return {};
    auto parts = content_of(step);
    // After these two, `parts` is the third element: the arguments.
    const auto contract = take_value(parts), action = take_value(parts);
    if (!holds<std::string>(contract) || !holds<std::string>(action)
        || !holds<value_map>(parts))
      return {};
    steps.push_back({as_text(content_of(contract)), as_text(content_of(action)),
                     arguments.part(entries_of(parts))});
  }
  return steps;
}

std::vector<operation_step> steps_of(const operation& operation) {
  if (is_transaction(operation)) return transaction_steps(operation.arguments);
  return {{operation.contract, operation.action, operation.arguments}};
}

std::size_t encoded_size(const operation& operation) {
  encoding_writer out;
  out(operation);
  return out.size();
}

/// `erasable`: the encoding of salt, signature and arguments.
static erased_arguments remains_of(const operation& operation, bytes_view erasable) {
  return {static_cast<std::uint32_t>(operation.arguments.encoding().size()),
          operation.author_signature.has_value(), hash(digest_kind::arguments, erasable)};
}

static erased_arguments remains_of(const operation& operation) {
  if (operation.erased) return *operation.erased;
  encoding_writer out;
  out(operation.salt, operation.author_signature, operation.arguments);
  return remains_of(operation, out.written());
}

operation_summary summarize(const operation& operation, bytes_view encoded) {
  // We add up the sizes of the members from `id` to `carried`, as `operation::serialize` writes
  // them.
  const std::size_t home_bytes = operation.home ? sizeof *operation.home : 0;
  const std::size_t origin_bytes =
      (operation.carried ? origin_mark_bytes : 0)
      + (operation.has_origin_signature() ? origin_signature_bytes : 0);
  // Everything before the flag that says whether the arguments are erased.
  constexpr std::size_t text_length_bytes = 4, flag_bytes = 1; // an optional has a flag
  const std::size_t text_bytes = text_length_bytes + operation.contract.size()
                                 + text_length_bytes + operation.action.size()
                                 + text_length_bytes + operation.author.size();
  const auto head =
      encoded.first(operation.id.raw.size() + text_bytes + sizeof operation.valid_until_ms
                    + flag_bytes + home_bytes + flag_bytes + origin_bytes);
  return {head, operation.erased
                    ? *operation.erased
                    : remains_of(operation, encoded.subspan(head.size() + flag_bytes))};
}

digest author_signing_digest(const digest& chain, node_index home, const operation& operation) {
  const auto arguments = operation.arguments.encoding();
  return hash(digest_kind::author,
              {chain.raw,
               encode_all(operation.id, operation.contract, operation.action, operation.author,
                          operation.valid_until_ms, home),
               encode_all(static_cast<std::uint32_t>(arguments.size()),
                          hash(digest_kind::arguments, arguments))});
}

digest unsalted_request_digest(std::string_view contract, std::string_view action,
                               bytes_view arguments) {
  return hash(digest_kind::arguments, {as_bytes(contract), as_bytes(action), arguments});
}

digest unsalted_request_digest(const operation& operation) {
  return unsalted_request_digest(operation.contract, operation.action,
                                 operation.arguments.encoding());
}

std::span<const operation> forwarded_batch_at(std::span<const operation> all,
                                              std::size_t first) {
  if (first >= all.size() || !all[first].has_origin_signature()) return {};
  auto end = first + 1;
  while (end < all.size() && continues_forwarded_batch(all, end))
    ++end;
  return all.subspan(first, end - first);
}

digest origin_digest(const digest& chain, std::span<const operation> forwarded,
                     std::span<const erased_arguments> arguments) {
  encoding_writer out;
  out(forwarded.front().carried->node);
  for (std::size_t i = 0; i < forwarded.size(); ++i) {
    const auto& carried = forwarded[i];
    out(carried.id, carried.contract, carried.action, carried.author, carried.valid_until_ms,
        carried.home, arguments.empty() ? remains_of(carried) : arguments[i]);
  }
  return hash(digest_kind::origin_signature, {chain.raw, out.written()});
}

digest sign_forwarded_batch(const digest& chain, node_index node,
                            std::span<operation> forwarded, const public_key& link_key,
                            const std::function<signature(bytes_view)>& sign) {
  for (auto& each : forwarded)
    each.carried = origin_mark{node};
  const auto signed_digest = origin_digest(chain, forwarded);
  forwarded.front().carried->origin = origin_signature{link_key, sign(signed_digest.raw)};
  return signed_digest;
}

digest request_digest(const operation& operation) {
  return request_digest(operation, remains_of(operation));
}

digest request_digest(const operation& operation, const erased_arguments& arguments) {
  return hash(digest_kind::request, {as_bytes(operation.contract), as_bytes(operation.action),
                                     arguments.content.raw});
}

TALLYMESH_ENCODING(operation);

} // namespace tallymesh
