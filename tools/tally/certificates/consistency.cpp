#include "tools/tally/certificates/consistency.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

struct statement {
  certified_table table;
  signer_list::signer signed_by;
};

/// Returns the only valid text of a certificate with this content. The verifier writes this
/// text again and compares it with the file, so that nobody can add or change what the
/// signatures do not cover. `all` must be in the order of `asked.nodes`.
std::string canonical_text_of(const certified_table& certified,
                              const std::vector<statement>& all, const json::value& members,
                              const signer_list& asked, const configs::genesis& mesh) {
  json::array nodes, missing;
  auto next = all.begin();
  for (std::size_t i = 0; i < asked.nodes.size(); ++i) {
    if (next == all.end() || next->signed_by.index != i) {
      missing.emplace_back(asked.nodes[i].name);
      continue;
    }
    nodes.push_back({{"node", asked.nodes[i].name},
                     {"records", next->table.records},
                     {"digest", next->table.content.hex()},
                     {"salt_digest", next->table.salt_digest.hex()},
                     {"signature", to_hex(next->signed_by.signed_by.raw)}});
    ++next;
  }
  const auto& list = list_at(members, "signers")[0];
  json::object proof{{"handovers", text_at(members, "handovers")}};
  proof["signers"].emplace_array().push_back(
      {{"epoch", asked.epoch}, {"nodes", text_at(list, "nodes")}});
  const json::value file{{"kind", consistency_kind},
                         {"chain", mesh.chain.hex()},
                         {"table", certified.table},
                         {"prefix", certified.prefix},
                         {"height", certified.height},
                         {"block", certified.block.hex()},
                         {"time_ms", certified.time_ms},
                         {"order", certified.order},
                         {"order_height", certified.order_height},
                         {"nodes", std::move(nodes)},
                         {"missing", std::move(missing)},
                         {"members", std::move(proof)}};
  return json::serialize(file) + "\n";
}

result<certified_table> heading_of(const json::value& file) {
  certified_table out;
  out.table = text_at(file, "table");
  out.prefix = text_at(file, "prefix");
  const auto height = number_at(file, "height");
  if (height < 1) return malformed_certificate("it has no height");
  out.height = static_cast<block_height>(height);
  TALLYMESH_TRY(out.block, digest_at(file, "block"));
  out.time_ms = number_at(file, "time_ms");
  out.order = text_at(file, "order");
  out.order_height = static_cast<block_height>(number_at(file, "order_height"));
  return out;
}

result<statement> statement_of(certified_table table, const json::value& node,
                               const signer_list& asked) {
  TALLYMESH_TRY(const auto signer, asked.signer_at(node));
  TALLYMESH_TRY(table.content, digest_at(node, "digest"));
  TALLYMESH_TRY(table.salt_digest, digest_at(node, "salt_digest"));
  table.records = static_cast<std::uint64_t>(number_at(node, "records"));
  return statement{std::move(table), signer};
}

result<void> check_statement(statement& claim, const signer_list& asked) {
  return asked.check(claim.signed_by, [&](const auto&... signed_by) {
    return tallymesh::check(claim.table, signed_by...);
  });
}

result<signer_list> only_list(const json::value& members, const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto lists, read_signers(members, anchor));
  if (lists.size() != 1) return malformed_certificate("expected one list of signers");
  return lists.begin()->second;
}

/// Takes the result that most proven voters have signed as the reference, and sorts all asked
/// nodes by how they compare with it. The digests are salted, so a node with another salt has
/// another digest even for the same rows. It is incomparable, and does not count as different.
result<proven_consistency> compare(certified_table heading, std::vector<statement> all,
                                   const signer_list& asked) {
  std::vector<signer_list::signer> signers;
  for (const auto& each : all)
    signers.push_back(each.signed_by);
  proven_consistency out;
  // The signatures cover two heights: that of the table, and that of the order. The signers'
  // epoch must not have ended before either of them.
  TALLYMESH_TRY(out.basis, asked.basis(signers, std::max(heading.height, heading.order_height),
                                       heading.time_ms));
  std::erase_if(all, [&](const statement& each) {
    return !out.basis.counts(asked.nodes[each.signed_by.index].name);
  });
  out.table = std::move(heading);
  for (const auto& each : all) {
    const std::size_t voters = std::ranges::count_if(all, [&](const statement& other) {
      return other.signed_by.is_proven && other.table == each.table;
    });
    if (voters <= out.voters_agreed) continue;
    out.table = each.table;
    out.voters_agreed = voters;
  }
  for (std::size_t i = 0; i < asked.nodes.size(); ++i) {
    const auto node_statement =
        std::find_if(all.begin(), all.end(),
                     [&](const statement& each) { return each.signed_by.index == i; });
    const auto& name = asked.nodes[i].name;
    if (node_statement == all.end())
      out.missing.push_back(name);
    else if (node_statement->table == out.table)
      out.agreed.push_back(name);
    else if (node_statement->table.salt_digest == out.table.salt_digest)
      out.differ.push_back(name);
    else
      out.incomparable.push_back(name);
  }
  return out;
}

} // namespace

result<std::string> consistency_certificate(const certified_table& table,
                                            const std::vector<json::value>& signatures,
                                            const json::value& members,
                                            const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto asked, only_list(members, anchor));
  std::vector<statement> all;
  // An invalid row is skipped and not reported, because one faulty node must not be able to
  // prevent the certificate. That node is then listed as missing.
  for (const auto& row : signatures) {
    const auto digests = parse_json(text_at(row, "digests"));
    if (!digests) continue;
    const json::value node{{"node", text_at(row, "by")},
                           {"records", number_at(row, "records")},
                           {"digest", text_at(row, "content")},
                           {"salt_digest", text_at(*digests, "salt_digest")},
                           {"signature", text_at(row, "signature")}};
    auto read = statement_of(table, node, asked);
    if (read && check_statement(*read, asked)) all.push_back(std::move(*read));
  }
  std::sort(all.begin(), all.end(),
            [](const auto& a, const auto& b) { return a.signed_by.index < b.signed_by.index; });
  return canonical_text_of(table, all, members, asked, anchor.mesh);
}

result<proven_consistency> check_consistency(std::string_view text,
                                             const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto file, parse_json(text));
  TALLYMESH_CHECK(check_heading(file, consistency_kind, anchor.mesh));
  TALLYMESH_TRY(const auto heading, heading_of(file));
  const auto* members = member(file, "members");
  if (members == nullptr) return malformed_certificate("it has no members");
  TALLYMESH_TRY(const auto asked, only_list(*members, anchor));
  std::vector<statement> all;
  for (const auto& node : list_at(file, "nodes")) {
    TALLYMESH_TRY(auto read, statement_of(heading, node, asked));
    if (!all.empty() && read.signed_by.index <= all.back().signed_by.index)
      return malformed_certificate("its nodes are not in order, or one is named twice");
    TALLYMESH_CHECK(check_statement(read, asked));
    all.push_back(std::move(read));
  }
  // Signatures do not cover spaces, names of members, or the list of missing nodes.
  if (canonical_text_of(heading, all, *members, asked, anchor.mesh) != text)
    return malformed_certificate("its text was changed");
  return compare(heading, std::move(all), asked);
}

} // namespace tallymesh::tally
