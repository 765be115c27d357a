# shellcheck shell=bash
# docs/recover/troubleshooting.md#recover-from-a-full-store, on one member that doesn't compact by itself.
mkdir node1
quorate --data-dir node1/data --quota-backend-bytes 2MiB >node1/journal 2>&1 &
await quoratectl endpoint health
head -c 300000 /dev/urandom | base64 -w 0 >value
KEYS=0
fill() { fails quoratectl put "shop/cache/$((KEYS += 1))" <value && quoratectl alarm list | grep NOSPACE; }
await fill
fails quoratectl put shop/open yes

poll 'quoratectl top'
printed 'store is full'
run 'quoratectl du'
printed shop/cache/
run 'quoratectl del'
run revision=
run 'quoratectl alarm disarm'
run 'quoratectl put'

check_clients() { quoratectl put shop/large <value; }
