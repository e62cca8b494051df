name: Long tests
on:
  schedule:
    - cron: "43 1 * * 6"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  areas:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    outputs:
      areas: ${{ steps.list.outputs.areas }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "24"
          package-manager-cache: false
      - id: list
        shell: bash
        run: |
          areas=$(npm run --silent test:long -- --list | jq -Rnc '[inputs | split(" ")[0]] | unique')
          echo "areas=$areas" >> "$GITHUB_OUTPUT"
  # One job for each area: all of them together take longer than the six hours that a hosted job may.
  test:
    needs: areas
    strategy:
      fail-fast: false
      matrix:
        area: ${{ fromJSON(needs.areas.outputs.areas) }}
    runs-on: ubuntu-latest
    timeout-minutes: 350
    container:
      image: rust:1-bookworm
      # As in test.yml. With the host's /dev, the loop devices that tests create appear in the container.
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/tmp --volume /var/cache/creel-test --volume /dev:/dev --volume /lib/modules:/lib/modules:ro
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # Tests build earlier releases from their commits.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - env:
          AREA: ${{ matrix.area }}
        run: npm run test:long -- --no-skip "$AREA"
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: area-${{ matrix.area }}
          path: |
            tools/test-results.tsv
            build/test-logs
  results:
    needs: test
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: area-*
      # The test runner reads the latest line of each stage.
      - run: LC_ALL=C sort -u area-*/tools/test-results.tsv > test-results.tsv
      - uses: actions/upload-artifact@v4
        with:
          name: test-results
          path: test-results.tsv
