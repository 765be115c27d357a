#!/bin/sh
# Installs the files of one Quorate member. Run it as root on that member's machine. It contains private keys.
#
# Without data on the machine, it installs all files, and starts the member if that belongs to a new cluster.
# If the member has data, it keeps the configuration file, and replaces only the certificates and the revocation list.
set -eu

ETC=/etc/quorate
DATA=/var/lib/quorate
CONFIG=$ETC/quorate.yaml
LIST=$ETC/revocations.crl

fail() {
    echo "Error: $*" >&2
    exit 1
}

# has_setting KEY VALUE: succeeds if the installed configuration has it.
has_setting() { sed -e 's/#.*//' -e "s/[\"' \r]//g" "$CONFIG" 2>/dev/null | grep -qxF "$1:$2"; }

# installed KEY: prints the value of a setting.
installed() { sed -n "s/^$1: *[\"']\{0,1\}\([^\"' #]*\).*/\1/p" "$CONFIG" 2>/dev/null || true; }

has_log() { [ -n "$(find "$(installed data-dir | grep . || echo $DATA)/member" -name '*.wal' -o -name db 2>/dev/null)" ]; }

# is_here HOST: succeeds if it has an address of this machine.
is_here() {
    for address in "$1" $(getent ahosts "$1" | cut -d ' ' -f 1); do
        # Debian gives the machine's own name this address.
        [ "$address" != 127.0.1.1 ] || return 0
        if ip -o address 2>/dev/null | grep -qF " $address/"; then return 0; fi
    done
    return 1
}

# begin NAME TOKEN HOST OTHER=HOST …
begin() {
    NAME=$1
    [ "$(id -u)" = 0 ] || fail "run this script as root, for example with: ssh USER@ADDRESS sudo sh"
    { command -v quorate && getent group quorate; } >/dev/null || fail "install the quorate package on this machine first"
    IS_INSTALLED=false
    if has_setting name "$NAME" && has_setting initial-cluster-token "$2"; then IS_INSTALLED=true; fi
    # Behind NAT, a machine has none of the addresses, so only another member's is a proof.
    if ! is_here "$3"; then
        shift 3
        for other in "$@"; do
            ! is_here "${other#*=}" || fail "this is the machine of ${other%%=*}, not of $NAME. Nothing was changed"
        done
    fi
    if has_log && ! $IS_INSTALLED; then
        fail "this machine has the data of another member or cluster, under the name $(installed name), and nothing was" \
            "changed. If it is the right machine for $NAME, run these commands on it, and try again:
  systemctl stop quorate
  quorateutl member set-aside --config-file $CONFIG"
    fi
    [ -d "$ETC" ] || install -d -m 755 "$ETC"
    STAGED=$(mktemp -d "$ETC/.unfinished-XXXXXX")
    trap 'rm -rf "$STAGED"' EXIT
}

# stage FILE TEXT
stage() {
    printf %s "$2" >"$STAGED/$1"
    chgrp quorate "$STAGED/$1"
    chmod 640 "$STAGED/$1"
}

# Once it has data, the member must never create a cluster again, even if it loses its disk while the others are down.
forbid_new_cluster() {
    if has_setting initial-cluster-state new; then sed -i '/^initial-cluster-state:/s/new/existing/' "$CONFIG"; fi
}

# revoked FILE: prints the serial numbers on a revocation list.
revoked() { [ ! -e "$1" ] || sed -n 's/^revoked \([0-9a-f]*\).*/\1/p' "$1"; }

keep_revocations() {
    for serial in $(revoked "$LIST"); do
        revoked "$STAGED/revocations.crl" | grep -qx "$serial" ||
            fail "your setup is out of date: it would take back the revocation of the certificate $serial. Nothing was" \
                "changed. Use the current setup. If that is lost, copy $LIST from this machine into" \
                "the folder \"records\" of yours as $NAME.crl, run \"quorateutl setup renew $NAME\", and try again."
    done
}

