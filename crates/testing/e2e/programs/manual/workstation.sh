# shellcheck shell=bash
# shellcheck disable=SC1090,SC1091 # the environments exist only while the test runs
# What an operator does on the workstation of hosts.sh.
SETUP=$WORK/workstation/quorate-setup

as() { . "$SETUP/clients/$1/env"; }
install() { quorateutl setup installer "$1" --dir "$SETUP" | ssh "root@10.0.0.$2" sh; }
# refused MESSAGE COMMAND …
refused() { fails "${@:2}" >printed 2>&1 && printed "$1"; }
# served ADDRESS:PORT: prints the serial number of the certificate there.
served() {
    (set +o pipefail && openssl s_client -connect "$1" -cert "$ETCDCTL_CERT" -key "$ETCDCTL_KEY" </dev/null 2>/dev/null |
        openssl x509 -noout -serial)
}
apply() { (cd "$WORK/workstation" && quorateutl setup apply "$@"); }
# describe SCRIPT: edits the description with sed.
describe() { sed -i -e "$1" "$SETUP/cluster.yaml"; }
# add_to SECTION LINES: adds indented lines to the description.
add_to() { describe "/^$1:/r /dev/stdin" <<<"$2"; }
# Adds the next block of the page, which begins with its section, to the description.
add_block() {
    take "$1:"
    add_to "$1" "$(localize "${COMMAND#*$'\n'}")"
}
# Writes as an application until stop_writer. Each put makes a new connection, and none may fail. The folder can be a link.
start_writer() {
    rm -f "$WORK/written"
    (
        count=0
        trap - ERR
        until [ -e "$WORK/written" ]; do
            (. "$(realpath "$1")/env" && quoratectl put shop/counter "$((count + 1))" >/dev/null) || exit 1
            count=$((count + 1))
            sleep 0.1
        done
        echo "$count" >"$WORK/last-count"
    ) &
    WRITER=$!
}
stop_writer() {
    touch "$WORK/written"
    wait "$WRITER" || die "a write has failed"
}
# is_rejected FOLDER NUMBER …: fails unless these machines reject a client's certificate as revoked.
is_rejected() {
    local n
    for n in "${@:2}"; do
        (. "$WORK/$1/env" && ETCDCTL_ENDPOINTS=https://10.0.0.$n:2379 refused Revoked quoratectl --command-timeout 1s get a)
    done
}
