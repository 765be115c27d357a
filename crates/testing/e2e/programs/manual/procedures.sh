# shellcheck shell=bash
# Takes the commands of a page from steps/, one after the other. A scenario names the beginning of each, so a command
# that is added to the page, removed or moved fails the test.
WORK=$PWD
STEP=0
COMMAND=
# The machine that runs a command. Each has its files below a directory of that name.
MACHINE=node1
# Examples and placeholders of the pages, and their values in the test.
declare -A VALUES=([s3://my-bucket/quorate]=$WORK/bucket)
mkdir bucket

substitute() { VALUES[$1]=$2; }

die() {
    echo "step $STEP: $*" >&2
    tail -n 15 "$WORK"/*/journal >&2
    exit 1
}
trap 'die "line $LINENO has failed: $BASH_COMMAND"' ERR
set -E

# Prints a text of the manual with the paths of this machine, and the values of the test.
localize() {
    local text=$1 name
    for name in /etc/quorate /etc/cron.d /var/lib /var/log /var/backups /usr/local/bin; do
        text=${text//$name/$WORK/$MACHINE$name}
    done
    for name in "${!VALUES[@]}"; do text=${text//"$name"/${VALUES[$name]}}; done
    echo "$text"
}

# take BEGINNING: sets COMMAND to the next command of the page, without running it.
take() {
    STEP=$((STEP + 1))
    COMMAND=$(cat "$WORK/steps/$STEP.command")
    [[ $COMMAND == "$1"* ]] || die "expected \"$1\", but the page has \"$COMMAND\""
}

# Removes what differs between runs: the destination, words with digits, units of sizes, and the widths of tables.
outline() {
    sed -E 's/\t/ /g; s/─|┌|┬|┐|├|┼|┤|└|┴|┘//g; s%(^| )/[^ ]*/bucket%\1#%; s/[^ ,]*[0-9][^ ,]*/#/g' "$1" |
        sed -E 's/ +/ /g; s/# [kKM]?i?B/#/g; s/^ | $//g; /^$/d'
}

# Succeeds if the last command printed the lines that the page shows, in any order. `…` stands for the rest of a line,
# or for further lines.
is_as_shown() {
    local shown=$WORK/steps/$STEP.shown lines line n is_partial=false
    [ -e "$shown" ] || return 0
    # As docs/operate/backup.md says, this warning can follow a restart. Whether it does depends on the length of the election.
    mapfile -t lines < <(outline "$WORK/printed" | sed '/^# warn the times of the writes in this span are unknown/d')
    while read -r line; do
        [ "$line" != … ] || { is_partial=true && continue; }
        for n in "${!lines[@]}"; do
            if [[ ${lines[n]} == "$line" || ($line == *… && ${lines[n]} == "${line%…}"*) ]]; then
                unset 'lines[n]'
                continue 2
            fi
        done
        return 1
    done < <(outline "$shown")
    $is_partial || [ ${#lines[@]} = 0 ]
}

# Runs COMMAND on MACHINE. Succeeds if it ends with STATUS, which is 0 by default, and prints what the page shows.
attempt() {
    local status=0
    cd "$WORK/$MACHINE" || return
    eval "$(localize "$COMMAND")" >"$WORK/printed" 2>&1 || status=$?
    cd "$WORK" || return
    [ $status = "${STATUS:-0}" ] && is_as_shown
}

report() { printf '[%s s] %s$ %s\n%s\n' $SECONDS "$MACHINE" "$COMMAND" "$(cat "$WORK/printed")"; }

# Repeats a command in this shell until it succeeds.
await() {
    local deadline=$((SECONDS + 90))
    until "$@" >"$WORK/awaited" 2>&1; do
        [ $SECONDS -lt $deadline ] || die "waited in vain for: $*"$'\n'"$(cat "$WORK/awaited")"
        sleep 0.3
    done
}

attempt_and_report() { attempt || { report && false; }; }

# on MACHINE …: runs COMMAND once on each.
on() {
    local MACHINE
    for MACHINE in "$@"; do
        attempt || die "the status or the output is not as on the page"$'\n'"$(report)"
        report
    done
}

# run BEGINNING [MACHINE …]: runs the next command once on each machine, or on the current one.
run() {
    take "$1"
    shift
    on "${@:-$MACHINE}"
}

# poll BEGINNING [MACHINE]: repeats the next command until it has the result on the page.
poll() {
    local MACHINE=${2:-$MACHINE}
    take "$1"
    await attempt_and_report
    report
}

# Fails unless the last command has printed this pattern.
printed() { grep -qE -- "$1" "$WORK/printed" || die "the output lacks \"$1\":"$'\n'"$(cat "$WORK/printed")"; }

finish() {
    check_clients
    [ ! -e "$WORK/steps/$((STEP + 1)).command" ] || die "the page has further commands"
}
