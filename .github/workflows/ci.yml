# Runs every test, as `scripts/test --all` does on a developer's machine, and checks these workflows.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  # For release.yml.
  workflow_call:

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      # RocksDB takes longest to compile and changes only with its version.
      - uses: actions/cache@9255dc7a253b0ccc959486e2bca901246202afeb # v5.0.1
        with:
          path: ~/.cache/quorate/rocksdb
          key: rocksdb-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('scripts/rocksdb', 'Cargo.lock') }}
          restore-keys: rocksdb-${{ runner.os }}-${{ runner.arch }}-
      - run: rustup update --no-self-update stable
      - name: Download etcd 3.7
        env:
          VERSION: v3.7.1
          SHA256: e8cd3fa8064c98137c5dbd78b76f969417ace84efb83c481041d7a52ffdd8fb9
        working-directory: ${{ runner.temp }}
        run: |
          name=etcd-$VERSION-linux-amd64
          curl --fail --location --retry 3 --remote-name "https://github.com/etcd-io/etcd/releases/download/$VERSION/$name.tar.gz"
          sha256sum --check <<<"$SHA256  $name.tar.gz"
          tar --extract --file "$name.tar.gz"
          echo "ETCD_BIN=$PWD/$name/etcd" >>"$GITHUB_ENV"
      # Network faults and full disks need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run

  # The first commands of a new contributor, and of a user of the libraries.
  first-steps:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup update --no-self-update stable
      - run: scripts/cluster && env -u CI scripts/test && scripts/cluster stop
      - run: scripts/test-examples

  semver:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup update --no-self-update stable
      # Not only lines with `pub`: variants, methods of traits and messages have none.
      - name: Compare the libraries with the last release, if one has changed
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: git diff --quiet "$BASE" -- proto crates ':!crates/testing' ':!*/tests/*' || scripts/semver

  # Not every dependency declares the compiler that it needs.
  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - run: rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      - run: ROCKSDB_LIB_DIR=auto cargo check --locked -p server -p ctl -p utl
      - run: ROCKSDB_LIB_DIR=auto cargo check --locked -p server --no-default-features --features rocksdb-engine

  # The server runs only on Linux, but its tools also run on the laptops of operators.
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - run: rustup update --no-self-update stable
      - run: cargo build --locked -p ctl -p utl --no-default-features --features utl/fjall,utl/cloud

  workflows:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
