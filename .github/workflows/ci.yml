# Runs every test, as `scripts/test --all` does on a developer's machine, and checks these workflows.
# The timeouts allow for two cores, which the runners of private repositories have.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  # For release.yml.
  workflow_call:
    inputs:
      full:
        description: Test the packaged programs, with the full counts of seeds, kills and fuzzing seconds
        type: boolean
        default: false

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full && 300 || 120 }}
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
      # Lints, formatting and instruction counts depend on the compiler.
      - uses: ./.github/actions/setup
        with:
          rust: pinned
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
      - if: inputs.full
        uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: packages-x86_64
          path: ${{ runner.temp }}/programs
      - if: inputs.full
        name: Unpack the programs of the release
        working-directory: ${{ runner.temp }}/programs
        run: |
          tar --extract --file quorate-*-linux-amd64.tar.gz --strip-components 1
          echo "QUORATE_BINARIES=$PWD" >>"$GITHUB_ENV"
      # Network faults and full disks need root. The image raises the limit of open files for every user but root.
      - name: Run the tests as root
        env:
          FULL: ${{ inputs.full }}
        run: |
          if [ "$FULL" = true ]; then tests=(scripts/test --full); else tests=(.ci/run); fi
          sudo --preserve-env prlimit --nofile=65536 env "PATH=$PATH" "HOME=$HOME" "${tests[@]}"

  # The first commands of a new contributor, and of a user of the libraries.
  first-steps:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          rust: stable
      - name: Start a cluster and run the quick tests
        run: |
          unset CI
          scripts/cluster
          scripts/test
          scripts/cluster stop
      - run: scripts/checks/examples

  # Without any script, which could install or set something that plain cargo lacks.
  cargo-test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          rust: stable
      # With CI set, a test that lacks a prerequisite would fail instead of being skipped.
      - run: env -u CI cargo test

  aws-lc:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          rust: pinned
      - run: scripts/checks/aws-lc

  semver:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      # cargo-semver-checks reads only some versions of rustdoc's JSON.
      - uses: ./.github/actions/setup
        with:
          rust: pinned
      # Not only lines with `pub`: variants, methods of traits and messages have none.
      - name: Compare the libraries with the last release, if one has changed
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: |
          paths=(proto crates Cargo.toml Cargo.lock scripts/checks/semver config/lint/rust-version ':!crates/testing' ':!*/tests/*')
          # The clone has no commit BASE after a first or a forced push.
          if [ "$GITHUB_REF_TYPE" = tag ] || ! git diff --quiet "$BASE" -- "${paths[@]}" 2>/dev/null; then
            scripts/checks/semver
          fi

  # The server runs only on Linux, but its tools also run on the laptops of operators.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - run: rustup update --no-self-update stable
      # raft-proto bundles no protoc for Apple Silicon.
      - run: brew install protobuf
      - name: Build and run the tools, without and with RocksDB
        run: |
          build_and_run() {
            cargo build --locked -p ctl -p utl "$@"
            for program in quoratectl quorateutl; do
              "target/debug/$program" --help
              "target/debug/$program" version
            done
          }
          build_and_run --no-default-features --features utl/fjall,utl/cloud
          build_and_run

  workflows:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@4dc6199c7b1a012772edbd06daecab0f50c9053c # v6.1.0
        with:
          go-version: "1.27"
          cache: false
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
