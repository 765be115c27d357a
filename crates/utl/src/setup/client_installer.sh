#!/bin/sh
# Installs the certificate of one application, and starts its proxy. Run it as root on the application's machine. It contains
# private keys.
set -eu

# begin NAME
begin() {
    NAME=$1
    # Not the application's own name, which may belong to somebody else on this machine.
    ACCOUNT=quorate-$NAME
    FOLDER=/etc/quorate/clients/$NAME
    UNIT=quorate-proxy-$NAME.service
    [ "$(id -u)" = 0 ] || fail "run this script as root, for example with: ssh USER@ADDRESS sudo sh"
    command -v quorate >/dev/null || fail "install the quorate package on this machine first"
    [ -d /etc/quorate/clients ] || install -d -m 755 /etc/quorate/clients
    STAGED=$(mktemp -d /etc/quorate/clients/.unfinished-XXXXXX)
    trap 'rm -rf "$STAGED"' EXIT
    trap 'exit 1' HUP INT PIPE TERM
}

# stage FILE TEXT
stage() { printf %s "$2" >"$STAGED/$1"; }

check_installed() {
    if [ -e "$FOLDER/ca.pem" ]; then
        for ca in $(certificates <"$FOLDER/ca.pem"); do
            echo "$KNOWN_CAS" | certificates | grep -qxF "$ca" ||
                fail "$FOLDER belongs to another cluster, or your setup is out of date. Nothing was changed. To replace" \
                    "that folder, move it away and try again."
        done
    fi
    for serial in $(revoked "$FOLDER/revocations.crl"); do
        revoked "$STAGED/revocations.crl" | grep -qx "$serial" ||
            fail "your setup is out of date: it would take back the revocation of the certificate $serial. Nothing was changed."
    done
}

install_unit() {
    cat >"/etc/systemd/system/$UNIT" <<END
[Unit]
Description=Quorate proxy for $NAME
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=notify
User=$ACCOUNT
ExecStart=/bin/sh $FOLDER/proxy.sh
Restart=always
RestartSec=1s
LimitNOFILE=65536
NoNewPrivileges=true
ProtectSystem=strict
ProtectHome=true
PrivateTmp=true
PrivateDevices=true

[Install]
WantedBy=multi-user.target
END
    chmod 644 "/etc/systemd/system/$UNIT"
    systemctl daemon-reload
    systemctl enable --quiet "$UNIT"
}

# finish ADDRESS
finish() {
    check_installed
    # A running proxy reads new certificates by itself, and its application keeps its connection.
    action=start
    for file in proxy.sh env; do cmp -s "$STAGED/$file" "$FOLDER/$file" || action=restart; done
    if [ $action = restart ] && [ -e "$FOLDER/proxy.sh" ]; then echo "Restarting the proxy, because its settings have changed."; fi
    getent group "$ACCOUNT" >/dev/null || groupadd --system "$ACCOUNT"
    getent passwd "$ACCOUNT" >/dev/null ||
        useradd --system --gid "$ACCOUNT" --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin "$ACCOUNT"
    chgrp "$ACCOUNT" "$STAGED"/*
    chmod 640 "$STAGED"/*
    install -d -m 750 -g "$ACCOUNT" "$FOLDER"
    sync "$STAGED"/*
    mv -f "$STAGED"/* "$FOLDER"
    sync "$FOLDER"
    install_unit
    systemctl "$action" "$UNIT" ||
        fail "the proxy has not started. Read its log with: journalctl -u $UNIT
If another program uses $1, change the address in proxy.sh on the workstation, and try again."
    echo "Installed $FOLDER, which only the group $ACCOUNT can read."
    echo "The proxy listens on $1. Its certificate is $NAME-proxy.pem."
}
