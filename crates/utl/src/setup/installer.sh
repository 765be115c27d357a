#!/bin/sh
# Installs the files of one Quorate member. Run it as root on that member's machine. It contains private keys.
# Don't keep a copy for later: on reinstalled machines, it could create the cluster again.
#
# Without data on the machine, it installs all files, and starts the member unless it has to be added first.
# If the member has data, it keeps the files that were changed by hand, and never restarts the member.
set -eu

ETC=/etc/quorate
DATA=/var/lib/quorate
CONFIG=$ETC/quorate.yaml
LIST=$ETC/revocations.crl
LOGS=/var/log/quorate
# The workstation gives a member the permission to create the cluster only once. It stays here until the member is started, so
# that a failed installation can be repeated.
TICKET=$ETC/.new-cluster
# The checksum and the name of each file as it was installed. A file that differs was changed by hand.
MANIFEST=$ETC/.installed
# The ID of the process that was running when its settings were replaced.
OUTDATED=$ETC/.outdated

# has_setting KEY VALUE [FILE]: succeeds if a configuration has it, by default the installed one.
has_setting() { sed -e 's/#.*//' -e "s/[\"' \r]//g" "${3:-$CONFIG}" 2>/dev/null | grep -qxF "$1:$2"; }

# installed KEY: prints the value of a setting.
installed() { sed -n "s/\r//; s/^$1: *[\"']\{0,1\}\([^\"' #]*\).*/\1/p" "$CONFIG" 2>/dev/null || true; }

# has_log_in DATA_DIR WAL_DIR
has_log_in() { [ -n "$(find "$1/member" "$2" -name '*.wal' -o -name db 2>/dev/null)" ]; }

data_dir() { installed data-dir | grep . || echo $DATA; }

has_installed_log() { has_log_in "$(data_dir)" "$(installed wal-dir)"; }

# The operator may have moved the data to the directories of the new settings.
has_log() { has_installed_log || has_log_in "$DATA_DIR" "$WAL_DIR"; }

# The member must not inherit the lock.
systemctl() { command systemctl "$@" 9<&-; }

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

# Waits for an earlier script, which continues if its connection is lost.
lock() {
    [ "$(id -u)" = 0 ] || fail "run this script as root, for example with: ssh USER@ADDRESS sudo sh"
    exec 9</etc
    flock -w 120 9 || fail "another installer is running on this machine"
}

# begin NAME TOKEN HOST OTHER=HOST …
begin() {
    NAME=$1
    TOKEN=$2
    lock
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
    if [ "$MAY_CREATE_UNTIL" != 0 ] && ! { has_log && $IS_INSTALLED; }; then keep_ticket "$MAY_CREATE_UNTIL"; fi
    { command -v quorate && getent group quorate; } >/dev/null || fail "install the quorate package on this machine first"
    rm -rf "$ETC"/.unfinished-*
    STAGED=$(mktemp -d "$ETC/.unfinished-XXXXXX")
    chgrp quorate "$STAGED"
    chmod 750 "$STAGED"
    trap 'rm -rf "$STAGED"' EXIT
    trap 'exit 1' HUP INT PIPE TERM
}

refuse_other_data() {
    if has_log && ! $IS_INSTALLED; then
        fail "this machine has the data of another member or cluster, under the name $(installed name), and nothing was" \
            "changed. If it is the right machine for $NAME, run these commands on it, and try again:
  systemctl stop quorate
  quorateutl member set-aside --config-file $CONFIG"
    fi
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

keep_own_list() {
    if is_own_list "$LIST" && [ -e "$STAGED/revocations.crl" ] && ! is_own_list "$STAGED/revocations.crl"; then
        advice="To use the setup's list instead, overwrite the file with the one in the member's folder, and try again."
        [ -z "$(revoked "$STAGED/revocations.crl")" ] ||
            fail "$LIST is your own list, and the setup's would take back its revocations. Nothing was changed. $advice"
        rm "$STAGED/revocations.crl"
        echo "Warning: $LIST is your own list, and was kept. $advice"
    fi
}

keep_revocations() {
    [ -e "$STAGED/revocations.crl" ] || return 0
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

# entry PATH: prints the line of a file for the manifest.
entry() { echo "$(sha256sum <"$1" | cut -d ' ' -f 1) ${1##*/}"; }

# origin FILE: prints "installed", "edited", or "unknown" if the manifest doesn't list the file.
origin() {
    if grep -qsxF "$(entry "$ETC/$1")" "$MANIFEST"; then
        echo installed
    elif cut -d ' ' -f 2- "$MANIFEST" 2>/dev/null | grep -qxF "$1"; then
        echo edited
    else
        echo unknown
    fi
}

# Leaves out what the operator has changed, or what would lock out clients or make backups unreadable. A refusal would hold up
# a revocation.
keep_own_files() {
    for pair in server peer; do
        if is_from_other_ca "$ETC/$pair.pem" && ! is_from_other_ca "$STAGED/$pair.pem"; then
            rm "$STAGED/$pair.pem" "$STAGED/$pair.key"
            echo "Warning: $ETC/$pair.pem is from another CA, so it and its key were kept, and you have to renew them" \
                "yourself. To use the setup's certificate instead, move both files away and repeat the installer."
        fi
    done
    keys=$(sed -n "s|^[^#]*encryption-key-file:[ \"']*$ETC/\([^\"' #}\r]*\).*|\1|p" "$CONFIG")
    for path in "$STAGED"/*; do
        file=${path##*/}
        is_changed "$file" || continue
        case $(origin "$file"):$file in
        installed:* | *:revocations.crl | *:server.pem | *:server.key | *:peer.pem | *:peer.key) continue ;;
        unknown:*) printf '%s\n' quorate.yaml backup.key "$keys" | grep -qxF "$file" || continue ;;
        esac
        rm "$path"
        echo "Warning: $ETC/$file differs from the one in your setup, and was kept. To replace it, use" \
            "\"quorateutl setup apply\", or move it away and repeat the installer."
    done
}

