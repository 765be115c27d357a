# Configuration of the service `quorate`. After a change: systemctl restart quorate
#
# Keys are etcd's flags. /usr/share/doc/quorate/node.yaml explains all of them. The server does not read ETCD_* variables
# together with this file.

name: default
data-dir: /var/lib/quorate

# Only this machine can connect. To let others in, use this machine's own address and set up TLS.
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379

# A cluster of one member. For a cluster of three, replace these lines on each machine before the first start: the member
# reads initial-cluster only while its data directory is empty. For example, on the machine 10.0.0.1 with `name: node1`:
#
#   listen-peer-urls: http://10.0.0.1:2380
#   initial-advertise-peer-urls: http://10.0.0.1:2380
#   initial-cluster: node1=http://10.0.0.1:2380,node2=http://10.0.0.2:2380,node3=http://10.0.0.3:2380
#   initial-cluster-token: a-name-of-your-choice
listen-peer-urls: http://localhost:2380
initial-advertise-peer-urls: http://localhost:2380

# Deletes old revisions after this time. Kubernetes does that itself: leave this at "0" for it.
auto-compaction-retention: "0"
