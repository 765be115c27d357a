# shellcheck shell=bash
# `setup apply` under load, with mistakes, machines that are down, and runs that are killed.
for n in 1 2 3 4 5; do boot $n; done
(cd workstation && quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client shop)

pids() { cat 10.0.0.[123]/lib/pid; }
configs() { cat 10.0.0.[123]/etc/quorate/quorate.yaml; }
voters() { as root && quoratectl member list | awk -F ', ' '$6 == "false" { print $3 "=" substr($4, 16, 1) }' | sort | xargs; }

# Kills each run in its first step, and later each time that the step is the same, until one has nothing left to do.
apply_in_pieces() {
    local runs pid step previous='' tenths=0
    for runs in $(seq 200); do
        : >printed
        (cd workstation && exec quorateutl setup apply --yes) >>printed 2>&1 &
        pid=$!
        until step=$(grep -m 1 ' [.][.][.]$' printed) || ! kill -0 $pid 2>/dev/null; do sleep 0.05; done
        if [ "$step" = "$previous" ]; then tenths=$((tenths * 2)); else tenths=2; fi
        previous=$step
        timeout "${tenths}e-1" tail --pid $pid --sleep-interval 0.05 --follow /dev/null || kill -KILL $pid || true
        wait $pid 2>/dev/null && break
        ! grep -q ^Error printed || die "$(cat printed)"
    done
    echo "[$SECONDS s] $runs runs"
    apply >printed
    [ "$(cat printed)" = 'The cluster is as described.' ]
}

apply_in_pieces
as shop
quoratectl put shop/open yes
start_writer "$SETUP/clients/shop"

# A setting that fails the check changes no machine.
BEFORE=$(pids && configs)
add_to settings '  quota-backend-byte: 1GiB'
refused quota-backend-byte apply --dry-run
refused 'None of these steps' apply
describe '/quota-backend-byte:/c\  data-dir: /var/lib/quorate/elsewhere'
refused 'move its data' apply --yes
describe '/elsewhere/c\  backup: {destination: /var/missing}'
refused 'not a directory' apply
describe '/var.missing/d'

# So do certificates that the other members would reject.
quorateutl setup cluster node1=10.0.0.1 --dir company
cp -r "$SETUP" drill
cp company/members/node1/peer.{pem,key} "$SETUP/members/node1"
refused 'would not trust' apply
cp drill/members/node1/peer.{pem,key} "$SETUP/members/node1"

# A copy of the setup for other machines finds the cluster that is running, and neither stops it nor creates a second one.
sed -i '/node[23]:/d; s/node1: 10.0.0.1/copy: 10.0.0.5/; s/write: .shop../write: []/' drill/cluster.yaml
date +%s >drill/records/new-cluster
refused 'machines that cluster.yaml does not have' quorateutl setup apply --dir drill --yes
[ ! -e 10.0.0.5/lib/pid ]
[ "$(pids && configs)" = "$BEFORE" ]

# One that passes it, but ends the member for lack of a privilege, is taken back before the next machine gets it.
BEFORE=$(configs && pids | sed 1d)
add_to settings '  listen-metrics-urls: http://0.0.0.0:81'
refused 'has its old files again, and is healthy' apply
# The member serves with this one, because its own connections work both ways. The last restart would take the quorum.
describe '/listen-metrics-urls:/c\  listen-peer-urls: https://127.0.0.1:2380'
refused 'no other member can connect' apply
[ "$(configs && pids | sed 1d)" = "$BEFORE" ]

# No member is restarted while another is down, but an application can be added.
describe '/listen-peer-urls:/c\  leader-priority: 7'
add_to applications '  web: {read: [shop/]}'
BEFORE=$(pids)
stop_writer
power_off 3
refused 'node1 is not restarted' apply --yes
printed 'node3 is left as it is'
[ "$(pids)" = "$BEFORE" ]
(as web && quoratectl get shop/open | grep yes)
power_on 3
as root
await quoratectl endpoint health
start_writer "$SETUP/clients/shop"

# A file that was changed by hand is reported, and is replaced only on request.
echo 'max-txn-ops: 200' >>10.0.0.2/etc/quorate/quorate.yaml
fails apply --dry-run -w json >status.json
[ "$(jq -c '[.members[].changedByHand]' status.json)" = '[[],["quorate.yaml"],[]]' ]
[ "$(jq '.certificates | length' status.json)" = 13 ]
cp 10.0.0.2/etc/quorate/quorate.yaml edited
describe 's/priority: 7/priority: 8/'
describe 's/node\([13]\): \(.*\)/node\1: {address: \2, settings: {leader-priority: null}}/'
refused 'max-txn-ops: 200' apply --yes
cmp edited 10.0.0.2/etc/quorate/quorate.yaml
apply --overwrite
cat 10.0.0.2/etc/quorate/quorate.yaml.previous* | grep 'max-txn-ops: 200'

# Everything at once: a setting, an application less, a new voter, and a healthy member that moves to another machine.
describe 's/8GiB/9GiB/; /^  web:/d; s/node2: 10.0.0.2/node2: 10.0.0.5/'
add_to members '  node4: 10.0.0.4'
apply_in_pieces
[ "$(voters)" = 'node1=1 node2=5 node3=3 node4=4' ]
[ "$(cat 10.0.0.[1345]/etc/quorate/quorate.yaml | grep -c 9GiB)" = 4 ]
[ "$(quoratectl user list | xargs)" = 'root shop' ]

# The leader leaves, and the machine of a former member returns as a replica.
quoratectl move-leader node4
describe /node4:/d
add_to members '  b1: {address: 10.0.0.2, replica: true}'
apply --yes
[ "$(voters)" = 'node1=1 node2=5 node3=3' ]
[ ! -e "$SETUP/members/node4" ]

# The roles follow a switch without a restart.
await quoratectl site switch node1 node2 b1
BEFORE=$(pids)
apply --yes >printed
printed 'b1 stays a voter'
[ "$(pids)" = "$BEFORE" ]
[ "$(voters)" = 'b1=2 node1=1 node2=5' ]
grep -x 'replica: true' 10.0.0.3/etc/quorate/quorate.yaml
stop_writer

check_clients() { as shop && [ "$(quoratectl get --print-value-only shop/counter)" = "$(cat last-count)" ]; }
