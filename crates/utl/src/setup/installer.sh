#!/bin/sh
# Installs the files of one Quorate member. Run it as root on that member's machine. It contains private keys.
# Don't keep a copy for later: on reinstalled machines, it could create the cluster again.
#
# Without data on the machine, it installs all files, and starts the member unless it has to be added first.
# If the member has data, it keeps the configuration file, the key of the backup, and certificates from another CA.
set -eu

ETC=/etc/quorate
DATA=/var/lib/quorate
CONFIG=$ETC/quorate.yaml
LIST=$ETC/revocations.crl
LOGS=/var/log/quorate
# The workstation gives a member the permission to create the cluster only once. It stays here until the member is started, so
# that a failed installation can be repeated.
TICKET=$ETC/.new-cluster

# has_setting KEY VALUE [FILE]: succeeds if a configuration has it, by default the installed one.
has_setting() { sed -e 's/#.*//' -e "s/[\"' \r]//g" "${3:-$CONFIG}" 2>/dev/null | grep -qxF "$1:$2"; }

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

main_pid() { systemctl show --property MainPID --value quorate || echo unknown; }

# keep_ticket DEADLINE
keep_ticket() { printf '%s\n' "$1" "$TOKEN $NAME" >"$TICKET"; }

may_create() { [ "$(sed 1d "$TICKET" 2>/dev/null)" = "$TOKEN $NAME" ] && [ "$(date +%s)" -lt "$(sed 1q "$TICKET")" ]; }

# begin NAME TOKEN HOST OTHER=HOST …
begin() {
    NAME=$1
    TOKEN=$2
    [ "$(id -u)" = 0 ] || fail "run this script as root, for example with: ssh USER@ADDRESS sudo sh"
    IS_INSTALLED=false
    if has_setting name "$NAME" && has_setting initial-cluster-token "$TOKEN"; then IS_INSTALLED=true; fi
    # Behind NAT, a machine has none of the addresses, so only another member's is a proof.
    if ! is_here "$3"; then
        shift 3
        for other in "$@"; do
            ! is_here "${other#*=}" || fail "this is the machine of ${other%%=*}, not of $NAME. Nothing was changed"
        done
    fi
    [ -d "$ETC" ] || install -d -m 755 "$ETC"
    if has_log && $IS_INSTALLED; then
        rm -f "$TICKET"
    elif [ "$MAY_CREATE_UNTIL" != 0 ]; then
        keep_ticket "$MAY_CREATE_UNTIL"
    fi
    { command -v quorate && getent group quorate; } >/dev/null || fail "install the quorate package on this machine first"
    if has_log && ! $IS_INSTALLED; then
        fail "this machine has the data of another member or cluster, under the name $(installed name), and nothing was" \
            "changed. If it is the right machine for $NAME, run these commands on it, and try again:
  systemctl stop quorate
  quorateutl member set-aside --config-file $CONFIG"
    fi
    STAGED=$(mktemp -d "$ETC/.unfinished-XXXXXX")
    trap 'rm -rf "$STAGED"' EXIT
    trap 'exit 1' HUP INT PIPE TERM
}

# stage FILE TEXT
stage() {
    printf %s "$2" >"$STAGED/$1"
    chgrp quorate "$STAGED/$1"
    chmod 640 "$STAGED/$1"
}

# forbid_new_cluster FILE: the member must not create a cluster, even if it loses its disk while the others are down.
forbid_new_cluster() {
    if ! grep -q '^[^#]*initial-cluster-state' "$1"; then
        printf '\ninitial-cluster-state: existing\n' >>"$1"
    elif ! has_setting initial-cluster-state existing "$1"; then
        sed -i '/^[^#]*initial-cluster-state/s/\(:[^a-z]*\)new/\1existing/' "$1"
    fi
}

# is_own_list FILE: succeeds if the operator has written a revocation list, or has added to the two of the setup's CAs.
is_own_list() {
    [ -s "$1" ] && ! { grep -q '^Written by .quorateutl setup' "$1" && [ "$(grep -c -e '-----BEGIN' "$1")" -le 2 ]; }
}

