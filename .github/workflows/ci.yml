# Runs the basic and the extended tests for each change. For a tag such as v1.6.0 it then builds the release, and attaches its files.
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
        # The scripts get rustup from a package on Debian 13, and from its own installer on Debian 12.
        debian: [bookworm, trixie]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # The scripts install Debian's packages, Rust and Python. Tests wait for detached servers to end, so an init process has to reap those.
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
      - uses: actions/cache@v4
        with:
          path: |
            /home/pi/.cargo/registry/cache
            /home/pi/.cargo/registry/index
          key: cargo-basic-${{ hashFiles('Cargo.lock') }}
          restore-keys: cargo-basic-
      - run: chown -R pi:pi . /home/pi
      # A login gives the user the system's umask.
      - run: su --login -w CI,TEST_SEED,PROPTEST_RNG_SEED pi -c "$PWD/scripts/test.sh"
        env:
          # With fixed seeds, a tag gets the same result as its commit.
          TEST_SEED: "0"
          PROPTEST_RNG_SEED: "0"

  # These tests create network namespaces, boot systemd and start Docker engines, so they need root on a whole virtual machine.
  extended:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      # The compiler, the build, the images and Apache's programs may not fit into the 14 GB that GitHub promises.
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry/cache
            ~/.cargo/registry/index
          key: cargo-extended-${{ hashFiles('Cargo.lock') }}
          restore-keys: cargo-extended-
      # With micromamba, the scripts get cargo-deny, actionlint and Compose from conda-forge.
      - name: Install micromamba
        run: |
          "$CONDA/bin/conda" create --quiet --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
      # The tests take packages and sources from the system's apt, and expect those of Debian 12. GitHub has only Ubuntu, so a
      # container supplies Debian's files, with all rights over the machine. Overlays and Docker engines keep their data in
      # /tmp and /var/tmp, which therefore must not lie on the container's own overlay.
      - name: Run .ci/run as root
        run: |
          mkdir -p ~/.cargo/registry
          docker run --rm --init --privileged --cgroupns=host --shm-size=4g \
            --volume /tmp --volume /var/tmp --volume /lib/modules:/lib/modules:ro \
            --volume "$RUNNER_TEMP/mamba/bin/micromamba:/usr/local/bin/micromamba:ro" \
            --volume "$HOME/.cargo/registry:/root/.cargo/registry" \
            --volume "$PWD:/source" --workdir /source \
            debian:bookworm bash -ec '
              apt-get update
              apt-get install -y ca-certificates git kmod systemd
              git config --system --add safe.directory /source
              .ci/run'
      # The names of the logs have colons, which an artifact may not have.
      - if: failure()
        run: sudo tar -czf target/test-logs.tar.gz -C target test-logs
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: target/test-logs.tar.gz

  # A release uses no cache, so that no earlier run can change its files.
  release:
    if: github.ref_type == 'tag'
    needs: [test, extended]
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
