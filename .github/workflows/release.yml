name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml
    with:
      release-checks: true

  packages:
    strategy:
      # A failure on one architecture must not discard the other's build.
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    container:
      # The packages need a glibc as new as this image's. Their test makes network namespaces.
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      # Builds the official etcd, from which the test moves a cluster.
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      - run: apt-get update && apt-get install -y --no-install-recommends curl dpkg-dev iproute2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # `cargo xtask` would update a stale Cargo.lock, and so hide it from the build's `--locked`.
      - run: cargo fetch --locked
      - run: cargo xtask release notes "$GITHUB_REF_NAME"
      - run: cargo xtask dist
      - run: cargo xtask release test
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ runner.arch }}
          path: target/packages
          if-no-files-found: error

  publish:
    needs: [ci, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          # Build scripts must not find the token that can write.
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: target/packages
          merge-multiple: true
      - run: rustup toolchain install 1.100.1 --profile minimal && rustup default 1.100.1
      - run: cargo xtask release notes "$GITHUB_REF_NAME" >target/notes.md
      - run: cargo xtask release assemble
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file target/notes.md target/packages/*
        env:
          GH_TOKEN: ${{ github.token }}
