# shellcheck shell=bash
# shellcheck disable=SC1090,SC1091 # the environments exist only while the test runs
# shellcheck disable=SC2029 # the machines run the commands that the workstation has printed
# The production setup, a service, applications and certificates, followed by a restore. manual.rs lists the sections.
for n in 1 2 3 4; do boot $n; done

# Start the cluster. One machine was started with the package's settings by mistake.
ssh root@10.0.0.2 systemctl start quorate
run 'quorateutl setup cluster'
await ssh root@10.0.0.2 systemctl is-active quorate
refused 'data that is not this member' apply
[ ! -e 10.0.0.1/etc/quorate/server.pem ]
ssh root@10.0.0.2 'systemctl stop quorate && quorateutl member set-aside'
# The operator has chosen another disk for one member.
command install -d -o 4711 10.0.0.3/lib/disk 10.0.0.4/lib/disk
describe 's,node3: .*,node3: {address: 10.0.0.3\, settings: {data-dir: /var/lib/disk/data}},'
run 'quorateutl setup apply'
run '. quorate-setup/clients/shop/env'
run 'quoratectl put'
[ "$STEP" -le 4 ]
take members:
run 'quorateutl setup apply --dry-run'
printed 'as described'
refused 'the machine of node3' install node1 3

refused 'permission denied' quoratectl put shopping/open yes
[ "$(cat 10.0.0.[123]/etc/quorate/quorate.yaml | grep -c '^initial-cluster-state: existing')" = 3 ]
await grep -q AuthEnable 10.0.0.[123]/log/quorate/audit.log
# Python 3.13 verifies as strictly.
openssl verify -x509_strict -purpose sslserver -CAfile "$ETCDCTL_CACERT" "$SETUP/members/node1/server.pem"
get() { curl --noproxy '*' --fail --silent --show-error "$@"; }
get --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" https://10.0.0.1:2379/health
fails get --insecure https://10.0.0.1:2379/health
fails get --insecure --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" https://10.0.0.1:2380/version
get --output runbook http://10.0.0.1:2381/console/docs/reference/alerts.md
grep -q etcdNoLeader runbook
fails get --data '{"key":"AA=="}' http://10.0.0.1:2381/v3/kv/range

