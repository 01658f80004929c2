"""The Helm chart without a kubelet: what it renders, and what it does to a real API server."""
import base64
import gzip
import itertools
from typing import Any

import yaml

from support import CACHE, ROOT, Case, needs_kubernetes, run
from waiting import eventually

DEPLOY = ROOT / "manifests/deploy"
CHART = DEPLOY / "helm"
RELEASED = [ROOT / f"Tests/Network/ReleaseTests/Data/{version}/chart" for version in ["0.8.0", "0.9.0"]]
RELEASE = f"martlet {CHART} --namespace martlet"
RECIPIENT = "age1" + "q" * 58
OWN_VALUES = f"""
image: {{repository: "registry.example.com:5000/martlet", tag: next, pullSecrets: [registry]}}
storage: {{size: 1Gi, className: fast}}
placement:
  antiAffinity: preferred
  nodeSelector: {{disk: ssd}}
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [matchExpressions: [{{key: store, operator: Exists}}]]
  tolerations: [{{key: store, operator: Exists}}]
  priorityClassName: high
flags: {{max-request-bytes: 10485760, enable-console: false, auto-compaction-retention: null}}
backup:
  location: s3://bucket/prefix
  recipients: [{RECIPIENT}]
  s3: {{endpoint: "https://s3.example.com", region: north, virtualHost: true, credentialsSecret: s3, caSecret: s3-ca}}
restore: {{identitySecret: identity}}
serviceAccountName: backups
podLabels: {{team: a}}
podAnnotations: {{owner: b}}
extraVolumes: [{{name: snapshots, emptyDir: {{}}}}]
extraVolumeMounts: [{{name: snapshots, mountPath: /snapshots}}]
"""
MONITORING = (f"--set monitoring.podMonitor=true --set-file monitoring.rules={DEPLOY}/monitoring/rules.yaml "
              f"--set-file monitoring.dashboard={DEPLOY}/monitoring/dashboard.json")


def by_name(manifests: str) -> dict[str, Any]:
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(manifests) if each}


def pod_of(objects: dict[str, Any], name: str = "StatefulSet/martlet") -> Any:
    return objects[name]["spec"]["template"]["spec"]


def lasting_parts(item: dict[str, Any]) -> Any:
    """The parts of an object that an upgrade of the chart must not change."""
    spec = item.get("spec", {})
    match item["kind"]:
        case "StatefulSet":
            pod = spec["template"]["spec"]
            [container] = pod["containers"]
            return [spec | {"template": None}, pod | {"containers": None}, container["command"],
                    container["volumeMounts"]]
        case "Job":
            return [word for word in spec["template"]["spec"]["containers"][0]["command"] if "-token=" not in word]
        case "Certificate":
            return spec | {"dnsNames": None}
        case _:
            return item | {"data": None}


class ChartCase(Case):
    def setUp(self) -> None:
        super().setUp()
        (self.folder / "own.yaml").write_text(OWN_VALUES)

    def shell(self, script: str) -> str:
        return str(self.run_here(f"export HOME=$PWD KUBECONFIG=$PWD/kubeconfig PATH={CACHE}/helm/bin:$PATH\n{script}"))

    def refused(self, command: str) -> str:
        return self.shell(f"exec 2>&1; if {command}; then exit 1; fi")

    def render(self, options: str = "") -> dict[str, Any]:
        return by_name(self.shell(f"helm template {RELEASE} {options}"))