keep_revocations() {
    if is_own_list "$LIST" && [ -e "$STAGED/revocations.crl" ] && ! is_own_list "$STAGED/revocations.crl"; then
        advice="To use the setup's list instead, overwrite the file with the one in the member's folder, and try again."
        [ -z "$(revoked "$STAGED/revocations.crl")" ] ||
            fail "$LIST is your own list, and the setup's would take back its revocations. Nothing was changed. $advice"
        rm "$STAGED/revocations.crl"
        echo "Warning: $LIST is your own list, and was kept. $advice"
        return
    fi
    for serial in $(revoked "$LIST"); do
        revoked "$STAGED/revocations.crl" | grep -qx "$serial" ||
            fail "your setup is out of date: it would take back the revocation of the certificate $serial. Nothing was" \
                "changed. Use the current setup. If that is lost, copy $LIST from this machine into" \
                "the folder \"records\" of yours as $NAME.crl, run \"quorateutl setup renew $NAME\", and try again."
    done
}

# The setup's own certificates must not replace those of a CA that it does not know.
keep_authorities() {
    for file in ca.pem peer-ca.pem; do
        if [ -z "$KNOWN_CAS" ] || [ ! -e "$ETC/$file" ]; then continue; fi
        for ca in $(certificates <"$ETC/$file"); do
            echo "$KNOWN_CAS" | certificates | grep -qxF "$ca" ||
                fail "$ETC/$file has a CA that your setup does not know, and nothing was changed. Either the setup is out" \
                    "of date, or the machine has your own certificates, which belong in the member's folder too. To stop" \
                    "trusting that CA, move the file away and try again."
        done
    done
}

# is_from_other_ca FILE: succeeds if no setup has issued its first certificate. The machine need not have openssl.
is_from_other_ca() {
    [ -f "$1" ] && first=$(certificates <"$1" | sed 1q) && [ -n "$first" ] &&
        ! echo "$first" | base64 -d 2>/dev/null | LC_ALL=C grep -qaE "$CA_PREFIX(client|peer) CA "
}

# is_changed FILE: succeeds if the machine has another version than the staged one.
is_changed() { [ -f "$ETC/$1" ] && [ -f "$STAGED/$1" ] && [ "$(tr -d '\r' <"$ETC/$1")" != "$(cat "$STAGED/$1")" ]; }

# Leaves out what would lock out clients or make backups unreadable. A refusal would hold up a revocation.
keep_own_files() {
    for pair in server peer; do
        if is_from_other_ca "$ETC/$pair.pem" && ! is_from_other_ca "$STAGED/$pair.pem"; then
            rm "$STAGED/$pair.pem" "$STAGED/$pair.key"
            echo "Warning: $ETC/$pair.pem is from another CA, so it and its key were kept, and you have to renew them" \
                "yourself. To use the setup's certificate instead, move both files away and repeat the installer."
        fi
    done
    for file in $(sed -n "s|^[^#]*encryption-key-file:[ \"']*$ETC/\([^\"' #}\r]*\).*|\1|p" "$CONFIG") backup.key; do
        if is_changed "$file"; then
            rm "$STAGED/$file"
            echo "Warning: $ETC/$file differs from the one in your setup, and was kept. Copy it into the member's folder." \
                "If the setup has the right key, rename the machine's and repeat the installer."
        fi
    done
}

# Copies the files that are about to be replaced, because the operator may have changed them on the machine.
keep_previous() {
    for path in "$STAGED"/*; do
        file=${path##*/}
        is_changed "$file" || continue
        if [ "$ETC/$file" = "$LIST" ] && ! is_own_list "$LIST"; then continue; fi
        copy=$ETC/$file.previous
        case $file in
        ca.pem | peer-ca.pem | server.pem | server.key | peer.pem | peer.key) ;;
        *)
            number=1
            while [ -e "$copy" ]; do copy=$ETC/$file.previous.$((number += 1)); done
            echo "Replacing $ETC/$file. The machine's version is in $copy."
            ;;
        esac
        cp -p "$ETC/$file" "$copy"
        sync "$copy"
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
    pid=$(main_pid)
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
    keep_own_files
    install_files
    forbid_new_cluster "$CONFIG"
    if [ -z "$(revoked "$LIST")" ] || uses_list "$CONFIG"; then
        echo "Installed the certificates of $NAME. It uses them without a restart. $CONFIG was kept."
    else
        echo "Installed the certificates of $NAME."
        configure_list
    fi
    [ -z "$(revoked "$LIST")" ] || report_revocations
    if has_setting output stdout; then
        echo "Warning: the journal drops audit records under load. In $CONFIG, set the audit output to" \
            "$LOGS/audit.log, and restart the member."
    fi
}

