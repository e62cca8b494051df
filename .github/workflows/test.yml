name: Test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  unit:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-latest, node: "20.19", npm: "10" }
          - { os: macos-latest, node: "24", npm: "11" }
          - { os: ubuntu-latest, node: "26", npm: "12" }
          - { os: windows-latest, node: "26", npm: "12" }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          package-manager-cache: false
      - run: npm install --global npm@${{ matrix.npm }}
      - run: npm run package:client
      - run: npm run test:unit
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { node: "20.19", npm: "10" }
          - { node: "24", npm: "11" }
          - { node: "26", npm: "12" }
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: rust:1-bookworm
      # The tests make namespaces, cgroups and overlay mounts, which need a /tmp that is no overlay itself.
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/tmp --volume /lib/modules:/lib/modules:ro
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          node: ${{ matrix.node }}
          npm: ${{ matrix.npm }}
      - run: .ci/run
