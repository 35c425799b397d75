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
    uses: ./.github/workflows/linux.yml
    with:
      command: .ci/run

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
            packages: ./pkg/system/... ./pkg/network/socket ./pkg/network/freeport ./pkg/network/idleconn ./pkg/network/sameuser ./pkg/protocol/instances ./pkg/cli/iostreams ./pkg/cli/layout ./pkg/cli/sidecarapi ./pkg/cli/machine/apps ./pkg/cli/machine/install ./pkg/cli/machine/local ./pkg/cli/machine/logs ./pkg/cli/machine/process ./pkg/cli/machine/runner
    env:
      CGO_ENABLED: "0"
      GOFLAGS: -trimpath -tags=grpcnotrace,disable_grpc_modules -gcflags=all=-dwarf=false
      TEST_TIER: first # the second tier needs servers that these runners lack
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.27"
          check-latest: true
      - name: Prepare macOS
        if: runner.os == 'macOS'
        run: |
          brew install postgresql@17 redis zstd
          echo "$(brew --prefix postgresql@17)/bin" >>"$GITHUB_PATH"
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
