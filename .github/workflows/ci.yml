name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    name: Test (${{ matrix.arch }})
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container:
      # The tests download Debian 12 packages, create network namespaces and mount file systems.
      image: swift:6.3.1-bookworm
      options: --privileged --init
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 make zstd
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # Installs helm and actionlint for the make targets.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            .build
            .cache
            Package.resolved
            Fuzz/.build
            Fuzz/Package.resolved
          key: test-${{ matrix.arch }}-${{ hashFiles('.github/workflows/ci.yml', 'Package.swift', 'Fuzz/Package.swift', 'scripts/setup*.sh', 'scripts/swift-build.sh') }}
      - run: make lint
      - run: make test

  soak:
    name: Soak
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: swift:6.3.1-bookworm
      options: --privileged --init
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 make zstd
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          # Some tests run earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache/restore@v4
        with:
          path: &soak-state |
            .cache/releases/*/edgenode
            .cache/soak-history.json
            Fuzz/.build/corpus
          key: soak-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: soak-
      - name: Build the earlier releases
        run: |
          scripts/setup.sh
          scripts/build-commit.sh 508b56a8
          scripts/build-commit.sh 243caf47
          scripts/build-commit.sh 862ec42a
      - run: make soak minutes=200
      # The history of a failed run makes the next one start with its failures.
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: *soak-state
          key: soak-${{ github.run_id }}-${{ github.run_attempt }}

  package:
    name: Package (${{ matrix.arch }})
    if: github.event_name == 'push' && github.ref_type == 'tag'
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container: swift:6.3.1-bookworm
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends make
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          # The version contains the number of commits.
          fetch-depth: 0
          persist-credentials: false
      - run: make check-tag tag="$GITHUB_REF_NAME"
      - run: make deb
      - run: make image
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.arch }}
          path: dist/
          if-no-files-found: error

  publish:
    name: Publish
    needs: [test, package]
    # This runner has gh, helm and skopeo.
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY || 'ghcr.io' }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: dist-*
          path: dist
          merge-multiple: true
      - run: make multiarch-image
      - run: make chart repository="$REGISTRY/$GITHUB_REPOSITORY"
      - run: make checksums
      - name: Log in to the registry
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          # The workflow's token is sent only to GitHub's own registry.
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || (env.REGISTRY == 'ghcr.io' && github.token) || '' }}
        run: skopeo login --username "$REGISTRY_USER" --password-stdin "$REGISTRY" <<<"$REGISTRY_PASSWORD"
      - run: make push-image repository="$REGISTRY/$GITHUB_REPOSITORY"
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes dist/*.deb dist/*.tar dist/*.tgz dist/SHA256SUMS
