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
    strategy: &architectures
      fail-fast: false
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    # The runners of a private repository have two cores, on which a build alone takes about an hour.
    timeout-minutes: 240
    container: &container
      # The tests download Debian 12 packages, create network namespaces and mount file systems.
      image: swift:6.3.1-bookworm
      options: --privileged --init
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          # The version depends on the history, and some tests run earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - run: .github/prepare-container.sh
      # The make targets use it to install helm, cosign, actionlint and others. conda-forge has fewer programs for arm64.
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.arch == 'amd64'
        with: &micromamba
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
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
        if: matrix.arch == 'amd64'
      # GitHub sets CI=true, so an unexpected skip fails the job. The second target reuses the build of the first.
      - id: test
        run: make test
      - run: make test-system
        if: ${{ !cancelled() && steps.test.conclusion != 'skipped' }}
        env:
          EDGENODE_WITHOUT_MICROMAMBA: ${{ matrix.arch == 'arm64' && '1' || '0' }}

  soak:
    name: Soak (${{ matrix.part }})
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      max-parallel: 4
      matrix:
        part:
          - units
          - simulations
          - store-model
          - threads
          - fuzzers
          - real-clients
          - budgets
          - zones
          - deltas
          - access
          - hosting
          - hosted-history
          - bucket-history
          - fleet-history
          - sites
          - rollouts
          - client-setup
          - kubernetes
          - packages
          - other-systems
          - other
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: *container
    steps:
      - *checkout
      - run: .github/prepare-container.sh
      - uses: mamba-org/setup-micromamba@v2
        with: *micromamba
      - uses: actions/cache/restore@v4
        with:
          path: &soak-state |
            .cache/releases/*/edgenode
            Fuzz/.build/corpus
          key: soak-${{ matrix.part }}@${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: soak-${{ matrix.part }}@
      - run: make build arm64
        if: matrix.part == 'other-systems'
      - run: make soak part=${{ matrix.part }}
      # The next run needs neither to build the earlier releases again, nor to find the fuzzers' inputs again.
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: *soak-state
          key: soak-${{ matrix.part }}@${{ github.run_id }}-${{ github.run_attempt }}

  # The tests use the debug build, so a tag would otherwise be the first to find that the optimized one fails.
  build:
    name: Release build (${{ matrix.arch }})
    if: github.event_name == 'push' && github.ref_type == 'branch'
    strategy: *architectures
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    container: *container
    steps:
      - *checkout
      - run: .github/prepare-container.sh
      - run: make packages options=--fast

  package:
    name: Package (${{ matrix.arch }})
    if: github.event_name == 'push' && github.ref_type == 'tag'
    strategy: *architectures
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    container: *container
    steps:
      - *checkout
      - run: .github/prepare-container.sh
      - run: packaging/release/build.sh "$GITHUB_REF_NAME"
      - run: packaging/release/test.sh "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.arch }}
          path: dist/release/
          if-no-files-found: error
          compression-level: 0
          overwrite: true

  publish:
    name: Publish
    needs: [test, package]
    # This runner has gh and skopeo.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      # Keyless signatures name this workflow and the tag.
      id-token: write
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY || 'ghcr.io' }}
    steps:
      - *checkout
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          path: dist/release
          merge-multiple: true
      # These are the versions in scripts/setup-checkers.sh, with which the scripts are tested.
      - uses: sigstore/cosign-installer@v4.0.0
        with:
          cosign-release: v3.0.4
      - uses: azure/setup-helm@v4
        with:
          version: v4.1.3
      - run: packaging/release/publish.sh "$GITHUB_REF_NAME" "$REGISTRY/$GITHUB_REPOSITORY"
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          # The workflow's token is sent only to GitHub's own registry.
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || (env.REGISTRY == 'ghcr.io' && github.token) || '' }}
          COSIGN_KEY: ${{ secrets.COSIGN_PRIVATE_KEY && 'env://COSIGN_PRIVATE_KEY' || '' }}
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
      - run: packaging/release/upload.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
