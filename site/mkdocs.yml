# The manual as a site; site/build.sh builds it. Paths in `nav` are relative to docs/, and may leave it or name a folder.
# FOLDER/* stands for all pages and folders in it.
site_name: Headroom
site_description: A rate limiter for APIs that run in several regions
docs_dir: ../docs
site_dir: ../build/site

nav:
  - Start:
      - README.md
      - quickstart.md
      - concepts.md
      - guides/which-limit.md
      - comparison.md
      - release-notes.md
  - Guides:
      - guides/write-limits.md
      - guides/global-limits.md
      - guides/plans-and-usage.md
      - guides/test-and-roll-out.md
      - guides/rehearse.md
      - guides/chaos.md
      - Gateways:
          - guides/gateways.md
          - Recipes: ../deploy/gateways
          - ../deploy/gateways/README.md
      - Clients:
          - guides/clients.md
          - Python: ../clients/python/README.md
          - Go: ../clients/go/README.md
          - Node.js: ../clients/node/README.md
          - Java: ../clients/java/README.md
          - C: ../clients/c/README.md
      - guides/api-users.md
  - Examples:
      - examples/README.md
      - examples/*
  - Operate:
      - operate/install.md
      - operate/platforms.md
      - operate/kubernetes.md
      - operate/sizing.md
      - operate/security.md
      - operate/checklist.md
      - operate/monitoring.md
      - operate/troubleshooting.md
      - Runbook:
          - operate/runbook/README.md
          - operate/runbook/limits.md
          - operate/runbook/rollback.md
          - operate/runbook/nodes.md
          - operate/runbook/virtual-machines.md
          - operate/runbook/regions.md
          - operate/runbook/memory.md
          - operate/runbook/overload.md
          - operate/runbook/secrets.md
          - operate/runbook/drift.md
          - operate/runbook/backup.md
          - operate/runbook/disasters.md
      - operate/upgrading.md
  - Reference:
      - reference/limits-file.md
      - reference/node-file.md
      - reference/http.md
      - reference/rpc.md
      - reference/envoy-and-redis.md
      - reference/envoy-rules.md
      - reference/usage.md
      - reference/cli-and-status.md
      - reference/replay.md
      - reference/metrics.md
      - reference/logs.md
      - reference/guarantees.md
      - reference/benchmarks.md
  - Internals:
      - internals/architecture.md
      - internals/request.md
      - internals/hacking.md
      - internals/testing.md
      - internals/algorithms.md
      - internals/bounds.md
      - internals/caps.md
      - internals/storage.md
      - internals/gossip.md
      - internals/doors.md
      - internals/clients.md
      - ../clients/conformance/README.md
      - internals/observability.md
      - internals/compatibility.md
      - internals/chaos.md
      - internals/simulator.md
      - internals/measuring.md
      - Design decisions:
          - internals/adr/*

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

hooks:
  - pages.py
  - commonmark.py
  - offline.py

plugins:
  - search:
      separator: '[\s\-,:!=\[\]()"`/]+|\.(?!\d)'
  - offline

extra:
  polyfills: [assets/instead-of-iframe-worker.js] # offline.py writes it; the name keeps the plugin from adding its own

extra_css: [assets/manual.css]

theme:
  name: material
  custom_dir: theme
  font: false
  icon:
    logo: material/speedometer
  features:
    - navigation.tabs
    - navigation.footer
    - content.code.copy
    - search.highlight
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: teal, accent: teal}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: teal, accent: teal}

markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of repository viewers
