# A region of three nodes on one machine: docker compose up --build --wait
# Edit limits/limits.yaml while it runs. The ports are published on loopback only, since nobody needs a token.
name: headroom

x-container: &container
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  image: headroom
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 60s
  depends_on:
    secret: {condition: service_completed_successfully}

x-mounts:
  - &node-file ./node.yaml:/etc/headroom/node.yaml:ro
  - &limits ./limits:/etc/headroom/limits:ro # the folder: a mounted file would not follow an editor's rename
  - &secret secret:/etc/headroom/secret:ro

services:
  # Generates the cluster's secret once, as the nodes' user. A file from the host would have the wrong owner or mode.
  # The image has no shell, so this runs in the stage that builds it.
  secret:
    <<: *container
    build: {context: ../.., target: build}
    user: "10001:10001"
    network_mode: none
    volumes: ["secret:/out/var/lib/headroom"]
    working_dir: /out/var/lib/headroom
    command: [sh, -c, "umask 077; test -s secret || head -c 32 /dev/urandom > secret"]

  node-1:
    <<: *node
    build: ../..
    environment: {NODE_NAME: node-1}
    volumes: [*node-file, *limits, *secret, "data-1:/var/lib/headroom"]
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7402:7402", "127.0.0.1:7403:7403"]

  node-2:
    <<: *node
    environment: {NODE_NAME: node-2}
    volumes: [*node-file, *limits, *secret, "data-2:/var/lib/headroom"]
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402", "127.0.0.1:7413:7403"]

  node-3:
    <<: *node
    environment: {NODE_NAME: node-3}
    volumes: [*node-file, *limits, *secret, "data-3:/var/lib/headroom"]
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402", "127.0.0.1:7423:7403"]

volumes: {secret: {}, data-1: {}, data-2: {}, data-3: {}}
