# A trial cluster of five nodes and one coordinator, each in its own container. It does not protect keys, because all
# nodes share one machine and one administrator. In production, each site runs its node on its own machine.
#
# First run ./stage.sh and create a directory for each member under ./members: see ../README.md.
version: "3.8"

x-node: &node
  image: warifu:local
  build:
    context: .
  # Directories under ./members must belong to this user.
  user: "10001:10001"
  restart: on-failure
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The nodes warn that their memory is not locked. If Docker may raise the limit, add `memlock: -1` below.
  ulimits:
    core: 0
  networks: [warifu]
  healthcheck:
    test: ["CMD", "/usr/bin/warifu-node", "admin", "--socket", "/member/data/admin.sock", "status"]
    interval: 15s
    timeout: 5s
    start_period: 10s

services:
  node-1:
    <<: *node
    command: ["/usr/bin/warifu-node", "--config", "/member/node.toml"]
    volumes: ["./members/node-1:/member"]
  node-2:
    <<: *node
    command: ["/usr/bin/warifu-node", "--config", "/member/node.toml"]
    volumes: ["./members/node-2:/member"]
  node-3:
    <<: *node
    command: ["/usr/bin/warifu-node", "--config", "/member/node.toml"]
    volumes: ["./members/node-3:/member"]
  node-4:
    <<: *node
    command: ["/usr/bin/warifu-node", "--config", "/member/node.toml"]
    volumes: ["./members/node-4:/member"]
  node-5:
    <<: *node
    command: ["/usr/bin/warifu-node", "--config", "/member/node.toml"]
    volumes: ["./members/node-5:/member"]

  coordinator-1:
    image: warifu:local
    command: ["/usr/bin/warifu-coordinator", "--config", "/member/coordinator.toml"]
    user: "10001:10001"
    restart: on-failure
    stop_grace_period: 20s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    ulimits:
      core: 0
    networks: [warifu]
    depends_on: [node-1, node-2, node-3, node-4, node-5]
    volumes: ["./members/coordinator-1:/member:ro"]
    ports: ["127.0.0.1:8443:8443"]

networks:
  warifu: {}