# uses_list FILE: succeeds if both ports of a configuration have the setup's list, and no other.
uses_list() {
    [ "$(grep -ciE '^[^#]*crl-?file' "$1")" = 2 ] && [ "$(grep -c "^[^#]*crl-file:[ \"']*$LIST" "$1")" = 2 ]
}

# A configuration from version 0.5 has no list.
configure_list() {
    cp -p "$CONFIG" "$STAGED/edited"
    awk -v list="$LIST" '
        /^ +crl-file:/ && index($0, list) { next }
        is_first && /^ +[a-z]/ { match($0, /^ +/); print substr($0, 1, RLENGTH) "crl-file: " list; is_first = 0 }
        /^(client|peer)-transport-security:/ { is_first = 1 }
        { print }' "$CONFIG" >"$STAGED/edited"
    if ! uses_list "$STAGED/edited" || ! quorate check --config-file "$STAGED/edited" >/dev/null 2>&1; then
        fail "the files of $NAME were installed, but it still accepts revoked certificates. In $CONFIG, set" \
            "\"crl-file: $LIST\" under client-transport-security and peer-transport-security, and restart it."
    fi
    cp -p "$CONFIG" "$CONFIG.previous"
    sync "$STAGED/edited"
    mv -f "$STAGED/edited" "$CONFIG"
    sync "$ETC"
    echo "Added crl-file to $CONFIG."
}

# Reports on the running process, which may be older than its configuration or its package.
report_revocations() {
    pid=$(systemctl show --property MainPID --value quorate) || pid=unknown
    if [ "$pid" = 0 ]; then
        echo "$NAME is not running. It will reject the revoked certificates when it starts."
    elif grep -qsx crl:revocations /proc/"$pid"/task/*/comm; then
        echo "$NAME rejects the revoked certificates, and closes their connections within seconds."
    else
        echo "Warning: revoked certificates can work on $NAME until it is restarted. Unless you have done so since the last" \
            "revocation, run this on one machine at a time: systemctl restart quorate"
    fi
}

renew() {
    rm "$STAGED/quorate.yaml"
    install_files
    forbid_new_cluster
    if [ -z "$(revoked "$LIST")" ] || uses_list "$CONFIG"; then
        echo "Installed the certificates of $NAME. It uses them without a restart. $CONFIG was kept."
    else
        echo "Installed the certificates of $NAME."
        configure_list
    fi
    [ -z "$(revoked "$LIST")" ] || report_revocations
}

install_files() {
    sync "$STAGED"/*
    mv -f "$STAGED"/* "$ETC"
    sync "$ETC"
}

start_new_cluster() {
    systemctl restart --no-block quorate
    seconds=0
    until has_log; do
        [ $((seconds += 1)) -le 60 ] || fail "$NAME has not started. Read its log with: journalctl -u quorate"
        sleep 1
    done
    forbid_new_cluster
    # The last member can serve within seconds, and the next command may need it.
    for seconds in 1 2 3 4 5; do
        if systemctl is-active --quiet quorate; then break; fi
        sleep 1
    done
    echo "Installed and started $NAME. It serves clients when most of the members are running."
}

finish() {
    ! $IS_INSTALLED || keep_revocations
    # A member that has lost its disk keeps its settings too.
    if $IS_INSTALLED && { has_log || ! has_setting initial-cluster-state new; }; then
        if grep -qxF "$(grep '^initial-advertise-peer-urls:' "$STAGED/quorate.yaml")" "$CONFIG"; then
            renew
            return
        fi
        ! has_log || fail "$NAME has another address on this machine, and nothing was changed. Is this the right machine?"
    fi
    [ ! -e "$CONFIG" ] || cp -p "$CONFIG" "$CONFIG.previous"
    # Without data, it can only be waiting for a cluster.
    systemctl stop quorate
    install_files
    [ -z "$(revoked "$LIST")" ] || uses_list "$CONFIG" || configure_list
    report=$(quorate check --config-file "$CONFIG" 2>&1) || fail "$NAME cannot start. Correct its files on the workstation, and try again:
$report"
    systemctl enable --quiet quorate
    if has_setting initial-cluster-state new; then
        start_new_cluster
    else
        echo "Installed $NAME. Add it to the cluster or restore its data, and then run: systemctl start quorate"
    fi
}
