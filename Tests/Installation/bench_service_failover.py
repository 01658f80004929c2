"""Measures how long requests to a Service fail after the server with Kubernetes' controllers loses power.

`make bench-failover` runs it. Two k3s servers each have one replica of a web server, and a store-only member is the
third vote. kube-proxy sends requests to the dead replica until the other controller manager has won the election, and
has marked the dead node as not ready.
"""
import os
import shlex
import time
from dataclasses import dataclass

import yaml

from containers import Container
from host_case import BACKUPS, HostCase
from hosts import NAMES, address
from pod_hosts import BUSYBOX, PodHost
from support import run
from waiting import eventually

ROUNDS = int(os.environ.get("ROUNDS", "3"))
SERVICE_ADDRESS = "10.43.0.80"
LEASE_SECONDS = {"patient": 60, "kubernetes": 15}
# While the dead replica gets half of the requests, so many do not succeed in a row by chance.
SUCCESSES_IN_A_ROW = 50
OUTAGE_SECONDS_MAX = 300

WEB = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  replicas: 2
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {{topologyKey: kubernetes.io/hostname, labelSelector: {{matchLabels: {{app: web}}}}}}
      containers:
      - name: web
        image: {BUSYBOX}
        command: [/busybox, httpd, -f, -h, /etc]
        readinessProbe: {{httpGet: {{path: /hostname, port: 80}}}}
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{clusterIP: {SERVICE_ADDRESS}, selector: {{app: web}}, ports: [{{port: 80}}]}}
"""


@dataclass
class Request:
    # The time from the power cut to the start of the request.
    seconds: float
    has_failed: bool


def ask_service(host: PodHost) -> str:
    """Returns the name of the pod that responds on a new connection within a second, or an empty string."""
    return str(run(f"ip netns exec {host.name} curl -sf --max-time 1 http://{SERVICE_ADDRESS}/hostname || true"))


class ServiceFailover(HostCase):
    def test_patient(self) -> None:
        self.measure("patient")

    def test_kubernetes(self) -> None:
        self.measure("kubernetes")

    def measure(self, timers: str) -> None:
        self.start_cluster(timers)
        self.servers[0].apply(*yaml.safe_load_all(WEB))

        for number in range(1, ROUNDS + 1):
            eventually(self.check_health)
            lease = self.servers[0].get("lease kube-controller-manager --namespace kube-system")["spec"]
            self.assertEqual(lease["leaseDurationSeconds"], LEASE_SECONDS[timers])
            [leader] = [server for server in self.servers if lease["holderIdentity"].startswith(server.name + "_")]

            print(f"\nMEASURED {timers}, round {number}: {self.cut_power(leader)}", flush=True)
            if number < ROUNDS:
                run(f"ip link set {leader.name} up")
                leader.reboot(self)
                leader.await_node()

    def start_cluster(self, timers: str) -> None:
        self.servers = [PodHost(self, name, self.nas) for name in NAMES[:2]]
        first, second = self.servers
        first.run(f"martletctl setup --yes --backup-to {BACKUPS}")
        first.start_node()
        second.run(self.invite(first, f"--election-timers {timers}") + " --yes")
        second.start_node()

        printed = shlex.split(self.invite(first, "--store-only").replace("ADDRESS", address(NAMES[2])))
        [image] = [word for word in printed if word.startswith("martlet:") and "/" not in word]
        third = Container(self, NAMES[2], image, printed[printed.index("--user") + 1])
        third.start(printed[printed.index(image) + 1:])
        third.await_line("votes from now on")

    def check_health(self) -> None:
        """All members of the store are up, and each server reaches both replicas."""
        for server in self.servers:
            responses = {ask_service(server) for _ in range(20)}
            self.assertNotIn("", responses)
            self.assertEqual(len(responses), 2)
            self.assertIn("3 of 3 members", server.run("martletctl doctor || true"))

    def cut_power(self, leader: PodHost) -> str:
        """Sends requests from the other server until they succeed again, and describes the outage."""
        [survivor] = [server for server in self.servers if server is not leader]
        show_process = "systemctl show --value --property InvocationID k3s"
        process = survivor.run(show_process)

        # A machine without power does not even refuse connections.
        run(f"ip link set {leader.name} down")
        start = time.monotonic()
        leader.power_off()

        requests: list[Request] = []
        while len(requests) < SUCCESSES_IN_A_ROW or any(each.has_failed for each in requests[-SUCCESSES_IN_A_ROW:]):
            seconds = time.monotonic() - start
            self.assertLess(seconds, OUTAGE_SECONDS_MAX, "the Service does not recover")
            requests.append(Request(seconds, has_failed=not ask_service(survivor)))
            time.sleep(0.2)

        outage = requests[:-SUCCESSES_IN_A_ROW]
        self.assertTrue(outage, "no request went to the dead replica")
        failures = sum(each.has_failed for each in outage)
        fate = "kept running" if survivor.run(show_process) == process else "restarted"
        return (f"requests failed for {outage[-1].seconds:.0f} s, {failures} of {len(outage)}; "
                f"the other k3s {fate}; load average {os.getloadavg()[0]:.1f}")
