add_library(tallymesh_sync_machines STATIC applier.cpp batch_order.cpp brake.cpp entry.cpp erasure_watch.cpp guards.cpp
  health.cpp held_rows.cpp holds.cpp log_position.cpp
  pgoutput.cpp repair.cpp schedule.cpp sender.cpp streamer.cpp)
tallymesh_target(tallymesh_sync_machines)
target_link_libraries(tallymesh_sync_machines PUBLIC tallymesh_messages)
