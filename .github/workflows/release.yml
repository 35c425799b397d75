# Publishes a tag. docs/contributing/releasing.md says what the repository needs for this.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

# In a group for all tags, a third tag would cancel the second.
concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/linux.yml
    permissions:
      contents: read

  # Uploads the files to a draft. This job runs the build tools, so it may not ask for the identity with which "publish" signs.
  build:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    environment: release
    permissions:
      contents: write # the draft
      packages: write # the image and the chart
    outputs:
      checksums: ${{ steps.built.outputs.checksums }}
      image: ${{ steps.built.outputs.image }}
      chart: ${{ steps.built.outputs.chart }}
      manifests: ${{ steps.built.outputs.manifests }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # the version comes from the tags
      - name: Check the tag, the repository and the key
        env:
          GITHUB_TOKEN: ${{ github.token }}
          KEY: ${{ secrets.SIGNING_KEY }}
          PRIVATE: ${{ github.event.repository.private }}
        run: .github/check-release.sh "$RUNNER_TEMP/release.pem"
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "~1.27.5" # earlier patch releases have known vulnerabilities
          check-latest: true # govulncheck refuses an outdated standard library
          cache: false # other workflows write the cache
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - name: Make room for the builds of six platforms
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - run: .ci/deps release vulncheck
      - name: Build, test and upload the files
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          key=$RUNNER_TEMP/release.pem
          [ -e "$key" ] || key=
          printenv GITHUB_TOKEN | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          make release-files DRAFT=1 VERSION="${GITHUB_REF_NAME#v}" SIGNING_KEY="$key"
      - name: Note what was built
        id: built
        run: |
          checksums=$(sha256sum dist/checksums.txt)
          image=$(cat bin/image.ref)
          chart=$(cat bin/chart.ref)
          manifests=$(tar -cz dist/homebrew dist/scoop dist/winget | base64 -w 0)
          printf '%s\n' "checksums=${checksums%% *}" "image=$image" "chart=$chart" "manifests=$manifests" >>"$GITHUB_OUTPUT"

  # The draft becomes public only with all its signatures.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      id-token: write # the identity in the keyless signatures
      attestations: write # the provenance
      contents: write # the release
      packages: write # the signatures of the image and the chart
    env:
      CHECKSUMS: ${{ needs.build.outputs.checksums }}
      IMAGE: ${{ needs.build.outputs.image }}
      CHART: ${{ needs.build.outputs.chart }}
    steps:
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - name: Sign the files, the image and the chart
        id: signed
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release download "$GITHUB_REF_NAME" --pattern checksums.txt
          echo "$CHECKSUMS  checksums.txt" | sha256sum --check
          cosign sign-blob --yes --bundle checksums.txt.sigstore.json checksums.txt
          gh release upload --clobber "$GITHUB_REF_NAME" checksums.txt.sigstore.json

          printenv GH_TOKEN | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          cosign sign --yes --recursive "$IMAGE"
          cosign sign --yes "$CHART"
          printf '%s\n' "image=${IMAGE%@*}" "image-digest=${IMAGE#*@}" "chart=${CHART%@*}" "chart-digest=${CHART#*@}" >>"$GITHUB_OUTPUT"
      - name: Attest the provenance of the files
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: checksums.txt
      - name: Attest the provenance of the image
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.signed.outputs.image }}
          subject-digest: ${{ steps.signed.outputs.image-digest }}
          push-to-registry: true
          create-storage-record: false
      - name: Attest the provenance of the chart
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.signed.outputs.chart }}
          subject-digest: ${{ steps.signed.outputs.chart-digest }}
          push-to-registry: true
          create-storage-record: false
      - name: Publish the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release edit "$GITHUB_REF_NAME" --draft=false

  # Nothing waits for these jobs, and each can be re-run alone.
  packages:
    needs: [build, publish]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        manager: [homebrew, scoop, winget]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - env:
          PACKAGES_TOKEN: ${{ secrets.PACKAGES_TOKEN }}
          MANIFESTS: ${{ needs.build.outputs.manifests }}
          MANAGER: ${{ matrix.manager }}
        run: |
          printenv MANIFESTS | base64 -d | tar -xz dist
          install/packages.sh "${GITHUB_REPOSITORY_OWNER,,}" "${GITHUB_REF_NAME#v}" "$MANAGER"

  # Installs the published release as a user's workflow does.
  install:
    needs: publish
    runs-on: ${{ matrix.os }}
    timeout-minutes: 15
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025, windows-11-arm]
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./install
        with:
          version: ${{ github.ref_name }}
          base-url: ${{ github.server_url }}/${{ github.repository }}/releases
      - run: .github/smoke.sh
