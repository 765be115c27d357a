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
# Runs the installers that the last command has printed.
follow_printed() {
    local lines line
    mapfile -t lines < <(grep '^  quorateutl setup installer' printed)
    for line in "${lines[@]}"; do (cd workstation && eval "$line"); done >printed
}
# is_rejected FOLDER NUMBER …: fails unless these machines reject a client's certificate as revoked.
is_rejected() {
    local n
    for n in "${@:2}"; do
        (. "$WORK/$1/env" && ETCDCTL_ENDPOINTS=https://10.0.0.$n:2379 refused Revoked quoratectl --command-timeout 1s get a)
    done
}
