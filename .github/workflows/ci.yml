# Runs every test, as `scripts/test` does on a developer's machine, and checks these workflows.
name: CI
on:
  push:
    branches: [main]
  pull_request:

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
      - run: scripts/test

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
