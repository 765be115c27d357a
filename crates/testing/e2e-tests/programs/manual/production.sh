# shellcheck shell=bash
# shellcheck disable=SC1090,SC1091 # the environments exist only while the test runs
# shellcheck disable=SC2029 # the machines run the commands that the workstation has printed
# production.md, deploy.md, applications.md, tls.md and certificate-authorities.md, followed by a restore.
for n in 1 2 3 4; do boot $n; done

# Start the cluster. One machine was started with the package's settings by mistake.
ssh root@10.0.0.2 systemctl start quorate
run 'quorateutl setup cluster'
await ssh root@10.0.0.2 systemctl is-active quorate
refused 'data of another member' install node2 2
ssh root@10.0.0.2 "$(grep '^  ' printed)"
# A failed login does not use up the permission to create the cluster either.
quorateutl setup installer node1 --dir "$SETUP" | (sleep 0.5) || true
# The operator has chosen another disk for one member.
command install -d -o 4711 10.0.0.3/lib/disk
sed -i '/^data-dir:/c data-dir: /var/lib/disk/data' "$SETUP/members/node3/quorate.yaml"
run 'quorateutl setup installer node1'
run 'quorateutl setup installer node2'
run 'quorateutl setup installer node3'
refused 'the machine of node3' install node1 3
run '. quorate-setup/clients/root/env'
await quoratectl endpoint health
run 'quoratectl user add root'
run 'quoratectl auth enable'
run 'quoratectl user add shop'
run '. quorate-setup/clients/shop/env'
run 'quoratectl put'
[ "$STEP" -le 10 ]

refused 'permission denied' quoratectl put shopping/open yes
[ "$(cat 10.0.0.[123]/etc/quorate/quorate.yaml | grep -c '^initial-cluster-state: existing')" = 3 ]
await grep -q AuthEnable 10.0.0.[123]/log/quorate/audit.log
# Python 3.13 verifies as strictly.
openssl verify -x509_strict -purpose sslserver -CAfile "$ETCDCTL_CACERT" "$SETUP/members/node1/server.pem"
get() { curl --noproxy '*' --fail --silent --show-error "$@"; }
get --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" https://10.0.0.1:2379/health
fails get --insecure https://10.0.0.1:2379/health
fails get --insecure --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" https://10.0.0.1:2380/version
get --output runbook http://10.0.0.1:2381/console/docs/monitoring.md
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
run 'quorateutl setup client'
run 'quoratectl user add billing'
refused 'already exists' quoratectl user add billing --no-password --prefix other/
quoratectl role add wide
quoratectl role grant-permission wide read --from-key a
refused 'other permissions' quoratectl user add wide --no-password --prefix wide/
as billing
[ "$(quoratectl get --print-value-only shop/open)" = yes ]
refused 'permission denied' quoratectl put shop/open no
as root

# Remove an application
cp -r "$SETUP/clients/billing" old-billing
run 'quoratectl user delete billing'
run 'quorateutl setup renew billing'
follow_printed
run 'rm -r'
quoratectl user add billing --no-password
is_rejected old-billing 1 2 3

# Prepare a new machine, with the commands that the first one prints.
ssh root@10.0.0.3 systemctl stop quorate
command install -d -o 4711 10.0.0.4/lib/disk
run 'quorateutl setup member'
mapfile -t NEXT < <(grep -E '^  (quoratectl|ssh)' printed)
run 'quorateutl setup installer node3'
for line in "${NEXT[@]}"; do await eval "$line"; done
as root
await quoratectl endpoint health

