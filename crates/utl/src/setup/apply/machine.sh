# shellcheck shell=sh
# What `setup apply` does on a member's machine, with the functions of the installer.

# The files from before the last change of the settings. It exists until the member has been healthy with the new ones.
PREVIOUS=$ETC/.previous

# Prints the state of the machine. Private keys appear only as checksums.
inspect() {
    lock
    command -v quorate >/dev/null || fail "install the quorate package on this machine first"
    echo "version $(quorate --version | sed -n 's/^Git SHA: Quorate-//p')"
    echo "pid $(main_pid)"
    if has_log; then echo "fact data"; fi
    if is_outdated; then echo "fact outdated"; fi
    if [ -d "$PREVIOUS" ]; then echo "fact trial"; fi
    if [ "$(date +%s)" -lt "$(sed 1q "$TICKET" 2>/dev/null || echo 0)" ]; then echo "ticket $(sed 1d "$TICKET")"; fi
    for path in "$ETC"/*; do
        [ -f "$path" ] || continue
        echo "file $(origin "${path##*/}") $(entry "$path")"
        case ${path##*/} in
        *.key | credentials.env) [ -z "$(find -L "$path" -perm /004)" ] || echo "fact exposed" ;;
        quorate.yaml) awk '{ print "text " $0 }' "$path" ;;
        server.pem | peer.pem) sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$path" | awk '{ print "text " $0 }' ;;
        revocations.crl) if is_own_list "$path"; then echo "fact own-list"; fi ;;
        esac
    done
}

# expect FILE CHECKSUM: fails if a file has changed since the inspection.
expect() {
    [ ! -f "$ETC/$1" ] || [ "$(entry "$ETC/$1")" = "$2 $1" ] || fail "$ETC/$1 has just been changed, and was kept. Try again"
}

expect_no_data() { ! has_log || fail "$NAME has just got data. Nothing was changed. Try again"; }

# A second attempt keeps the files from before the first.
begin_trial() {
    if [ ! -d "$PREVIOUS" ]; then
        mkdir -m 700 "$STAGED/.previous"
        mv -T "$STAGED/.previous" "$PREVIOUS"
    fi
    for path in "$STAGED"/*; do
        file=${path##*/}
        if [ -e "$path" ] && [ ! -e "$PREVIOUS/$file" ] && [ ! -e "$PREVIOUS/.new-$file" ]; then
            if [ -e "$ETC/$file" ]; then
                origin "$file" >"$PREVIOUS/.origin-$file"
                cp -p "$ETC/$file" "$STAGED/.copy"
                sync "$STAGED/.copy"
                mv "$STAGED/.copy" "$PREVIOUS/$file"
            else
                : >"$PREVIOUS/.new-$file"
            fi
        fi
    done
    sync "$PREVIOUS" "$ETC"
}

end_trial() {
    [ ! -d "$PREVIOUS" ] || mv "$PREVIOUS" "$STAGED"
    sync "$ETC"
}

start() {
    systemctl start --no-block quorate
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        [ "$(main_pid)" = 0 ] || break
        sleep 0.3
    done
}

# The stop waits, so that nobody takes the old process for the new one.
restart() {
    systemctl stop quorate
    rm -f "$OUTDATED"
    start
}

print_log() { journalctl --unit quorate --lines 5 --no-pager --output cat 2>/dev/null || true; }

# Keeps what was changed by hand since, and a copy of each key, which the member may have used.
put_back() {
    [ -d "$PREVIOUS" ] || return 0
    # A configuration that was corrected by hand may need the new files.
    if [ "$(origin quorate.yaml)" = edited ]; then end_trial; fi
    mark_outdated
    for path in "$PREVIOUS"/*; do
        [ -e "$path" ] || continue
        file=${path##*/}
        if [ -e "$ETC/$file" ] && [ "$(origin "$file")" != installed ]; then continue; fi
        if [ "$(cat "$PREVIOUS/.origin-$file")" = installed ]; then entry "$path" >>"$MANIFEST"; fi
        cp -p "$path" "$STAGED/.copy"
        sync "$STAGED/.copy"
        [ "$file" = quorate.yaml ] || [ ! -e "$ETC/$file" ] || cp -p --backup=numbered "$ETC/$file" "$ETC/$file.rejected"
        mv -f "$STAGED/.copy" "$ETC/$file"
    done
    for path in "$PREVIOUS"/.new-*; do
        file=${path##*/.new-}
        if [ -e "$ETC/$file" ] && [ "$(origin "$file")" = installed ]; then mv --backup=numbered "$ETC/$file" "$ETC/$file.rejected"; fi
    done
    restart
    end_trial
}

set_aside() {
    systemctl stop quorate
    quorateutl member set-aside --config-file "$CONFIG"
}

# can_connect HOST PORT
# shellcheck disable=SC2016 # bash expands them
can_connect() { if timeout 3 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>/dev/null; then echo yes; fi; }

# retire NAME TOKEN HOST: disables a removed member, unless its machine has got another job. A removed member exits by itself,
# so one that keeps running belongs to a cluster that another copy of the setup describes.
retire() {
    lock
    has_setting name "$1" && has_setting initial-cluster-token "$2" &&
        installed initial-advertise-peer-urls | tr -d '[]' | grep -qF "//$3:" || return 0
    for _ in $(seq 50); do
        if [ "$(main_pid)" = 0 ]; then
            systemctl disable --now --quiet quorate
            return
        fi
        sleep 0.2
    done
    fail "$1 is still running"
}
