apiVersion: example.com/v1
kind: Widget
metadata:
  name: bolt
  namespace: shop
  labels:
    color: red
spec:
  size: 1
  color: red
---
apiVersion: example.com/v1
kind: Widget
metadata:
  name: nut
  namespace: shop
  labels:
    color: green
spec:
  size: 4
  color: green
---
apiVersion: example.com/v1
kind: Widget
metadata:
  name: gear
  namespace: shop
  labels:
    color: blue
spec:
  size: 7
  color: blue
---
apiVersion: example.com/v1
kind: Widget
metadata:
  name: spring
  namespace: shop
  labels:
    color: red
spec:
  size: 10
  color: red
---
apiVersion: data.example.com/v1
kind: PostgresCluster
metadata:
  name: orders
  namespace: data
  finalizers:
  - data.example.com/keep-volumes
spec:
  version: "16"
  replicas: 3
  backups:
    schedule: "@daily"
    retain: 14
    targets:
    - s3://backups.example.com/orders
---
apiVersion: data.example.com/v1
kind: PostgresCluster
metadata:
  name: scratch
  namespace: staging
spec:
  version: "17"
  replicas: 1
---
apiVersion: security.example.com/v1
kind: TrustAnchor
metadata:
  name: corporate
spec:
  trustDomain: corp.example.com
  roots:
  - |
    -----BEGIN CERTIFICATE-----
    bm90IGEgY2VydGlmaWNhdGU=
    -----END CERTIFICATE-----
