# Runs the README's tests for each change. For a tag such as v1.5.0 it then builds the release, and attaches its files.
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
        # Debian 13 has the oldest Rust that compiles the sources, and Debian 12 gets newer ones as updates.
        debian: [bookworm, trixie]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # The scripts install Debian's packages. Tests wait for detached servers to end, so an init process has to reap those.
    # The simulated disks are in /dev/shm, for which Docker's default is 64 MB.
    container:
      image: debian:${{ matrix.debian }}
      options: --init --shm-size=2g
    steps:
      # Without git the checkout is an archive, which has no history.
      - run: apt-get update && apt-get install -y git ca-certificates sudo
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Create a normal user
        run: |
          useradd --create-home --shell /bin/bash pi
          echo 'pi ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/pi
          chown -R pi: .
      # A login gives the user the system's umask.
      - run: su --login -w CI,TEST_SEED,PROPTEST_RNG_SEED pi -c "$PWD/scripts/test.sh"
        env:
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
