# Checks whose result can change without a commit, or that are too slow for each one.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"

jobs:
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: rust:1.95.0-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --debug cargo-deny@0.19.0
      - run: cargo deny check advisories

  oldest-rust:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # `rust-version` in Cargo.toml.
    container: rust:1.88.0-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: cargo check --locked --workspace --all-targets

  fresh-seed:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1.95.0-bookworm
      options: --init
    env:
      PROPTEST_RNG_SEED: ${{ github.run_id }}
      OXETCD_FUZZ_SEED: ${{ github.run_id }}
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: echo "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED OXETCD_FUZZ_SEED=$OXETCD_FUZZ_SEED" | tee -a "$GITHUB_STEP_SUMMARY"
      - run: cargo test --locked --workspace --no-fail-fast
