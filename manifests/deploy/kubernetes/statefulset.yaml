# Three members with mutual TLS, for control planes that run as pods in another cluster. First apply
# certificates-job.yaml or certificates-cert-manager.yaml, which create the certificates.
apiVersion: v1
kind: Service
metadata:
  name: martlet
  namespace: martlet
  labels:
    app: martlet
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: martlet
  ports:
  - name: client
    port: 2379
  - name: peer
    port: 2380
  - name: metrics
    port: 2381
---
apiVersion: v1
kind: Service
metadata:
  name: martlet-client
  namespace: martlet
  labels:
    app: martlet
spec:
  selector:
    app: martlet
  ports:
  - name: client
    port: 2379
    targetPort: client
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: martlet
  namespace: martlet
spec:
  # Two of three members are a quorum.
  maxUnavailable: 1
  selector:
    matchLabels:
      app: martlet
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: martlet
  namespace: martlet
  labels:
    app: martlet
spec:
  serviceName: martlet
  replicas: 3
  # No member becomes ready alone, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: martlet
  template:
    metadata:
      labels:
        app: martlet
    spec:
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise the kubelet opens the data files to the group at every start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                app: martlet
      containers:
      - name: martlet
        image: martlet:0.10.0
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        # These two settings are variables, because an older image would refuse them as flags.
        - name: ETCD_STATEFULSET_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        # Otherwise two pods on new volumes could create an empty cluster while the pod with the data is down.
        - name: ETCD_BOOTSTRAP_NEEDS_ALL
          value: "true"
        # martletctl needs temporary files to check snapshots and backups.
        - name: TMPDIR
          value: /var/lib/martlet
        command:
        - martlet
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/martlet/data
        - --listen-client-urls=https://0.0.0.0:2379
        - --advertise-client-urls=https://$(POD_NAME).martlet.martlet.svc:2379
        - --listen-peer-urls=https://0.0.0.0:2380
        - --initial-advertise-peer-urls=https://$(POD_NAME).martlet.martlet.svc:2380
        - --initial-cluster=martlet-0=https://martlet-0.martlet.martlet.svc:2380,martlet-1=https://martlet-1.martlet.martlet.svc:2380,martlet-2=https://martlet-2.martlet.martlet.svc:2380
        - --initial-cluster-state=new
        - --initial-cluster-token=martlet
        - --cert-file=/etc/martlet/server/tls.crt
        - --key-file=/etc/martlet/server/tls.key
        - --trusted-ca-file=/etc/martlet/server/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/martlet/peer/tls.crt
        - --peer-key-file=/etc/martlet/peer/tls.key
        - --peer-trusted-ca-file=/etc/martlet/peer/ca.crt
        - --peer-client-cert-auth=true
        # Members are recognised by the name in their certificate, because the addresses of pods change. The same CA
        # also signs clients' certificates, which must not be accepted for members.
        - --peer-cert-allowed-cn=martlet-peer
        - --peer-skip-client-san-verification=true
        - --listen-metrics-urls=http://0.0.0.0:2381
        - --watch-progress-notify-interval=5s
        - --quota-backend-bytes=8589934592
        - --auto-compaction-mode=periodic
        - --auto-compaction-retention=1h
        ports:
        - name: client
          containerPort: 2379
        - name: peer
          containerPort: 2380
        - name: metrics
          containerPort: 2381
        # /livez does not need a leader, so a member that waits for the others is not restarted.
        startupProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 120
        livenessProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 15
          failureThreshold: 8
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          # The next pod may stop once this one is ready. By then, DNS must have dropped this pod's old address.
          initialDelaySeconds: 35
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 250m
            memory: 512Mi
          limits:
            memory: 4Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          # IPC_LOCK has no effect without root. The server locks its code in memory if the unit of the node's container
          # runtime has LimitMEMLOCK=256M.
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: data
          mountPath: /var/lib/martlet
        - name: server-tls
          mountPath: /etc/martlet/server
          readOnly: true
        - name: peer-tls
          mountPath: /etc/martlet/peer
          readOnly: true
      volumes:
      - name: server-tls
        secret:
          secretName: martlet-server-tls
          defaultMode: 0440
      - name: peer-tls
        secret:
          secretName: martlet-peer-tls
          defaultMode: 0440
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
