# Runs the README's tests for each change. For a tag such as v1.3.0 it then builds the release, and attaches its files.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # An ARM processor reorders accesses to memory, as that of a Raspberry Pi does.
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # The scripts install Debian's packages. Tests wait for detached servers to end, so an init process has to reap those.
    container:
      image: debian:bookworm
      options: --init
    steps:
      # Without git the checkout is an archive, which has no history.
      - run: apt-get update && apt-get install -y git ca-certificates
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: scripts/test.sh
        env:
          CARGO_INCREMENTAL: "0"
          CARGO_PROFILE_DEV_DEBUG: "0"
          # With fixed seeds, a tag gets the same result as its commit.
          TEST_SEED: "0"
          PROPTEST_RNG_SEED: "0"

  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container: debian:bookworm
    permissions:
      contents: write
    steps:
      - run: apt-get update && apt-get install -y git ca-certificates gh
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # release.sh compares the version with all tags.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: scripts/release.sh
        env:
          PACKAGE_DIR: target/packages/release
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes target/packages/release/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