# Copies the files that are about to be replaced, unless the setup can make them again. A backup may need the old key.
keep_previous() {
    for path in "$STAGED"/*; do
        file=${path##*/}
        is_changed "$file" || continue
        case $(origin "$file"):$file in
        installed:quorate.yaml | installed:*.crl) continue ;;
        unknown:revocations.crl) is_own_list "$LIST" || continue ;;
        esac
        copy=$ETC/$file.previous
        case $(origin "$file"):$file in
        [iu]*:ca.pem | [iu]*:peer-ca.pem | [iu]*:server.pem | [iu]*:server.key | [iu]*:peer.pem | [iu]*:peer.key) ;;
        *)
            number=1
            while [ -e "$copy" ]; do copy=$ETC/$file.previous.$((number += 1)); done
            if $IS_INSTALLED; then echo "Replacing $ETC/$file. The machine's version is in $copy."; fi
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

# Fails unless the member could start with the staged files in place of the installed ones.
check_staged() {
    # A copy of the data in the new place would be out of date.
    if [ -e "$STAGED/quorate.yaml" ] && $IS_INSTALLED && has_installed_log && [ "$(realpath -m "$DATA_DIR")" != "$(realpath -m "$(data_dir)")" ]; then
        fail "$NAME has its data in $(data_dir), not in $DATA_DIR. Correct data-dir, or stop the member and move its data first."
    fi
    draft=$STAGED/.draft.yaml
    if [ -e "$STAGED/quorate.yaml" ]; then cp -p "$STAGED/quorate.yaml" "$draft"; else cp -p "$CONFIG" "$draft"; fi
    for path in "$STAGED"/*; do
        [ ! -e "$path" ] || sed -i -E "s#$ETC/(${path##*/})([\"', ]|\$)#$STAGED/\1\2#g" "$draft"
    done
    report=$(chroot --userspec quorate:quorate / quorate check --config-file "$draft" 2>&1) ||
        fail "$NAME cannot start with these settings. Correct them on the workstation, and try again:
$(echo "$report" | sed "/^ok /d; /^note /d; /^The check failed/d; s|$draft|$CONFIG|g; s|$STAGED|$ETC|g")"
}

# The unit creates it only at the start, and that of version 0.5 not at all.
create_logs() { [ -d "$LOGS" ] || install -d -m 750 -o quorate -g quorate "$LOGS"; }

# effective FILE: prints the settings that a member with data reads.
effective() { grep -vE '^(#|initial-cluster(-state)?:|replica:)' "$1"; }

# Succeeds if a staged file is one that the member reads only at its start.
needs_restart() {
    for path in "$STAGED"/*; do
        case ${path##*/} in
        server.pem | server.key | peer.pem | peer.key | ca.pem | peer-ca.pem | *.crl) ;;
        quorate.yaml) [ "$(effective "$path")" = "$(effective "$CONFIG")" ] || return 0 ;;
        *) cmp -s "$path" "$ETC/${path##*/}" || return 0 ;;
        esac
    done
    return 1
}

mark_outdated() { main_pid >"$OUTDATED"; }

is_outdated() { pid=$(main_pid) && [ "$pid" != 0 ] && [ "$pid" = "$(cat "$OUTDATED" 2>/dev/null)" ]; }

