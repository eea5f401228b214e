# A mesh of four nodes on one machine, to try Tallymesh. They use free ports on its loopback interface, and one
# volume has the keys of all. For real use, each organisation runs one node on a host of its own: see OPERATIONS.md.
#
#   docker load -i tallymesh-@VERSION@-image-x86_64.tar
#   docker compose run --rm init                  # once
#   docker compose up -d
#   docker compose exec hq tally status
#   docker compose exec hq tally console          # a link that logs you in
x-node: &node
  image: localhost/tallymesh:@VERSION@
  network_mode: host
  volumes: [mesh:/var/lib/tallymesh]
  tmpfs: [/tmp]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: on-failure

services:
  init:
    <<: *node
    command: tally init mesh --contract /usr/share/tallymesh/contracts/divisions.lua
    profiles: [init]
    restart: "no"
  hq:
    <<: *node
    command: tallyd --config mesh/hq/node.toml
  coop:
    <<: *node
    command: tallyd --config mesh/coop/node.toml
  platform:
    <<: *node
    command: tallyd --config mesh/platform/node.toml
  service:
    <<: *node
    command: tallyd --config mesh/service/node.toml

volumes:
  mesh:
