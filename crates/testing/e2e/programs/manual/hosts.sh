# shellcheck shell=bash
# Machines with the package installed. Each has its own network, /etc and /var, and a stand-in for systemd that runs the
# member as the user quorate. This shell is the workstation.
MACHINE=workstation
MACHINE_PATH=/var/lib/bin:/usr/bin:/bin:/usr/sbin
mkdir $MACHINE
ip route del local 10.0.0.0/24
ip link add hub type bridge
ip address add 10.0.0.100/24 dev hub
ip link set hub up

# The pages' paths are the real ones here. A machine is named after its address, and has none of the workstation's environment.
localize() {
    local text=$1 name
    for name in "${!VALUES[@]}"; do text=${text//"$name"/${VALUES[$name]}}; done
    if [ "$MACHINE" = workstation ]; then
        echo "$text"
    else
        printf 'ssh root@%s %q\n' "$MACHINE" "$text"
    fi
}

cat >systemctl <<'END'
#!/bin/bash
# The unit of a proxy.
unit=/etc/systemd/system/${*: -1}
if [[ $1 = *start && -f $unit ]]; then
    state=/var/lib/${unit##*/}
    [ "$1" = restart ] || ! kill -0 "$(cat "$state.pid")" 2>/dev/null || exit 0
    while kill "$(cat "$state.pid")"; do sleep 0.05; done 2>/dev/null
    user=$(sed -n 's/^User=//p' "$unit")
    : >"$state.log"
    (
        setpriv --reuid "$user" --regid "$user" --clear-groups $(sed -n 's/^ExecStart=//p' "$unit") &
        echo $! >"$state.pid"
        wait
        echo ended
    ) </dev/null >>"$state.log" 2>&1 &
    until grep -q 'started gRPC proxy' "$state.log"; do ! grep -qx ended "$state.log" && sleep 0.05 || exit 1; done
    exit
fi
is_running() { kill -0 "$(cat /var/lib/pid)"; } 2>/dev/null
case $1 in
stop | restart | disable)
    ! is_running || kill "$(cat /var/lib/pid)"
    while is_running; do sleep 0.05; done
    ;;&
start | restart)
    ! is_running || exit 0
    (
        set -a
        for file in $(sed -n 's/^EnvironmentFile=-//p' /etc/systemd/system/quorate.service.d/* 2>/dev/null); do . "$file"; done
        setpriv --reuid quorate --regid quorate --clear-groups quorate --config-file /etc/quorate/quorate.yaml &
        echo $! >/var/lib/pid
        wait
    ) </dev/null >/var/lib/journal 2>&1 &
    ;;
show) if is_running; then cat /var/lib/pid; else echo 0; fi ;;
is-active) is_running && grep -q 'ready to serve' /var/lib/journal ;;
esac
END
cat >sudo <<'END'
#!/bin/sh
[ "$1" = -u ] || exec "$@"
user=$2
shift 2
exec setpriv --reuid "$user" --regid "$user" --clear-groups "$@"
END
# Installs quorate_OLD_*.deb or quorate_NEW_*.deb, and restarts a running member as the package does.
cat >apt <<'END'
#!/bin/bash
package=${*: -1}
ln -sf "/var/packages/$(cut -d _ -f 2 <<<"$package")"/* /var/lib/bin
[ "$(systemctl show)" = 0 ] || systemctl restart quorate
END
cat >journalctl <<'END'
#!/bin/sh
tail -n 5 /var/lib/journal
END
# With QUORATE_SSHD, each machine runs that SSH server. Otherwise this enters its namespaces. A machine can be marked as down.
cat >bin/ssh <<END
#!/bin/bash
${QUORATE_SSHD:+exec $(command -v ssh) -F $WORK/ssh_config \"\$@\"}
while [[ \$1 = -* ]]; do if [ "\$1" = -o ]; then shift 2; else shift; fi; done
home=$WORK/\${1#root@}
[ -e "\$home/pid" ] && [ ! -e "\$home/down" ] || { echo "ssh: connect to host \$1: No route to host" >&2 && exit 255; }
exec nsenter --target "\$(cat "\$home/pid")" --net --mount env -i PATH=$MACHINE_PATH sh -c "cd /var/root && \${*:2}"
END
chmod +x systemctl sudo apt journalctl bin/ssh
hash -r
if [ -n "${QUORATE_SSHD:-}" ]; then
    ssh-keygen -q -t ed25519 -N '' -f key
    printf '%s\n' "IdentityFile $WORK/key" 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR' >ssh_config
fi
mkdir -p bucket
chown 4711:4711 bucket
# The directory with the programs that a machine has at first.
OLD_PROGRAMS=bin

# boot NUMBER: creates the machine 10.0.0.NUMBER.
boot() {
    local home=$WORK/10.0.0.$1 pid program
    mkdir -p "$home"/{lib/quorate,lib/bin,log,etc/quorate,etc/cron.d,etc/systemd/system,packages/OLD,packages/NEW,bucket,local,root}
    cp "$REPOSITORY/config/package/quorate.yaml" "$home/etc/quorate"
    cp -a /etc/{alternatives,ld.so.cache,nsswitch.conf} "$home/etc" 2>/dev/null || true
    printf '%s\n' root:x:0:0::/var/root:/bin/sh quorate:x:4711:4711::/:/bin/false sshd:x:99:99::/:/bin/false >"$home/etc/passwd"
    echo '127.0.0.1 localhost' >"$home/etc/hosts"
    printf '%s\n' root:x:0: quorate:x:4711: >"$home/etc/group"
    chown 4711:4711 "$home/lib/quorate"
    chmod 700 "$home/lib/quorate"
    cp systemctl sudo apt journalctl "$home/lib/bin"
    touch "$home/lib/journal"
    ln -s lib/journal "$home/journal"
    unshare --net --mount sleep infinity &
    pid=$!
    echo $pid >"$home/pid"
    await grep -qx sleep /proc/$pid/comm
    ip link add "port$1" master hub up type veth peer name eth0 netns $pid
    nsenter --target $pid --net sh -c "ip link set lo up && ip address add 10.0.0.$1/24 dev eth0 && ip link set eth0 up"
    # The user quorate may not be able to enter the build directory.
    for program in quorate quoratectl quorateutl; do
        touch "$home"/packages/{OLD,NEW}/$program
        nsenter --target $pid --mount sh -c "mount --bind $(realpath "$OLD_PROGRAMS/$program") $home/packages/OLD/$program &&
            mount --bind $(realpath bin/$program) $home/packages/NEW/$program"
        ln -s /var/packages/OLD/$program "$home/lib/bin"
    done
    nsenter --target $pid --mount sh -c "mount --bind $WORK/bucket $home/bucket && mount --bind $home/local /usr/local/bin &&
        mount --bind $home/etc /etc && mount --rbind $home /var"
    if [ -n "${QUORATE_SSHD:-}" ]; then
        cp key key.pub "$home/etc"
        echo "root:*:1::::::" >"$home/etc/shadow"
        nsenter --target $pid --net --mount sh -c "mount -t tmpfs run /run && mkdir /run/sshd && $QUORATE_SSHD -f /dev/null \
            -h /etc/key -o AuthorizedKeysFile=/etc/key.pub -o StrictModes=no -o SetEnv=PATH=$MACHINE_PATH"
    fi
}

# power_off NUMBER
power_off() {
    ip link set "port$1" nomaster
    touch "$WORK/10.0.0.$1/down"
    kill -KILL "$(cat "$WORK/10.0.0.$1/lib/pid")"
}

# power_on NUMBER
power_on() {
    ip link set "port$1" master hub
    rm "$WORK/10.0.0.$1/down"
    ssh "root@10.0.0.$1" systemctl start quorate
}

journalctl() { cat "$WORK/10.0.0.1/journal"; }
