# Checks every push and pull request. Together, the jobs run every step of .ci/run.
name: check
on:
  push:
    branches: ['**']
  pull_request:
permissions:
  contents: read
concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  go:
    uses: ./.github/workflows/go.yaml

  check:
    strategy:
      fail-fast: false
      matrix:
        steps: [modules lint scripts, api, archive, slow-tests, race]
    runs-on: ubuntu-24.04
    needs: go
    container:
      image: ${{ needs.go.outputs.image }}
      options: --init # reaps the orphans that tests wait for
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the step api reads the last release
          persist-credentials: false
      - run: git config --system --add safe.directory '*' # the checkout belongs to the runner's user
      - run: .ci/run ${{ matrix.steps }}

  # This step needs the runner's Docker engine, so it runs outside a container.
  compose:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: .ci/run compose
