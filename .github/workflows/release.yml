# Builds, tests, scans, signs and publishes the release of a tag such as v1.2.3.
# This workflow has never run. Only actionlint has checked it: see docs/operating/supply-chain.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          - { arch: x64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    # Debian 12 sets the oldest glibc that the packages run on. The tests need io_uring, loop devices and namespaces.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - name: Install Node.js for the build and the tests
        run: |
          micromamba create --yes --prefix /opt/node --override-channels --channel conda-forge nodejs=24
          ln -s /opt/node/bin/{node,npm,npx} /usr/local/bin
      - name: Check that the tag names the version in package.json
        run: test "$GITHUB_REF_NAME" = "v$(node --print 'require("./package.json").version')"
      - name: Test
        run: |
          git config --global --add safe.directory "$PWD"
          .ci/run
      # No Node.js is pinned for arm64 yet, so that job takes the hashes from conda-forge's index.
      - name: Package
        run: npm run package -- ${{ matrix.arch == 'arm64' && '--update-node' || '' }}
      - name: Test the packages
        run: npx vitest run --project packages test/packages/{contents,libraries}.test.ts
      - name: Keep one copy of the files that are the same on both architectures
        if: matrix.arch == 'arm64'
        run: find dist/release -type f -not -name '*arm64*' -delete
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release-${{ matrix.arch }}
          path: dist/release/millrace*
          if-no-files-found: error

  scan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # Development dependencies are included, because some of them are bundled into the release.
      - run: npm audit --package-lock-only
      - run: cargo install --locked cargo-audit
      # Decision 0169 shows that this advisory does not apply to protobuf 2.28.
      - run: cargo audit --ignore RUSTSEC-2024-0437

  # The only job that may sign or write. It runs no code from the repository or its dependencies.
  publish:
    needs: [build, scan]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      id-token: write
      attestations: write
      artifact-metadata: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-*
          merge-multiple: true
      - run: sha256sum millrace* >SHA256SUMS
      - name: Sign the files and their provenance with Sigstore
        id: sign
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: SHA256SUMS
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          SIGNATURE: ${{ steps.sign.outputs.bundle-path }}
        run: |
          cp "$SIGNATURE" provenance.sigstore.json
          options=(--verify-tag --notes 'CHANGELOG.md lists the changes.')
          if [[ $GITHUB_REF_NAME == *-* ]]; then options+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${options[@]}" millrace* SHA256SUMS provenance.sigstore.json
