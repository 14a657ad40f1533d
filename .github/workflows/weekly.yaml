name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, explore, sim]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: python:3.15-bookworm
      # Without privileges, the tests that cut a host's network or power would be skipped.
      options: --init --shm-size 1g --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Only sim reads FROM, which gives each run 10,000 seeds of its own.
      - run: make ${{ matrix.target }} FROM=$((100000 + 10000 * GITHUB_RUN_NUMBER))
