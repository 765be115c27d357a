# Saves a snapshot, checks it, and deletes the oldest ones beyond KEEP. If the volume is full, deletes old ones earlier, but
# never the newest.
set -euo pipefail
shopt -s nullglob

# Prints the snapshots of this release but the newest $1. The names sort by time.
all_but_newest() {
    local name
    for name in "$SET_NAME"-[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]T*Z.db; do echo "$name"; done | head -n "-$1"
}

# Deletes the oldest snapshot. Fails instead if the new one would not even fit beside the newest alone.
make_room() {
    local old needed available
    mapfile -t old < <(all_but_newest 1)
    ((${#old[@]})) || return 1
    needed=$(ctl_at "$endpoint" endpoint status --write-out=fields | sed -n 's/^"DBSizeInUse" : //p')
    available=$(($(df --output=avail -B1 . | tail -n 1) + $(du -cb -- "${old[@]}" | tail -n 1 | cut -f1)))
    [ -n "$needed" ] && ((needed <= available)) || return 1
    log "the volume is full; deleting ${old[0]}. Enlarge the volume to keep $KEEP snapshots"
    rm -- "${old[0]}"
}

file=$SET_NAME-$(date -u +%Y%m%dT%H%M%SZ).db
cd /backup
rm -f -- "$SET_NAME"-*.db.unchecked*
if ! find_cluster; then
    log "no member of the cluster answers with a quorum"
    exit 1
fi
log "copying the store of $endpoint"
until output=$(ctl_at "$endpoint" snapshot save "$file.unchecked" 2>&1); do
    echo "$output" >&2
    rm -f -- "$file".unchecked*
    grep -qiE 'no space left|disk quota exceeded' <<<"$output" || exit 1
    if ! make_room; then
        log "the volume is too small for a snapshot beside the newest one; enlarge it"
        exit 1
    fi
done
quorateutl snapshot status "$file.unchecked" --write-out=table
mv "$file.unchecked" "$file"
log "saved $file"
all_but_newest "$KEEP" | while read -r name; do
    log "deleting $name"
    rm -- "$name"
done
