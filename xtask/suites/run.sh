#!/bin/bash
# Runs etcd's black-box suites against the programs in a folder; see docs/contributing/suites.md.
#
#   SUITES=FOLDER REFERENCE=FOLDER xtask/suites/run.sh PROGRAMS OUTDIR [--failed | --upgrades | SUITE/TEST ...]
#
# The tests use fixed ports and mostly wait, so JOBS of them (6) run at once, each in its own network and process
# namespace, for LIMIT_S seconds (900) at most. Needs root. --failed runs those that have not passed in OUTDIR yet.
#
# The tests of upgrades and downgrades are skipped unless LAST_RELEASE is the path of the previous minor release's etcd.
# --upgrades runs only those.
set -euo pipefail
SUITES=$(realpath "${SUITES:?folder of common.test and e2e.test}")
REFERENCE=$(realpath "${REFERENCE:?source tree of etcd}")
programs=$(realpath "${1:?folder of etcd, etcdctl and etcdutl}")
out=$(realpath -m "${2:?folder for logs and verdicts}")
shift 2
mkdir -p "$out"/{common,e2e}
. "$(dirname "$0")/wrap.sh"
# These tests expect the cluster version to rise by itself after an upgrade. The others run with the default flags.
upgrades='^e2e/Test(Downgrade|ReleaseUpgrade|ClusterUpgrade|MixVersions|V2DeprecationSnapshot|EtctlutlMigrate)'
last_release=${LAST_RELEASE:+$(realpath -e "$LAST_RELEASE")}
[ "${1:-}" != --upgrades ] || : "${last_release:?--upgrades needs LAST_RELEASE}"
given=$programs
wrap_programs --raise-cluster-version
raising=$programs programs=$given
wrap_programs
export SUITES REFERENCE programs raising upgrades last_release out

all_tests() {
    for suite in common e2e; do
        (cd "$REFERENCE/tests/$suite" && "$SUITES/$suite.test" -test.list '^Test' --bin-dir="$programs") |
            sed -n "s|^Test|$suite/Test|p"
    done
}

chosen_tests() {
    case "${1:-}" in
    "") all_tests ;;
    --failed) for test in $(all_tests); do grep -qsE '^(PASS|SKIP)' "$out/$test.verdict" || echo "$test"; done ;;
    --upgrades) all_tests | grep -E "$upgrades" ;;
    *) printf '%s\n' "$@" ;;
    esac
}

run_test() {
    local suite=${1%/*} name=${1#*/} scratch verdict binaries=(--bin-dir="$programs")
    if [[ -n $last_release && $1 =~ $upgrades ]]; then
        binaries=(--bin-dir="$raising" --bin-last-release="$last_release")
    fi
    if [ "$1" = e2e/TestEtcdPeerLocalAddr ]; then
        echo "SKIP $1 (dials a public address)" | tee "$out/$1.verdict"
        return
    fi
    scratch=$(mktemp -d /tmp/s.XXXX)
    cd "$REFERENCE/tests/$suite" || return
    # Some tests use the default data directory, on which parallel ones would collide. Each gets its own, by a mount.
    mkdir -p -m 700 default.etcd "$scratch/default.etcd"
    # The tests stop programs with SIGINT, which a shell's background jobs ignore.
    TMPDIR=$scratch env --default-signal=INT,QUIT unshare --net --pid --fork --kill-child --mount-proc \
        sh -c 'ip link set lo up && mount --bind "$TMPDIR/default.etcd" default.etcd && "$@"; exit' - \
        "$SUITES/$suite.test" -test.run "^$name\$" -test.v \
        -test.timeout "${LIMIT_S:-900}s" "${binaries[@]}" </dev/null >"$out/$1.log" 2>&1
    rm -rf "$scratch"
    # Not the exit code: after some tests the suite reports its own leaked goroutines, with etcd's programs too.
    verdict=$(sed -nE "s/^--- (PASS|FAIL|SKIP): $name .*/\1/p" "$out/$1.log")
    echo "${verdict:-FAIL} $1 ${SECONDS}s" | tee "$out/$1.verdict"
}
export -f run_test

chosen_tests "$@" | xargs -r -n 1 -P "${JOBS:-6}" bash -c 'run_test "$0"'
cat "$out"/*/*.verdict >"$out/verdicts.txt"
cut -d/ -f1 "$out/verdicts.txt" | sort -k2 | uniq -c
report_paths
! grep '^FAIL' "$out/verdicts.txt"
