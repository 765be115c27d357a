# shellcheck shell=bash
# shellcheck disable=SC2029 # the machines run the commands that the workstation has put together
# docs/apps/go-zero.md. Machine 4 runs twelve services with proxies, and machine 5 twelve without. Then each member fails.
for n in 1 2 3 4 5; do boot $n; done
substitute 10.0.1.1 10.0.0.4
APPLICATIONS=(shop stock till web)
FOLDERS=/etc/quorate/clients

quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client shop --dir "$SETUP"
for name in "${APPLICATIONS[@]:1}"; do add_to applications "  $name: {write: [shop/]}"; done
apply
as root

run 'quorateutl setup installer shop'
for name in "${APPLICATIONS[@]:1}"; do install "$name" 4; done
install shop 5
cp bin/{orders,caller,resolver} 10.0.0.4/lib/bin
cp bin/orders 10.0.0.5/lib/bin

take 'Name: orders'
SETTINGS=${COMMAND//10.0.1.1/10.0.0.4}
take '[Unit]'
GROUP=$(sed -n 's/^SupplementaryGroups=//p' <<<"$COMMAND")
run 'quoratectl put'
# within GROUP NUMBER COMMAND: runs it on a machine, as a user who has only this group.
within() { ssh "root@10.0.0.$2" "cd / && exec setpriv --reuid 5000 --regid 5000 --groups $1 $3"; }
for n in $(seq 10 21); do
    index=$((n % ${#APPLICATIONS[@]}))
    name=${APPLICATIONS[index]}
    sed "s/:8080/:80$n/; s/23791/$((23791 + index))/; s,clients/shop/shop,clients/$name/$name," <<<"$SETTINGS" >"10.0.0.4/lib/$n.yaml"
    within "${GROUP/shop/$name}" 4 "orders /var/lib/$n.yaml" >"proxied-$n.log" 2>&1 &
done
is_listed() { [ "$(quoratectl get --prefix "shop/services/$1/" --keys-only | grep -c .)" = 12 ]; }
await is_listed orders
run 'quoratectl services'
printed 10.0.0.4:8021
within "$GROUP" 4 'caller /var/lib/12.yaml' | grep -x SERVING
echo 'limit: 10' >workstation/orders.yaml
run 'quoratectl import'

# A neighbor can neither read the key nor use the proxy with a certificate of its own.
refused 'Permission denied' within quorate-web 4 "cat $FOLDERS/shop/shop.key"
through_proxy() {
    ssh root@10.0.0.4 quoratectl --endpoints 127.0.0.1:23791 --cacert $FOLDERS/shop/shop-proxy.pem --command-timeout 2s "$@" get shop/settings/orders
}
through_proxy --cert $FOLDERS/shop/shop.pem --key $FOLDERS/shop/shop.key
fails through_proxy --cert $FOLDERS/web/web.pem --key $FOLDERS/web/web.key
fails through_proxy

# With a user of its own, a proxy can register itself.
sh "$SETUP/clients/web/proxy.sh" --resolver-prefix shop/proxies --resolver-ttl 60 >listed.log 2>&1 &
is_registered() { quoratectl get --prefix shop/proxies/ --keys-only | grep 23794; }
await is_registered

take 'sysctl -w'
on 10.0.0.5
for n in $(seq 10 21); do
    sed "s/10.0.0.4:8080/10.0.0.5:80$n/; s/127.0.0.1:23791/10.0.0.1:2379, 10.0.0.2:2379, 10.0.0.3:2379/; s/shop-proxy/ca/; s,/orders,/direct," \
        <<<"$SETTINGS" >"10.0.0.5/lib/$n.yaml"
    within "$GROUP" 5 "orders /var/lib/$n.yaml" >"direct-$n.log" 2>&1 &
done
await is_listed direct

take 'resolver serve'
within "$GROUP" 4 "bash -c '. $FOLDERS/shop/env && $(localize "$COMMAND")'" >resolver.log 2>&1 &
take 'resolver call'
await within "$GROUP" 4 "bash -c '. $FOLDERS/shop/env && $COMMAND'"

registrations() { quoratectl get --prefix shop/services/orders/ -w json | jq -c .kvs; }
REGISTRATIONS=$(registrations)
ALL_ENDPOINTS=$ETCDCTL_ENDPOINTS
LIMIT=10
have_limit() { [ "$(grep -lF "the limit is $LIMIT" "$1"-*.log | wc -l)" = 12 ]; }
# survive MACHINE EVENT KIND …: changes a setting while a member is out, and waits until these kinds of services have it.
survive() {
    local began=$SECONDS kind ETCDCTL_ENDPOINTS
    ETCDCTL_ENDPOINTS=$(tr , '\n' <<<"$ALL_ENDPOINTS" | grep -vF "10.0.0.$1" | paste -sd ,)
    export ETCDCTL_ENDPOINTS
    LIMIT=$((LIMIT + 1))
    await quoratectl --command-timeout 1s put shop/settings/orders "limit: $LIMIT"
    echo "$2: the setting is written after $((SECONDS - began)) s"
    for kind in "${@:3}"; do
        await have_limit "$kind"
        echo "$2: the $kind services have the setting after $((SECONDS - began)) s"
    done
    # Longer than an election and a lease of go-zero.
    while [ $((SECONDS - began)) -lt 15 ]; do sleep 0.5; done
    [ "$(registrations)" = "$REGISTRATIONS" ] || die "a service has lost its lease"
    [ "${*: -1}" != direct ] || await is_listed direct
    echo "$2: all are listed after $((SECONDS - began)) s"
}
for n in 1 2 3; do
    ip link set "port$n" nomaster
    survive $n "node$n has lost power" proxied direct
    ssh "root@10.0.0.$n" "kill -KILL $(cat "10.0.0.$n/lib/pid")"
    ip link set "port$n" master hub
    ssh "root@10.0.0.$n" systemctl restart quorate
    await quoratectl endpoint health
done
for n in 1 2 3; do
    ssh "root@10.0.0.$n" "kill -STOP $(cat "10.0.0.$n/lib/pid")"
    survive $n "node$n is frozen" proxied
    ssh "root@10.0.0.$n" "kill -CONT $(cat "10.0.0.$n/lib/pid")"
    await quoratectl endpoint health
done

# The services keep running through a renewal, with the certificate that they have read.
cp -r "$SETUP/clients/shop" 10.0.0.4/root/leaked
quorateutl setup renew shop --dir "$SETUP"
install shop 4 >printed
fails grep Restarting printed
survive 0 "the certificate is renewed" proxied
through_proxy --cert leaked/shop.pem --key leaked/shop.key
cp -r "$SETUP" outdated
quorateutl setup renew shop --revoke --dir "$SETUP"
install shop 4
await through_proxy --cert $FOLDERS/shop/shop.pem --key $FOLDERS/shop/shop.key
refused Revoked through_proxy --cert leaked/shop.pem --key leaked/shop.key
ssh root@10.0.0.4 "echo >>$FOLDERS/shop/env"
install shop 4 >printed
printed 'Restarting the proxy'
SETUP=outdated refused 'out of date' install shop 4
quorateutl setup cluster node1=10.0.0.9 --client shop --dir other
SETUP=other refused 'another cluster' install shop 4

# The services were this page's clients.
check_clients() { :; }
