#include "messages/protocol/batch.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/protocol/row_set.hpp"

namespace tallymesh {

account_id author_of(const operation& operation, node_index lane) {
  auto name = std::string_view(operation.author).substr(0, limits::max_name_bytes);
  while (!is_utf8(name)) // cut inside a character: a receipt must hold valid text
    name.remove_suffix(1);
  return {std::string(name), operation.home.value_or(origin_of(operation, lane))};
}

batch_header sealed_batch::header() const {
  std::size_t signatures = 0, more_rows = 0;
  for (const auto& each : content.operations) {
    signatures += each.signatures();
    more_rows += rows_in(each) - 1;
  }
  return {tip(),     content.parent, full_bytes, content.operations.size(),
          signed_by, content.epoch,  signatures, more_rows};
}

std::size_t id_hash::operator()(const operation_id& id, const account_id& author) const {
  constexpr std::size_t before_name = 4, max_words = before_name + limits::max_name_bytes / 8;
  static const auto key = [] {
    std::array<__uint128_t, max_words> out;
    random_bytes({reinterpret_cast<std::uint8_t*>(out.data()), sizeof out});
    return out;
  }();
  const auto word = [&](std::size_t at) {
    return read_little_endian<std::uint64_t>(&id.raw[at]);
  };
  const auto name = as_bytes(std::string_view(author.name).substr(0, limits::max_name_bytes));
  auto sum =
      key[0] + key[1] * word(0) + key[2] * word(8) + key[3] * (name.size() << 16 | author.home);
  for (std::size_t i = 0; i < name.size(); i += 8) {
    std::uint64_t name_word = 0;
    for (const auto byte : name.subspan(i, std::min<std::size_t>(8, name.size() - i)))
      name_word = name_word << 8 | byte;
    sum += key[before_name + i / 8] * name_word;
  }
  // In multilinear hashing, only the upper half of the sum is well distributed.
  return static_cast<std::size_t>(sum >> 64);
}

namespace {

constexpr std::size_t batch_header_bytes = 4 + 2 + 8 + 32; ///< epoch, lane, seq and parent
constexpr std::size_t min_arguments_bytes = 4;             ///< an empty map
constexpr std::size_t erased_arguments_bytes = 4 + 1 + 32; ///< the members of erased_arguments
/// The salt, and the flag of the author's signature. They are erased with the arguments.
constexpr std::size_t before_arguments_bytes = sizeof(content_salt) + 1;
/// Erasing short arguments makes an operation longer, by at most this much.
constexpr std::size_t max_growth_bytes =
    erased_arguments_bytes - before_arguments_bytes - min_arguments_bytes;

constexpr std::size_t usual_operation_bytes = 256;

/// Computes the id and the size of a batch from its operations. An erasure must change neither,
/// or the signature would fail, and nodes would judge the batch differently. So the id covers
/// the digest of the arguments in their place, and the size counts them with their original
/// length.
class operation_totals {
public:
  explicit operation_totals(std::size_t count) {
    covered_.reserve(count * usual_covered_bytes);
    arguments_.reserve(count);
  }

  /// `encoded`: the encoding of `added`.
  void add(const operation& added, bytes_view encoded) {
    const auto summary = summarize(added, encoded);
    const std::size_t arguments_bytes = summary.arguments.size_bytes;
    if (arguments_bytes < min_arguments_bytes)
      throw malformed_bytes{"the stated length of erased arguments is impossible"};
    // The size of the operation as it was signed. The 1 is the flag that says whether it is
    // erased.
    const auto full = summary.head.size() + 1 + before_arguments_bytes
                      + (summary.arguments.is_signed ? sizeof(signature) : 0) + arguments_bytes;
    if (full > limits::max_operation_bytes)
      throw malformed_bytes{make_error(errc::too_large, "an operation exceeds 256 KiB")};
    arguments_.push_back(summary.arguments);
    full_bytes_ += full;
    erased_ += added.erased ? 1 : 0;
    covered_.raw(summary.head);
    covered_(summary.arguments);
  }

