# shellcheck shell=bash
# shellcheck disable=SC2029 # the machines run the commands that the workstation has printed
# The operator's procedures, one after the other on the same production cluster. manual.rs lists their sections.
# With QUORATE_FULL, it includes the rarer ones. With QUORATE_PREVIOUS, that release creates the cluster.
is_full() { [ -n "${QUORATE_FULL:-}" ]; }
[ -z "${QUORATE_PREVIOUS:-}" ] || OLD_PROGRAMS=$(dirname "$QUORATE_PREVIOUS")
OLD_UTL=$(realpath "$OLD_PROGRAMS/quorateutl")
for n in 1 2 3 4 5; do boot $n; done
substitute 10.1.0.1 10.0.0.5
VOTERS=(10.0.0.1 10.0.0.2 10.0.0.3)
REPLICAS=
PROCEDURES=0

healthy() { await quoratectl endpoint health --cluster; }
# Runs COMMAND on these machines, one at a time.
roll() { for machine; do on "$machine" && healthy; done; }
# configure TEXT MACHINE …: appends to their configuration files, and to all on the workstation.
configure() {
    local file
    for file in "${@:2}"; do echo "$1" >>"$file/etc/quorate/quorate.yaml"; done
    for file in "$SETUP"/members/*/quorate.yaml; do echo "$1" >>"$file"; done
}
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

# upgrades.md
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

# audit.md, on a member that is configured as by version 0.5.
sed -i 's,output: .*,output: stdout,' 10.0.0.1/etc/quorate/quorate.yaml
install node1 1 >printed
printed 'the journal drops audit records'
take audit:
sed -i "/^audit:/{n;s,.*,${COMMAND#*$'\n'},}" 10.0.0.[123]/etc/quorate/quorate.yaml "$SETUP"/members/*/quorate.yaml
run 'install -d' "${VOTERS[@]}"
run 'sudo -u quorate quorate check' 10.0.0.1
take 'systemctl restart'
roll 10.0.0.1
ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 quoratectl put audited yes
await grep -q '"key":"audited"' 10.0.0.1/log/quorate/audit.log
take jq
(cd 10.0.0.1/log/quorate && eval "${COMMAND//\/config\/db/audited}") | grep -q '"method":"Put"'

# backup.md. Each machine has the destination at /var/bucket.
take backup:
configure "${COMMAND/s3:\/\/my-bucket\/quorate//var/bucket}" "${VOTERS[@]}"
# Two members that get the setting within a second can each begin a timeline, and the page shows only one.
run 'systemctl restart' 10.0.0.1
await quorateutl backup verify --from bucket --quick
healthy

# replicas.md. Its restart also gives the other members the settings above.
take max-learners
configure "$COMMAND" "${VOTERS[@]}"
take 'systemctl restart'
roll "${VOTERS[@]}"
run 'quorateutl setup member b1'
poll 'quoratectl member add b1'
run 'quorateutl setup installer b1'
poll 'sudo -u quorate quorate check' 10.0.0.5
run 'systemctl start' 10.0.0.5
poll 'quoratectl member list'
REPLICAS=b1
check_clients

# membership.md
if is_full; then
    (cd workstation && quorateutl setup member node4=10.0.0.4)
    install node4 4
    poll 'quoratectl member add node4'
    run 'systemctl start' 10.0.0.4
    poll 'quoratectl member promote'
    poll 'quoratectl endpoint health'
    poll 'quoratectl member remove node4'
    run 'systemctl disable' 10.0.0.4
    sed -i 's%,node4=[^,]*%%' "$SETUP"/members/node[123]/quorate.yaml
    sed -i 's%,https://10.0.0.4:2379%%' "$SETUP"/clients/*/env
    run 'quorateutl setup renew node4'
    sed -i /node4/d printed
    follow_printed
    # Members from version 0.5 have had no revocation list so far.
    if grep -q 'until it is restarted' printed; then COMMAND='systemctl restart quorate' roll "${VOTERS[@]}" 10.0.0.5; fi
    run 'rm -r'
    check_clients
fi
run 'systemctl stop' 10.0.0.3
run 'quorateutl member set-aside' 10.0.0.3
poll 'quoratectl member remove'
poll 'quoratectl member add'
run 'systemctl start' 10.0.0.3
poll 'quoratectl member promote'
poll 'quoratectl endpoint health'
check_clients

# storage-engines.md
FIRST=$STEP
for machine in "${VOTERS[@]}"; do
    STEP=$FIRST
    run 'systemctl stop' "$machine"
    run 'sudo -u quorate quorateutl convert' "$machine"
    take storage:
    echo "$COMMAND" >>"$machine/etc/quorate/quorate.yaml"
    run 'sudo -u quorate quorate check' "$machine"
    run 'systemctl start' "$machine"
    poll 'quoratectl endpoint health'
    is_full || break
done
check_clients

# tls.md
cp -r "$SETUP/clients/shop" old-shop
for beginning in 'quorateutl setup renew' 'quorateutl setup renew shop --revoke'; do
    run "$beginning"
    cp printed next-steps
    run 'quorateutl setup installer node1'
    cp next-steps printed
    follow_printed
done
is_rejected old-shop 1 2 3 5
check_clients

# backup.md, continued, and snapshots.md
# The quick restarts can have left writes without a time, and the warning about that is not on the page.
for beginning in list verify verify; do
    take "quorateutl backup $beginning"
    COMMAND+=' 2>/dev/null'
    await attempt_and_report
done
take '#!/bin/sh'
echo "$COMMAND" >10.0.0.1/local/quorate-backup
chmod +x 10.0.0.1/local/quorate-backup
cp "$SETUP"/clients/root/root.{pem,key} 10.0.0.1/etc/quorate
run /usr/local/bin/quorate-backup 10.0.0.1
run "echo '0 */6" 10.0.0.1
quorateutl snapshot status 10.0.0.1/backups/quorate/*.db

# restore.md. The machine of node2 has been reinstalled.
REVISION=$(quoratectl get shop/ -w json | grep -oP '"revision":\K[0-9]+')
await eval "quorateutl backup list --from bucket -w json | grep -F '\"lastRevision\":$REVISION,'"
if is_full; then
    for machine in "${VOTERS[@]}" 10.0.0.5; do ssh "root@$machine" systemctl stop quorate; done
    rm -r 10.0.0.2/etc/quorate 10.0.0.2/lib/quorate/*
    install node2 2 >printed
    printed 'will not create one'
fi
run 'systemctl stop' "${VOTERS[@]}" 10.0.0.5
run 'quorateutl member restore' 10.0.0.1
substitute PLAN "$(grep -oP -e '--plan \K.*' printed)"
run 'quorateutl member restore' 10.0.0.2 10.0.0.3
run 'systemctl start' "${VOTERS[@]}"
ETCDCTL_ENDPOINTS=https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379 poll 'quoratectl endpoint health'
ssh root@10.0.0.5 quorateutl member set-aside --config-file /etc/quorate/quorate.yaml
await quoratectl member add b1 --learner --peer-urls https://10.0.0.5:2380
ssh root@10.0.0.5 systemctl start quorate
