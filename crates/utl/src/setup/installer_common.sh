# shellcheck shell=sh
# Both installers use these functions.

fail() {
    echo "Error: $*" >&2
    exit 1
}

# revoked FILE: prints the serial numbers on a revocation list.
revoked() { [ ! -e "$1" ] || sed -n 's/^revoked \([0-9a-f]*\).*/\1/p' "$1"; }

# Prints each certificate of its input as one line.
certificates() { tr -d ' \r' | awk '/^-----BEGIN/ { text = ""; next } /^-----ENDCERT/ { print text } { text = text $0 }'; }
