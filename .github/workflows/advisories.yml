name: advisories

# Apart from the gate: a new advisory must not fail an unrelated change.
on:
  schedule:
    - cron: "43 4 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Install cargo-deny
        run: cargo install --locked cargo-deny@0.19.0
      - name: Check the dependencies
        run: cargo deny --workspace --locked check advisories
