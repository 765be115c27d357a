# A cluster of three members with Prometheus and a Grafana dashboard. Needs nothing but Docker:
#
#   docker compose up -d --wait
#   docker compose exec node1 quoratectl put greeting hello
#
# The first start compiles Quorate. Afterwards:
#
#   etcd clients   localhost:2379, localhost:22379, localhost:32379
#   Grafana        http://localhost:3000
#   Prometheus     http://localhost:9090
#
# There is no password, so the ports are open to this machine only. QUORATE_BIND=0.0.0.0 opens them to others.
# QUORATE_PROFILE=quick compiles faster, for a slower server. `docker compose up node1 node2 node3` leaves monitoring out.
# `docker compose --profile replica up -d --wait` adds a replica at localhost:42379. `down` then needs the profile too.
# QUORATE_STORAGE_BACKEND=fjall changes the storage engine, and keeps the data.

x-member: &member
  image: ${QUORATE_IMAGE:-quorate:local}
  restart: unless-stopped
  stop_grace_period: 30s

x-environment: &environment
  ETCD_INITIAL_CLUSTER: node1=http://node1:2380,node2=http://node2:2380,node3=http://node3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: quorate-compose
  ETCD_AUTO_COMPACTION_RETENTION: 1h
  ETCD_LOG_FORMAT: console
  # rocksdb, the default, or fjall. After a change, each member converts its store when it starts.
  ETCD_STORAGE_BACKEND: ${QUORATE_STORAGE_BACKEND:-}
  QUORATE_CONVERT_STORE: "true"
  # One for the replica, and one for the replacement of a voter.
  ETCD_MAX_LEARNERS: "2"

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
      ETCD_ADVERTISE_CLIENT_URLS: http://node1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node1:2380
    ports: ["${QUORATE_BIND:-127.0.0.1}:2379:2379"]
    volumes: ["node1:/var/lib/etcd"]

  node2:
    <<: *member
    pull_policy: never
    hostname: node2
    environment:
      <<: *environment
      ETCD_NAME: node2
      ETCD_ADVERTISE_CLIENT_URLS: http://node2:2379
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
      ETCD_ADVERTISE_CLIENT_URLS: http://node3:2379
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
      ETCD_ADVERTISE_CLIENT_URLS: http://replica1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://replica1:2380
    ports: ["${QUORATE_BIND:-127.0.0.1}:42379:2379"]
    volumes: ["replica1:/var/lib/etcd"]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]
    ports: ["${QUORATE_BIND:-127.0.0.1}:9090:9090"]
    volumes:
      - ./config/prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./config/prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.1
    restart: unless-stopped
    depends_on: [prometheus]
    ports: ["${QUORATE_BIND:-127.0.0.1}:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/quorate.json
    volumes:
      - ./config/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./config/grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

volumes:
  node1:
  node2:
  node3:
  replica1:
  prometheus:
  grafana:
