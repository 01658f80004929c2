# The manual as a site, which scripts/site builds. hooks.py takes the navigation from docs/README.md.
site_name: Martlet
site_description: A replicated key-value store with etcd's v3 API, for small Kubernetes clusters
docs_dir: ../../.build/site-pages
site_dir: ../../.build/site
hooks: [hooks.py]

# Links name files, so the site works under any address, and without a web server.
use_directory_urls: false

theme:
  name: readthedocs
  custom_dir: theme
  navigation_depth: 2
  sticky_navigation: false
  # The theme would load its highlighter from another host.
  highlightjs: false
  # theme/search.js reads the index.
  search_index_only: true
extra_css: [manual.css]

strict: true
validation:
  absolute_links: warn
  anchors: warn
  omitted_files: warn
  unrecognized_links: warn

# With these, code blocks in lists, escapes and anchors work as on GitHub.
markdown_extensions:
  - pymdownx.escapeall
  - pymdownx.superfences
  - pymdownx.highlight:
      use_pygments: false
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
