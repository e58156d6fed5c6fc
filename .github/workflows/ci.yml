name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # Debian has all programs that the tests talk to. Tests mount file systems and create network namespaces.
    container:
      image: node:20-trixie
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests check out earlier releases
          persist-credentials: false
      - run: git config --global safe.directory '*'
      - run: .ci/run

  pack:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: npm run pack -- cli
      - uses: actions/upload-artifact@v4
        with:
          name: command
          path: tarballs/grp-cli-*.tgz

  systems:
    needs: pack
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: actions/download-artifact@v4
        with:
          name: command
      - run: tar -xzf grp-cli-*.tgz
      - run: node packages/cli/test/support/system-checks.ts package 7946

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    name: nightly (${{ matrix.soak || 'all tests' }})
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: node:20-trixie
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        soak:
          [
            '',
            long-tests,
            histories,
            upgrades,
            mistakes,
            node-versions,
            release,
            deployments,
            hosts,
            seeds,
            years,
            ageing,
            systems,
          ]
    env:
      GRP_NO_RETRY: '1' # a second try can hide a race
      SOAK: ${{ matrix.soak }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global safe.directory '*'
      - run: .ci/run ${SOAK:+"$SOAK"}
