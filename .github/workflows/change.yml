name: Change

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: change-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    container:
      # The scripts install Debian 12 packages. Some tests mount disks and create namespaces.
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure() || cancelled()
        with:
          name: failures
          path: target/failures
