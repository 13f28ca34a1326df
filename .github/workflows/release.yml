# Publishes the release of a tag such as v1.2.3. Started by hand, it is a rehearsal, and publishes nothing.
# The steps are in .ci/release. docs/internals/releasing.md has the one-time setup, and says what has been tested.
name: release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:
    inputs:
      version:
        description: The version to rehearse, such as v1.2.3-rc.1. By default, that of package.json.

permissions:
  contents: read

env:
  RELEASE_VERSION: ${{ github.event_name == 'push' && github.ref_name || inputs.version }}

jobs:
  # The tagged commit itself is tested here. A result on main would not do: a patch of an older release is on another branch.
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with: { micromamba-version: 2.9.0-0, init-shell: none }
      - run: .ci/container --privileged .ci/run

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - run: .ci/release check-tag
        if: github.event_name == 'push'
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with: { micromamba-version: 2.9.0-0, init-shell: none }
      - run: .ci/container .ci/release packages
      - run: .ci/release check-node
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: { name: release, path: dist/release, if-no-files-found: error, overwrite: true }

  # The next three jobs do not depend on each other, and each can be run again. None installs our dependencies outside a container.
  # They fetch all tags, because a version becomes "latest" only if none is higher.
  files:
    needs: [tests, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: { contents: write, id-token: write, attestations: write, artifact-metadata: write }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false, fetch-depth: 0 }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: release, path: dist/release }
      - run: sha256sum --check SHA256SUMS
        working-directory: dist/release
      # GitHub does not offer this to most private repositories.
      - name: Sign the files' provenance with Sigstore
        if: github.event_name == 'push'
        continue-on-error: true
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with: { subject-checksums: dist/release/SHA256SUMS }
      - run: .ci/release publish-files
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  npm:
    needs: [tests, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: { contents: read, id-token: write }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false, fetch-depth: 0 }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: release, path: dist/release }
      - run: .ci/release publish-npm
        env:
          DRY_RUN: ${{ github.event_name != 'push' }}
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          # npm refuses provenance from a private repository.
          NPM_CONFIG_PROVENANCE: ${{ !github.event.repository.private }}

  image:
    needs: [tests, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions: { contents: read, packages: write }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false, fetch-depth: 0 }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: release, path: dist/release }
      - run: sudo apt-get update && sudo apt-get install --yes kcat qemu-user-static
      - run: .ci/release image
      - run: .ci/release publish-image
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}

  # Only real hardware can show a missing memory barrier. Nothing waits for this job, because arm64 is for development.
  arm64:
    needs: packages
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 180
    continue-on-error: true
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: release, path: dist/release }
      - run: sudo apt-get update && sudo apt-get install --yes kcat
      - run: .ci/release image arm64
      - run: .ci/release from-source
        if: ${{ !cancelled() }}
      - run: .ci/container --privileged .ci/run
        if: ${{ !cancelled() }}

  # A new advisory can appear at any time, so this job only reports.
  scan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    continue-on-error: true
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - run: .ci/release scan
