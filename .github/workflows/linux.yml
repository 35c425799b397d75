# Runs "make test-all" every night and before a release. For each change, the workflow "test" runs .ci/run here.
# The nightly run also tries new seeds of the simulation, and plants bugs in the product to test that.
name: linux

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      command:
        type: string
        required: false

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # .ci/run expects root on a bare Debian. The tests make namespaces and a cluster, whose containers
    # need a /tmp that is not an overlay.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes:
        - /tmp
        - /lib/modules:/lib/modules:ro # the cluster loads br_netfilter into the runner's kernel
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
        - /usr/local/.ghcup:/unused/haskell
    env:
      COMMAND: ${{ inputs.command || 'make test-all' }}
    steps:
      - name: Make room on the runner's disk for the caches, the servers and two clusters
        run: find /unused -mindepth 2 -delete
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # tests clone the repository
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
          package-manager-cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - name: Install Python, Java and Maven, of which Debian has older releases
        env:
          MAVEN: 3.10.3
          MAVEN_SHA512: 7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff
        run: |
          micromamba create --quiet --yes --prefix /opt/python --override-channels --channel conda-forge python=3.15
          micromamba create --quiet --yes --prefix /opt/java --override-channels --channel conda-forge openjdk=25
          curl --fail --silent --show-error --output /opt/maven.tar.gz \
            "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz"
          echo "$MAVEN_SHA512  /opt/maven.tar.gz" | sha512sum --check
          tar -xzf /opt/maven.tar.gz -C /opt
          mkdir /opt/bin
          ln -s /opt/python/bin/python3 /opt/java/lib/jvm/bin/{java,javac} "/opt/apache-maven-$MAVEN/bin/mvn" /opt/bin
          echo /opt/bin >>"$GITHUB_PATH"
      - run: git config --system --add safe.directory '*' # the checkout belongs to another user
      # The dependencies take most of the time to compile, so the key ignores the project's own code.
      - name: Name the cache
        id: cache
        run: echo "key=$(go env GOVERSION)-$( (echo "$COMMAND" && cat go.sum Makefile .golangci.yml .ci/deps) | sha256sum | cut -c -16)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/dapr-tools/lint/cache
          key: linux-${{ steps.cache.outputs.key }}
          restore-keys: linux-
      - run: sh -c "$COMMAND"
      # Each day has a million seeds of its own.
      - name: Simulate histories from new seeds
        if: ${{ !cancelled() && github.event_name == 'schedule' }}
        run: make test-simulation HISTORIES=0 DURATION=20m SEED="$(date -u +%Y%m%d)000000"
      - name: Check that the simulation finds planted bugs
        if: ${{ !cancelled() && github.event_name == 'schedule' }}
        run: make test-mutations
