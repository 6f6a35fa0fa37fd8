# Tells the other workflows which Go to use. The Dockerfile is the only place that pins it.
name: go
on:
  workflow_call:
    outputs:
      image:
        description: The pinned Go on Debian, where .ci/run installs its programs as root.
        value: ${{ jobs.read.outputs.image }}
permissions:
  contents: read

jobs:
  read:
    runs-on: ubuntu-24.04
    outputs:
      image: ${{ steps.pin.outputs.image }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: pin
        run: sed -n 's/^FROM \(golang:[0-9.]*\) AS build$/image=\1-bookworm/p' Dockerfile >>"$GITHUB_OUTPUT"
