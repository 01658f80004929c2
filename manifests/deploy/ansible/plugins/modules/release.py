"""Chooses, verifies and installs the files of a release. The role transfers them, and install.sh does the work."""
from __future__ import annotations

import platform
import re
import shutil
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule  # type: ignore
from ansible_collections.martlet.k3s.plugins.module_utils import martletctl  # type: ignore

DOCUMENTATION = """
module: release
short_description: Install a release of Martlet
description: Only for the role martlet.k3s.martlet, which asks for the three states in order.
author: Martlet maintainers
options:
  state: {description: The step., type: str, required: true, choices: [compared, unpacked, installed]}
  checksums: {description: The text of the release's SHA256SUMS., type: str}
  await_health: {description: Require a healthy cluster before and after the installation., type: bool, default: false}
"""

ARGUMENTS = {
    "state": {"type": "str", "required": True, "choices": ["compared", "unpacked", "installed"]},
    "checksums": {"type": "str"},
    "await_health": {"type": "bool", "default": False},
}
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
STAGING: Path = martletctl.STAGING
# After an interruption, the new binaries may be in place while the old server still runs.
UNFINISHED = Path("/var/cache/martlet-ansible.unfinished")


def installed_version(module: Any) -> str | None:
    if module.get_bin_path("dpkg-query"):
        query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", "martlet"]
        status, _, version = module.run_command(query, expand_user_and_vars=False)[1].partition(" ")
        if status == "installed":
            return str(version)

    binary = martletctl.installed(module)
    if binary is None:
        return None
    return str(module.run_command([binary, "--version"])[1].strip())


def compare(module: Any) -> None:
    checksums = module.params["checksums"]
    architecture = ARCHITECTURES.get(platform.machine(), platform.machine())
    versions = re.findall(rf" martlet-(\d[^\s/]*)-linux-{architecture}\.tar\.gz$", checksums, re.MULTILINE)
    if len(versions) != 1:
        module.fail_json(msg=f"SHA256SUMS must list one tarball for {architecture}, and lists {len(versions)}.")

    files = ["install.sh", f"martlet-{versions[0]}-linux-{architecture}.tar.gz"]
    if module.get_bin_path("apt-get"):
        files.append(f"martlet_{versions[0]}_{architecture}.deb")

    current = installed_version(module)
    is_outdated = current != versions[0] or UNFINISHED.exists()
    shutil.rmtree(STAGING, ignore_errors=True)
    if is_outdated:
        STAGING.mkdir(mode=0o700)
        (STAGING / "SHA256SUMS").write_text(checksums.strip() + "\n")

    is_installed = current is not None and not UNFINISHED.exists()
    module.exit_json(installed=is_installed, outdated=is_outdated, files=files, directory=str(STAGING))


def unpack(module: Any) -> None:
    lines = (STAGING / "SHA256SUMS").read_text().splitlines()
    for file in STAGING.iterdir():
        if file.name != "SHA256SUMS" and f"{module.sha256(str(file))}  {file.name}" not in lines:
            module.fail_json(msg=f"{file.name} does not match SHA256SUMS: copy or download the release again.")

    [tarball] = STAGING.glob("*.tar.gz")
    binary = tarball.name.removesuffix(".tar.gz") + "/martletctl"
    module.run_command(["tar", "--strip-components=1", "-xzf", tarball.name, binary], cwd=str(STAGING), check_rc=True)
    module.exit_json()


def install(module: Any) -> None:
    if module.check_mode:
        shutil.rmtree(STAGING)
        module.exit_json(changed=True)

    if module.params["await_health"]:
        martletctl.await_health(module, changed=False)

    UNFINISHED.touch()
    module.run_command(["sync", str(UNFINISHED.parent)], check_rc=True)
    status, output, errors = module.run_command(["sh", str(STAGING / "install.sh"), "--from", str(STAGING)])
    if status != 0:
        module.fail_json(msg=errors, lines=output.splitlines())

    UNFINISHED.unlink(missing_ok=True)
    shutil.rmtree(STAGING)
    for line in errors.splitlines():
        if line.startswith("install.sh: "):
            module.warn(line)

    if module.params["await_health"]:
        martletctl.await_health(module, changed=True)
    module.exit_json(changed=True)


def main() -> None:
    module = AnsibleModule(ARGUMENTS, required_if=[("state", "compared", ["checksums"])], supports_check_mode=True)
    steps = {"compared": compare, "unpacked": unpack, "installed": install}
    steps[module.params["state"]](module)


if __name__ == "__main__":
    main()
