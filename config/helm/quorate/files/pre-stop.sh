# shellcheck shell=bash disable=SC2154 # follows common.sh
# Keeps the member of a deleted pod running until the others have a quorum without it. The manifest limits the time.
is_old_image || exec quorate container chart pre-stop

# With an older image, the member waits for all others, as long as it has a quorum and the release exists.
sleep 5
while list_members "$(client_url "$POD_NAME")" && ! quoratectl endpoint health --cluster &>/dev/null; do
    log_change "delaying the stop until all members are healthy; to stop it now, run: kubectl exec $POD_NAME -- sh -c 'kill 1'"
    sleep 1
done
