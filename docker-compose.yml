# A cluster of three members with Prometheus and a Grafana dashboard. Needs nothing but Docker:
#
#   docker compose up -d --wait
#   docker compose exec node1 quoratectl put greeting hello
#
# The first start compiles Quorate. Afterwards:
#
#   etcd clients   localhost:2379, localhost:22379, localhost:32379
#   web console    http://localhost:12379/console
#   Grafana        http://localhost:3000
#   Prometheus     http://localhost:9090
#
# After a `git pull`, or a change of the alerts or the dashboard, add --build.
# There is no password, so the ports are open to this machine only. QUORATE_BIND=ITS_ADDRESS opens them to others.
# QUORATE_PROFILE=quick compiles faster, for a slower server. `docker compose up node1 node2 node3` leaves monitoring out.
# `docker compose --profile replica up -d --wait` adds a replica at localhost:42379. `down` then needs the profile too.
# QUORATE_STORAGE_BACKEND=fjall changes the storage engine, and keeps the data.

x-member: &member
  image: ${QUORATE_IMAGE:-quorate:local}
  restart: unless-stopped
  stop_grace_period: 30s
  # As in the image. Podman drops the image's own check.
  healthcheck: {test: [CMD, quorate-health], interval: 10s, timeout: 5s, start_period: 30s, retries: 3}

x-environment: &environment
  ETCD_INITIAL_CLUSTER: node1=http://node1:2380,node2=http://node2:2380,node3=http://node3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: quorate-compose
  # A new cluster needs all three members, so two that have lost their volumes cannot start empty while the third is down. A
  # member without data rejoins by itself.
  ETCD_TARGET_VOTERS: "3"
  ETCD_AUTO_COMPACTION_RETENTION: 7d
  ETCD_COMPACT_WHEN_FULL: "true"
  ETCD_LOG_FORMAT: console
  # rocksdb, the default, or fjall. After a change, each member converts its store when it starts.
  ETCD_STORAGE_BACKEND: ${QUORATE_STORAGE_BACKEND:-}
  QUORATE_CONVERT_STORE: "true"
  # One for the replica, and one for the replacement of a voter.
  ETCD_MAX_LEARNERS: "2"

x-monitoring-check: &monitoring-check {interval: 5s, timeout: 5s, start_period: 3m, retries: 3}

services:
  node1:
    <<: *member
    # Only this service builds or pulls the image. Concurrent builds of one tag can fail.
    build:
      context: .
      args:
        PROFILE: ${QUORATE_PROFILE:-release}
    hostname: node1
    environment:
      <<: *environment
      ETCD_NAME: node1
      # For other containers and for the host, because clients such as go-zero switch to the advertised URLs. Inside a
      # container, the host's port 2379 would be the container's own member.
      ETCD_ADVERTISE_CLIENT_URLS: http://node1:2379,http://${QUORATE_BIND:-127.0.0.1}:12379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node1:2380
    # The second port is that of scripts/cluster, so that the manual's links work with both.
    ports: ["${QUORATE_BIND:-127.0.0.1}:2379:2379", "${QUORATE_BIND:-127.0.0.1}:12379:2379"]
    volumes: ["node1:/var/lib/etcd"]

  node2:
    <<: *member
    pull_policy: never
    hostname: node2
    environment:
      <<: *environment
      ETCD_NAME: node2
      ETCD_ADVERTISE_CLIENT_URLS: http://node2:2379,http://${QUORATE_BIND:-127.0.0.1}:22379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node2:2380
    ports: ["${QUORATE_BIND:-127.0.0.1}:22379:2379"]
    volumes: ["node2:/var/lib/etcd"]

  node3:
    <<: *member
    pull_policy: never
    hostname: node3
    environment:
      <<: *environment
      ETCD_NAME: node3
      ETCD_ADVERTISE_CLIENT_URLS: http://node3:2379,http://${QUORATE_BIND:-127.0.0.1}:32379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node3:2380
    ports: ["${QUORATE_BIND:-127.0.0.1}:32379:2379"]
    volumes: ["node3:/var/lib/etcd"]

  replica1:
    <<: *member
    profiles: [replica]
    pull_policy: never
    depends_on: [node1, node2, node3]
    hostname: replica1
    environment:
      <<: *environment
      ETCD_NAME: replica1
      ETCD_REPLICA: "true"
      ETCD_ADVERTISE_CLIENT_URLS: http://replica1:2379,http://${QUORATE_BIND:-127.0.0.1}:42379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://replica1:2380
    ports: ["${QUORATE_BIND:-127.0.0.1}:42379:2379"]
    volumes: ["replica1:/var/lib/etcd"]

  prometheus:
    build: config/prometheus
    restart: unless-stopped
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]
    healthcheck:
      <<: *monitoring-check
      test: [CMD, wget, -q, -Y, "off", -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
    ports: ["${QUORATE_BIND:-127.0.0.1}:9090:9090"]
    volumes: ["prometheus:/prometheus"]

  grafana:
    build: config/grafana
    restart: unless-stopped
    depends_on: [prometheus]
    healthcheck:
      <<: *monitoring-check
      test: [CMD, wget, -q, -Y, "off", -O, /dev/null, "http://127.0.0.1:3000/api/health"]
    ports: ["${QUORATE_BIND:-127.0.0.1}:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quorate.json
    volumes: ["grafana:/var/lib/grafana"]

volumes:
  node1:
  node2:
  node3:
  replica1:
  prometheus:
  grafana:
