# shellcheck shell=bash
# Machines with the package installed. Each has its own network, /etc, /var/lib and /var/log, and a stand-in for systemd that runs the
# member as the user quorate. This shell is the workstation.
MACHINE=workstation
mkdir $MACHINE
ip route del local 10.0.0.0/24
ip link add hub type bridge
ip address add 10.0.0.100/24 dev hub
ip link set hub up

# The pages' paths are the real ones here.
localize() { echo "$1"; }

cat >systemctl <<'END'
#!/bin/bash
is_running() { kill -0 "$(cat /var/lib/pid)"; } 2>/dev/null
case $1 in
stop | restart) while is_running; do kill "$(cat /var/lib/pid)"; sleep 0.2; done ;;&
start | restart)
    (
        setpriv --reuid quorate --regid quorate --clear-groups quorate --config-file /etc/quorate/quorate.yaml &
        echo $! >/var/lib/pid
        wait
    ) </dev/null >/var/lib/journal 2>&1 &
    ;;
show) if is_running; then cat /var/lib/pid; else echo 0; fi ;;
is-active) is_running && grep -q 'ready to serve' /var/lib/journal ;;
esac
END
chmod +x systemctl

# boot NUMBER: creates the machine 10.0.0.NUMBER.
boot() {
    local home=$WORK/10.0.0.$1 pid program
    mkdir -p "$home"/{lib/quorate,lib/bin,log,etc/quorate}
    cp "$REPOSITORY/config/package/quorate.yaml" "$home/etc/quorate"
    cp -a /etc/{alternatives,ld.so.cache,nsswitch.conf} "$home/etc" 2>/dev/null || true
    printf '%s\n' root:x:0:0::/:/bin/sh quorate:x:4711:4711::/:/bin/false >"$home/etc/passwd"
    echo '127.0.0.1 localhost' >"$home/etc/hosts"
    printf '%s\n' root:x:0: quorate:x:4711: >"$home/etc/group"
    chown 4711:4711 "$home/lib/quorate"
    chmod 700 "$home/lib/quorate"
    cp systemctl "$home/lib/bin"
    ln -s lib/journal "$home/journal"
    unshare --net --mount sleep infinity &
    pid=$!
    echo $pid >"$home/pid"
    await grep -qx sleep /proc/$pid/comm
    ip link add "port$1" master hub up type veth peer name eth0 netns $pid
    nsenter --target $pid --net sh -c "ip link set lo up && ip address add 10.0.0.$1/24 dev eth0 && ip link set eth0 up"
    # The user quorate may not be able to enter the build directory.
    for program in quorate quorateutl; do
        touch "$home/lib/bin/$program"
        nsenter --target $pid --mount mount --bind "$(realpath "bin/$program")" "$home/lib/bin/$program"
    done
    nsenter --target $pid --mount sh -c "mount --rbind $home/lib /var/lib && mount --bind $home/log /var/log && mount --bind $home/etc /etc"
}

# ssh root@ADDRESS COMMAND …
ssh() {
    nsenter --target "$(cat "$WORK/${1#root@}/pid")" --net --mount env -i PATH=/var/lib/bin:/usr/bin:/bin:/usr/sbin sh -c "${*:2}"
}

journalctl() { cat "$WORK/10.0.0.1/journal"; }
