name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
  # These two run `cargo xtask test --all`.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    # `--all` also builds the released programs.
    timeout-minutes: 240
    env:
      SCOPE: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '--all' || '' }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # With the commits of the released versions.
          fetch-depth: 0
      - uses: ./.github/actions/languages
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt
      # Cases with network namespaces and frozen file systems need root.
      - name: Run the tests
        run: sudo env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" "RUSTUP_HOME=$HOME/.rustup" RUSTUP_TOOLCHAIN=1.100 .ci/run ${SCOPE:+"$SCOPE"}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failed-cases
          path: target/xtask/failed

  # The runner has cgroup v2, so `--all` skips these cases there. They use its own Docker and kind instead.
  engines:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    strategy:
      fail-fast: false
      matrix:
        engine: [docker, kubernetes]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      ENGINE: ${{ matrix.engine }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/languages
      - uses: mamba-org/setup-micromamba@v2
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt
      # `--all` builds the released program that the upgrade starts from.
      - name: Run the cases
        run: sudo env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" "RUSTUP_HOME=$HOME/.rustup" RUSTUP_TOOLCHAIN=1.100 E2E_HOST_ENGINE=1 cargo xtask "$ENGINE" --all
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failed-cases-${{ matrix.engine }}
          path: target/xtask/failed

  # The rest of the gate needs Linux: namespaces, loop devices and /proc.
  macos:
    # A release has no package for macOS, so it does not wait for this job.
    if: github.ref_type != 'tag'
    runs-on: macos-15
    timeout-minutes: 90
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build the program
        run: cargo build --locked
      - name: Run the unit tests of the system calls and the storage
        run: |
          ulimit -Sn 10240
          cargo xtask vectors
          cargo test --locked --no-fail-fast -p chronik-platform -p chronik-disk -p chronik-log -p chronik-runtime
      - name: Run the end-to-end cases of the portable side
        run: |
          python -m pip install --requirement tests/requirements.txt
          E2E_SERVER="$PWD/target/debug/chronik-server" python tests/e2e/run.py --gate --only portable:: --keep target/failed
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failed-cases-macos
          path: target/failed
