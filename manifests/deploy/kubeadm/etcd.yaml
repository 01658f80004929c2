# The static pod that kubeadm writes to /etc/kubernetes/manifests/etcd.yaml, with Martlet in etcd's place: the same
# flags, certificates and ports. Replace NODE_NAME and NODE_IP on each control plane node.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels:
    component: etcd
    tier: control-plane
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://NODE_IP:2379
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: etcd
    image: martlet:0.10.0
    imagePullPolicy: IfNotPresent
    command:
    - martlet
    - --name=NODE_NAME
    - --data-dir=/var/lib/etcd
    - --listen-client-urls=https://127.0.0.1:2379,https://NODE_IP:2379
    - --advertise-client-urls=https://NODE_IP:2379
    - --listen-peer-urls=https://NODE_IP:2380
    - --initial-advertise-peer-urls=https://NODE_IP:2380
    - --initial-cluster=NODE_NAME=https://NODE_IP:2380
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --client-cert-auth=true
    - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
    - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
    - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --peer-client-cert-auth=true
    # The same CA signs the clients' certificates. Only those of members name this address.
    - --peer-cert-allowed-hostname=127.0.0.1
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --snapshot-count=10000
    - --auto-compaction-retention=5m
    - --watch-progress-notify-interval=5s
    - --feature-gates=InitialCorruptCheck=true
    # Lets the server lock its code in memory, so that heartbeats do not wait for a busy disk.
    securityContext:
      capabilities:
        add: [IPC_LOCK]
    resources:
      requests:
        cpu: 100m
        memory: 100Mi
    livenessProbe:
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: 2381
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
      failureThreshold: 8
    readinessProbe:
      httpGet:
        host: 127.0.0.1
        path: /readyz
        port: 2381
        scheme: HTTP
      periodSeconds: 1
      timeoutSeconds: 15
      failureThreshold: 3
    # kubeadm asks /readyz here, which would end a repair or a join after four minutes, again and again.
    startupProbe:
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: 2381
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
      failureThreshold: 24
    volumeMounts:
    - name: etcd-data
      mountPath: /var/lib/etcd
    - name: etcd-certs
      mountPath: /etc/kubernetes/pki/etcd
  volumes:
  - name: etcd-data
    hostPath:
      path: /var/lib/etcd
      type: DirectoryOrCreate
  - name: etcd-certs
    hostPath:
      path: /etc/kubernetes/pki/etcd
      type: DirectoryOrCreate