# Renew the certificates. Each put makes a new connection, and none may fail.
write_until_renewed() {
    local count=0
    trap - ERR
    until [ -e renewed ]; do
        (. "$(realpath "$1")/env" && quoratectl put shop/counter "$((count + 1))" >/dev/null) || return 1
        count=$((count + 1))
        sleep 0.1
    done
    echo "$count" >last-count
}
cp -r "$SETUP/clients/shop" old-shop
write_until_renewed old-shop &
WRITER=$!
await eval 'quoratectl get shop/counter | grep .'
OLD=$(served 10.0.0.1:2379)
run 'quorateutl setup renew'
run 'quorateutl setup installer node1'
install node2 2
install node3 4
refused 'the machine of node2' install node1 2
for pair in server:2379 peer:2380; do
    NEW=$(openssl x509 -noout -serial -in "$SETUP/members/node3/${pair%:*}.pem")
    [ "$(served "10.0.0.4:${pair#*:}")" = "$NEW" ]
done
[ "$(served 10.0.0.1:2379)" != "$OLD" ]
touch renewed
wait $WRITER

# Revoke a certificate. node2 is configured as by version 0.5, and the thief has the one from before the renewal.
sed -i /crl-file/d 10.0.0.2/etc/quorate/quorate.yaml
rm 10.0.0.2/etc/quorate/revocations.crl
ssh root@10.0.0.2 systemctl restart quorate
await quoratectl endpoint health
cp -r "$SETUP" outdated
(. old-shop/env && ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 exec quoratectl watch shop/counter --rev 1) >watched 2>&1 &
THIEF=$!
await grep -q PUT watched
run 'quorateutl setup renew shop'
run 'quorateutl setup installer node1'
await grep -q 'certificate was revoked.*"shop"' 10.0.0.1/journal
await grep -q 'Warning: .*was revoked' watched
kill $THIEF 2>/dev/null || true
install node3 4
for n in 1 2; do install node2 2 >printed && printed 'until it is restarted'; done
ssh root@10.0.0.2 systemctl restart quorate
await quoratectl endpoint health
install node2 2 >printed && printed 'rejects the revoked'
SETUP=$WORK/outdated refused 'take back the revocation' install node1 1
is_rejected old-shop 1 2 4

# The same for root and for a member, whose own connections continue with its new certificate.
cp -r "$SETUP/clients/root" old-root
cp -r "$SETUP/members/node2" old-node2
(cd workstation && quorateutl setup renew root node2 --revoke) >printed
follow_printed
is_rejected old-root 1 2 4
await grep -q 'certificate was revoked.*"node2"' 10.0.0.1/journal
refused revoked get --insecure --cert old-node2/peer.pem --key old-node2/peer.key https://10.0.0.1:2380/version
await quoratectl endpoint health

# Replace the CAs, while an application connects for each write. It gets its files after the members.
cp -r "$SETUP/clients/shop" application
ln -s application current
rm renewed
write_until_renewed current &
WRITER=$!
# renew_all ROUND
renew_all() {
    (cd workstation && quorateutl setup renew) >printed
    follow_printed
    cp -r "$SETUP/clients/shop" "application$1"
    ln -sfn "application$1" current
    await eval 'quoratectl get shop/counter | grep .'
}
run 'quorateutl setup cluster --dir next-ca'
run 'cat next-ca'
renew_all 1
run 'cp next-ca/ca/*.key'
renew_all 2
run 'cp next-ca/ca/*.pem'
cp -r "$SETUP" before-the-end
renew_all 3
touch renewed
wait $WRITER
(. application1/env && refused UnknownCA quoratectl --command-timeout 1s get shop/counter)
cp outdated/members/node1/*ca.pem before-the-end/members/node1
rm before-the-end/records/authorities.pem
SETUP=$WORK/before-the-end refused 'does not know' install node1 1

# Certificate errors
STATUS=1 run ETCDCTL_ENDPOINTS=
journalctl() { grep -v revoked "$WORK/10.0.0.1/journal"; }
run journalctl
take 'ROCKSDB_LIB_DIR=auto cargo install'

# A restore knows that node3 has moved, although the settings on node1 and node2 don't.
quoratectl snapshot save backup.db
quoratectl del shop/counter
for n in 1 2 4; do
    ssh root@10.0.0.$n systemctl stop quorate
    cp backup.db 10.0.0.$n/lib
done
ssh root@10.0.0.1 quorateutl member restore /var/lib/backup.db --config-file /etc/quorate/quorate.yaml >printed
printed 'has left the cluster'
for n in 2 4; do ssh root@10.0.0.$n "$(grep -e --plan printed)"; done
for n in 1 2 4; do ssh root@10.0.0.$n systemctl start quorate; done
await quoratectl endpoint health

# A machine is reinstalled while the others are down. It must not create a cluster.
for n in 1 2 4; do ssh root@10.0.0.$n systemctl stop quorate; done
rm -r 10.0.0.2/etc/quorate 10.0.0.2/lib/quorate/*
install node2 2 >printed
printed 'will not create one'
await grep -q 'no member with data responds' 10.0.0.2/journal
for n in 1 4; do ssh root@10.0.0.$n systemctl start quorate; done
export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379

check_clients() {
    await quoratectl endpoint health
    as shop
    [ "$(quoratectl get --print-value-only shop/counter)" = "$(cat last-count)" ]
}
