"""The manual's continuous backups, under a real API server."""
import re

from support import ROOT, Case, blocks, needs_kubernetes
from waiting import eventually

MEMBERS = [1, 2, 3]
CLUSTER = ",".join(f"m{number}=http://127.0.0.{number}:2380" for number in MEMBERS)
ENDPOINTS = ",".join(f"http://127.0.0.{number}:2379" for number in MEMBERS)
API_SERVER = (f"exec kube-apiserver --etcd-servers={ENDPOINTS} --tls-cert-file=server.crt "
              "--tls-private-key-file=server.key --client-ca-file=ca.crt --service-account-issuer=test "
              "--service-account-key-file=peer.crt --service-account-signing-key-file=peer.key "
              "--service-cluster-ip-range=10.96.0.0/16")
KUBECTL = ("HOME=$PWD KUBECONFIG= kubectl --server=https://10.0.0.5:6443 --certificate-authority=ca.crt "
           "--client-certificate=client.crt --client-key=client.key --namespace=shop ")


def variables(number):
    host = f"http://127.0.0.{number}"
    return (f"export ETCD_NAME=m{number} ETCD_DATA_DIR=m{number} ETCD_INITIAL_CLUSTER={CLUSTER} "
            f"ETCD_LISTEN_PEER_URLS={host}:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS={host}:2380 "
            f"ETCD_LISTEN_CLIENT_URLS={host}:2379 ETCD_ADVERTISE_CLIENT_URLS={host}:2379\n")


def local(commands):
    commands = commands.replace("/mnt/backups", "backups").replace("/var/lib/martlet", "$ETCD_DATA_DIR")
    return commands.replace("10s", "1s")


class Backups(Case):
    def start_members(self, command):
        return [self.start(variables(number) + "exec " + command, ready="opened the data directory")
                for number in MEMBERS]

    def kubectl(self, arguments):
        return self.run_here(KUBECTL + arguments)

    def leader(self):
        status = self.run_here(f"martletctl --endpoints {ENDPOINTS} endpoint status").splitlines()
        [place] = [place for place, line in enumerate(status) if ", true, " in line]
        return place

    @needs_kubernetes
    def test_deleted_namespace_comes_back(self):
        [begin] = blocks("docs/reference/backups-by-hand.md", "Continuous backups")
        inspect, restore = map(local, blocks("docs/reference/backups-by-hand.md", "Restore to a point in time"))
        make_key, server = local(begin).splitlines()
        self.run_here(f"{make_key}\n{ROOT}/scripts/certificates . 10.0.0.5")
        members = self.start_members(server)
        api_server = self.start(API_SERVER, ready="Serving securely")
        eventually(self.kubectl, "get --raw /readyz")
        self.kubectl("create namespace shop")
        self.kubectl("create configmap prices --from-literal=bolt=3")
        # No controller runs here, so the test removes the namespace's object itself.
        self.kubectl("delete namespace shop --wait=false")
        self.kubectl("delete configmap prices")
        self.stop(members[eventually(self.leader)])
        eventually(self.run_here, f"martletctl --endpoints {ENDPOINTS} put /after the-leader")
        eventually(self.run_here,
                   "martletctl backup log backups --identity identity.txt --prefix /after | grep created")
        for process in [api_server, *members]:
            self.stop(process)
        self.run_here("rm -r m1")

        [revision] = re.findall(r" (\d+) changed /registry/namespaces/shop$", self.run_here(inspect), re.M)
        # The page gives these flags in the text, for a cluster without join tokens.
        restore = restore.rstrip() + " --name $ETCD_NAME --initial-cluster $ETCD_INITIAL_CLUSTER"
        for number in MEMBERS:
            self.run_here(variables(number) + restore.replace("4710", str(int(revision) - 1)))
        self.start_members(server)
        self.start(API_SERVER, ready="Serving securely")
        self.assertEqual(eventually(self.kubectl, "get namespace shop -o jsonpath={.status.phase}"), "Active")
        self.assertEqual(self.kubectl("get configmap prices -o jsonpath={.data.bolt}"), "3")
