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

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # .ci/run expects root on a bare Debian. The tests make namespaces and a cluster, whose containers
    # need a /tmp that is not an overlay.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes:
        - /tmp
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
        - /usr/local/.ghcup:/unused/haskell
    steps:
      - name: Make room on the runner's disk for the caches, the servers and two clusters
        run: find /unused -mindepth 2 -delete
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # tests clone the repository
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "20"
          package-manager-cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: git config --system --add safe.directory '*' # the checkout belongs to another user
      - run: .ci/run

  # The suites in test/ need Linux, or servers that .ci/deps installs only on Debian.
  others:
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - os: macos-15
            packages: ./cmd/... ./embed/... ./pkg/...
          # The packages with code for Windows. Tests of the others assume Unix paths, file modes or a Redis server.
          - os: windows-2025
            packages: ./pkg/system/... ./pkg/instances ./pkg/cli/iostreams ./pkg/cli/standalone/...
    env:
      CGO_ENABLED: "0"
      GOFLAGS: -trimpath -tags=grpcnotrace,disable_grpc_modules -gcflags=all=-dwarf=false
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
          check-latest: true
      - name: Prepare macOS
        if: runner.os == 'macOS'
        run: |
          brew install mosquitto redis zstd
          # In the default folder, the paths of unix domain sockets would be too long.
          echo TMPDIR=/private/tmp >>"$GITHUB_ENV"
      - name: Run an app's test with the built programs
        run: |
          go build -o bin/ ./cmd/...
          export PATH=$PWD/bin:$PATH
          dapr init
          .github/smoke.sh
      - name: Run the tests
        if: ${{ !cancelled() }}
        env:
          PACKAGES: ${{ matrix.packages }}
        run: echo "$PACKAGES" | xargs go test -vet=off -timeout 20m
