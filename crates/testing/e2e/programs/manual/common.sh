# shellcheck shell=bash
# Comes before the commands of each page. All members run in one network namespace, which ends with the test.
set -euo pipefail
ip link set lo up
# The certificates of `quorateutl setup` allow connections from 127.0.0.1.
ip route add local 10.0.0.0/24 dev lo src 127.0.0.1

# Repeats a command until it succeeds, and prints its last output.
eventually() {
    local output
    for _ in $(seq 60); do
        output=$("$@" 2>&1) && echo "$output" && return
        sleep 1
    done
    echo "$output"
    return 1
}

fails() { ! "$@"; }
