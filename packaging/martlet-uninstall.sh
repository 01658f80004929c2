#!/bin/sh
# Removes what install.sh has installed from the tarball. It keeps the data, the backups, the settings and the user.
set -eu

# install.sh fills in these two lines.
BIN_DIR=''
SHARE_DIR=''

fail() {
    printf 'martlet-uninstall.sh: %s\n' "$*" >&2
    exit 1
}

[ $# -eq 0 ] || fail "this script takes no arguments. It removes Martlet's binaries and units, and keeps the data"
[ -n "$BIN_DIR" ] || fail "run the copy that install.sh has put beside the installed binaries"
[ "$(id -u)" = 0 ] || fail "run this script as root"
touch "$BIN_DIR" || fail "cannot write to $BIN_DIR"

# Wait for a running installation or host command.
umask 077
exec 9>>/run/martlet-host.lock
flock 9

if systemctl --quiet is-active k3s; then
    for connection in tls socket cluster; do
        if [ -e "/etc/rancher/k3s/config.yaml.d/martlet-$connection.yaml" ]; then
            fail "k3s is running on this store: first run martletctl leave, or stop k3s"
        fi
    done
fi

# The timers go first, so that the doctor does not report the stopped member.
for name in martlet-doctor.timer martlet-backup.timer martlet-renew.timer \
    martlet-doctor.service martlet-backup.service martlet-renew.service \
    martlet-volatile.service martlet-volatile-mount.service martlet.service; do
    systemctl cat "$name" >/dev/null 2>&1 || continue
    systemctl --quiet disable --now "$name"

    unit=/etc/systemd/system/$name
    if [ "$(cat "$unit" 2>/dev/null)" = "$(cat "$SHARE_DIR/deploy/systemd/$name" 2>/dev/null)" ]; then
        rm -f "$unit"
    else
        echo "Keeping the unit $name, which was edited or installed by hand."
    fi
done
systemctl daemon-reload

rm -rf "$SHARE_DIR" /etc/profile.d/martlet.sh
cd "$BIN_DIR"
rm -f martlet martletctl martlet-bench martlet-certificates martlet-uninstall.sh

echo "Martlet is removed. Its data in /var/lib/martlet, its backups and its settings are kept."
