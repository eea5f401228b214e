#include "tools/lab/simulator/quick_credentials.hpp"

#include "tools/lab/simulator/random.hpp"

namespace tallymesh::simulation {

static signature keyed_hash(std::uint64_t secret, bytes_view message) {
  std::uint64_t a = secret, b = mix(secret);
  for (std::size_t i = 0; i < message.size(); i += 8) {
    std::uint64_t word = 0;
    std::memcpy(&word, message.data() + i, std::min<std::size_t>(8, message.size() - i));
    a = (a ^ word) * 0xFF51AFD7ED558CCDu;
    a ^= a >> 32;
    b = (b + word) * 0xC4CEB9FE1A85EC53u ^ a >> 29;
  }
  signature out;
  for (std::size_t i = 0; i < out.raw.size(); i += 16) {
    const std::uint64_t words[] = {mix(a + i), mix(b + i)};
    std::memcpy(out.raw.data() + i, words, sizeof words);
  }
  return out;
}

static std::uint64_t secret_of(node_index node, std::uint64_t number = 0) {
  return mix(0x7461'6C6C'79u + node + (number << 32));
}

/// A "public" key contains the secret, so a verifier simply computes the signature again.
static std::uint64_t secret_of(const public_key& key) {
  std::uint64_t secret = 0;
  std::memcpy(&secret, key.raw.data(), sizeof secret);
  return secret;
}

public_key quick_vote_key(node_index node, std::uint32_t number) {
  public_key key{};
  const auto secret = secret_of(node, number);
  std::memcpy(key.raw.data(), &secret, sizeof secret);
  return key;
}

signature quick_link_signature(node_index node, bytes_view message) {
  // The inverted secret makes the link key differ from the node's first vote key.
  return keyed_hash(~secret_of(node), message);
}

credentials quick_credentials(node_index self, const public_key& own_key,
                              const voter_set& voters, const digest& chain) {
  return {
      self,
      {chain, voters.epoch},
      [secret = secret_of(own_key)](bytes_view message) { return keyed_hash(secret, message); },
      [voters](node_index signer, bytes_view message, const signature& signed_by) {
        const auto* known = voters.find(signer);
        return known && keyed_hash(secret_of(known->vote_key), message) == signed_by;
      }};
}

credentials quick_credentials(node_index self, std::uint16_t nodes,
                              const signing_domain& domain) {
  return {
      self, domain,
      [secret = secret_of(self)](bytes_view message) { return keyed_hash(secret, message); },
      [nodes](node_index signer, bytes_view message, const signature& signed_by) {
        return signer < nodes && keyed_hash(secret_of(signer), message) == signed_by;
      }};
}

signature quick_author_signature(node_index home, const operation& operation) {
  return keyed_hash(mix(0x61757468'6F72u), author_signing_digest({}, home, operation).raw);
}

} // namespace tallymesh::simulation
