# make clients each night, and when you start this workflow by hand (docs/contributing/real-clients.md).
name: Clients

on:
  schedule: # only with the repository variable SCHEDULED_WORKFLOWS=true, so that it costs a user's copy nothing
    - cron: "47 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  clients:
    if: github.event_name != 'schedule' || vars.SCHEDULED_WORKFLOWS == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # some tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/set-up
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      - run: sudo env "PATH=$PATH" make clients
      - name: Show the clients' logs
        if: failure()
        run: sudo sh -c 'tail -n 100 .cache/clients-lab/real-clients/*.log'
