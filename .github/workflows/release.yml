name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/test.yml

  packages:
    needs: gate
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, architecture: amd64}
          - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    # The packages need the C library that they were built with, or a newer one.
    container: ubuntu:22.04
    timeout-minutes: 90
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - name: Install the compiler and rustup
        run: |
          apt-get update
          DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends build-essential ca-certificates curl git
          curl --proto =https --fail --silent --show-error https://sh.rustup.rs | sh -s -- -y --default-toolchain none
          echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag names this version
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: actions/setup-go@v6
        with:
          go-version-file: packaging/tools/go.mod
          cache: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy
      # The packages and the image both get their program from `cargo build --release`.
      - name: Build the packages
        run: cargo xtask package
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.architecture }}
          path: target/packages

  image:
    needs: packages
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, architecture: amd64}
          - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          username: ${{ secrets.IMAGE_USER || github.actor }}
          password: ${{ secrets.IMAGE_PASSWORD || github.token }}
      - name: Build and push the image
        env:
          IMAGE: ${{ vars.IMAGE_REGISTRY }}/${{ github.repository }}
          ARCHITECTURE: ${{ matrix.architecture }}
        run: |
          tag="${IMAGE,,}:${GITHUB_REF_NAME#v}-$ARCHITECTURE"
          docker build --build-arg "SOURCE_COMMIT=$GITHUB_SHA" --tag "$tag" .
          docker push "$tag"

  publish:
    needs: image
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          username: ${{ secrets.IMAGE_USER || github.actor }}
          password: ${{ secrets.IMAGE_PASSWORD || github.token }}
      - name: Join the images under one tag
        env:
          IMAGE: ${{ vars.IMAGE_REGISTRY }}/${{ github.repository }}
        run: |
          tag="${IMAGE,,}:${GITHUB_REF_NAME#v}"
          docker buildx imagetools create --tag "$tag" "$tag-amd64" "$tag-arm64"
      - uses: actions/download-artifact@v8
        with:
          pattern: packages-*
          merge-multiple: true
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum chronik* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --notes "See CHANGELOG.md." chronik* SHA256SUMS

  site:
    needs: publish
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pages: write
      id-token: write
    environment: github-pages
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      MDBOOK: mdbook
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Rust and mdBook
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          cargo install --locked mdbook --version "$(cut -d= -f2 tests/mdbook.txt)"
      - name: Build the site
        run: cargo xtask site
      - uses: actions/upload-pages-artifact@v4
        with:
          path: target/site
      - uses: actions/deploy-pages@v5
