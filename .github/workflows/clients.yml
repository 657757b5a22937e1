# make clients each night, and when you start this workflow by hand (docs/contributing/real-clients.md).
name: Clients

on:
  schedule:
    - cron: "47 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  clients:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
        with:
          python-version: "3.11"
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
      - run: |
          sudo apt-get update
          sudo apt-get install --yes debian-archive-keyring # Lua comes from Debian's packages
      - run: sudo env "PATH=$PATH" make clients
      - name: Show the clients' logs
        if: failure()
        run: sudo sh -c 'tail -n 100 .cache/clients-lab/real-clients/*.log'
