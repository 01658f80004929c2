# For /etc/rancher/k3s/config.yaml.d of every server, if there are several: the controllers outlast a stalled disk, and write less.
# They then take about a minute to fail over. Before k3s 1.27, give every server the Lease's duration first, and the rest afterwards.
kube-controller-manager-arg+:
  - leader-elect-lease-duration=60s
  - leader-elect-renew-deadline=40s
  - leader-elect-retry-period=10s
kube-scheduler-arg+:
  - leader-elect-lease-duration=60s
  - leader-elect-renew-deadline=40s
  - leader-elect-retry-period=10s
kube-cloud-controller-manager-arg+:
  - leader-elect-lease-duration=60s
  - leader-elect-renew-deadline=40s
  - leader-elect-retry-period=10s
