apiVersion: batch/v1
kind: Job
metadata:
  name: orders-migrate-1-19-0
  namespace: shop
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 86400
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: run
        image: registry.example.com/shop/orders:1.19.0
        command: [orders, migrate, --to=latest]
        securityContext:
          allowPrivilegeEscalation: false
          runAsNonRoot: true
          seccompProfile: {type: RuntimeDefault}
          capabilities:
            drop: [ALL]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: reindex
  namespace: shop
spec:
  completions: 8
  parallelism: 4
  completionMode: Indexed
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: run
        image: registry.example.com/shop/search:0.9.3
        command: [search, reindex]
        securityContext:
          allowPrivilegeEscalation: false
          runAsNonRoot: true
          seccompProfile: {type: RuntimeDefault}
          capabilities:
            drop: [ALL]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly-backup
  namespace: data
spec:
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 3
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: run
            image: registry.example.com/data/postgres:16.4
            command: [pg_basebackup, -D, /backup]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: mail-digest
  namespace: shop
spec:
  schedule: "30 7 * * 1-5"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 3
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: run
            image: registry.example.com/shop/mailer:3.0.0-rc.1
            command: [mailer, digest]
            securityContext:
              allowPrivilegeEscalation: false
              runAsNonRoot: true
              seccompProfile: {type: RuntimeDefault}
              capabilities:
                drop: [ALL]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: expire-carts
  namespace: shop
spec:
  schedule: "*/15 * * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 3
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: run
            image: registry.example.com/shop/orders:1.19.0
            command: [orders, expire-carts, --older-than=48h]
            securityContext:
              allowPrivilegeEscalation: false
              runAsNonRoot: true
              seccompProfile: {type: RuntimeDefault}
              capabilities:
                drop: [ALL]
