#!/usr/bin/env bash
# scenario.sh DIR [STAGE...]: runs the scenario that DIR is named after, or some of its stages on nodes that were kept.
#
# A scenario lists its functions in `stages`. They run beside a client that calls the scenario's `write N KEY`.
# After each, `stored N` must print every acknowledged key, for the members 1 to 3.
set -euo pipefail
shopt -s inherit_errexit
scripts=$(dirname "$(realpath "$0")")
CHECKOUT=$scripts/../..
cd "${1:?the directory of the nodes}"
scenario=${PWD##*/}
# The limit for a single step. The manual's loops have none.
patience_s=600

node() { "$scripts/node.sh" . "$@"; }
on() { node run "$1" timeout $patience_s "${@:2}"; }
# put N PATH: stores standard input in a node's file.
put() { on "$1" sh -c "mkdir -p '$(dirname "$2")' && cat >'$2'"; }
image() { "$scripts/image.sh" "$@"; }
official_image() { image "$1" '"Cmd": ["/usr/local/bin/etcd"], "WorkingDir": "/var/lib/etcd"' share/official/*; }
fails() { ! "$@"; }

# Boots a node with the packages in root's directory.
new_node() {
    node up "$1"
    on "$1" sh -c 'ln -s /share/oxetcd* . && touch earlier.sh'
}

eventually() {
    local deadline=$((SECONDS + patience_s))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        sleep 1
    done
}

# at_once FUNCTION ARGUMENT...: calls FUNCTION N ARGUMENT... for the nodes 1 to 3, in parallel.
at_once() {
    local calls=() n pid
    for n in 1 2 3; do
        "$1" $n "${@:2}" &
        calls+=($!)
    done
    for pid in "${calls[@]}"; do wait "$pid"; done
}

# follow N PAGE HEADING BLOCK [VARIABLE=VALUE...]: runs a block of the manual on a node.
follow() {
    local text
    text=$(commands "docs/$2" "$3" "$4")
    on "$1" env "${@:5}" bash -exc ". ./earlier.sh; $text"
}
# remember N: makes standard input precede all later blocks on a node, as if they were typed into the same shell.
remember() { on "$1" sh -c 'cat >>earlier.sh'; }

# runs oxetcd|official N URL: which program serves the metrics at URL, seen from node N.
runs() {
    local metrics found=official
    metrics=$(on "$2" curl -fsS "$3/metrics" | grep -E '^(oxetcd_build_info|etcd_server_version)') || return
    [[ $metrics != *oxetcd* ]] || found=oxetcd
    [ $found = "$1" ]
}

# has_cluster_version N URL: a new cluster of etcd takes some seconds to decide on its version.
has_cluster_version() { on "$1" curl -fsS "$2/version" | grep '"etcdcluster":"3\.[1-9]'; }

keep_writing() {
    set +x
    local count=0 key
    while sleep 0.3; do
        key=load-${EPOCHREALTIME//[.,]/}
        if write $((count++ % 3 + 1)) "$key"; then echo "$key" >>acknowledged; fi
    done
}
acknowledged() { wc -l <acknowledged; }
has_acknowledged() { (($(acknowledged) >= $1)); }
list_stored() { stored "$1" >found; }

# Writes must succeed again, and none may be missing. Only a read that fails is repeated.
check_writes() {
    local member
    eventually has_acknowledged $(($(acknowledged) + 3))
    sort acknowledged >expected
    for member in 1 2 3; do
        eventually list_stored $member
        sort found | comm -13 - expected >lost
        [ ! -s lost ] || { echo "member $member lacks $(wc -l <lost) acknowledged writes: see $PWD/lost"; return 1; }
    done
}

# Runs a command that saves a backup, and then writes a key that a restore must remove.
back_up() {
    cp acknowledged backed-up
    "$@"
    eventually write 1 after-backup
}
# To be called while all members are stopped.
expect_only_backup() { cp backed-up acknowledged; }
check_restored() {
    eventually list_stored 1
    fails grep -x after-backup found
}

finish() {
    jobs -pr | xargs -r kill
    [ -n "$stage" ] || return 0
    tail -n 30 log >&3
    for name in n[1-9]; do
        mkdir -p "node-logs/$name"
        on "${name#n}" journalctl --no-pager >"node-logs/$name/journal" || true
        cp -r "$name/var/log/pods" "$name"/var/lib/docker/containers/*/*.log "node-logs/$name" 2>/dev/null || true
    done
    echo "rig: $scenario: $stage FAILED; see log and node-logs in $PWD" >&3
}

. "$CHECKOUT/xtask/manual/commands.sh"
. "$scripts/scenarios/$scenario.sh"
[ $# = 1 ] || stages=("${@:2}")

exec 3>&1 >>log 2>&1 </dev/null
trap '{ set +x; } 2>/dev/null; finish' EXIT
touch acknowledged
keep_writing &>writer.log 3>&- &
for stage in "${stages[@]}"; do
    started=$SECONDS
    # The nodes must not inherit the caller's output, or a pipe from it would stay open.
    (set -x; "$stage"; check_writes) 3>&- &
    wait $!
    echo "rig: $scenario: $stage ok in $((SECONDS - started)) s; all $(wc -l <expected) acknowledged writes are there" >&3
done
stage=
