# shellcheck shell=bash
# shellcheck disable=SC2029 # a machine runs the commands that the installer has printed
# The installer with settings and files that the operator has added.
for n in 1 2 3; do boot $n; done

# One machine was started with the package's settings by mistake.
ssh root@10.0.0.1 systemctl start quorate
(cd workstation && quorateutl setup cluster node1=10.0.0.1)
await ssh root@10.0.0.1 systemctl is-active quorate
refused 'data of another member' install node1 1
ssh root@10.0.0.1 "$(grep '^  ' printed)"
# A failed login does not use up the permission to create the cluster either.
quorateutl setup installer node1 --dir "$SETUP" | (sleep 0.5) || true
run 'quorateutl setup installer'
grep -x 'initial-cluster-state: existing' 10.0.0.1/etc/quorate/quorate.yaml
ssh root@10.0.0.1 'systemctl stop quorate && quorateutl member set-aside'
rm -r "$SETUP"

quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client shop --dir "$SETUP"
as root
add_to settings '  target-voters: 3'
echo old | tee "$SETUP/secrets/backup.key" >"$SETUP/members/node1/extra"

# The first members wait for the last one. After a restart, they no longer create the cluster, and the installer says what to do.
install node1 1 >printed
printed 'waits for all other members'
ssh root@10.0.0.1 systemctl restart quorate
install node2 2
install node1 1 >printed
printed 'will not create one'
eval "$(grep '^  date' printed)"
for n in 1 2 3; do install "node$n" $n; done
await quoratectl endpoint health

# A new setting is installed, and waits for a restart. A bad one is not installed.
add_to settings '  leader-priority: high'
refused leader-priority install node3 3
describe 's/priority: high/priority: 7/'
for n in 1 2; do install node3 3 >printed && printed 'systemctl restart'; done
ssh root@10.0.0.3 systemctl restart quorate
await quoratectl endpoint health
install node3 3 >printed && printed 'needs no restart'

# The setup's list never replaces one of the operator's.
LIST=10.0.0.2/etc/quorate/revocations.crl
sed -n '/^-----BEGIN/,$p' "$SETUP/members/node2/revocations.crl" | tee own.crl >$LIST
install node2 2 >printed
printed 'is your own list, and was kept'
cmp own.crl $LIST

# A revocation reaches a machine that has the operator's own certificate and edited files, and keeps those.
ETC=10.0.0.1/etc/quorate
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=company -keyout own.key -out own.pem \
    -addext subjectAltName=IP:10.0.0.1,IP:127.0.0.1 -addext basicConstraints=CA:FALSE
for kind in pem key; do cat own.$kind >$ETC/server.$kind; done
echo rotated >$ETC/backup.key
echo edited >$ETC/extra
quorateutl setup renew shop --revoke --dir "$SETUP"
quorateutl setup renew node1 --dir "$SETUP"
install node1 1 >printed
printed 'server.pem is from another CA'
printed 'backup.key differs'
printed 'extra differs'
for kind in pem key; do cmp own.$kind $ETC/server.$kind; done
for file in peer.pem peer.key revocations.crl; do cmp "$SETUP/members/node1/$file" $ETC/$file; done
[ "$(cat $ETC/backup.key)" = rotated ]
[ "$(cat $ETC/extra)" = edited ]

refused 'is your own list' install node2 2
cmp own.crl $LIST

# The way back to the setup's files.
cat "$SETUP/members/node2/revocations.crl" >$LIST
install node2 2
rm $ETC/{server.pem,server.key,backup.key}
install node1 1
for file in server.pem server.key; do cmp "$SETUP/members/node1/$file" $ETC/$file; done
cmp "$SETUP/secrets/backup.key" $ETC/backup.key

check_clients() { await quoratectl endpoint health; }
