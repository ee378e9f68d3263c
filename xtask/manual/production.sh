# Helpers for the scripts that use the cluster of docs/cluster.md, with its configuration files and TLS. Each host is a network
# namespace with a directory for its files, and functions stand in for systemd. The script's own shell is the reader's machine.
needs openssl nsenter curl
ip link add name lan type bridge || skip "the kernel has no network bridges"
ip address add 192.0.2.100/24 dev lan
ip link set lan up
top=$PWD

# Moves the package's paths into the directory of host $1.
relocate() { sed -E "s#/(etc|var/lib)/etcd#$top/host$1&#g"; }
enter() { nsenter --net --target "$(<"$top/host$1/holder")" "${@:2}"; }
has_own_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/1/ns/net)" ]; }
# add_host N: creates the host 192.0.2.N. Its binaries are those behind the link hostN/bin.
add_host() {
    mkdir -p host$1/{etc/etcd,var/lib}
    ln -s "$NEW" host$1/bin
    unshare --net sleep infinity &
    echo $! >host$1/holder
    eventually has_own_network $!
    ip link add name port$1 type veth peer name eth0 netns $!
    ip link set port$1 master lan up
    enter $1 sh -ec "ip link set lo up; ip address add 192.0.2.$1/24 dev eth0; ip link set eth0 up"
}
for n in 1 2 3; do add_host $n; done

# These replace the commands that need systemd or the user etcd. `systemctl` runs the commands of the packaged unit.
install() { command install "${@:3}"; }
runuser() { "${@:4}"; }
chown() { [ -e "${*: -1}" ]; }
unit_command() { sed -n "s/^$1=\/usr\/bin\///p" "$CHECKOUT/packaging/etcd.service" | relocate "$host"; }
has_exited() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }
systemctl() {
    local dir=$top/host$host
    local PATH=$dir/bin:$PATH
    # The tests of the server run the unit's own lines.
    if [ "$1" = reload ]; then
        $(unit_command ExecReload) && kill -HUP "$(<"$dir/pid")"
        return
    fi
    if [[ $1 =~ ^(stop|restart)$ && -e $dir/pid ]]; then
        kill "$(<"$dir/pid")"
        eventually has_exited "$(<"$dir/pid")"
        rm "$dir/pid"
    fi
    [[ $1 != stop && ! -e $dir/pid ]] || return 0
    mkdir -p -m 700 "$dir/var/lib/etcd"
    $(unit_command ExecStartPre) || return
    touch "$dir/log"
    cat "$dir/log" >>"$dir/earlier.log"
    : >"$dir/log"
    enter "$host" sh -c 'echo $$ >"$0"; exec "$@"' "$dir/pid" env -i PATH="$PATH" $(unit_command ExecStart) 2>>"$dir/log" &
    eventually test -s "$dir/pid"
    [[ $* = *--no-block* ]] || eventually is_ready "$dir"
}
is_ready() {
    if has_exited "$(<"$1/pid")"; then tail -n 3 "$1/log" && exit 1; fi
    grep -q 'ready to serve client requests' "$1/log"
}
# on N PAGE HEADING BLOCK: types a block into a root shell of a host, in the directory that was copied there.
on() (
    host=$1
    cd "m$host"
    commands "${@:2}" | relocate "$host" >typed.sh
    . ./typed.sh
)
crash() {
    kill -9 "$(<host$1/pid)"
    eventually has_exited "$(<host$1/pid)"
    rm host$1/pid
}
# Checks that each member has a key, that all three are voters, and that their settings are in effect.
all_have() {
    for n in 1 2 3; do
        ETCDCTL_ENDPOINTS=https://192.0.2.$n:2379 eventually has "$@"
        exits 1 grep -E 'from the member list|stored member list|is ignored because' host$n/log
    done
    [ "$(etcdctl member list | grep -c ', started, .*, https://.*, https://.*, false$')" = 3 ]
}
# The pages' pauses between attempts would only make this test longer.
sleep() { command sleep "$(if [ "$1" = 5 ]; then echo 2; else echo 0.2; fi)"; }

# Follows docs/cluster.md up to a healthy cluster with authentication. etcdctl then connects as root.
start_production_cluster() {
    follow docs/cluster.md "Create a certificate authority"
    follow docs/cluster.md "Issue certificates for the members"
    follow docs/cluster.md "Write the settings"
    for n in 1 2 3; do
        relocate $n <m$n/etcd.conf.yml >relocated.yml
        mv relocated.yml m$n/etcd.conf.yml
        on $n docs/cluster.md "Start the members" 1
    done
    follow docs/cluster.md "Start the members" 2
    for n in 1 2 3; do on $n docs/cluster.md "Start the members" 3; done
    follow docs/cluster.md "Add users"
}
