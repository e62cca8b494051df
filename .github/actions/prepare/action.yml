name: Prepare
description: Gives a container of Debian 12 what the README asks for, by default the oldest Node, npm and Rust that Creel supports.
inputs:
  node:
    description: The version of Node.
    default: "20.19"
  npm:
    description: The version of npm.
    default: "10"
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: ${{ inputs.node }}
        package-manager-cache: false
    - shell: bash
      env:
        NPM_VERSION: ${{ inputs.npm }}
      run: |
        npm install --global "npm@$NPM_VERSION"
        git config --global --add safe.directory "$PWD"
        version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt --target aarch64-unknown-linux-gnu
        rustup default "$version"
        apt-get update -q
