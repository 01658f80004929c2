"""The kinds of backup shares that people have. Pass a mounted one to `K3sHost`."""
import sys
from pathlib import Path

from support import Case, run

# The options of share_server.py with which backups must work. A plain folder needs no server.
SHARES = {"plain": "", "nfs": "root_squash manage_gids", "nfs-with-groups": "root_squash", "all_squash": "all_squash",
          "smb": "smb gid=52379 file_mode=0660 dir_mode=0770"}


def mount_share(case: Case, options: str, name: str = "nas", mode: str = "0777") -> Path:
    """Mounts an empty share until the test ends. The server's own view of it is the folder NAME-export beside it."""
    export, mounted = case.folder / f"{name}-export", case.folder / name
    run(f"mkdir -p {export} {mounted}; mount -t tmpfs -o mode={mode} export {export}")
    case.addCleanup(run, f"umount --lazy {export}")
    if options:
        server = Path(__file__).with_name("share_server.py")
        case.start(f"exec {sys.executable} -B {server} {export} {mounted} {options}", ready="ready")
    else:
        run(f"mount --bind {export} {mounted}")
    case.addCleanup(run, f"umount --lazy {mounted}")
    return mounted
