# Each week: opens a pull request if etcd has a new patch release (docs/patching.md#propose-patches-every-week).
# Copy this file to .github/workflows/, and allow GitHub Actions to create pull requests in the repository's settings.
name: Patch etcd

on:
  schedule:
    - cron: "37 5 * * 1"
  workflow_dispatch:

permissions:
  contents: write
  pull-requests: write

defaults:
  run:
    shell: bash # with pipefail, so that tee hides no failed lookup

jobs:
  propose:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        include: # one entry for each cluster
          - cluster: orders
            settings: etcd.json
    env:
      CLUSTER: ${{ matrix.cluster }}
      SETTINGS: ${{ matrix.settings }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1

      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"

      # If requirements.txt names a private repository, give git its credentials first.
      - name: Install etcd-aws
        run: |
          python3.15 -m venv .venv
          .venv/bin/pip install -r requirements.txt

      - name: Pin the newest patch
        env:
          GH_TOKEN: ${{ github.token }}
        run: .venv/bin/etcd-aws pin "$CLUSTER" --settings "$SETTINGS" | tee "$RUNNER_TEMP/report"

      - name: Open or update the pull request
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if git diff --quiet; then
            exit 0
          fi

          # Clusters in different folders may have the same name.
          file_id=$(echo "$SETTINGS" | sha256sum | cut -c 1-6)
          branch="patch-etcd-$CLUSTER-$file_id"
          title="Patch etcd for $CLUSTER in $SETTINGS"
          report=$(cat "$RUNNER_TEMP/report")

          git config user.name "github-actions[bot]"
          git config user.email "github-actions[bot]@users.noreply.github.com"
          git switch --create "$branch"
          git commit --all --message "$title" --message "$report"
          git push --force origin "$branch"

          number=$(gh pr list --head "$branch" --json number --jq '.[].number')
          if [ -z "$number" ]; then
            gh pr create --head "$branch" --title "$title" --body "$report"
          else
            gh pr edit "$number" --body "$report"
          fi
