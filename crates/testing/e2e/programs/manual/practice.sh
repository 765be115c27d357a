# shellcheck shell=bash
# The tutorial's scratch directory is deleted with the test's.
export TMPDIR=$PWD
# The revisions that the page tells its reader to wait for.
AWAITED=(3 7)

reports_revision() { "$@" | grep -F "revision ${AWAITED[0]}."; }

backed_up() {
    eventually reports_revision "$@"
    AWAITED=("${AWAITED[@]:1}")
}
