#!/usr/bin/env bash
# run.sh SCENARIO...: runs each scenario on new nodes, and takes them down. `cargo xtask rig` sets the variables.
set -eu
: "${RIG:?run this by: cargo xtask rig}" "${PACKAGES:?}" "${OFFICIAL:?}" "${VERSION:?}" "${KEEP:?}"
scripts=$(dirname "$(realpath "$0")")
PATH=$PATH:/usr/sbin:/sbin
umask 022

packages=("$PACKAGES/oxetcd-$VERSION-linux-$(uname -m)".{tar.gz,image.tar}
    "$PACKAGES/oxetcd_$VERSION-1_$(dpkg --print-architecture).deb")
for file in "${packages[@]}"; do
    [ -f "$file" ] || { echo "$file is missing; cargo xtask dist builds it" >&2; exit 2; }
done
for file in "$OFFICIAL"/etcd{,ctl}; do
    [ -x "$file" ] || { echo "$file is missing; check --official" >&2; exit 2; }
done

mkdir -p "$RIG"
exec 9>"$RIG/lock"
flock --nonblock 9 || { echo "another run is using $RIG; choose another with --dir" >&2; exit 2; }
"$scripts/download.sh"

clean_up() {
    jobs -pr | xargs -r kill
    "$scripts/node.sh" "$dir" down
}

failed=()
for scenario; do
    dir=$RIG/$scenario
    mkdir -p "$dir"
    trap clean_up EXIT
    clean_up
    rm -rf "${dir:?}"/{log,acknowledged,node-logs}
    install -D -m 644 -t "$dir/share" "${packages[@]}"
    install -D -t "$dir/share/official" "$OFFICIAL"/etcd{,ctl}

    # In the background, so that a signal interrupts the wait.
    "$scripts/scenario.sh" "$dir" 9>&- &
    if ! wait $!; then
        failed+=("$scenario")
        if [ "$KEEP" = true ]; then
            trap - EXIT
            echo "rig: the nodes keep running until: $scripts/node.sh $dir down"
            break
        fi
    fi
    clean_up
done
[ ${#failed[@]} = 0 ] || { echo "rig: failed: ${failed[*]}" >&2; exit 1; }
echo "rig: passed in $SECONDS s"
