# Runs the long steps of .ci/run every night, each time with new seeds.
name: nightly
on:
  schedule:
    - cron: '23 1 * * *'
  workflow_dispatch:
permissions:
  contents: read

jobs:
  go:
    uses: ./.github/workflows/go.yaml

  long:
    strategy:
      fail-fast: false
      matrix:
        steps: [outage advice idle parity, documents, simulation, late-host, models, kills, planted, race-all, dockerfile reproducible,
          damage, fuzz, vulnerabilities, systems, package, upgrade]
    runs-on: ubuntu-24.04
    needs: go
    container:
      image: ${{ needs.go.outputs.image }}
      options: --init # reaps the orphans that tests wait for
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory '*' # the checkout belongs to the runner's user
      # A night uses fewer than 100,000 seeds, so no two nights share one.
      - run: .ci/run --seed ${{ github.run_number }}00000 ${{ matrix.steps }}
