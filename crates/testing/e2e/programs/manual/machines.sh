# shellcheck shell=bash
# The machines of the pages, with the files of `quorateutl setup`, and stand-ins for systemd.
declare -A ADDRESSES=([node1]=10.0.0.1 [node2]=10.0.0.2 [node3]=10.0.0.3 [b1]=10.1.0.1 [b2]=10.1.0.2 [b3]=10.1.0.3)
declare -A PIDS=()
ip route add local 10.1.0.0/24 dev lo src 127.0.0.1

settings() { echo "$WORK/$1/etc/quorate/quorate.yaml"; }

# edit SCRIPT MACHINE …: changes their settings with sed.
edit() {
    local name
    for name in "${@:2}"; do sed -i -e "$1" "$(settings "$name")"; done
}

# Gives each machine its files, and adds the continuous backup. All are configured as founders.
provision() {
    local MACHINE
    for MACHINE in "$@"; do
        mkdir -p "$MACHINE"/{etc/quorate,etc/cron.d,var/lib/quorate,usr/local/bin}
        # As in production, the data directory is a mount point, which cannot be renamed.
        mount --bind "$MACHINE/var/lib/quorate" "$MACHINE/var/lib/quorate"
        rm -rf "quorate-setup/members/$MACHINE"
        sed -i "/^  $MACHINE:/d; /^members:/a\\  $MACHINE: ${ADDRESSES[$MACHINE]}" quorate-setup/cluster.yaml
        quorateutl setup installer "$MACHINE" >/dev/null
        cp certs/backup.key "quorate-setup/members/$MACHINE"/* "$MACHINE/etc/quorate"
        localize "$(cat "$(settings "$MACHINE")")
backup:
  destination: s3://my-bucket/quorate
  encryption-key-file: /etc/quorate/backup.key" >localized
        mv localized "$(settings "$MACHINE")"
        edit "/^initial-cluster:/c $FOUNDERS" "$MACHINE"
        # At the default cost, each login of an unoptimized build takes most of a second.
        edit '/^initial-cluster-state:/s/existing/new/; /^max-learners:/d; 1i bcrypt-cost: 4' "$MACHINE"
    done
}

is_running() { [ -n "${PIDS[$1]:-}" ] && kill -0 "${PIDS[$1]}" 2>/dev/null; }
has_stopped() { ! is_running "$1"; }

start() {
    local name
    for name in "$@"; do
        is_running "$name" && continue
        quorate --config-file "$(settings "$name")" >"$WORK/$name/journal" 2>&1 &
        PIDS[$name]=$!
    done
}

# end SIGNAL MACHINE …
end() {
    local name
    for name in "${@:2}"; do has_stopped "$name" || kill "-$1" "${PIDS[$name]}"; done
    for name in "${@:2}"; do [ -z "${PIDS[$name]:-}" ] || wait "${PIDS[$name]}" 2>/dev/null || true; done
}

lose_disk() {
    local name
    end KILL "$@"
    for name in "$@"; do rm -r "$WORK/$name/var/lib/quorate/"*; done
}

has_logged() { grep -qF -- "$2" "$WORK/$1/journal"; }

# Like the unit, a start waits until the member serves, unless it has --no-block.
systemctl() {
    case $1 in
    status) is_running "$MACHINE" || return 3 ;;
    stop) end TERM "$MACHINE" ;;
    restart) end TERM "$MACHINE" && systemctl start ;;
    start | enable)
        start "$MACHINE"
        [[ $* == *--no-block* ]] || await has_logged "$MACHINE" 'ready to serve'
        ;;
    *) return 1 ;;
    esac
}
journalctl() { tail -n "$4" "$WORK/$MACHINE/journal"; }
# The machines share /etc.
quorateutl() {
    if [[ $1 = member && $* != *--config-file* ]]; then set -- "$@" --config-file "$(settings "$MACHINE")"; fi
    command quorateutl "$@"
}
# The test has only one user.
sudo() { "${@:3}"; }

# Prints the client URLs of these machines.
urls() {
    local name list=
    for name in "$@"; do list+=,https://${ADDRESSES[$name]}:2379; done
    echo "${list#,}"
}

# at MACHINE ARGUMENT …: runs quoratectl against one member.
at() { ETCDCTL_ENDPOINTS=$(urls "$1") quoratectl "${@:2}"; }

healthy() { ETCDCTL_ENDPOINTS=$(urls "$@") await quoratectl endpoint health; }
put() { await quoratectl put "$@"; }
has_value() {
    local value
    value=$(quoratectl get --print-value-only "$1") && [ "$value" = "$2" ]
}
# Prints the ID of the member at this machine's address.
id_of() { eventually quoratectl member list | grep -F "//${ADDRESSES[$1]}:2380" | cut -d , -f 1; }

newest_revision() { quoratectl get greeting -w json | grep -oE '"revision":[0-9]+' | cut -d : -f 2; }

# Succeeds if the backup has the cluster's newest revision.
is_uploaded() {
    local revision
    revision=$(newest_revision) &&
        quorateutl backup list --from "$WORK/bucket" -w json | grep -F "\"lastRevision\":$revision,"
}

# From here on, only the password identifies the client, because its certificate does not name a user.
log_in() { export ETCDCTL_USER=root:secret ETCDCTL_CERT=$WORK/certs/operator.pem ETCDCTL_KEY=$WORK/certs/operator.key; }

has_root() { quoratectl user add root:secret || quoratectl user get root; }

# Brings the three provisioned machines to the state at the end of docs/operate/production.md, with one key and running clients.
start_cluster() {
    start node1 node2 node3
    healthy node1 node2 node3
    put greeting hello
    await has_root
    await quoratectl auth enable
    log_in
    edit '/^initial-cluster-state:/s/new/existing/' node1 node2 node3
    start_clients
}

# Runs the command that a restore on MACHINE has printed on the other voters, with a copy of the snapshot $1 if there is one.
restore_others() {
    local name line
    line=$(grep -F -e --plan "$WORK/printed")
    for name in node1 node2 node3; do
        [ $name != "$MACHINE" ] || continue
        [ -z "${1:-}" ] || cp "$MACHINE/$1" $name
        (cd $name && eval "${line//$WORK\/$MACHINE/$WORK/$name}")
    done
}

# restore_newest PREVIOUS [FLAG …]: the procedure "Undo a recovery", or a restore of the current data if PREVIOUS is empty.
restore_newest() {
    local MACHINE
    end TERM node1 node2 node3
    for MACHINE in node1 node2 node3; do
        rm -f $MACHINE/newest.db
        quorateutl member export $MACHINE/newest.db ${1:+--previous "$1"} --config-file "$(settings $MACHINE)" | sed -n "/^Term/s/$/ $MACHINE/p"
    done >positions
    MACHINE=$(sort -V positions | awk 'END { print $NF }')
    (cd "$MACHINE" && quorateutl member restore newest.db --config-file "$(settings "$MACHINE")" "${@:2}") >printed
    restore_others newest.db
    start node1 node2 node3
    healthy node1 node2 node3
}

# The procedure "Replace one member", for the pages that link to it.
replace() {
    local MACHINE=$1 old
    end TERM "$1"
    quorateutl member set-aside --config-file "$(settings "$1")"
    old=$(id_of "$1" || true)
    [ -z "$old" ] || await quoratectl member remove "$old"
    await quoratectl member add "$1" --learner --peer-urls "https://${ADDRESSES[$1]}:2380"
    systemctl start
    await quoratectl member promote "$(id_of "$1")"
}

# The procedure "Add a replica by hand", from the new machine's settings on.
add_replicas() {
    local name
    for name in "$@"; do
        edit '/^quota-backend-bytes:/d; /^initial-cluster-state:/s/new/existing/; 1i replica: true' "$name"
        await quoratectl member add "$name" --learner --peer-urls "https://${ADDRESSES[$name]}:2380"
        start "$name"
        healthy "$name"
    done
}

allow_standby() { edit '1i max-learners: 4' "$@"; }

# Succeeds if exactly these members vote.
are_voters() { [ "$(quoratectl member list | awk -F ', ' '$6 == "false" { print $3 }' | sort | xargs)" = "$*" ]; }

quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client operator >/dev/null
FOUNDERS=$(grep ^initial-cluster: quorate-setup/members/node1/quorate.yaml)
mkdir certs
cp quorate-setup/clients/root/* quorate-setup/clients/operator/operator.* certs
openssl rand -hex 32 >certs/backup.key
provision node1 node2 node3
ETCDCTL_ENDPOINTS=$(urls node1 node2 node3)
export ETCDCTL_ENDPOINTS ETCDCTL_CACERT=$WORK/certs/ca.pem ETCDCTL_CERT=$WORK/certs/root.pem ETCDCTL_KEY=$WORK/certs/root.key
