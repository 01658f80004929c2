"""Finds martletctl on a host, and waits for the cluster's health."""
from __future__ import annotations

import time
from pathlib import Path
from typing import Any

# The files of a release stay here until it is installed. Unlike /tmp, it is on disk, and only root can write there.
STAGING = Path("/var/cache/martlet-ansible")
HEALTH_SECONDS = 90


def installed(module: Any) -> str | None:
    # sudo's PATH may lack the directories that install.sh chooses.
    path: str | None = module.get_bin_path("martletctl", opt_dirs=["/usr/local/bin", "/opt/bin"])
    return path


def of_release(module: Any) -> str:
    """Returns the martletctl of the wanted release, even before that is installed."""
    staged = STAGING / "martletctl"
    if staged.exists():
        return str(staged)
    return installed(module) or "martletctl"


def await_health(module: Any, changed: bool) -> None:
    """Fails the task unless all members are healthy soon. `changed` says whether the task has changed this host."""
    deadline = time.monotonic() + HEALTH_SECONDS
    while True:
        status, output, errors = module.run_command([of_release(module), "endpoint", "health", "--cluster"])
        if status == 0:
            return

        if time.monotonic() > deadline:
            module.fail_json(
                msg="Not all members are healthy, so nothing more is changed. Run `martletctl doctor` on a member, "
                    "and see operating/troubleshooting.md in Martlet's manual.",
                lines=(output + errors).splitlines(), changed=changed)
        time.sleep(2)
