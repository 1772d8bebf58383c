# `make docs` builds the site. The hook collects the pages, and takes the navigation from docs/README.md.
site_name: failover
site_description: Disaster recovery and failover for fleets of Kubernetes clusters
site_dir: build/site
use_directory_urls: false
hooks: [tests/project/site_hooks.py]
watch: [README.md, runbooks]

strict: true
validation:
  links:
    not_found: warn
    anchors: warn
    absolute_links: warn
    unrecognized_links: warn

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to light mode}

plugins: [search]

markdown_extensions:
  - toc:
      permalink: true
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format
