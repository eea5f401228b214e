#include "messages/proofs/proof_file.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/proofs/merkle.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh {
// In wire.cpp, which encodes blocks.
extern template bytes encode(const handover&);
} // namespace tallymesh

namespace tallymesh::proofs {

namespace {

constexpr std::string_view signature_start = "\xE2\x80\x94 "; // an em dash
constexpr std::size_t key_id_bytes = 4;
/// The number of leaves is a 64-bit height, so no tree is deeper.
constexpr std::size_t max_log_path = 64;

/// The content of the line "extra": the block's proof, and the encoded handovers.
using extra_data = std::pair<block_proof, std::vector<bytes>>;

const voter_set& signers_of(const proof& content, const trust_root& mesh) {
  return content.handovers.empty() ? mesh.first : content.handovers.back().next;
}

/// As in C2SP signed-note. The byte 1 stands for Ed25519.
std::string signature_line(const voter_set::voter& signer, const signature& signed_by) {
  const auto key_id = plain_sha256(
      as_bytes(signer.name + "\n\x01" + std::string(as_text(signer.vote_key.raw))));
  auto raw = to_bytes(bytes_view(key_id.raw).first(key_id_bytes));
  raw.insert(raw.end(), signed_by.raw.begin(), signed_by.raw.end());
  return std::string(signature_start) + signer.name + " " + to_base64(raw) + "\n";
}

error invalid_proof(const std::string& problem, errc code = errc::malformed) {
  return make_error(code, "invalid proof: " + problem);
}

/// Parses the text of a proof. It skips or ignores much, which is safe because `verify_proof`
/// writes the result as text again, and refuses the proof unless both texts are equal.
class proof_reader {
public:
  proof_reader(std::string_view text, const trust_root& mesh) : rest_(text), mesh_(mesh) {}

  result<proof> read() {
    if (!rest_.starts_with(proof_heading)) return invalid_proof("its first line is unknown");
    line();
    const auto raw = from_base64(after_space(line()));
    if (!raw) return invalid_proof("its line `extra` is not Base64");
    auto extra = decode<extra_data>(*raw);
    if (!extra) return invalid_proof("its line `extra` is damaged: " + extra.error().context);
    proof_.block = std::move(extra->first);
    line(); // the index
    for (auto next = line(); !next.empty(); next = line()) {
      if (proof_.log_path.size() == max_log_path) return invalid_proof("its path is too long");
      proof_.log_path.push_back(digest_in(next));
    }
    TALLYMESH_CHECK(read_checkpoint());
    TALLYMESH_CHECK(read_voters(extra->second));
    TALLYMESH_CHECK(read_signatures());
    return std::move(proof_);
  }

private:
  /// Empty at the end.
  std::string_view line() {
    const auto first = rest_.substr(0, rest_.find('\n'));
    rest_.remove_prefix(std::min(first.size() + 1, rest_.size()));
    return first;
  }

  static std::string_view after_space(std::string_view text) {
    return text.substr(text.rfind(' ') + 1);
  }

  /// Zero if the text is no digest. Such a proof fails when its text is written again.
  static digest digest_in(std::string_view text) {
    digest out;
    if (const auto raw = from_base64(text); raw && raw->size() == out.raw.size())
      std::ranges::copy(*raw, out.raw.begin());
    return out;
  }

  result<void> read_checkpoint() {
    const auto origin = line();
    if (!origin.ends_with(mesh_.chain.hex()))
      return make_error(
          errc::conflict,
          "the proof is damaged, or belongs to another mesh: genesis has the chain "
              + mesh_.chain.hex().substr(0, 16) + "…");
    const auto height = line();
    std::from_chars(height.data(), height.data() + height.size(), proof_.head.height);
    proof_.head.root = digest_in(line());
    line(); // the epoch, which follows from the handovers
    line(); // the empty line before the signatures
    return {};
  }

  /// `read_handovers` verifies the handovers from genesis on. It takes the format of the file
  /// `epochs`, so we convert them to that.
  result<void> read_voters(const std::vector<bytes>& encoded) {
    std::string lines;
    for (const auto& each : encoded)
      lines += to_hex(each) + "\n";
    auto handovers = read_handovers(lines, mesh_.first, mesh_.chain, mesh_.recoveries);
    if (!handovers)
      return invalid_proof("handovers, " + handovers.error().context, handovers.error().code);
    proof_.handovers = std::move(*handovers);
    proof_.head.epoch = signers_of(proof_, mesh_).epoch;
    return {};
  }

