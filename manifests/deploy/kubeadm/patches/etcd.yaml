# A patch for the static pod that kubeadm writes. Its startup probe asks /readyz, so the kubelet would end a repair or a
# join after four minutes, again and again.
spec:
  containers:
  - name: etcd
    # Lets the server lock its code in memory, so that heartbeats do not wait for a busy disk.
    securityContext:
      capabilities:
        add: [IPC_LOCK]
    startupProbe:
      httpGet:
        path: /livez
