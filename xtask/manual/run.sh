# Runs the script named by $1, with the helpers that all share. Started by `cargo xtask manual`, which isolates it.
[ $$ = 1 ] || { echo "run this by: cargo xtask manual" >&2; exit 1; }
set -eu
ip link set lo up

. "$CHECKOUT/xtask/manual/commands.sh"
# Types the blocks under a heading into this shell.
follow() { commands "$@" >typed.sh; . ./typed.sh; }

skip() { set +x; echo "$*"; exit 77; }
needs() { for tool; do command -v "$tool" || skip "$tool is not installed"; done; }
eventually() { until "$@"; do sleep 0.2; done; }
has() { [ "$(etcdctl get "$1" --print-value-only "${@:3}")" = "$2" ]; }
exits() { local code=0; "${@:2}" || code=$?; [ $code = "$1" ]; }

set -x
. "$CHECKOUT/xtask/manual/$1.sh"
