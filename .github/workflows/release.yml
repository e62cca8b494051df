name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yml
  advisories:
    uses: ./.github/workflows/advisories.yml
  long:
    uses: ./.github/workflows/long.yml
  build:
    needs: [test, advisories, long]
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The programs need at least the glibc functions of the system that links them.
    container: rust:1-bookworm
    environment: release
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - name: Check the tag
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: apt-get install -qy --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross openssh-client
      - run: npm run build:client && npm run upstream
      - uses: actions/download-artifact@v5
        with:
          name: test-results
          path: tools
      - name: Make the release
        env:
          CREEL_RELEASE_URL: ${{ vars.CREEL_RELEASE_URL || format('{0}/{1}/releases/download/{2}', github.server_url, github.repository, github.ref_name) }}
          SIGNING_KEY: ${{ secrets.RELEASE_SIGNING_KEY }}
        run: |
          (umask 077 && printf '%s\n' "${SIGNING_KEY:?set the secret RELEASE_SIGNING_KEY}" > "$RUNNER_TEMP/key")
          unset SIGNING_KEY
          npm run release -- --key "$RUNNER_TEMP/key" --out build/folder
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: build/folder
  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - name: Make a draft of the release page
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --draft --verify-tag --notes "See CHANGELOG.md."
