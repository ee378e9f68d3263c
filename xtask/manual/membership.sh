# The recipes of docs/operations.md that several scripts use. Source it after production.sh. Host N has the address 192.0.2.N.

# The stand-in for systemd would take `disable` for a start.
eval "unit_$(declare -f systemctl)"
systemctl() { [ "$1" = disable ] || unit_systemctl "$@"; }

all_are_healthy() { follow docs/operations.md "Change a setting" 3; }
restart() {
    on $1 docs/operations.md "Change a setting" 2
    all_are_healthy
}
# prepare_host N NAME: copies the settings from host 1.
prepare_host() {
    local name=$2 address=192.0.2.$1
    add_host $1
    follow docs/operations.md "Prepare a host" 1
    [ -e m$1 ] || ln -s $name m$1
    sed "s#$top/host1##" host1/etc/etcd/etcd.conf.yml | relocate $1 >m$1/etcd.conf.yml
    on $1 docs/operations.md "Prepare a host" 2
}
# add_learner N NAME
add_learner() {
    local name=$2 address=192.0.2.$1 members
    follow docs/operations.md "Add and remove members"
    follow docs/operations.md "Add a member" 1 >added
    members=$(sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"/\1/p' added)
    on $1 docs/operations.md "Add a member" 2
}
add_voter() {
    add_learner $1 m$1
    name=m$1 follow docs/operations.md "Add a member" 3
}
remove_member() {
    follow docs/operations.md "Add and remove members"
    name=m$1 follow docs/operations.md "Remove a member"
}
force_new_cluster() {
    on $1 docs/recovery.md "After losing the quorum" 1
    on $1 docs/recovery.md "After losing the quorum" 2
    exits 1 grep force-new-cluster host$1/etc/etcd/etcd.conf.yml
}

at() { ETCDCTL_ENDPOINTS=https://192.0.2.$1:2379 "${@:2}"; }
has_voters() { [ "$(etcdctl member list | grep -c ', started, .*, false$')" = "$1" ]; }
id_of() { etcdctl member list | awk -F', ' -v name="$1" '$3 == name {print $1}'; }
current_revision() { etcdctl get any-key -w fields | awk '/"Revision"/ {print $3}'; }
