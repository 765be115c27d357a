# Member 1 of the three-member cluster that scripts/cluster runs on one machine. See node.yaml for every key.
name: node1
data-dir: .cluster/node1
listen-client-urls: http://127.0.0.1:12379
advertise-client-urls: http://127.0.0.1:12379
listen-peer-urls: http://127.0.0.1:12380
initial-advertise-peer-urls: http://127.0.0.1:12380
initial-cluster: node1=http://127.0.0.1:12380,node2=http://127.0.0.1:22380,node3=http://127.0.0.1:32380
initial-cluster-token: quorate-local
initial-cluster-state: new
# A new cluster needs all three members, and a member without data rejoins by itself.
target-voters: 3
auto-compaction-retention: 7d
compact-when-full: true
