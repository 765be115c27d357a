# shellcheck shell=bash
# Stand-ins for the three machines and their service manager.
WORK=$PWD
mkdir -p etc/quorate

chown() {
    cp ca.pem node?.pem node?.key "$WORK/etc/quorate"
}

systemctl() {
    local n
    for n in 1 2 3; do
        sed -e "/^initial-cluster:/!{s/node1/node$n/; s/10.0.0.1/10.0.0.$n/; s/127.0.0.1/127.0.0.$n/}" \
            -e "s/^data-dir:.*/&$n/" "$WORK/page.yaml" >"$WORK/node$n.yaml"
        quorate --config-file "$WORK/node$n.yaml" >>"$WORK/members.log" 2>&1 &
    done
}

scp() { cp "$1" "$2" "$WORK/etc/quorate"; }

journalctl() {
    ETCDCTL_CERT='' ETCDCTL_KEY='' fails quoratectl get greeting
    eventually grep -q 'rejected connection' "$WORK/members.log"
    cat "$WORK/members.log"
}
