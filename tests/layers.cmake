# Fails if a file includes from a layer above its own or breaks one of the rules below. Run by CTest as `layers`.
#   cmake -D SOURCE_DIR=. -P tests/layers.cmake
# From the lowest to the highest. A folder counts with its subfolders, unless they are listed too.
set(layers
  messages/base messages/encoding messages messages/api messages/audit messages/introspection
  contracts/model contracts/rows contracts/encryption contracts/comparison contracts/lua contracts/execution
  contracts/builtin contracts/access contracts/json
  storage
  configs
  actors/machines actors/audit
  actors/runtime
  actors/peer_link
  actors/gateway/scheduling actors/gateway/backend actors/gateway/queries actors/gateway/encryption actors/gateway/events
  actors/gateway/api actors/gateway/webhooks actors/gateway/jobs actors/gateway/http actors/gateway/routing
  actors/gateway/rest actors/gateway/soap actors/gateway/xml actors/gateway/login actors/gateway/console
  actors/gateway actors/gateway/actors
  actors/consensus actors/mempool actors/contract_executor actors/ledger_writer actors/maintenance
  actors/archive actors/history actors/disk_monitor actors/introspector
  actors/node
  tools/cli tools/tallyd
  tools/client
  tools/common
  tools/tables/database tools/tables/source tools/tables tools/tables/reconcile tools/tables/storing
  tools/sql/values tools/sql/language tools/sql/tables tools/sql
  tools/job
  tools/sync/machines tools/sync/dialects tools/sync/model tools/sync/planning tools/sync/debezium tools/sync/kafka
  tools/sync tools/sync/outbox tools/sync/sources
  tools/sync/targets tools/sync/verification tools/sync/adoption tools/sync/commands
  tools/tally tools/tally/commands
  tools/admin tools/admin/shell tools/admin/commands
  tools/lab/simulator tools/lab/faults tools/lab
  tools/cmake tools/package
)

# Further includes that are forbidden, as regular expressions for "FILE includes HEADER".
set(forbidden
  "^actors/gateway/(soap|xml|console)/.* includes actors/gateway/rest/"
  "^actors/gateway/(xml|console)/.* includes actors/gateway/soap/"
  "^actors/gateway/console/.* includes actors/gateway/xml/"
  "^tools/sync/machines/.* includes (actors|storage|configs|contracts|tools/(cli|common|tables))"
  "^tools/sync/sources/outbox/.* includes tools/sync/sources/(log|topics)/"
  "^tools/sync/sources/log/.* includes tools/sync/(outbox|sources/(outbox|topics))/"
  "^tools/sync/sources/topics/.* includes tools/sync/(outbox|sources/(outbox|log))/"
  "^tools/sync/targets/.* includes tools/sync/sources/"
  "^tools/sync/targets/(files|topics)/.* includes tools/sync/targets/tables/"
  "^tools/sync/targets/(tables|topics)/.* includes tools/sync/targets/files/"
  "^tools/sync/targets/(tables|files)/.* includes tools/sync/targets/topics/"
  "^tools/(admin|lab)/.* includes actors/gateway/"
  "^tools/(common|tables|sql|job|sync|tally)/.* includes (actors|storage)/"
  "^tools/(sync|tally|admin|lab)/.* includes tools/job/"
  "^tools/(tally|admin|lab)/.* includes tools/sync/"
  "^tools/(admin|lab)/.* includes tools/tally/"
  "^tools/client/.* includes (actors|storage|configs|tools/cli)/"
)

# layer_of(PATH RESULT): the place in `layers` of the longest folder that holds PATH.
function(layer_of path result)
  cmake_path(GET path PARENT_PATH folder)
  while(folder)
    list(FIND layers "${folder}" place)
    if(place GREATER_EQUAL 0)
      set(${result} ${place} PARENT_SCOPE)
      return()
    endif()
    cmake_path(GET folder PARENT_PATH folder)
  endwhile()
  message(FATAL_ERROR "${path} is in no layer; add its folder to tests/layers.cmake")
endfunction()

set(count 0)
foreach(top messages contracts storage configs actors tools)
  file(GLOB_RECURSE files RELATIVE ${SOURCE_DIR} ${SOURCE_DIR}/${top}/*.hpp ${SOURCE_DIR}/${top}/*.cpp)
  foreach(file IN LISTS files)
    layer_of(${file} own)
    if(top STREQUAL tools AND NOT file MATCHES "^tools/client/")
      file(STRINGS ${SOURCE_DIR}/${file} paths REGEX "\"/v1/")
      if(paths)
        message(SEND_ERROR "${file} names a path of the REST interface; add a method to tools/client/connection.hpp")
      endif()
    endif()
    if(file MATCHES "^actors/gateway/")
      file(STRINGS ${SOURCE_DIR}/${file} rights REGEX "[^_](may_read|is_hidden|hide_fields|author_may_read)\\(")
      if(rights)
        message(SEND_ERROR "${file} decides on read rights; ask contracts/access/read_rights.hpp")
      endif()
    endif()
    file(STRINGS ${SOURCE_DIR}/${file} includes REGEX "^#include \"")
    foreach(line IN LISTS includes)
      string(REGEX REPLACE "^#include \"(.*)\".*$" "\\1" included "${line}")
      layer_of(${included} other)
      if(other GREATER own)
        list(GET layers ${own} lower)
        list(GET layers ${other} higher)
        message(SEND_ERROR "${file} includes ${included}: ${lower} is below ${higher}")
      endif()
      foreach(rule IN LISTS forbidden)
        if("${file} includes ${included}" MATCHES "${rule}")
          message(SEND_ERROR "${file} includes ${included}, which tests/layers.cmake forbids")
        endif()
      endforeach()
      math(EXPR count "${count} + 1")
    endforeach()
  endforeach()
endforeach()
message(STATUS "${count} includes checked")
