name: Set up a Linux build
description: Frees disk space, and installs Rust, Go, Python, Node.js and libclang.
inputs:
  rust:
    description: pinned (config/lint/rust-version) or stable
    required: true
runs:
  using: composite
  steps:
    - uses: ./.github/actions/free-disk
    - name: Install Rust
      shell: bash
      env:
        RUST: ${{ inputs.rust }}
      run: |
        case $RUST in
        pinned) version=$(cat config/lint/rust-version) ;;
        *) version=$RUST ;;
        esac
        rustup toolchain install "$version" --no-self-update --profile minimal --component clippy,rustfmt
        # A directory override would miss the copies in which .ci/run and scripts/checks/semver build.
        rustup default "$version"
    - uses: actions/setup-go@4dc6199c7b1a012772edbd06daecab0f50c9053c # v6.1.0
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@395ad3262231945c25e8478fd5baf05154b1d79f # v6.1.0
      with:
        node-version: "26"
        package-manager-cache: false
    - name: Install libclang
      shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install --yes --no-install-recommends libclang-dev
