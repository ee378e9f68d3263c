# docs/moving.md: the production cluster is upgraded and rolled back, beside a client that writes. This checks the page's commands, so a
# copy of the build plays the later release; `cargo xtask mixed --upgrade-from` tests a real earlier one.
. "$CHECKOUT/xtask/manual/rolling.sh"

mkdir later
cp "$NEW/etcd" later
# A package here is a file that names the directory of its binaries.
dpkg() { set_binaries "$host" "$(<"$2")"; }
roll_to() {
    for n in 1 2 3; do
        echo "$1" >m$n/oxetcd_0.deb
        on $n docs/moving.md "Upgrade oxetcd" 1
        follow docs/moving.md "Upgrade oxetcd" 2
        runs $n "$1"
    done
    follow docs/moving.md "Check the result"
}

start_production_cluster
start_writer "$NEW"
roll_to "$top/later"
eventually etcdctl put upgraded yes
roll_to "$NEW"
all_have upgraded yes
check_writes
