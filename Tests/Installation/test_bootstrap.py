"""Three members with the variables of the chart's pods: their first start, and the loss of volumes."""
import subprocess

from support import Case
from waiting import eventually

DOCTOR = "doctor --command-timeout 2s || true"
CLUSTER = ",".join(f"pod-{number}=http://127.0.1.{number}:2380" for number in range(3))


def identity(number: int) -> str:
    return (f"--name pod-{number} --data-dir pod-{number} --initial-cluster {CLUSTER} "
            f"--initial-advertise-peer-urls http://127.0.1.{number}:2380")


def variables(number: int) -> str:
    return (f"POD_NAME=pod-{number} ETCD_BOOTSTRAP_NEEDS_ALL=true ETCD_STATEFULSET_NAMESPACE=stores "
            f"ETCDCTL_ENDPOINTS=http://127.0.1.{number}:2379")


class Bootstrap(Case):
    def test_first_start_and_lost_volumes(self) -> None:
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.start_one_after_another()

        self.lose(0)
        self.launch(0, "recovered: this member votes again")
        self.expect_data()

        self.stop(self.processes[2])
        self.lose(0, 1)
        self.recover_from_last_member()

        # A member that was just restored does not know that the others have served.
        self.ctl(0, "snapshot save saved")
        self.lose(0, 1, 2)
        self.ctl(2, f"snapshot restore saved {identity(2)} --initial-cluster-token restored")
        self.recover_from_last_member()

    def launch(self, number: int, ready: str) -> None:
        url = f"http://127.0.1.{number}"
        urls = f"--{{listen,advertise}}-client-urls={url}:2379 --listen-peer-urls={url}:2380"
        urls += f" --listen-metrics-urls={url}:2381"
        self.processes[number] = self.start(f"{variables(number)} exec martlet {identity(number)} {urls}", ready)

    def lose(self, *numbers: int) -> None:
        for number in numbers:
            self.stop(self.processes[number])
            self.run_here(f"rm -r pod-{number}")

    def ctl(self, number: int, words: str) -> str:
        return str(self.run_here(f"{variables(number)} martletctl {words}"))

    def expect_data(self) -> None:
        for number in range(3):
            self.assertEqual(eventually(self.ctl, number, "get --print-value-only /key"), "value")

    def start_one_after_another(self) -> None:
        self.launch(0, "waits for pod-1 and pod-2,")
        self.launch(1, "waits for pod-2,")
        self.assertEqual(self.run_here("curl -sf http://127.0.1.1:2381/livez"), "ok")
        self.assertRegex(self.run_here("curl -si http://127.0.1.1:2381/readyz"), "(?s) 503 .*waits for pod-2")
        eventually(lambda: self.assertRegex(self.ctl(1, DOCTOR), "(?s)waits for pod-2.*kubectl -n stores logs"))

        self.launch(2, "ready to serve client requests")
        eventually(self.ctl, 2, "put /key value")
        self.expect_data()

    def recover_from_last_member(self) -> None:
        self.launch(0, "waits for pod-1 and pod-2,")
        self.launch(1, "waits for pod-2,")
        self.launch(2, "starting Martlet")

        remedy = "kubectl -n stores exec pod-1 -- martletctl member accept-data-loss"
        eventually(lambda: self.assertIn(remedy, self.ctl(0, DOCTOR)))

        for number in [0, 1]:
            eventually(self.ctl, number, f"member accept-data-loss --data-dir pod-{number}")
        self.expect_data()
