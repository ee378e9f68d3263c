# Checks whose result can change without a commit, or that are too slow for each one.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: rust:1.100.1-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --debug cargo-deny@0.19.0
      - run: cargo deny check advisories

  # With the tools and privileges of CI, where a skipped test fails.
  fresh-seeds:
    uses: ./.github/workflows/ci.yml
    with:
      fresh-seeds: true
      release-checks: true

  # Lists the changes of a core that its tests do not notice. Many are harmless, so they do not fail the job.
  mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    container:
      image: rust:1.100.1-bookworm
      options: --init
    strategy:
      fail-fast: false
      matrix:
        core: [archive, auth, autopilot, consensus, datastore, lease, machine, mvcc, node, v2, watch]
        include:
          - core: consensus
            more-tests: --test-package oxetcd-sim
    env:
      CARGO_INCREMENTAL: "1"
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --debug cargo-mutants@27.0.0
      # The exit codes 2 and 3 report mutants that passed or hung the tests.
      - run: >
          cargo mutants --in-place --shard "$((GITHUB_RUN_NUMBER % 26))/26" --timeout 600
          --package oxetcd-${{ matrix.core }} --test-package oxetcd-${{ matrix.core }} ${{ matrix.more-tests }}
          || case $? in 2 | 3) ;; *) exit 1 ;; esac
      - if: always()
        run: sed 's/^/    /' mutants.out/missed.txt >> "$GITHUB_STEP_SUMMARY"