  /// Goes through the voters in their order, and takes at most one line for each. So no
  /// signature counts twice towards the quorum.
  result<void> read_signatures() {
    for (const auto& voter : signers_of(proof_, mesh_).voters) {
      if (!rest_.starts_with(std::string(signature_start) + voter.name + " ")) continue;
      const auto raw = from_base64(after_space(line()));
      auto& signed_by = proof_.head.signatures.emplace_back(voter.number, signature()).second;
      if (!raw || raw->size() != key_id_bytes + signed_by.raw.size())
        return invalid_proof("the signature of " + voter.name + " is damaged");
      std::copy(raw->begin() + key_id_bytes, raw->end(), signed_by.raw.begin());
    }
    return {};
  }

  std::string_view rest_;
  const trust_root& mesh_;
  proof proof_;
};

/// The blocks in a handover carry the signatures of their leaders. The finalization proves the
/// handover without them. We verify them all the same, because a proof in which any byte was
/// changed must fail.
bool is_signed_by_leaders(const proof& content, const trust_root& mesh) {
  const auto* before = &mesh.first;
  for (const auto& handover : content.handovers) {
    const auto nodes = before->validators(mesh.chain);
    const auto keys = before->verifier(mesh.chain);
    for (const auto& block : handover.proof.blocks)
      if (!block->content.is_recovery()
          && (block->leader != nodes.leader(block->content.view)
              || !keys.check(block->as_item())))
        return false;
    before = &handover.next;
  }
  return true;
}

result<void> verify_head(const signed_head& head, const voter_set& signers,
                         const digest& chain) {
  const auto quorum = signers.validators(chain).quorum();
  if (head.signatures.size() < quorum)
    return invalid_proof(std::to_string(head.signatures.size()) + " voters of epoch "
                             + std::to_string(head.epoch) + " have signed it; a quorum is "
                             + std::to_string(quorum),
                         errc::bad_signature);
  const auto keys = signers.verifier(chain);
  for (const auto& [signer, signed_by] : head.signatures)
    if (!keys.check({item_kind::attestation, signer, head.height, head.root, signed_by}))
      return invalid_proof("the signature of " + signers.find(signer)->name + " does not match",
                           errc::bad_signature);
  return {};
}

} // namespace

std::string write_proof(const proof& content, const trust_root& mesh) {
  std::vector<bytes> handovers;
  for (const auto& each : content.handovers)
    handovers.push_back(encode(each));
  auto text = std::string(proof_heading) + "extra "
              + to_base64(encode_all(content.block, handovers)) + "\nindex "
              + std::to_string(content.block.entry.height - 1) + "\n";
  for (const auto& each : content.log_path)
    text += to_base64(each.raw) + "\n";
  const auto& head = content.head;
  text += "\n" + checkpoint_text({mesh.chain, head.epoch}, head.height, head.root) + "\n";
  for (const auto& [number, signed_by] : head.signatures) {
    const auto* signer = signers_of(content, mesh).find(number);
    TALLYMESH_INVARIANT(signer != nullptr);
    text += signature_line(*signer, signed_by);
  }
  return text;
}

result<proof> verify_proof(std::string_view text, const trust_root& mesh) {
  if (text.size() > max_proof_bytes)
    return invalid_proof("it is larger than 48 MiB", errc::too_large);
  TALLYMESH_TRY(auto content, proof_reader(text, mesh).read());
  if (write_proof(content, mesh) != text) return invalid_proof("its text was changed");
  if (!is_signed_by_leaders(content, mesh))
    return invalid_proof("a handover lacks the signature of its leader", errc::bad_signature);
  TALLYMESH_CHECK(verify_head(content.head, signers_of(content, mesh), mesh.chain));
  // Heights begin at 1, and the indexes of leaves at 0.
  const known_leaf entry{content.block.entry.height - 1, content.block.entry.leaf_hash()};
  if (root_from_path({&entry, 1}, content.head.height, content.log_path) != content.head.root)
    return invalid_proof("its block is not in the log that the voters have signed",
                         errc::bad_signature);
  if (!is_consistent(content.block))
    return invalid_proof("what it shows is not in its block", errc::bad_signature);
  return content;
}

} // namespace tallymesh::proofs
