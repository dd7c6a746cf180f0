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
        # `test-long` includes the last three. They also run alone, so that an earlier failure does not hide theirs.
        target: [test, test-long, mutants, explore MINUTES=120, docs, chaos-profiles, stores ONLY=versitygw]
        runner: [ubuntu-24.04]
        include:
          # This runner has no Chrome, so it may skip tests.
          - { target: test ALL=1 CI=false, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          # The upgrade tests build older commits.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - name: Install micromamba, which provides whisper.cpp and other versions of ffmpeg
        if: matrix.target == 'test-long'
        working-directory: ${{ runner.temp }}
        run: |
          curl -fsSL -o micromamba https://github.com/mamba-org/micromamba-releases/releases/download/2.9.0-0/micromamba-linux-64
          sha256sum --check <<<"366cd9cd8be14df1ab8ed50352a82111082a36686b2d389fdb79a92c3fafb3e3  micromamba"
          sudo install micromamba /usr/local/bin
      # Network and disk faults need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" "YIN_SEED=$GITHUB_RUN_NUMBER" make ${{ matrix.target }}
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
      # Installs cargo-deny.
      - run: make check-deps
      - run: ~/.cache/yin/tools/bin/cargo-deny --locked --all-features check advisories
