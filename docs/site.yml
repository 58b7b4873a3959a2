# The settings of `make site`. tools/site.py adds the navigation, from README.md in this folder.
site_name: paxos-torture
docs_dir: source
site_dir: html
use_directory_urls: false
extra_css: [docs/site.css]
theme:
  font: false # web fonts would come from another host
  icon:
    logo: lucide/zap
  features:
    - navigation.sections
    - navigation.footer
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Switch to light mode}
validation:
  invalid_links: true
  invalid_link_anchors: true
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      slugify: # the same anchors as on GitHub
        object: pymdownx.slugs.slugify
        kwds: {case: lower}
