#!/usr/bin/env bash
# robustness.sh PROGRAMS OUT ROUNDS [PATTERN]: etcd's robustness suite, in a network namespace of its own. See docs/contributing/suites.md.
set -euo pipefail
programs=$(realpath "${1:?folder of programs}") out=$(realpath -m "${2:?folder for results}")
suite=$(realpath "${SUITES:?folder of robustness.test}/robustness.test")
mkdir -p "$out"
. "$(dirname "$0")/wrap.sh"
cd "${REFERENCE:?source tree of etcd}/tests/robustness"
flags=()
# A downgrade stops members cleanly, which logs lease checkpoints. The suite's reader of the WAL panics at those.
# After an upgrade the suite expects the cluster version to rise by itself.
if [ -e "$programs/etcd-last-release" ]; then
    flags+=(--feature-gates=LeaseCheckpoint=false --raise-cluster-version)
fi
# The suite reads each WAL from its first entry, and small segments would soon be purged.
if [ -n "${OXETCD_LIMITS:-}" ]; then
    flags+=(--max-wals=0)
fi
wrap_programs "${flags[@]}"
status=0
for round in $(seq "${3:?number of rounds}"); do
    scratch=$(mktemp -d)
    TMPDIR=$scratch RESULTS_DIR=$out/reports unshare --net --pid --fork --kill-child --mount-proc \
        sh -c 'ip link set lo up && "$@"; exit' - "$suite" -test.v -test.timeout 30m \
        -test.run "${4:-TestRobustness}" --bin-dir="$programs" </dev/null >"$out/$round.log" 2>&1 || status=1
    rm -rf "$scratch"
    grep -E '^ +--- (PASS|FAIL)|^panic: ' "$out/$round.log" | tee -a "$out/verdicts.txt" || status=1
done
report_paths
exit $status