  /// `sealed` must have its body.
  void move_into(sealed_batch& sealed) {
    sealed.id = hash(digest_kind::batch,
                     {bytes_view(sealed.body).first(batch_header_bytes), covered_.written()});
    sealed.erased = erased_;
    sealed.full_bytes = batch_header_bytes + 4 + full_bytes_; // 4: the number of operations
    sealed.arguments = std::move(arguments_);
  }

private:
  static constexpr std::size_t usual_covered_bytes = 128;
  encoding_writer covered_;
  std::vector<erased_arguments> arguments_;
  std::size_t full_bytes_ = 0;
  std::uint32_t erased_ = 0;
};

sealed_batch read_batch(shared_bytes body) {
  sealed_batch batch;
  encoding_reader in(&body);
  in(batch.content.epoch, batch.content.lane, batch.content.seq, batch.content.parent);
  auto& operations = batch.content.operations;
  operation_totals totals(body.size() / usual_operation_bytes);
  auto start = body.size() - in.left() + 4; // after the number of operations
  load_elements(in, operations, [&] {
    const auto to = body.size() - in.left();
    totals.add(operations.back(), bytes_view(body).subspan(start, to - start));
    start = to;
  });
  if (in.left() != 0) throw malformed_bytes{"trailing bytes"};
  batch.body = std::move(body);
  totals.move_into(batch);
  return batch;
}

sealed_batch write_batch(batch content) {
  sealed_batch batch;
  encoding_writer out;
  out(content.epoch, content.lane, content.seq, content.parent);
  out.length(content.operations.size());
  out.reserve(content.operations.size() * usual_operation_bytes);
  operation_totals totals(content.operations.size());
  std::vector<std::size_t> ends;
  ends.reserve(content.operations.size());
  for (const auto& each : content.operations) {
    const auto start = out.size();
    out(each);
    totals.add(each, out.written().subspan(start));
    ends.push_back(out.size());
  }
  batch.body = shared_bytes(out.written());
  // The arguments still have buffers of their own. We replace them by slices of the body, as in
  // a decoded batch, so that they are not in memory twice. They are the last member in the
  // encoding of their operation.
  for (std::size_t i = 0; i < ends.size(); ++i)
    if (auto& each = content.operations[i]; !each.erased)
      each.arguments = encoded_map::adopt(batch.body.slice(
          bytes_view(batch.body).first(ends[i]).last(each.arguments.encoding().size())));
  totals.move_into(batch);
  batch.content = std::move(content);
  return batch;
}

} // namespace

batch_ptr seal(const credentials& signer, batch content) {
  auto sealed = write_batch(std::move(content));
  sealed.signed_by = signer.make(item_kind::batch, sealed.content.seq, sealed.id).signed_by;
  return std::make_shared<const sealed_batch>(std::move(sealed));
}

result<batch_ptr> open_batch(shared_bytes body, const signature& signed_by) {
  // The limit applies to the batch as it was signed. Erasures can have made the body longer, so
  // this first check is looser, and the exact one follows below.
  constexpr auto max_body_bytes =
      limits::max_batch_bytes + limits::max_batch_operations * max_growth_bytes;
  if (body.size() > max_body_bytes)
    return make_error(errc::too_large, "a batch of more than 2 MiB");
  sealed_batch batch;
  try {
    batch = read_batch(std::move(body));
  } catch (malformed_bytes& refused) {
    return std::move(refused.why);
  }
  const auto& content = batch.content;
  if (content.lane >= limits::max_members || content.seq == 0
      || (content.seq == 1) != content.parent.is_zero())
    return make_error(errc::malformed, "a batch with an impossible lane, number or parent");
  if (batch.full_bytes > limits::max_batch_bytes)
    return make_error(errc::too_large, "a batch of more than 2 MiB");
  if (content.operations.empty() || content.operations.size() > limits::max_batch_operations)
    return make_error(errc::too_large, "a batch with no operations, or more than 16384");
  batch.signed_by = signed_by;
  return std::make_shared<const sealed_batch>(std::move(batch));
}

batch_ptr erase_arguments(const sealed_batch& original, std::span<const std::uint32_t> places) {
  auto content = original.content;
  for (const auto place : places) {
    TALLYMESH_INVARIANT(place < content.operations.size());
    auto& operation = content.operations[place];
    operation.erased = summarize(operation, encode(operation)).arguments;
    operation.arguments = {};
    operation.author_signature.reset();
    operation.salt = {};
  }
  auto sealed = write_batch(std::move(content));
  TALLYMESH_INVARIANT(sealed.id == original.id); // because the encoding is canonical
  sealed.signed_by = original.signed_by;
  return std::make_shared<const sealed_batch>(std::move(sealed));
}

batch_ptr merge_erased(const sealed_batch& one, const sealed_batch& other) {
  TALLYMESH_INVARIANT(one.id == other.id);
  auto content = one.content;
  for (std::size_t i = 0; i < content.operations.size(); ++i)
    if (content.operations[i].erased) content.operations[i] = other.content.operations[i];
  auto merged = write_batch(std::move(content));
  merged.signed_by = one.signed_by;
  return std::make_shared<const sealed_batch>(std::move(merged));
}

std::vector<lane_tip> with_all_lanes(const std::vector<lane_tip>& cut, std::size_t lanes) {
  std::vector<lane_tip> out(lanes);
  for (node_index i = 0; i < lanes; ++i)
    out[i].lane = i;
  for (const auto& each : cut)
    out.at(each.lane) = each;
  return out;
}

TALLYMESH_ENCODING(batch);

} // namespace tallymesh
