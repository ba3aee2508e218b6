# `quick` gives a first result within minutes, and `platforms` runs `npm test` and tests the package on other
# systems. `check` calls .ci/run, so that the full checks run the same way here and on a maintainer's machine.
# A manual run starts only `scaling`, which measures throughput on the cores of the chosen runner.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
    inputs:
      runner:
        description: The runner for the scaling benchmark, such as macos-15, windows-2025 or a larger one
        default: ubuntu-24.04
        required: true

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}-${{ inputs.runner }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    if: github.event_name != 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm ci
      - run: npm run check
      - run: npm pack && mv ringspun-*.tgz ringspun.tgz
      - name: Run the unit tests from the source
        run: rm -r dist && npm run test:unit
      - uses: actions/upload-artifact@v7
        with:
          name: package
          path: ringspun.tgz
          if-no-files-found: error

  platforms:
    name: ${{ matrix.name }}
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: macOS
            runner: macos-15
          - name: Windows
            runner: windows-2025
          - name: Linux arm64
            runner: ubuntu-24.04-arm
          - name: Alpine
            runner: ubuntu-24.04
            image: node:26-alpine
    runs-on: ${{ matrix.runner }}
    # Without an image, the job runs on the runner itself. The init process reaps stopped holder processes.
    container:
      image: ${{ matrix.image }}
      options: --init
    timeout-minutes: 25
    steps:
      - uses: actions/checkout@v6
      # This action installs a build for glibc, so Alpine keeps the Node.js of its image.
      - uses: actions/setup-node@v6
        if: ${{ !matrix.image }}
        with:
          node-version-file: .node-version
      - uses: actions/download-artifact@v8
        with:
          name: package
      - run: node scripts/package/check-platforms.mjs --tarball ringspun.tgz native
      # The tests need RocksDB, which has no build for Alpine.
      - run: npm ci && npm test
        if: ${{ !matrix.image }}

  check:
    if: github.event_name != 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The script installs Debian packages as root. Its rounds for power failures and full disks mount images,
    # which needs privileges and the host's loop devices.
    container:
      image: node:26-bookworm
      options: --init --shm-size=2g --privileged
    steps:
      - uses: actions/checkout@v6
        with:
          # The rolling upgrades build earlier commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # A container sees only the loop devices that existed when it started.
      - name: Create loop devices
        run: for n in $(seq 0 63); do [ -e "/dev/loop$n" ] || mknod "/dev/loop$n" b 7 "$n"; done
      - name: Let programs request huge pages
        run: echo madvise > /sys/kernel/mm/transparent_hugepage/enabled
      # The script gets actionlint, and a Node.js for the tests of the Dockerfiles, from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: bash .ci/run

  scaling:
    if: github.event_name == 'workflow_dispatch'
    runs-on: ${{ inputs.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version-file: .node-version
      # Redis has no build for Windows, where the benchmark measures ringspun alone.
      - run: sudo apt-get update && sudo apt-get install -y redis-server
        if: runner.os == 'Linux'
      - run: brew install redis
        if: runner.os == 'macOS'
      - run: npm ci
      - run: npm run bench -- scaling
        shell: bash
      - uses: actions/upload-artifact@v7
        with:
          name: scaling
          path: bench/results/scaling.*
          if-no-files-found: error
