// The secret in the digests of rows that the shell and the gateway give out.
#include "actors/runtime/tables/digest_salt.hpp"

#include "tests/unit/storage/storage_fixture.hpp"

namespace digest_salt_tests {

using namespace tallymesh;
using namespace tallymesh::storage::testing;

BOOST_AUTO_TEST_CASE(the_salt_is_not_the_published_signature_of_a_closing_block) {
  const temporary_directory home;
  const auto ledger = storage::ledger::open(home / "ledger", test_domain()).value();
  ledger_script script;
  const voter_set next{1, {}, 1, {{}}};
  std::vector commits{script.next({}), script.next({}, false, closing{next.id(), {}})};
  const auto flush = make_block(5);
  commits[1].handover = {
      next, {{commits[1].block, flush}, make_certificate(item_kind::finalize, 5, flush->id)}};
  require_ok(ledger->append(commits));

  const auto salt = digest_salt(*ledger, 2).value();

  BOOST_TEST((salt == to_bytes(commits[0].block->signed_by.raw)));
  BOOST_TEST((salt != to_bytes(commits[1].block->signed_by.raw)));
}

} // namespace digest_salt_tests
