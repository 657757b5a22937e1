# Each week: adds etcd's new releases to the list, tests the newest ones, and proposes the list as a pull request.
# It also looks for advisories about the functions' packages.
# The repository's settings must allow GitHub Actions to create pull requests.
name: etcd releases

on:
  schedule: # only with the repository variable SCHEDULED_WORKFLOWS=true, so that it costs a user's copy nothing
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    if: github.event_name != 'schedule' || vars.SCHEDULED_WORKFLOWS == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    strategy:
      fail-fast: false
      matrix:
        lock: [requirements.lock, requirements-signer.lock]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: pipx run pip-audit==2.10.1 --strict --disable-pip --requirement lambda_src/${{ matrix.lock }}

  # This job runs binaries that nobody has reviewed yet, so it cannot write to the repository.
  update:
    if: github.event_name != 'schedule' || vars.SCHEDULED_WORKFLOWS == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # some tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/set-up
      - env:
          GH_TOKEN: ${{ github.token }} # runners share their addresses, and so the rate limit for anonymous calls
        run: |
          make etcd-releases
          git diff >releases.patch
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: releases
          path: releases.patch

  propose:
    needs: update
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
      pull-requests: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: releases
          path: ${{ runner.temp }}
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          [ -s "$RUNNER_TEMP/releases.patch" ] || exit 0
          git switch --create etcd-releases
          git apply "$RUNNER_TEMP/releases.patch"
          git -c user.name='github-actions[bot]' -c user.email='github-actions[bot]@users.noreply.github.com' \
            commit --all --message "Add etcd's new releases"
          git push --force origin etcd-releases
          [ -n "$(gh pr list --head etcd-releases --json number --jq '.[].number')" ] ||
            gh pr create --head etcd-releases --title "Add etcd's new releases" \
              --body "make etcd-releases has passed. etcd's archives are not signed, so compare the checksums with the releases before you merge."
