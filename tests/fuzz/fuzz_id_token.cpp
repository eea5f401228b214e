// ID tokens and keys of an OpenID provider. The input has four lines: key set, header, claims
// and signature. The last three are encoded here, so that the fuzzer gets past base64.
#include "actors/gateway/backend/cursor.hpp"
#include "actors/gateway/login/id_token.hpp"
#include "messages/text/json_fields.hpp"

using namespace tallymesh;
using namespace tallymesh::gateway;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  auto rest = as_text({data, size});
  const auto next_line = [&] {
    const auto line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    return line;
  };
  const auto key_set = text::parse_json(next_line());
  if (!key_set) return 0;
  const login::expected_claims expected{"issuer", "client", "nonce", 1000};
  TALLYMESH_INVARIANT(!login::verify_id_token(std::string(rest), *key_set, expected));

  const auto header = next_line(), claims = next_line();
  const auto token = to_base64url(as_bytes(header)) + "." + to_base64url(as_bytes(claims)) + "."
                     + to_base64url(as_bytes(rest));
  TALLYMESH_INVARIANT(!login::verify_id_token(token, *key_set, expected)); // it cannot sign
  configs::oidc_config config;
  config.rules = {{"email", "*@hq", "*"}, {"sub", "u*@hq", "*"}};
  if (const auto parsed = text::parse_json(claims))
    if (const auto mapped = login::map_claims(config, *parsed))
      TALLYMESH_INVARIANT(is_name(mapped->name));
  return 0;
}
