# shellcheck shell=bash
# Restores without a continuous backup, with a separate log, with both engines, and with an operator who makes mistakes.
edit '/^backup:/,/encryption-key-file:/d; 1i target-voters: 3' node1 node2 node3
edit '1i storage: {backend: fjall}' node2
mkdir node1/log
mount --bind node1/log node1/log
edit "1i wal-dir: $WORK/node1/log" node1
start_cluster
await at node1 snapshot save early.db
check_clients
await at node1 snapshot save late.db

# restore MACHINE ARGUMENT …
restore() { quorateutl member restore --timeout 100ms --config-file "$(settings "$1")" "${@:2}" >printed 2>&1; }
files() { (cd "$1/var/lib/quorate" && echo *); }
plan() { grep -oP -e '--plan \K.*' printed; }

# refused MESSAGE MACHINE ARGUMENT …
refused() {
    local before
    before=$(files "$2")
    fails restore "${@:2}"
    printed "$1"
    [ "$(files "$2")" = "$before" ]
}

refused 'is in use' node1 late.db
end TERM node1 node2 node3
head -c 9000 late.db >short.db
refused 'truncated or not a snapshot' node1 short.db
refused 'no backup destination' node1 --latest

# A repeated command keeps one copy of the old data, and the owner. This revision is far ahead of all clocks.
command chown -R 4711:4712 node1/var/lib/quorate node1/log
restore node1 early.db
restore node1 late.db --min-revision 90000000000000
PLAN=$(plan)
[ "$(files node1)" = 'member set-aside-1' ]
[ -z "$(find node1/var/lib/quorate node1/log ! -uid 4711)" ]
refused 'not what the first machine' node2 early.db --plan "$PLAN"
refused 'other voters' node2 late.db --plan "$PLAN" --alone
restore node2 late.db
restore node2 late.db --plan "$PLAN"
restore node3 late.db --plan "$PLAN"
start node1 node2 node3
healthy node1 node2 node3
check_clients

# A machine without data knows only its clock. The others notice that its plan is too low, as is a used one.
end KILL node1 node2
lose_disk node3
restore node3 early.db
refused 'would repeat revisions' node2 early.db --plan "$(plan)"
refused 'would repeat revisions' node1 late.db --plan "$PLAN"

# Empty machines with their usual settings join a member that was restored alone.
restore node1 early.db --alone
lose_disk node2 node3
start node1 node2 node3
await are_voters node1 node2 node3
