# Example values: none of them is secret.
apiVersion: v1
kind: Secret
metadata:
  name: orders-database
  namespace: shop
type: Opaque
data:
  username: b3JkZXJz
  password: bm90LWEtc2VjcmV0
---
apiVersion: v1
kind: Secret
metadata:
  name: registry-pull
  namespace: shop
type: kubernetes.io/dockerconfigjson
data:
  .dockerconfigjson: eyJhdXRocyI6eyJyZWdpc3RyeS5leGFtcGxlLmNvbSI6eyJhdXRoIjoiWkdWdGJ6cGtaVzF2In19fQ==
---
apiVersion: v1
kind: Secret
metadata:
  name: shop-tls
  namespace: shop
# With a real certificate and key, the type is kubernetes.io/tls.
type: Opaque
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCmRlbW8KLS0tLS1FTkQgQ0VSVElGSUNBVEUtLS0tLQo=
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCmRlbW8KLS0tLS1FTkQgUFJJVkFURSBLRVktLS0tLQo=
---
apiVersion: v1
kind: Secret
metadata:
  name: postgres-superuser
  namespace: data
type: kubernetes.io/basic-auth
stringData:
  username: postgres
  password: change-me
---
apiVersion: v1
kind: Secret
metadata:
  name: backup-target
  namespace: data
immutable: true
type: Opaque
stringData:
  url: s3://backups.example.com/postgres
  key: "000123"
