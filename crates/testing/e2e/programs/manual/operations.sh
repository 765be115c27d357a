# shellcheck shell=bash
# shellcheck disable=SC2029 # the machines run the commands that the workstation has printed
# The operator's procedures, one after the other on the same production cluster. manual.rs lists their sections.
# With QUORATE_PREVIOUS, that release creates the cluster.
is_full() { [ -n "${QUORATE_FULL:-}" ]; }
[ -z "${QUORATE_PREVIOUS:-}" ] || OLD_PROGRAMS=$(dirname "$QUORATE_PREVIOUS")
OLD_UTL=$(realpath "$OLD_PROGRAMS/quorateutl")
for n in 1 2 3 4 5; do boot $n; done
substitute 10.1.0.1 10.0.0.5
VOTERS=(10.0.0.1 10.0.0.2 10.0.0.3)
REPLICAS=
PROCEDURES=0

healthy() { await quoratectl endpoint health --cluster; }
# A promotion warns of a member that doesn't answer yet.
has_joined() { ETCDCTL_ENDPOINTS=https://$1:2379 await quoratectl endpoint health; }
members() { quoratectl member list | awk -F ', ' -v role="$1" '$6 == role { print $3 }' | sort | xargs; }

# Fails unless each member has its role, and the application has all that it wrote after the earlier procedures.
check_clients() {
    as root
    healthy
    [ "$(members false)" = 'node1 node2 node3' ]
    [ "$(members true)" = "$REPLICAS" ]
    as shop
    await quoratectl put "shop/procedure/$((PROCEDURES += 1))" finished
    await eval "[ \$(quoratectl get --prefix shop/procedure/ | grep -c finished) = $PROCEDURES ]"
    as root
}

(cd workstation && "$OLD_UTL" setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client shop)
for n in 1 2 3; do "$OLD_UTL" setup installer node$n --dir "$SETUP" | ssh root@10.0.0.$n sh; done
as root
await quoratectl user add root --no-password
quoratectl auth enable
quoratectl user add shop --no-password --prefix shop/
check_clients

# docs/operate/upgrade.md
run '. quorate-setup'
run 'quoratectl endpoint health'
run 'quoratectl snapshot save'
FIRST=$STEP
for machine in "${VOTERS[@]}"; do
    STEP=$FIRST
    run 'sudo apt install' "$machine"
    run 'sudo systemctl start' "$machine"
    poll 'sudo /proc' "$machine"
    printed 'Git SHA: Quorate'
    poll 'quoratectl endpoint health'
done
poll 'quoratectl endpoint hashkv'
run 'sudo systemctl stop' 10.0.0.3
run 'sudo apt install --allow-downgrades' 10.0.0.3
run 'sudo systemctl start' 10.0.0.3
poll 'quoratectl endpoint health'
for n in 3 4 5; do ssh root@10.0.0.$n apt install quorate_NEW_amd64.deb; done
check_clients

# The first apply changes no setting, and leaves the user to the operator until it is handed over.
PIDS=$(cat 10.0.0.[123]/lib/pid)
quorateutl setup installer node1 --dir "$SETUP" >/dev/null
grep -q '^  shop:' "$SETUP/cluster.yaml" || add_to applications '  shop: {write: [shop/]}'
refused 'left alone' apply
[ "$(cat 10.0.0.[123]/lib/pid)" = "$PIDS" ]
quoratectl role add setup/shop
quoratectl user grant-role shop setup/shop
apply

# docs/operate/audit.md, whose settings the members have already.
take audit:
grep -qxF "${COMMAND#*$'\n'}" 10.0.0.1/etc/quorate/quorate.yaml
run 'install -d' "${VOTERS[@]}"
run 'sudo -u quorate quorate check' 10.0.0.1
run 'systemctl restart' 10.0.0.1
healthy
ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 quoratectl put audited yes
await grep -q '"key":"audited"' 10.0.0.1/log/quorate/audit.log
take jq
(cd 10.0.0.1/log/quorate && eval "${COMMAND//\/config\/db/audited}") | grep -q '"method":"Put"'

# docs/operate/backup.md. Each machine has the destination at /var/bucket.
add_block settings
describe 's,destination: .*,destination: /var/bucket,'
echo AWS_REGION=nowhere >"$SETUP/secrets/credentials.env"
run 'quorateutl setup apply'
grep -qa AWS_REGION=nowhere "/proc/$(cat 10.0.0.2/lib/pid)/environ"
await ssh root@10.0.0.1 quorateutl backup verify --quick

rm "$SETUP/secrets/credentials.env"
apply | grep "still has credentials.env"
: >"$SETUP/secrets/credentials.env"

# docs/operate/replicas.md
add_block members
# A cluster from version 0.6 keeps its limit of one learner, which the replica would use up.
grep -q max-learners "$SETUP/cluster.yaml" || add_to settings '  max-learners: 4'
run 'quorateutl setup apply'
poll 'quoratectl member list'
[ ! -s 10.0.0.2/etc/quorate/credentials.env ]
REPLICAS=b1
check_clients

# Members by hand, with the installer in place of apply.
add_to members '  node4: 10.0.0.4'
install node4 4
poll 'quoratectl member add node4'
run 'systemctl start' 10.0.0.4
has_joined 10.0.0.4
poll 'quoratectl member promote'
poll 'quoratectl endpoint health'
poll 'quoratectl member remove node4'
run 'systemctl disable' 10.0.0.4
describe /node4:/d
apply --yes
check_clients
run 'systemctl stop' 10.0.0.3
run 'quorateutl member set-aside' 10.0.0.3
poll 'quoratectl member remove'
poll 'quoratectl member add'
run 'systemctl start' 10.0.0.3
has_joined 10.0.0.3
poll 'quoratectl member promote'
poll 'quoratectl endpoint health'
check_clients

# docs/operate/storage-engines.md
FIRST=$STEP
for machine in "${VOTERS[@]}"; do
    STEP=$FIRST
    run 'systemctl stop' "$machine"
    run 'sudo -u quorate quorateutl convert' "$machine"
    take storage:
    describe "s/: $machine\$/: {address: $machine, settings: {storage: {backend: ${COMMAND##* }}}}/"
    apply
    take 'sudo -u quorate quorate check'
    take 'systemctl start'
    poll 'quoratectl endpoint health'
    is_full || break
done
check_clients

# docs/operate/certificates.md
cp -r "$SETUP/clients/shop" old-shop
for beginning in 'quorateutl setup renew' 'quorateutl setup renew shop --revoke'; do
    run "$beginning"
    run 'quorateutl setup apply'
done
is_rejected old-shop 1 2 3 5
check_clients

# docs/operate/backup.md, continued
# The quick restarts can have left writes without a time, and the warning about that is not on the page.
for beginning in list verify verify; do
    take "quorateutl backup $beginning"
    COMMAND+=' 2>/dev/null'
    # On a busy machine, a second member can begin a timeline before the first has uploaded anything.
    [ $beginning != list ] || COMMAND+=" | awk '!/ to / || !seen++'"
    await attempt_and_report
done
poll 'quoratectl --command-timeout=1h snapshot save'
run 'quorateutl snapshot status'

# docs/recover/restore.md. The machine of node2 has been reinstalled.
REVISION=$(quoratectl get shop/ -w json | grep -oP '"revision":\K[0-9]+')
await eval "quorateutl backup list --from bucket -w json | grep -F '\"lastRevision\":$REVISION,'"
run 'systemctl stop' "${VOTERS[@]}" 10.0.0.5
rm -r 10.0.0.2/etc/quorate 10.0.0.2/lib/quorate/*
refused 'no voter answers' apply
run 'quorateutl member restore' 10.0.0.1
substitute PLAN "$(grep -oP -e '--plan \K.*' printed)"
run 'quorateutl member restore' 10.0.0.2 10.0.0.3
run 'systemctl start' "${VOTERS[@]}"
ETCDCTL_ENDPOINTS=https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379 poll 'quoratectl endpoint health'
apply --yes
