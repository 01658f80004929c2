# A scrape configuration for Prometheus with the members of deploy/systemd/martlet.env.
scrape_configs:
- job_name: martlet
  static_configs:
  - targets: [store-0.example.com:2381, store-1.example.com:2381, store-2.example.com:2381]
rule_files:
- rules.yaml
