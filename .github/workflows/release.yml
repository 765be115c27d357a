# Builds and tests a release when a tag such as v0.2.0 is pushed, and creates its draft. Nothing is signed, pushed or
# published until all tests have passed and a reviewer has approved the run. The repository's environment `release` must
# name the reviewers. In a private repository, attestations need GitHub Enterprise Cloud.
#
# docs/start/install.md says how to verify the signatures. They need no keys: they prove that this workflow made the files.
name: Release
on:
  push:
    tags: ["v*"]

permissions: {}

env:
  # The tag of the images that replace etcd's and Bitnami's. Installers parse it, so Quorate's version is in their path.
  COMPATIBLE_VERSION: 3.7.1

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      version: ${{ steps.version.outputs.version }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - id: version
        name: Compare the tag with the version in Cargo.toml
        run: |
          version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version"
            exit 1
          fi
          echo "version=$version" >>"$GITHUB_OUTPUT"

  tests:
    needs: packages
    permissions:
      contents: read
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  packages:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: x86_64 }
          - { runner: ubuntu-24.04-arm, arch: aarch64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
          # scripts/checks/semver needs the previous release.
          fetch-depth: 0
      # scripts/release calls scripts/checks/semver, which needs the pinned rustdoc.
      - uses: ./.github/actions/setup
        with:
          rust: pinned
      - run: scripts/release ${{ matrix.arch }}
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: packages-${{ matrix.arch }}
          path: |
            dist/*
            !dist/SHA256SUMS
          if-no-files-found: error

  image:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: amd64, packages: x86_64 }
          - { runner: ubuntu-24.04-arm, arch: arm64, packages: aarch64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/free-disk
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: packages-${{ matrix.packages }}
          path: dist
      - name: Build the image from the programs of the release
        run: |
          mkdir "$RUNNER_TEMP/programs"
          tar --extract --file dist/quorate-*.tar.gz --strip-components 1 --directory "$RUNNER_TEMP/programs"
          scripts/image --build-context "programs=$RUNNER_TEMP/programs" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - run: scripts/checks/image
      - name: Build and test the images that replace etcd's and Bitnami's
        run: |
          for target in etcd etcd-bitnami; do
            scripts/image --target "$target" --build-context "programs=$RUNNER_TEMP/programs" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
            docker run --rm "quorate-$target:local" etcd --version | grep -Fx "etcd Version: $COMPATIBLE_VERSION"
            scripts/checks/image --target "$target"
          done
      - run: docker save --output image-${{ matrix.arch }}.tar quorate:local quorate-etcd:local quorate-etcd-bitnami:local
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: image-${{ matrix.arch }}
          path: image-${{ matrix.arch }}.tar
          if-no-files-found: error

  chart:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          path: dist
          pattern: packages-x86_64
          merge-multiple: true
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version-file: .python-version
      # Without these tools, scripts/checks/chart would skip its checks.
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends prometheus shellcheck
          # Newer releases of the package have split it off.
          command -v promtool || sudo apt-get install --yes --no-install-recommends promtool
          promtool --version
          helm version
      # The script needs a user namespace, which Ubuntu restricts by default.
      - run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - name: Test the chart with the binaries of the release
        run: |
          mkdir "$RUNNER_TEMP/binaries"
          tar --extract --file dist/quorate-*-linux-amd64.tar.gz --strip-components 1 --directory "$RUNNER_TEMP/binaries"
          scripts/checks/chart "$RUNNER_TEMP/binaries"

  draft:
    needs: [version, tests, packages, image, chart]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          path: dist
          pattern: packages-*
          merge-multiple: true
      - name: Create the draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          VERSION: ${{ needs.version.outputs.version }}
        run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "Quorate $VERSION" --generate-notes

  publish:
    needs: [version, draft]
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      # The approvals of this run.
      actions: read
      # The release, the image, and their signatures.
      contents: write
      packages: write
      id-token: write
      attestations: write
    env:
      VERSION: ${{ needs.version.outputs.version }}
      GH_REPO: ${{ github.repository }}
    steps:
      # GitHub creates a missing environment without reviewers, and then starts the job at once.
      - name: Check that a reviewer has approved this run
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          approved=$(gh api "repos/$GH_REPO/actions/runs/$GITHUB_RUN_ID/approvals" --jq 'any(.state == "approved")')
          if [ "$approved" != true ]; then
            echo "::error::the run has no approval: add required reviewers to the environment release, and run this job again"
            exit 1
          fi
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          path: dist
          pattern: packages-*
          merge-multiple: true
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          path: images
          pattern: image-*
          merge-multiple: true
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
      - name: Sign the checksums of all files
        working-directory: dist
        run: |
          sha256sum -- * >SHA256SUMS
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-path: dist/quorate*
      - name: Push the tested images, join them and sign the result
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          # Docker rejects upper-case letters, which GitHub allows in the names of owners and repositories.
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          declare -A published=(
            [quorate]="$image:$VERSION"
            [quorate-etcd]="$image/$VERSION/etcd:v$COMPATIBLE_VERSION"
            [quorate-etcd-bitnami]="$image/$VERSION/etcd-bitnami:$COMPATIBLE_VERSION"
          )
          for arch in amd64 arm64; do
            docker load --input "images/image-$arch.tar"
            for built in "${!published[@]}"; do
              docker tag "$built:local" "${published[$built]}-$arch"
              docker push "${published[$built]}-$arch"
            done
          done
          for name in "${published[@]}"; do
            docker buildx imagetools create --tag "$name" "$name-amd64" "$name-arm64"
            digest=$(docker buildx imagetools inspect --format '{{json .Manifest.Digest}}' "$name" | tr -d '"')
            cosign sign --yes "${name%:*}@$digest"
          done
      - name: Publish the release with the signed files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release upload "$GITHUB_REF_NAME" dist/* --clobber
          gh release edit "$GITHUB_REF_NAME" --draft=false
