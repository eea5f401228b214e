// Blocks, epochs and contracts. Value types; any thread. Comments with three slashes are
// published in /v1/openapi.json.
#pragma once

#include "messages/api/tables.hpp"

namespace tallymesh::api {

struct block {
  struct lane_tip {
    std::string lane;
    std::uint64_t seq = 0;
    std::string digest;
  };
  /// A node has signed two contradicting items for one view or one batch number (seq).
  struct contradiction {
    std::string node;
    std::optional<std::uint64_t> seq, view;
    std::string first, first_digest, second, second_digest;
  };
  struct log_head {
    std::uint64_t height = 0;
    std::string log_root;
  };

  std::uint64_t height = 0, view = 0;
  std::string digest, parent, leader;
  std::int64_t time_ms = 0;
  std::vector<lane_tip> cut;
  std::vector<contradiction> evidence;
  log_head executed;     ///< What the leader had executed
  std::string execution; ///< Digest of the results of this block
  std::uint64_t operations = 0;
};
BOOST_DESCRIBE_STRUCT(block::lane_tip, (), (lane, seq, digest))
BOOST_DESCRIBE_STRUCT(block::contradiction, (),
                      (node, seq, view, first, first_digest, second, second_digest))
BOOST_DESCRIBE_STRUCT(block::log_head, (), (height, log_root))
BOOST_DESCRIBE_STRUCT(block, (),
                      (height, view, digest, parent, leader, time_ms, cut, evidence, executed,
                       execution, operations))

struct block_page {
  std::vector<block> blocks;
  nullable<std::uint64_t> next; ///< For `from`; null on the last page
  std::uint64_t height = 0;     ///< Of the newest block
};
BOOST_DESCRIBE_STRUCT(block_page, (), (blocks, next, height))

struct epoch_page {
  struct entry {
    std::uint64_t epoch = 0;
    std::uint64_t height = 0; ///< Of the last block before it
    std::string handover;     ///< A line of the file `epochs`
  };

  std::vector<entry> epochs;
  nullable<std::uint64_t> next; ///< For `after`; null on the last page
};
BOOST_DESCRIBE_STRUCT(epoch_page::entry, (), (epoch, height, handover))
BOOST_DESCRIBE_STRUCT(epoch_page, (), (epochs, next))

struct contract_summary {
  struct declared_action {
    std::string action, doc;
    named<std::string> params;        ///< The type of each parameter, in declared order
    std::optional<label_texts> label; ///< By language
    /// By parameter, then by language; those of values and members by a path such as state.new
    std::optional<named<label_texts>> labels;
  };

  std::string contract;
  std::int64_t version = 0;
  std::string digest; ///< Of the source. `tally contract verify` compares it with a file
  one_of<"active", "frozen"> state;
  bool builtin = false;            ///< It is built into the program
  bool signed_ = false;            ///< Accounts must sign their operations
  std::vector<std::string> tables; ///< contract.table
  std::vector<declared_action> actions;
  std::uint64_t tests = 0;
};
BOOST_DESCRIBE_STRUCT(contract_summary::declared_action, (),
                      (action, doc, params, label, labels))
BOOST_DESCRIBE_STRUCT(contract_summary, (),
                      (contract, version, digest, state, builtin, signed_, tables, actions,
                       tests))

using contract_list = std::vector<contract_summary>;

struct contract_with_source : contract_summary {
  std::string source; ///< The exact contract file
};
BOOST_DESCRIBE_STRUCT(contract_with_source, (contract_summary), (source))

} // namespace tallymesh::api
