name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      command:
        description: What to run instead of .ci/run
        type: string

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    # The tests use Debian's packages of Chromium, Prometheus and Alertmanager.
    container: rust:1.100-bookworm
    timeout-minutes: ${{ inputs.command && 360 || 90 }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - if: startsWith(inputs.command, 'make test-long')
        uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      - if: startsWith(inputs.command, 'make test-long')
        uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 25
      - if: startsWith(inputs.command, 'make test-long')
        name: Install what the real shop needs
        run: apt-get update && apt-get install --yes --no-install-recommends maven postgresql
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/clew
            /usr/local/cargo/registry
          key: ci-${{ hashFiles('Cargo.lock') }}-${{ github.sha }}
          restore-keys: |
            ci-${{ hashFiles('Cargo.lock') }}-
            ci-
      - run: git config --global --add safe.directory "$PWD" && rustup component add clippy rustfmt
      - run: ${{ inputs.command || '.ci/run' }}