renew() {
    keep_own_files
    if needs_restart; then
        check_staged
        mark_outdated
    fi
    install_files
    forbid_new_cluster "$CONFIG"
    [ -z "$(revoked "$LIST")" ] || uses_list "$CONFIG" ||
        fail "the files of $NAME were installed, but it still accepts revoked certificates. Run \"quorateutl setup apply\", or" \
            "set \"crl-file: $LIST\" under client-transport-security and peer-transport-security in $CONFIG and restart it."
    if is_outdated; then
        echo "Installed the files of $NAME. For its new settings, run this on one machine at a time: systemctl restart quorate"
    else
        echo "Installed the files of $NAME. It needs no restart."
    fi
    [ -z "$(revoked "$LIST")" ] || report_revocations
}

load_credentials() {
    unit=/etc/systemd/system/quorate.service.d
    if [ -e "$STAGED/credentials.env" ]; then
        install -d -m 755 "$unit"
        printf '[Service]\nEnvironmentFile=-%s\n' "$ETC/credentials.env" >"$unit/quorateutl-setup.conf"
        systemctl daemon-reload
    fi
}

install_files() {
    set -- "$STAGED"/*
    [ -e "$1" ] || return 0
    load_credentials
    keep_previous
    # Until all files are in place, the manifest lists both versions.
    for path; do entry "$path"; done >"$STAGED/.entries"
    cat "$STAGED/.entries" >>"$MANIFEST"
    sync "$@" "$MANIFEST"
    mv -f "$@" "$ETC"
    sync "$ETC"
    awk '{ newest[substr($0, 66)] = $0 } END { for (file in newest) print newest[file] }' "$MANIFEST" >"$STAGED/.entries"
    sync "$STAGED/.entries"
    mv -f "$STAGED/.entries" "$MANIFEST"
}

# Installs all files on a machine without data.
install_member() {
    # Without data, it can only be waiting for a cluster.
    systemctl stop quorate
    create_logs
    check_staged
    install_files
    systemctl enable --quiet quorate
}

explain_no_data() {
    echo "$NAME has no data and has not joined a cluster. It will not create one, because its cluster may exist already."
    echo "If it has lost its data, run \"quorateutl setup apply\", or follow docs/recover/outage.md if most members have."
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
    entry "$CONFIG" >"$STAGED/.joining"
    trap 'forbid_new_cluster "$CONFIG"; cat "$STAGED/.joining" >>"$MANIFEST"; rm -rf "$STAGED"' EXIT
    rm "$TICKET"
    sed -i '/^initial-cluster-state:/s/existing/new/' "$CONFIG"
    entry "$CONFIG" >>"$MANIFEST"
    systemctl restart --no-block quorate
    if waits_for_others; then return; fi
    if ! await_log 60; then
        # A member that is still running may yet create the cluster.
        if [ "$(main_pid)" = 0 ] && systemctl stop quorate && ! has_log; then keep_ticket "$deadline"; fi
        fail "$NAME has not started. Read its log with: journalctl -u quorate"
    fi
    forbid_new_cluster "$CONFIG"
}

# Refuses the files of a setup that is older than the machine's.
refuse_outdated_setup() {
    if has_setting initial-cluster-token "$TOKEN"; then
        keep_revocations
        keep_authorities
    fi
}

# finish IS_FOUNDER
finish() {
    refuse_other_data
    if has_log || ! $1; then rm -f "$TICKET"; fi
    if has_setting initial-cluster-token "$TOKEN"; then keep_own_list; fi
    refuse_outdated_setup
    # A member that has lost its disk keeps its settings too.
    if $IS_INSTALLED && ! may_create; then
        if has_setting initial-advertise-peer-urls "$PEER_URL"; then
            renew
            if $1 && ! has_log && ! systemctl is-active --quiet quorate; then explain_no_data; fi
            return
        fi
        ! has_log || fail "$NAME has another address on this machine, and nothing was changed. Is this the right machine?"
    fi
    install_member
    if may_create; then
        start_new_cluster
        if has_log; then
            report_start
        else
            echo "Installed and started $NAME. It waits for all other members, so don't restart it before they are installed."
        fi
    elif ! $1; then
        echo "Installed $NAME. Add it to the cluster or restore its data, and then run: systemctl start quorate"
    else
        # It can still join if it has never run, or with automatic replacement. systemd repeats the attempt.
        systemctl restart --no-block quorate
        if await_log 10; then
            report_start
        else
            echo "Installed $NAME, which keeps trying to join its cluster."
            explain_no_data
        fi
    fi
}
