# Configuration of the service `quorate`. After a change: systemctl restart quorate
#
# Keys are etcd's flags. /usr/share/doc/quorate/node.yaml explains all of them. The server does not read ETCD_* variables
# together with this file.

name: default
data-dir: /var/lib/quorate

# Only this machine can connect. To let others in, use this machine's own address and set up TLS.
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379

# A cluster of one member. For a cluster of several machines, `quorateutl setup cluster` creates the configuration and the
# certificates of each one.
listen-peer-urls: http://localhost:2380
initial-advertise-peer-urls: http://localhost:2380

# Deletes old revisions after this time. Kubernetes does that itself: leave this at "0" for it.
auto-compaction-retention: "0"
