name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: packaging/tools/go.mod
          cache: false
      - name: Install Rust
        run: rustup toolchain install 1.95 --profile minimal --component clippy,rustfmt
      # Cases with network namespaces and frozen file systems need root. With CI set, tests fail without Kafka's own bytes,
      # which are not in the repository.
      - name: Run all tests
        run: sudo env -u CI "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" RUSTUP_TOOLCHAIN=1.95 cargo xtask test
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failed-cases
          path: target/xtask/failed
