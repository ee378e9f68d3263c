name: CI

on:
  push:
    branches: [main]
  pull_request:
  # For the release and weekly workflows.
  workflow_call:
    inputs:
      fresh-seeds:
        type: boolean
        default: false
      release-checks:
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.release-checks && 360 || 90 }}
    container:
      # `.ci/run` installs Debian's packages. Its tests make network namespaces and loop devices.
      # The compiler is pinned because warnings are errors, and each release adds lints.
      image: rust:1.100.1-bookworm
      options: --privileged --init
      # A container does not otherwise see loop devices that are created after its start.
      volumes: ["/dev:/dev"]
    env:
      # Holds the tools, the official programs and Cargo's target directory.
      OXETCD_CACHE: /var/cache/oxetcd
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y --no-install-recommends python3-pip zstd
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            /usr/local/cargo/registry
            /var/cache/oxetcd
          key: ci-${{ hashFiles('Cargo.lock', '.ci/run', '.github/workflows/ci.yml') }}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Each run has 10,000 seeds of its own for every simulation.
      - if: inputs.fresh-seeds
        run: >
          printf '%s\n' "PROPTEST_RNG_SEED=$GITHUB_RUN_ID" "OXETCD_FUZZ_SEED=$GITHUB_RUN_ID" "OXETCD_SEED=$GITHUB_RUN_ID"
          "SIM_FIRST=${GITHUB_RUN_NUMBER}0000" SIM_SEEDS=10000 | tee -a "$GITHUB_ENV" "$GITHUB_STEP_SUMMARY"
      - run: .ci/run
      - if: inputs.release-checks
        # With the tools that `.ci/run` has installed.
        run: PATH="$PATH:/usr/sbin:/sbin$(printf ':%s' "$OXETCD_CACHE"/tools*/bin)" cargo xtask release check
        env:
          OXETCD_REQUIRE_ALL: "1"
          CARGO_TARGET_DIR: /var/cache/oxetcd/target
          ROCKSDB_LIB_DIR: /var/cache/oxetcd/tools-rocksdb/lib
