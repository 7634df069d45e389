# Runs what takes too long for every change.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(make --silent list-long-parts | jq --raw-input --compact-output 'split(" ")')" >>"$GITHUB_OUTPUT"

  long:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    uses: ./.github/workflows/ci.yaml
    with:
      command: make test-long-${{ matrix.part }}

  fuzz:
    uses: ./.github/workflows/ci.yaml
    with:
      command: make fuzz FUZZ_SECONDS=300