# Deploy a service. Without systemd, the unit's command runs here, and its server is healthy while a file exists.
take '[Unit]'
UNIT=${COMMAND//$'\\\n'/}
UNIT=${UNIT//\/etc\/shop/$SETUP/clients/shop}
UNIT=${UNIT/\/usr\/local\/bin\/shop-web/python3 -m http.server --bind 127.0.0.1 --directory web 8080}
mkdir web
take 'systemctl enable'
(
    unset "${!ETCDCTL_@}"
    export no_proxy=127.0.0.1
    eval "$(sed -n 's/^Environment=/export /p; s,^ExecStart=/usr/bin/,exec ,p' <<<"$UNIT")"
) >service.log 2>&1 &
SERVICE=$!
take 'quoratectl services'
is_listed() { attempt && grep -q 10.0.1.1:8080 printed; }
is_unlisted() { attempt && ! grep -q 10.0.1.1:8080 printed; }
touch web/health
await is_listed
rm web/health
await is_unlisted
touch web/health
await is_listed
kill $SERVICE
wait $SERVICE || true
await is_unlisted

# Add an application
as root
add_block applications
run 'quorateutl setup apply'
as billing
[ "$(quoratectl get --print-value-only shop/open)" = yes ]
refused 'permission denied' quoratectl put shop/open no
as root

# Remove an application
cp -r "$SETUP/clients/billing" old-billing
describe '/^  billing:/d'
refused 'not confirmed' apply </dev/null
quoratectl user get billing
run 'quorateutl setup apply' <<<y
[ ! -e "$SETUP/clients/billing" ]
quoratectl user add billing --no-password
is_rejected old-billing 1 2 3

# Other users
run 'quorateutl setup client'
run 'quoratectl user add alice'
refused 'already exists' quoratectl user add alice --no-password --prefix other/
quoratectl role add wide
quoratectl role grant-permission wide read --from-key a
refused 'other permissions' quoratectl user add wide --no-password --prefix wide/

# Replace a machine
power_off 3
describe 's/address: 10.0.0.3/address: 10.0.0.4/'
run 'quorateutl setup apply' <<<y
as root
quoratectl endpoint health
quoratectl user get alice

# Renew the certificates
cp -r "$SETUP/clients/shop" old-shop
start_writer old-shop
await eval 'quoratectl get shop/counter | grep .'
OLD=$(served 10.0.0.1:2379)
run 'quorateutl setup renew'
run 'quorateutl setup apply'
for pair in server:2379 peer:2380; do
    NEW=$(openssl x509 -noout -serial -in "$SETUP/members/node3/${pair%:*}.pem")
    [ "$(served "10.0.0.4:${pair#*:}")" = "$NEW" ]
done
[ "$(served 10.0.0.1:2379)" != "$OLD" ]
stop_writer

# Revoke a certificate. The thief has the one from before the renewal.
cp -r "$SETUP" outdated
(. old-shop/env && ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 exec quoratectl watch shop/counter --rev 1) >watched 2>&1 &
THIEF=$!
await grep -q PUT watched
run 'quorateutl setup renew shop'
run 'quorateutl setup apply'
await grep -q 'certificate was revoked.*"shop"' 10.0.0.1/journal
await grep -q 'Warning: .*was revoked' watched
kill $THIEF 2>/dev/null || true
install node2 2 >printed && printed 'rejects the revoked'
refused 'take back the revocation' quorateutl setup apply --dir outdated
SETUP=$WORK/outdated refused 'take back the revocation' install node1 1
is_rejected old-shop 1 2 4

# The same for root and for a member, whose own connections continue with its new certificate.
cp -r "$SETUP/clients/root" old-root
cp -r "$SETUP/members/node2" old-node2
(cd workstation && quorateutl setup renew root node2 --revoke)
apply
is_rejected old-root 1 2 4
await grep -q 'certificate was revoked.*"node2"' 10.0.0.1/journal
refused revoked get --insecure --cert old-node2/peer.pem --key old-node2/peer.key https://10.0.0.1:2380/version
await quoratectl endpoint health

# Replace the CAs, while an application connects for each write. It gets its files once.
cp -r "$SETUP/clients/shop" application
ln -s application current
start_writer current
cp -r "$SETUP" old-cas
run 'quorateutl setup renew --ca'
STATUS=1 run 'quorateutl setup apply' </dev/null
printed 'give every client its new folder'
refused 'not confirmed' apply --yes </dev/null
cp -r "$SETUP/clients/shop" application1
ln -sfn application1 current
apply <<<y
stop_writer
(. application/env && refused Unknown quoratectl --command-timeout 1s get shop/counter)
SETUP=$WORK/old-cas refused 'does not know' install node1 1

# Certificate errors
STATUS=1 run ETCDCTL_ENDPOINTS=
journalctl() { grep -v revoked "$WORK/10.0.0.1/journal"; }
run journalctl
take 'ROCKSDB_LIB_DIR=auto cargo install'

# A restore knows that node3 has moved.
quoratectl snapshot save backup.db
quoratectl del shop/counter
for n in 1 2 4; do
    ssh root@10.0.0.$n systemctl stop quorate
    cp backup.db 10.0.0.$n/lib
done
ssh root@10.0.0.1 quorateutl member restore /var/lib/backup.db >printed
printed 'node3=https://10.0.0.4:2380'
for n in 2 4; do ssh root@10.0.0.$n "$(grep -e --plan printed)"; done
for n in 1 2 4; do ssh root@10.0.0.$n systemctl start quorate; done
await quoratectl endpoint health

# No disk is mounted.
for n in 1 2 4; do ssh root@10.0.0.$n systemctl stop quorate; done
DISKS=(10.0.0.{1,2}/lib/quorate 10.0.0.4/lib/disk)
for disk in "${DISKS[@]}"; do mv "$disk" "$disk.away" && mkdir "$disk"; done
refused 'no machine in cluster.yaml has data' apply
for disk in "${DISKS[@]}"; do rmdir "$disk" && mv "$disk.away" "$disk"; done

# A machine is reinstalled while the others are down. It must not create a cluster.
rm -r 10.0.0.2/etc/quorate 10.0.0.2/lib/quorate/*
refused 'no voter answers' apply
ssh root@10.0.0.2 systemctl start quorate
await grep -q 'no member with data responds' 10.0.0.2/journal
for n in 1 4; do ssh root@10.0.0.$n systemctl start quorate; done
ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 await quoratectl endpoint health
apply --yes

# A damaged file is reported, and the advice repairs it.
echo garbage >"$SETUP/clients/shop/shop-proxy.pem"
apply >printed
printed 'shop-proxy.pem or its key is unusable.*setup renew shop'
rm "$SETUP"/clients/shop/shop-proxy.{pem,key}
quorateutl setup renew shop --dir "$SETUP"
openssl x509 -noout -in "$SETUP/clients/shop/shop-proxy.pem"

check_clients() {
    await quoratectl endpoint health
    as shop
    [ "$(quoratectl get --print-value-only shop/counter)" = "$(cat last-count)" ]
}
