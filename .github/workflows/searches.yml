# Each week, and when you start this workflow by hand: the searches for new bugs (docs/contributing/lab.md).
# It does not run for changes, so a failure blocks none.
name: Searches

on:
  schedule: # only with the repository variable SCHEDULED_WORKFLOWS=true, so that it costs a user's copy nothing
    - cron: "23 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash # with pipefail, so that tee hides no failure

jobs:
  explore:
    if: github.event_name != 'schedule' || vars.SCHEDULED_WORKFLOWS == 'true'
    name: the explorer and the planted bugs
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # some tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/set-up
      - run: make explore 2>&1 | tee explore.log
      - if: failure() || cancelled()
        uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: explore
          path: explore.log

  torture:
    if: github.event_name != 'schedule' || vars.SCHEDULED_WORKFLOWS == 'true'
    name: torture with ${{ matrix.kind }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
          - kind: faults
            options: ""
          - kind: commands
            options: --commands
    env:
      SEEDS: 20
      OPTIONS: ${{ matrix.options }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # some tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/set-up
      # Each run has the next seeds, and a repeated run has the same ones. Slow and full disks need root.
      - run: |
          first_seed=$((1000 + GITHUB_RUN_NUMBER * SEEDS))
          sudo env "PATH=$PATH" make torture SEEDS="$SEEDS" ARGS="--first $first_seed $OPTIONS" 2>&1 | tee torture.log
      - name: Collect the schedules and the logs of the failed seeds
        if: failure() || cancelled()
        run: sudo tar --create --gzip --ignore-failed-read --file failed-seeds.tar.gz torture.log .cache/torture/failed
      - if: failure() || cancelled()
        uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: torture-${{ matrix.kind }}
          path: failed-seeds.tar.gz
