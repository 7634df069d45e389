# Runs what takes too long for every change.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        command: [make test-long, make fuzz FUZZ_SECONDS=300]
    uses: ./.github/workflows/ci.yaml
    with:
      command: ${{ matrix.command }}
