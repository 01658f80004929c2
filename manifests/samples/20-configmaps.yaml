apiVersion: v1
kind: ConfigMap
metadata:
  name: web-config
  namespace: shop
  labels: {app: web}
data:
  LOG_LEVEL: info
  FEATURES: "cart,wishlist"
  nginx.conf: |
    worker_processes auto;
    events { worker_connections 1024; }
    http {
      server {
        listen 8080;
        location / { root /srv/www; }
        location /healthz { return 200 "ok\n"; }
      }
    }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders-config
  namespace: shop
  labels: {app: orders}
data:
  application.properties: |
    database.url=postgresql://orders-db.data.svc:5432/orders
    database.pool.max=20
    queue.url=amqp://queue.data.svc:5672
    retry.backoff=250ms
  "on": "yes"
  port: "0644"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: search-synonyms
  namespace: shop
immutable: true
data:
  synonyms.txt: |
    sofa, couch, settee
    tv, television => telly
    t-shirt, tee
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: postgres-config
  namespace: data
data:
  postgresql.conf: |
    max_connections = 200
    shared_buffers = 256MB
    wal_level = replica
    max_wal_senders = 4
  pg_hba.conf: |
    local all all trust
    hostssl all all 10.0.0.0/8 scram-sha-256
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: prometheus-config
  namespace: monitoring
data:
  prometheus.yml: |
    global:
      scrape_interval: 30s
    scrape_configs:
    - job_name: martlet
      static_configs:
      - targets: ['martlet-0.martlet:2381', 'martlet-1.martlet:2381', 'martlet-2.martlet:2381']
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: logo
  namespace: staging
binaryData:
  logo.png: iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==
