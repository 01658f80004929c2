# For /etc/rancher/k3s/config.yaml.d: Leases and the API server's addresses go to the service martlet-volatile.
# It is for a single server only: no other machine sees these Leases.
# The three overrides share one argument, because an old k3s keeps only the last argument of a name.
kube-apiserver-arg+:
  - etcd-servers-overrides=coordination.k8s.io/leases#unix:///run/martlet-volatile/martlet.sock,/apiServerIPInfo#unix:///run/martlet-volatile/martlet.sock,/apiServerPeerIPInfo#unix:///run/martlet-volatile/martlet.sock