class RenderedChart(ChartCase):
    maxDiff = None

    def test_lint(self) -> None:
        for options in ["", f"-f own.yaml --set mode=restore,members=1,tls.source=cert-manager {MONITORING}"]:
            self.assertIn("0 chart(s) failed", self.shell(f"helm lint --strict {CHART} {options}"))

        description = yaml.safe_load((CHART / "Chart.yaml").read_text())
        self.assertEqual(description["version"], description["appVersion"])

    def test_agreement_with_the_plain_manifests(self) -> None:
        chart = self.render("--set tls.source=cert-manager")
        plain = by_name((DEPLOY / "kubernetes/statefulset.yaml").read_text())
        plain |= by_name((DEPLOY / "kubernetes/certificates-cert-manager.yaml").read_text())
        del plain["Namespace/martlet"]

        # Only the chart has these. Its claim template could not be applied to a StatefulSet of an earlier release.
        members = chart["StatefulSet/martlet"]["spec"]
        del members["volumeClaimTemplates"][0]["metadata"]["annotations"]
        for label in ["name", "instance", "managed-by"]:
            del members["template"]["metadata"]["labels"][f"app.kubernetes.io/{label}"]
        pod = pod_of(chart)
        del pod["automountServiceAccountToken"], pod["enableServiceLinks"]
        [container] = pod["containers"]
        del container["imagePullPolicy"], container["terminationMessagePolicy"]
        container["env"] = [each for each in container["env"] if not each["name"].startswith("ETCDCTL_")]

        for objects in [chart, plain]:
            pod_of(objects)["containers"][0]["command"].sort()
        self.assertEqual(set(chart), set(plain))
        for name in plain:
            self.assertEqual(chart[name]["spec"], plain[name]["spec"], name)

    def test_values_become_flags_that_exist(self) -> None:
        objects = self.render("-f own.yaml --set mode=restore,restore.flags.to-revision=1000004710")
        server = pod_of(objects)["containers"][0]["command"]
        restores = [pod_of(objects, f"Job/martlet-restore-{number}")["containers"][0]["command"] for number in range(3)]

        for flag in ["--max-request-bytes=10485760", "--enable-console=false", f"--backup-recipient={RECIPIENT}"]:
            self.assertIn(flag, server)
        self.assertNotIn("--auto-compaction-retention", " ".join(server))
        self.assertIn("--to-revision=1000004710", restores[0])
        differing = {word.split("=")[0] for word in set(restores[0]) ^ set(restores[2])}
        self.assertEqual(differing, {"--name", "--initial-advertise-peer-urls"})

        for program, words in [("martlet", server), ("martletctl snapshot restore", restores[0])]:
            flags = {word.split("=")[0] for word in words if word.startswith("--")}
            self.assertEqual(flags - set(run(f"{program} --help").split()), set())

    def test_one_member_with_existing_secrets_and_monitoring(self) -> None:
        objects = self.render(f"--set members=1,tls.source=existing,tls.existing.peerSecret=mine {MONITORING}")

        kinds = {each["kind"] for each in objects.values()}
        self.assertEqual(kinds, {"Service", "StatefulSet", "PodMonitor", "PrometheusRule", "ConfigMap"})
        secrets = [volume["secret"]["secretName"] for volume in pod_of(objects)["volumes"]]
        self.assertEqual(secrets, ["martlet-server-tls", "mine"])
        rules = yaml.safe_load((DEPLOY / "monitoring/rules.yaml").read_text())
        self.assertEqual(objects["PrometheusRule/martlet"]["spec"], rules)

    def test_values_of_the_release_keep_their_objects(self) -> None:
        for chart, case in itertools.product(RELEASED, ["default", "full", "cert-manager", "restore"]):
            release = case.replace("default", "martlet")
            old = by_name(gzip.decompress((chart / f"{case}.rendered.yaml.gz").read_bytes()).decode())
            new = by_name(self.shell(f"helm template {release} {CHART} -n stores -f {chart}/{case}.values.yaml"))

            for name in old:
                self.assertEqual(lasting_parts(new[name]), lasting_parts(old[name]), f"{chart}/{case}: {name}")

    def test_readiness_outlasts_the_dns_cache(self) -> None:
        delays = {"members=3": 35, "readinessDelaySeconds=null": 35, "readinessDelaySeconds=0": 0, "members=1": None}
        for values, delay in delays.items():
            probe = pod_of(self.render(f"--set {values}"))["containers"][0]["readinessProbe"]
            self.assertEqual(probe.get("initialDelaySeconds"), delay, values)

    def test_each_step_of_a_restore_changes_the_statefulset(self) -> None:
        steps = ["mode=stop", "mode=restore", "mode=restore", "mode=restore,restore.flags.to-revision=5"]
        stopped, restored, repeated, earlier = [
            self.render(f"--set backup.location=s3://a,{step}")["StatefulSet/martlet"] for step in steps]

        self.assertNotEqual(restored, stopped)
        self.assertEqual(repeated, restored)
        self.assertNotEqual(earlier, restored)

    def test_all_volumes_are_mounted_before_the_first_restore(self) -> None:
        objects = self.render("--set mode=restore,restore.from=s3://a")

        for number in range(3):
            check, restore = f"Job/martlet-volume-{number}", f"Job/martlet-restore-{number}"
            self.assertEqual(pod_of(objects, check)["volumes"], pod_of(objects, restore)["volumes"])
            self.assertEqual(objects[check]["metadata"]["annotations"]["helm.sh/hook-weight"], "-1")
            self.assertNotIn("helm.sh/hook-weight", objects[restore]["metadata"]["annotations"])

    def test_aliases_in_a_parent_chart(self) -> None:
        aliases = [{"name": "martlet", "version": "*", "alias": name, "condition": f"{name}.enabled"} for name in "ab"]
        parent = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": aliases}
        self.shell(f"mkdir -p parent/charts; cp -r {CHART} parent/charts/martlet")
        (self.folder / "parent/Chart.yaml").write_text(yaml.safe_dump(parent))

        self.assertIn("would become one store", self.refused("helm template martlet parent"))
        alone = by_name(self.shell("helm template martlet parent --set b.enabled=false"))
        self.assertEqual(set(alone), set(self.render()))

    def test_labels_may_be_null(self) -> None:
        options = "--set tls.source=existing,monitoring.podMonitor=true"
        self.assertEqual(self.render(f"{options},podLabels=null,monitoring.labels=null"), self.render(options))

    def test_bad_values(self) -> None:
        messages = {
            "members=2": "members",
            "replicas=3": "replicas",
            "backup.location=/backups": "location",
            "flags.force-new-cluster=true": "Restore a backup",
            "flags.data-dir=/tmp": "values under storage",
            "flags.quota-backend-bytes=2Gi": "a number of bytes",
            "flags.max-request-bytes=1.5": "a number of bytes",
            "image.repository=martlet:next": "set image.tag",
            "image.tag=sha256:abc": "only a digest",
            "tls.extraNames={10.0.0.1}": "belong in tls.extraAddresses",
            "podLabels.app=other": "Choose another label",
            "mode=restore": "nothing to restore",
            "mode=restore,restore.from=s3://a,restore.flags.to-time=10m ago": "to-time",
            "restore.flags.to-revision=5": "no effect with mode=run",
            "tls.existing.peerSecret=mine": "Set tls.source=existing",
            "tls.chart.generation=2": "cannot renew certificates",
            "monitoring.rules=rules.yaml": "--set-file",
        }
        for values, message in messages.items():
            self.assertIn(message, self.refused(f"helm template {RELEASE} --set '{values}'"))
        self.assertIn("contains no dot", self.refused(f"helm template a.b {CHART}"))


