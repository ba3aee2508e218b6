# Every check lives in .ci/run, so that it runs the same way here and on a maintainer's machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The script installs Debian packages as root. Its rounds for power failures and full disks mount images,
    # which needs privileges and the host's loop devices.
    container:
      image: node:20-bookworm
      options: --init --shm-size=2g --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The rolling upgrade builds an earlier commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # A container sees only the loop devices that existed when it started.
      - name: Create loop devices
        run: for n in $(seq 0 63); do [ -e "/dev/loop$n" ] || mknod "/dev/loop$n" b 7 "$n"; done
      - name: Let programs request huge pages
        run: echo madvise > /sys/kernel/mm/transparent_hugepage/enabled
      # The script gets actionlint and Node.js for Windows from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: bash .ci/run
