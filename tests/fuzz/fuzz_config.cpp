// Parsing config files: genesis, node.toml and the tokens file.
#include "configs/node_config.hpp"
#include "configs/tokens.hpp"
#include "messages/base/keys.hpp"

using namespace tallymesh;
using namespace tallymesh::configs;

static void one_line(const error& failure) {
  TALLYMESH_INVARIANT(!failure.context.empty()
                      && failure.context.find('\n') == std::string::npos);
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const bool started = (initialise_crypto(), true);
  static_cast<void>(started);
  const auto text = as_text({data, size});
  // All files that the input refers to have the same content as the input.
  const file_source same = [&](const std::filesystem::path&) {
    return result<std::string>(std::string(text));
  };
  if (const auto mesh = parse_genesis(text, "genesis.toml", same); !mesh)
    one_line(mesh.error());
  else
    TALLYMESH_INVARIANT(decode<genesis>(encode(*mesh)).has_value());
  if (const auto node = parse_node(text, "node.toml", same); !node) one_line(node.error());

  if (const auto tokens = token_list::parse(text, "tokens"); !tokens) one_line(tokens.error());
  return 0;
}
