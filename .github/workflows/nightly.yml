# The checks that take too long for every change, or whose result can change without a commit.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-long, mutants, explore MINUTES=120]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build older commits.
          fetch-depth: 0
      # Network and disk faults need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" "YIN_SEED=$GITHUB_RUN_NUMBER" make ${{ matrix.target }}
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      # Installs cargo-deny.
      - run: make check-deps
      - run: ~/.cache/yin/tools/bin/cargo-deny --locked --all-features check advisories