@needs_kubernetes
class InstalledChart(ChartCase):
    """No controller runs, so the test itself creates the pods, claims and statuses that the chart looks at."""

    def test_life_of_a_release(self) -> None:
        self.start_api_server()
        self.install()
        secrets = self.secrets()

        self.check_upgrade_of_the_release()
        self.check_refused_upgrades()
        self.check_without_lookup()
        self.check_running_member()
        self.check_unfinished_restore()
        self.check_reinstallation()
        self.assertEqual(self.secrets(), secrets)

        self.check_renewal(secrets)

    def start_api_server(self) -> None:
        self.run_here(f"{ROOT}/scripts/certificates . 10.0.0.5")
        self.start("exec martlet", ready="ready to serve client requests")
        self.start("""
            exec kube-apiserver --etcd-servers=http://127.0.0.1:2379 --service-cluster-ip-range=10.96.0.0/16 \
                --tls-cert-file=server.crt --tls-private-key-file=server.key --client-ca-file=ca.crt \
                --service-account-issuer=test --service-account-key-file=peer.crt \
                --service-account-signing-key-file=peer.key
        """, ready="Serving securely")
        self.shell("""
            kubectl config set-cluster test --server=https://10.0.0.5:6443 --certificate-authority=ca.crt
            kubectl config set-credentials test --client-certificate=client.crt --client-key=client.key
            kubectl config set-context test --cluster=test --user=test --namespace=martlet
            kubectl config use-context test
        """)
        eventually(self.shell, "kubectl get --raw /readyz")

    def secrets(self) -> dict[str, dict[str, str]]:
        items = yaml.safe_load(self.shell("kubectl get secrets --selector app=martlet --output=json"))["items"]
        return {each["metadata"]["name"]: each["data"] for each in items}

    def upgrade(self, values: str) -> str:
        return self.shell(f"helm upgrade {RELEASE} --set '{values}'")

    def refused_upgrade(self, values: str) -> str:
        return self.refused(f"helm upgrade {RELEASE} --set '{values}'")

    def install(self) -> None:
        self.shell(f"""
            kubectl create namespace martlet
            kubectl create serviceaccount default
            kubectl label namespace martlet pod-security.kubernetes.io/warn=restricted
            helm template {RELEASE} -f own.yaml --set mode=restore |
                kubectl create --dry-run=server --validate=strict --warnings-as-errors -f -
        """)
        restore = f"helm install {RELEASE} --set mode=restore,restore.from=s3://a"
        self.assertIn("needs the members' volumes", self.refused(restore))

        self.shell(f"helm install martlet {RELEASED[0]}/chart.tgz")

    def check_upgrade_of_the_release(self) -> None:
        for chart in RELEASED:
            self.shell(f"helm upgrade martlet {chart}/chart.tgz --reset-values")
            notes = self.shell(f"helm upgrade {RELEASE} --reuse-values")
            self.assertIn("initialDelaySeconds: 35", self.shell("kubectl get statefulset martlet --output=yaml"))

        for flag in ["--etcd-servers", "--datastore-endpoint"]:
            self.assertIn(f"{flag}=https://martlet-0.martlet.martlet.svc:2379,https://martlet-1.", notes)
        self.assertEqual(len(self.secrets()), 4)

    def check_refused_upgrades(self) -> None:
        self.shell("kubectl create secret generic stranger --from-file ca.crt")
        messages = {
            "members=1": "install another release with the new number",
            "storage.size=30Gi": "--cascade=orphan",
            "tls.source=cert-manager": "would replace the CA",
            "tls.source=existing,tls.existing.peerSecret=stranger": "would replace the CA",
            "tls.source=existing,tls.existing.serverSecret=stranger": "would replace the CA",
            "tls.extraNames={store.example.com}": "tls.chart.generation=2",
            "mode=restore,restore.from=s3://a": "Upgrade with mode=stop",
        }
        for values, message in messages.items():
            self.assertIn(message, self.refused_upgrade(values))

    def check_without_lookup(self) -> None:
        output = self.refused(f"helm template {RELEASE} --set members=1 | kubectl replace --dry-run=server -f -")
        self.assertEqual(output.count("field is immutable when `immutable` is set"), 4, output)
        self.assertIn("updates to statefulset spec", output)

    def check_running_member(self) -> None:
        self.shell("kubectl run martlet-0 --image=martlet:99.10.0 --overrides "
                   """'{"spec": {"containers": [{"name": "martlet", "image": "martlet:99.10.0"}]}}'""")
        # A version that has never become ready was a typing error.
        self.upgrade("image.tag=99.9.0")

        self.shell("kubectl patch pod martlet-0 --subresource=status "
                   """--patch '{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}'""")
        self.assertIn("earlier minor version", self.refused_upgrade("image.tag=99.9.0"))
        self.upgrade("image.tag=99.10.1,mode=stop")
        self.assertIn("still run", self.refused_upgrade("image.tag=99.10.1,mode=restore,restore.from=s3://a"))
        self.shell("kubectl delete pod martlet-0")

    def check_unfinished_restore(self) -> None:
        self.assertIn("data-martlet-0 is missing", self.refused_upgrade("mode=restore,restore.from=s3://a"))

        succeed = """kubectl patch --subresource=status --patch '{"status": {"succeeded": 1}}' job"""
        self.shell(f"""
            helm template {RELEASE} --set mode=restore,restore.from=s3://a --show-only templates/restore.yaml |
                kubectl create -f -
            {succeed} martlet-restore-0
        """)
        self.assertIn("has not finished on all members", self.refused_upgrade("mode=run"))

        self.shell(f"{succeed} martlet-restore-1 martlet-restore-2")
        self.upgrade("mode=run")

    def check_reinstallation(self) -> None:
        [claim] = self.render()["StatefulSet/martlet"]["spec"]["volumeClaimTemplates"]
        claim |= {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
        claim["metadata"]["name"] = "data-martlet-0"
        (self.folder / "claim.yaml").write_text(yaml.safe_dump(claim))
        self.shell("kubectl create -f claim.yaml")

        # This is the way to larger volumes. `--cascade=orphan` would wait for the garbage collector.
        self.shell("kubectl delete statefulset martlet")
        self.upgrade("storage.size=30Gi")
        self.assertIn("storage: 30Gi", self.shell("kubectl get statefulset martlet --output=yaml"))

        self.shell("helm uninstall martlet")
        self.assertIn("members=3", self.refused(f"helm install {RELEASE} --set members=1"))
        self.shell(f"helm install {RELEASE}")

    def check_renewal(self, old: dict[str, dict[str, str]]) -> None:
        notes = self.upgrade("tls.chart.generation=2,tls.extraNames={store.example.com}")
        self.assertIn("martlet-client-tls-2", notes)
        new = self.secrets()
        self.assertEqual({name: new[name] for name in old}, old)

        (self.folder / "old-ca.crt").write_bytes(base64.b64decode(old["martlet-client-tls"]["ca.crt"]))
        (self.folder / "renewed.crt").write_bytes(base64.b64decode(new["martlet-server-tls-2"]["tls.crt"]))
        self.shell("""
            for name in store.example.com martlet{,-client}{,.martlet,.martlet.svc,.martlet.svc.cluster.local}; do
                openssl verify -CAfile old-ca.crt -verify_hostname $name renewed.crt
            done
        """)

        self.upgrade("tls.source=existing")
        self.upgrade("tls.source=chart")
        self.shell("kubectl delete secret martlet-ca")
        self.assertIn("Put that Secret back", self.refused_upgrade("tls.source=chart"))
