# make docs. The pages are written for GitHub, and tools/site_hooks.py adapts them.
site_name: etcd-aws-cluster
site_dir: build/site
hooks: [tools/site_hooks.py]
extra_css: [site.css]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [content.code.copy, navigation.indexes, navigation.footer, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # as on GitHub

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

not_in_nav: |
  /contributing/decisions/0*
  /repository/

nav:
  - Home: README.md
  - tutorial.md
  - runbook.md
  - Deploy:
      - deploy.md
      - trial.md
      - change-a-setting.md
      - template.md
      - construct.md
      - team.md
      - network.md
      - images.md
      - attach.md
      - first-deployment.md
      - production-checklist.md
  - Connect:
      - connect.md
      - clients.md
      - users.md
      - tls.md
  - Protect data:
      - backups.md
      - restore.md
      - recover-keys.md
      - migrate.md
      - disaster-recovery.md
      - encryption.md
  - Operate:
      - monitoring.md
      - capacity.md
      - resize.md
      - stop-and-start.md
      - patching.md
      - versions.md
      - instance-maintenance.md
      - delete.md
  - Reference:
      - settings.md
      - command.md
      - json-output.md
      - permissions.md
      - metrics.md
      - outputs.md
      - agent.md
      - limits.md
      - cost.md
      - glossary.md
      - Changelog: repository/CHANGELOG.md
  - Background:
      - how-it-decides.md
      - security.md
      - comparison.md
  - For contributors:
      - contributing/README.md
      - Contributing: repository/CONTRIBUTING.md
      - contributing/lab.md
      - contributing/real-clients.md
      - contributing/acceptance.md
      - contributing/invariants.md
      - contributing/stages.md
      - contributing/agent.md
      - contributing/formats.md
      - contributing/security-review.md
      - contributing/benchmarks.md
      - contributing/decisions/README.md
