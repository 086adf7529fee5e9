name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/deny advisories

  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "names=$(tests/run --parts | jq -Rnc '["first", inputs]')" >>"$GITHUB_OUTPUT"

  part:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    container:
      # The scripts install Debian 12 packages. Some tests mount disks and create namespaces.
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: .ci/install --all
      - run: .ci/install --release
        if: matrix.name == 'arm64'
      # Each change is tested on the unoptimized server, so each night tests the optimized one.
      - run: cargo build --release --locked
        env:
          NACRE_CONSOLE: required
      # On a runner without cgroup v1, the part kubelet reports a skip as a warning.
      - run: tests/run --part "$PART"
        env:
          PART: ${{ matrix.name }}
          NACRE_BIN: target/release/nacre
          NACRE_CONSOLE: required
      - uses: actions/upload-artifact@v7
        if: failure() || cancelled()
        with:
          name: failures-${{ matrix.name }}
          path: target/failures