install_files() {
    keep_previous
    sync "$STAGED"/*
    mv -f "$STAGED"/* "$ETC"
    sync "$ETC"
    # The unit of version 0.5 does not create it.
    [ -d "$LOGS" ] || install -d -m 750 -o quorate -g quorate "$LOGS"
}

install_config() {
    [ ! -e "$CONFIG" ] || cp -p "$CONFIG" "$CONFIG.previous"
    sync "$DRAFT"
    mv -f "$DRAFT" "$CONFIG"
    sync "$ETC"
    [ -z "$(revoked "$LIST")" ] || uses_list "$CONFIG" || configure_list
    systemctl enable --quiet quorate
}

explain_no_data() {
    echo "$NAME has no data and has not joined a cluster. It will not create one, because its cluster may exist already."
    echo "If it has lost its data, follow \"Replace one member\" in membership.md, or emergency.md if most members have."
    echo "If it has never run, it can join once the other members are running."
    echo "Only if the whole cluster has never run, run this on the workstation, and repeat the installers:"
    echo "  $ALLOW"
}

# await_log SECONDS
await_log() {
    seconds=0
    until has_log; do
        [ $((seconds += 1)) -le "$1" ] || return 1
        sleep 1
    done
}

report_start() {
    # The last member can serve within seconds, and the next command may need it.
    for seconds in 1 2 3 4 5; do
        if systemctl is-active --quiet quorate; then break; fi
        sleep 1
    done
    echo "Installed and started $NAME. It serves clients when most of the members are running."
}

# Succeeds if the member is running, and its settings let it create its data only together with all the others.
waits_for_others() {
    has_setting restore-on-start true || has_setting backup-restore-on-start true ||
        installed target-voters | grep -q '^[1-9]' || return 1
    # One that has just been started may be about to fail.
    ! await_log 3 && pid=$(main_pid) && [ "$pid" != 0 ] && ! await_log 7 && [ "$(main_pid)" = "$pid" ]
}

start_new_cluster() {
    deadline=$(sed 1q "$TICKET")
    rm "$TICKET"
    trap 'rm -rf "$STAGED"; forbid_new_cluster "$CONFIG"' EXIT
    install_config
    systemctl restart --no-block quorate
    if waits_for_others; then
        echo "Installed and started $NAME. It waits for all other members, so don't restart it before they are installed."
        return
    fi
    if ! await_log 60; then
        # A member that is still running may yet create the cluster.
        if [ "$(main_pid)" = 0 ] && systemctl stop quorate && ! has_log; then keep_ticket "$deadline"; fi
        fail "$NAME has not started. Read its log with: journalctl -u quorate"
    fi
    forbid_new_cluster "$CONFIG"
    report_start
}

finish() {
    if has_setting initial-cluster-token "$TOKEN"; then
        keep_revocations
        keep_authorities
    fi
    IS_FOUNDER=true
    if has_setting initial-cluster-state existing "$STAGED/quorate.yaml"; then
        IS_FOUNDER=false
        rm -f "$TICKET"
    fi
    # A member that has lost its disk keeps its settings too.
    if $IS_INSTALLED && ! may_create; then
        if grep -qxF "$(grep '^initial-advertise-peer-urls:' "$STAGED/quorate.yaml")" "$CONFIG"; then
            renew
            if $IS_FOUNDER && ! has_log && ! systemctl is-active --quiet quorate; then explain_no_data; fi
            return
        fi
        ! has_log || fail "$NAME has another address on this machine, and nothing was changed. Is this the right machine?"
    fi
    # Without data, it can only be waiting for a cluster.
    systemctl stop quorate
    # The configuration comes last, so that the next attempt does not keep one that has failed the check.
    DRAFT=$STAGED/.quorate.yaml
    mv "$STAGED/quorate.yaml" "$DRAFT"
    install_files
    report=$(quorate check --config-file "$DRAFT" 2>&1) || fail "$NAME cannot start. Fix what this check reports, and try again. If a file is wrong, correct it on the workstation:
$report"
    if may_create; then
        start_new_cluster
        return
    fi
    forbid_new_cluster "$DRAFT"
    install_config
    if ! $IS_FOUNDER; then
        echo "Installed $NAME. Add it to the cluster or restore its data, and then run: systemctl start quorate"
        return
    fi
    # It can still join if it has never run, or with automatic replacement. systemd repeats the attempt.
    systemctl restart --no-block quorate
    if await_log 10; then
        report_start
    else
        echo "Installed $NAME, which keeps trying to join its cluster."
        explain_no_data
    fi
}
