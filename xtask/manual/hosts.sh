# The cluster of docs/cluster.md, with its configuration files and TLS: docs/enabling-tls.md, the backup script, and the recipes
# of docs/recovery.md. Each host is a network namespace with a directory for its files, and functions stand in for systemd.
needs openssl nsenter curl
ip link add name lan type bridge || skip "the kernel has no network bridges"
ip address add 192.0.2.4/24 dev lan
ip link set lan up
top=$PWD

# Moves the package's paths into the directory of host $1.
relocate() { sed -E "s#/(etc|var/lib)/etcd#$top/host$1&#g"; }
enter() { nsenter --net --target "$(<"$top/host$1/holder")" "${@:2}"; }
has_own_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/1/ns/net)" ]; }
for n in 1 2 3; do
    mkdir -p host$n/{etc/etcd,var/lib}
    unshare --net sleep infinity &
    echo $! >host$n/holder
    eventually has_own_network $!
    ip link add name port$n type veth peer name eth0 netns $!
    ip link set port$n master lan up
    enter $n sh -ec "ip link set lo up; ip address add 192.0.2.$n/24 dev eth0; ip link set eth0 up"
done

# These replace the commands that need systemd or the user etcd. `systemctl` runs the commands of the packaged unit.
install() { command install "${@:3}"; }
runuser() { "${@:4}"; }
chown() { [ -e "${*: -1}" ]; }
unit_command() { sed -n "s/^$1=\/usr\/bin\///p" "$CHECKOUT/packaging/etcd.service" | relocate "$host"; }
has_exited() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }
systemctl() {
    local dir=$top/host$host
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

follow docs/cluster.md "Create a certificate authority"
follow docs/cluster.md "Issue certificates for the members"
follow docs/cluster.md "Write the settings"

# The cluster begins without TLS, and must end with the page's settings.
for n in 1 2 3; do
    relocate $n <m$n/etcd.conf.yml >host$n/expected.yml
    sed '/^client-transport-security:/,$d; s/https:/http:/g' host$n/expected.yml >m$n/etcd.conf.yml
    on $n docs/cluster.md "Start the members" 1
done
export ETCDCTL_ENDPOINTS=http://192.0.2.1:2379,http://192.0.2.2:2379,http://192.0.2.3:2379
is_healthy() { follow docs/enabling-tls.md "Enable TLS on a running cluster"; }
is_healthy
for n in 1 2 3; do
    on $n docs/enabling-tls.md "1. Give the members their certificates"
    is_healthy
done
for n in 1 2 3; do
    on $n docs/enabling-tls.md "2. Switch the peers" 1
    eventually etcdctl put without m$n
    name=m$n follow docs/enabling-tls.md "2. Switch the peers" 2
    on $n docs/enabling-tls.md "2. Switch the peers" 3
    is_healthy
done
follow docs/enabling-tls.md "3. Switch the clients"
for n in 1 2 3; do
    on $n docs/enabling-tls.md "4. Turn plain HTTP off"
    is_healthy
    diff host$n/expected.yml host$n/etc/etcd/etcd.conf.yml
    on $n docs/cluster.md "Start the members" 3
done
all_have without m3
follow docs/cluster.md "Start the members" 2
follow docs/cluster.md "Add users"

# The backup script must pass over its first member while that is cut off.
links_of_m1() { for n in 2 3; do enter 1 ip route "$1" blackhole 192.0.2.$n; done; }
has_no_leader() { curl -s --noproxy '*' "http://192.0.2.$1:2381/metrics" | grep '^etcd_server_has_leader 0'; }
links_of_m1 add
eventually has_no_leader 1
ETCDCTL_ENDPOINTS=https://192.0.2.2:2379 eventually etcdctl put state saved
follow docs/cluster.md "Back up"
cp backups/*.db backup.db
etcdutl export backup.db state | grep saved
links_of_m1 delete
eventually etcdctl put state later
all_have state later

crash 2
crash 3
on 1 docs/recovery.md "Continue from a survivor" 1
on 1 docs/recovery.md "Continue from a survivor" 2
exits 1 grep force-new-cluster host1/etc/etcd/etcd.conf.yml
eventually etcdctl put alone yes
dropped_members_are_explained() { etcdctl doctor --sample-time 1s | grep 'cannot return with its data'; }
eventually dropped_members_are_explained
follow docs/operations.md "Add and remove members"
for n in 2 3; do
    name=m$n address=192.0.2.$n
    follow docs/recovery.md "Grow back to three members" 1 >added
    members=$(sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"/\1/p' added)
    on $n docs/recovery.md "Grow back to three members" 2
    follow docs/recovery.md "Grow back to three members" 3
done
all_have state later
all_have alone yes

revision() { etcdctl get state -w fields | awk '/"Revision"/ {print $3}'; }
before=$(revision)
for n in 1 2 3; do
    cp backup.db m$n
    on $n docs/recovery.md "Restore three members" 1
done
for n in 1 2 3; do on $n docs/recovery.md "Restore three members" 2; done
is_healthy
all_have state saved
has alone ""
[ "$(revision)" -gt "$before" ]
ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key has /app/greeting hello
