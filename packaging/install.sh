#!/bin/sh
{ # The shell reads up to the closing brace before it runs anything, so a cut-off download runs nothing.

# Installs or upgrades Martlet on this host. See `sh install.sh --help`.
set -eu

# The build fills in these two lines. Only a published release has a download address.
MARTLET_RELEASE=''
DOWNLOAD_URL=''

OLDEST_GLIBC=2.34
UNIT_DIR=/etc/systemd/system
BINARIES='martlet martletctl martlet-bench martlet-certificates'
SHARED_FILES='CHANGELOG.md EXAMPLES.md conformance deploy docs samples settings'

usage() {
    cat <<TEXT
Usage: sh install.sh [OPTION...] [setup|join|restore [ARGUMENT...]]

Installs Martlet $MARTLET_RELEASE, or upgrades this host to it. It then runs the given
command of martletctl. Through a pipe, write: | sh -s -- setup

  --from DIRECTORY|URL  where the release's files are; by default beside this script${DOWNLOAD_URL:+, or at
                        $DOWNLOAD_URL}
  --tarball             use the tarball, even on a system with apt
  --bin-dir DIRECTORY   use the tarball, and put the binaries there; by default
                        /usr/local/bin, or /opt/bin if that is read-only
TEXT
}

warn() { printf 'install.sh: %s\n' "$*" >&2; }

fail() {
    warn "$@"
    exit 1
}

fail_usage() {
    warn "$*: see install.sh --help"
    exit 2
}

has() { command -v "$1" >/dev/null 2>&1; }

# is_older VERSION OTHER
is_older() { [ "$(printf '%s\n' "$1" "$2" | sort -V | tail -n 1)" != "$1" ]; }

checksum() { sha256sum <"$1" | cut -d ' ' -f 1; }

are_equal() { [ -f "$1" ] && [ -f "$2" ] && [ "$(checksum "$1")" = "$(checksum "$2")" ]; }

# The system

# Sets $architecture, or refuses a system on which Martlet cannot run.
check_system() {
    [ "$(uname -s)" = Linux ] || fail "Martlet needs Linux, and this is $(uname -s)"

    machine=$(uname -m)
    case $machine in
    x86_64) architecture=amd64 ;;
    aarch64 | arm64) architecture=arm64 ;;
    i?86 | arm*) fail "this is a 32-bit system ($machine), and Martlet needs a 64-bit one" ;;
    *) fail "Martlet is built for x86_64 and aarch64, and this machine is $machine" ;;
    esac

    # The 32-bit Raspberry Pi OS boots a 64-bit kernel.
    if [ "$(getconf LONG_BIT 2>/dev/null)" = 32 ]; then
        fail "this is a 32-bit system on a 64-bit kernel, and Martlet needs a 64-bit system"
    fi

    c_library=$(getconf GNU_LIBC_VERSION 2>/dev/null || ldd --version 2>&1 | head -n 1)
    glibc=${c_library##* }
    case $c_library in
    *musl*) fail "this system uses musl, and Martlet needs glibc $OLDEST_GLIBC or newer" ;;
    *' '[0-9]*.*[0-9]) ;;
    *) fail "found no glibc, and Martlet needs glibc $OLDEST_GLIBC or newer" ;;
    esac
    if is_older "$glibc" "$OLDEST_GLIBC"; then
        fail "this system has glibc $glibc, and Martlet needs $OLDEST_GLIBC or newer"
    fi

    [ -d /run/systemd/system ] || fail "this system does not run systemd, which Martlet's services need"
    [ "$(id -u)" = 0 ] || fail "run this script as root"
    require_commands sha256sum flock
    readlink -m / >/dev/null 2>&1 || fail "this script needs coreutils: BusyBox's commands lack options that it uses"
}

require_commands() {
    for name in "$@"; do
        has "$name" || fail "the command $name is missing: install it, and run this script again"
    done
}

# The host commands take the same lock, so an upgrade never restarts the member in the middle of one.
lock_host() {
    (umask 077 && : >>/run/martlet-host.lock)
    exec 9>>/run/martlet-host.lock
    if ! flock -n 9; then
        warn "waiting for another command that changes this host"
        flock 9
    fi
}

# Directories

# Prints the path if it exists, and otherwise its nearest parent that does.
nearest_existing() {
    if [ -e "$1" ]; then echo "$1"; else nearest_existing "$(dirname "$1")"; fi
}

# Not every shell's `test -w` knows about read-only mounts, so this creates a file.
is_writable() { probe=$(mktemp "$(nearest_existing "$1")/.martlet-XXXXXX" 2>/dev/null) && rm "$probe"; }

# Prints why Martlet cannot be installed in a directory, or nothing if it can.
directory_problem() {
    path=$(readlink -m "$1")
    case $path/ in
    *[!A-Za-z0-9_./+-]*)
        echo "its path may contain only letters, digits and _./+-"
        return
        ;;
    /home/* | /root/* | /run/* | /tmp/* | /var/tmp/* | /var/home/*)
        echo "the services cannot use home directories or temporary ones"
        return
        ;;
    esac

    path=$(nearest_existing "$path")
    while [ "$path" != / ]; do
        if [ -n "$(find "$path" -prune \( ! -user 0 -o -perm -o+w -o -perm -g+w ! -group 0 \))" ]; then
            echo "users other than root can write to $path, and systemd runs martletctl as root"
            return
        fi
        if [ -z "$(find "$path" -prune -type d -perm -o+x)" ]; then
            echo "$path is not a directory that the user martlet can enter"
            return
        fi
        path=$(dirname "$path")
    done

    is_writable "$1" || echo "it is read-only or full"
}

# Sets $bin_dir and $share_dir for the tarball. martletctl looks for the manual by the same rule.
choose_directories() {
    bin_dir=${bin_dir:-$installed_dir}
    if [ -z "$bin_dir" ]; then
        bin_dir=/usr/local/bin
        [ -z "$(directory_problem "$bin_dir")" ] || bin_dir=/opt/bin
    fi
    bin_dir=$(readlink -m "$bin_dir")
    share_dir=${bin_dir%/bin}/share/martlet

    if [ -n "$installed_dir" ] && [ "$(readlink -m "$installed_dir")" != "$bin_dir" ]; then
        fail "Martlet is installed in $installed_dir: leave out --bin-dir, or uninstall it first"
    fi

    for directory in "$bin_dir" "$(dirname "$share_dir")"; do
        problem=$(directory_problem "$directory")
        [ -z "$problem" ] || fail "cannot install in $directory: $problem. Fix that, or see --bin-dir"
    done
    is_writable "$UNIT_DIR" || fail "cannot install the units: $UNIT_DIR is read-only or full"
}

# What is installed

has_debian_package() {
    case $(dpkg-query --show --showformat '${db:Status-Status}' "$1" 2>/dev/null) in
    '' | not-installed | config-files) return 1 ;;
    esac
}

can_install_package() { has apt-get && has_debian_package apt && is_writable /usr/bin; }

# Changes $method to tarball if necessary. An upgrade keeps the method, because one's files would hide the other's.
choose_method() {
    if has_debian_package martlet; then
        if [ "$method" = tarball ]; then
            fail "this host has the Debian package: upgrade it with the package, or first run apt-get remove martlet"
        fi
        is_writable /usr/bin || fail "cannot upgrade the Debian package, because /usr is read-only or full"
        return
    fi

    # The units also show an installation that was made by hand.
    installed_dir=$(systemctl cat martlet.service martlet-doctor.service 2>/dev/null |
        sed -En 's,^ExecStart=(/[^ ]*)/martlet(ctl)?( .*)?$,\1,p' | head -n 1)

    if [ -n "$installed_dir" ] || ! can_install_package; then method=tarball; fi
}

refuse_downgrade() {
    if has_debian_package martlet; then
        installed=$(dpkg-query --show --showformat '${Version}' martlet)
    elif [ -e "$bin_dir/martlet" ]; then
        installed=$("$bin_dir/martlet" --version | sed -n 's/^Martlet Version: //p')
        [ -n "$installed" ] || fail "$bin_dir/martlet does not print its version. If it is damaged, delete it"
    else
        return 0
    fi

    if is_older "$MARTLET_RELEASE" "$installed"; then
        fail "refusing to downgrade Martlet from $installed to $MARTLET_RELEASE, which may not open the newer data"
    fi
}

# The release's files

# In a pipe, $0 is the shell's name.
is_run_from_file() { [ -f "$0" ] && grep -q '^MARTLET_RELEASE=' "$0"; }

is_unpacked_tarball() { grep -qs '  martletctl$' "$1/SHA256SUMS"; }

has_release_beside_script() {
    is_run_from_file && [ -f "$script_dir/SHA256SUMS" ] || return 1

    # In a directory such as /tmp, another user could have put the files there.
    [ "$(stat -L -c %u "$0")" = "$(stat -c %u "$script_dir/SHA256SUMS")" ] || return 1

    is_unpacked_tarball "$script_dir" || [ -f "$script_dir/$package" ] || [ -f "$script_dir/$tarball" ]
}

# Sets $source to a directory or a URL.
choose_source() {
    package=martlet_${MARTLET_RELEASE}_$architecture.deb
    tarball=martlet-$MARTLET_RELEASE-linux-$architecture.tar.gz
    script_dir=$(dirname -- "$0")

    if [ -z "$source" ] && has_release_beside_script; then source=$script_dir; fi
    if [ -z "$source" ]; then source=$DOWNLOAD_URL; fi
    if [ -z "$source" ]; then
        fail "found no SHA256SUMS with $package or $tarball beside this script: name their directory or URL with --from"
    fi

    if is_unpacked_tarball "$source"; then method=tarball; fi
}

# download URL FILE
download() {
    if has curl; then
        curl --fail --silent --show-error --location --proto-redir "=https,${1%%:*}" \
            --connect-timeout 60 --speed-time 60 --speed-limit 1 --output "$2" "$1"
    elif has wget; then
        wget -O "$2" "$1"
    else
        fail "a download needs curl or wget"
    fi
}

# Copies a file of the release to $work, where no other user can change it after its check.
fetch() {
    location=${source%/}/$1
    case $source in
    http://* | https://*) download "$location" "$work/$1" || fail "cannot download $location" ;;
    *) install -m 0644 -- "$location" "$work/$1" || fail "cannot copy $location" ;;
    esac
}

fetch_and_verify() {
    fetch SHA256SUMS
    expected=$(awk -v name="$1" '$2 == name { print $1 }' "$work/SHA256SUMS")
    [ -n "$expected" ] || fail "SHA256SUMS in $source does not list $1. Each release has its own install.sh"

    fetch "$1"
    [ "$(checksum "$work/$1")" = "$expected" ] || fail "$1 has a wrong checksum: copy or download it again"
}

# Puts the verified contents of the tarball into $files.
unpack_tarball() {
    files=$work/files
    mkdir -m 0700 "$files"

    if is_unpacked_tarball "$source"; then
        fetch SHA256SUMS
        cut -d ' ' -f 3- "$work/SHA256SUMS" | tar -C "$source" -chf - -T - | tar -C "$files" --no-same-owner -xf -
        (cd "$files" && sha256sum --check --quiet ../SHA256SUMS) ||
            fail "a file in $source is missing or has a wrong checksum: unpack the tarball again"
    else
        fetch_and_verify "$tarball"
        tar -C "$files" --strip-components 1 --no-same-owner -xzf "$work/$tarball"
    fi
    chmod -R u=rwX,go=rX "$files"/*
}

# The package

install_package() {
    fetch_and_verify "$package"
    # apt reads the file as an unprivileged user.
    chmod 0755 "$work"

    # apt needs current package lists only if it must fetch a dependency.
    if ! plan=$(apt-get install --simulate "$work/$package" 2>&1) ||
        echo "$plan" | grep '^Inst ' | grep -qv '^Inst martlet '; then
        apt-get update || warn "continuing with the old package lists"
    fi

    # needrestart would restart other services, such as k3s.
    DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 \
        apt-get install -y --no-remove -o DPkg::Lock::Timeout=300 "$work/$package" ||
        fail "apt could not install $package, for the reason above"
}

# The tarball

# Copies the binaries to their file system, and tries them there. The temporary directory may be mounted noexec.
stage_binaries() {
    staging=$(nearest_existing "$bin_dir")/.martlet-staging
    rm -rf "$staging"
    mkdir "$staging"
    for name in $BINARIES; do install -m 0755 "$files/$name" "$staging/"; done

    missing=$(ldd "$staging/martlet" "$staging/martletctl" 2>/dev/null |
        awk '/=> not found/ && !seen[$1]++ { printf " %s", $1 }')
    [ -z "$missing" ] || fail "these libraries are missing:$missing. Install them, and run this script again"

    for name in martlet martletctl; do
        output=$("$staging/$name" --version 2>&1) || fail "$name does not run on this $architecture system: $output"
    done
    [ "$output" = "$MARTLET_RELEASE" ] || fail "$source contains Martlet $output: use that release's install.sh"

    sed -e "s,^BIN_DIR=.*,BIN_DIR=$bin_dir," -e "s,^SHARE_DIR=.*,SHARE_DIR=$share_dir," \
        "$files/martlet-uninstall.sh" >"$staging/martlet-uninstall.sh"
    chmod 0755 "$staging/martlet-uninstall.sh"
}

stage_shared_files() {
    sed -i "/^Exec/s,/usr/bin/martlet,$bin_dir/martlet," "$files"/deploy/systemd/*.service

    rm -rf "$share_dir.new"
    mkdir -p "$share_dir.new"
    for name in $SHARED_FILES; do cp -R "$files/$name" "$share_dir.new/"; done
    cp "$files"/LICENSE* "$share_dir.new/"
}

create_user() {
    getent group martlet >/dev/null || groupadd --system martlet
    getent passwd martlet >/dev/null ||
        useradd --system --gid martlet --home-dir /var/lib/martlet --no-create-home --shell /sbin/nologin martlet
}

# replace NEW TARGET: renames a file, so that a power failure leaves either version whole.
replace() {
    sync "$1"
    mv -f "$1" "$2"
    if has restorecon; then restorecon "$2" || warn "cannot set the SELinux label of $2"; fi
}

# A unit that the user has edited may name another data directory, so it is kept. $share_dir still contains the units
# of the previous installation.
install_units() {
    for new in "$files"/deploy/systemd/*.service "$files"/deploy/systemd/*.timer; do
        name=${new##*/}
        original=$share_dir/deploy/systemd/$name
        current=$UNIT_DIR/$name
        [ -e "$current" ] || current=$(systemctl show --value --property FragmentPath "$name")
        if are_equal "$current" "$new"; then continue; fi

        if [ -e "$current" ] && ! are_equal "$current" "$original"; then
            warn "keeping $current, which was edited or installed by hand. Compare it with $original"
        else
            cp "$new" "$UNIT_DIR/.$name.new"
            replace "$UNIT_DIR/.$name.new" "$UNIT_DIR/$name"
        fi
    done
    systemctl daemon-reload
}

# Looks at the process and not at what this run has changed, so that it also finishes an interrupted upgrade.
restart_outdated_services() {
    for service in $active_services; do
        pid=$(systemctl show --value --property MainPID "$service")
        if [ "$(readlink "/proc/$pid/exe")" = "$bin_dir/martlet" ]; then continue; fi

        # A member needs a quorum to become ready, so the wait has a limit. check_services reports a failure.
        echo "Restarting $service."
        timeout 120 systemctl restart "$service" || true
    done
}

install_tarball() {
    require_commands tar gzip useradd groupadd
    unpack_tarball
    stage_binaries
    stage_shared_files
    create_user

    mkdir -p "$bin_dir"
    for name in $BINARIES martlet-uninstall.sh; do
        are_equal "$staging/$name" "$bin_dir/$name" || replace "$staging/$name" "$bin_dir/$name"
    done
    install_units

    # Like the package, only the first installation creates the settings and starts the timer.
    if [ ! -d "$share_dir" ]; then
        [ -e /etc/default/martlet ] || install -D -m 0644 "$files/settings" /etc/default/martlet
        systemctl --quiet enable --now martlet-renew.timer || warn "cannot start martlet-renew.timer"
    fi

    rm -rf "$share_dir"
    mv "$share_dir.new" "$share_dir"
    sync -f "$bin_dir" "$share_dir" "$UNIT_DIR"
}

# The whole run

# The commands that martletctl prints have no directory, so the shell must find it.
check_search_path() {
    found=$(command -v martletctl) || found=
    if [ -z "$found" ]; then
        mkdir -p /etc/profile.d
        echo "export PATH=\"\$PATH:$bin_dir\"" >/etc/profile.d/martlet.sh
        echo "New login shells find martletctl. In this shell, run: . /etc/profile.d/martlet.sh"
    elif ! are_equal "$found" "$bin_dir/martletctl"; then
        warn "$found hides $bin_dir/martletctl on your PATH: delete it"
    fi
}

# A failure here stops a loop over the hosts before it takes down a second member.
check_services() {
    for service in $active_services; do
        systemctl --quiet is-active "$service" ||
            fail "the files are installed, but $service does not serve clients yet: see journalctl -u $service"
    done
}

clean_up() { rm -rf "$work" ${staging:+"$staging" "$share_dir.new"}; }

install_martlet() {
    check_system
    lock_host
    choose_source
    choose_method
    if [ "$method" = tarball ]; then choose_directories; else bin_dir=/usr/bin; fi
    refuse_downgrade

    active_services=
    for service in martlet martlet-volatile; do
        # A member that keeps failing, or waits for a quorum, is "activating".
        case $(systemctl is-active "$service") in activ*) active_services="$active_services $service" ;; esac
    done

    # /tmp is often in memory, of which a small board has little.
    work=$(mktemp -d "${TMPDIR:-/var/tmp}/martlet-install.XXXXXX")
    trap clean_up EXIT
    trap 'exit 1' HUP INT PIPE TERM

    echo "Installing Martlet $MARTLET_RELEASE for $architecture from the $method in $source"
    if [ "$method" = tarball ]; then install_tarball; else install_package; fi
    restart_outdated_services
    check_services
    echo "Martlet $MARTLET_RELEASE is installed in $bin_dir, and its manual in ${share_dir:-/usr/share/martlet}/docs."
    check_search_path

    # Nothing runs the trap after an exec, and martletctl needs the lock.
    clean_up
    trap - EXIT HUP INT PIPE TERM
    flock -u 9
    exec 9>&-
}

# In a pipe, standard input is this script, so the answers must come from the terminal.
run_martletctl() {
    if is_run_from_file; then exec "$bin_dir/martletctl" "$@"; fi
    if (: </dev/tty) 2>/dev/null; then exec "$bin_dir/martletctl" "$@" </dev/tty; fi
    exec "$bin_dir/martletctl" "$@" </dev/null
}

set_option() {
    case $1:$2 in
    --from:?*) source=$2 ;;
    --bin-dir:/?*) bin_dir=$2 method=tarball ;;
    --from:) fail_usage "--from needs a directory or a URL" ;;
    *) fail_usage "--bin-dir needs an absolute path" ;;
    esac
}

source='' bin_dir='' share_dir='' staging='' method=package
while [ $# -gt 0 ]; do
    case $1 in
    setup | join | restore) break ;;
    --from | --bin-dir) set_option "$1" "${2:-}" && shift ;;
    --from=* | --bin-dir=*) set_option "${1%%=*}" "${1#*=}" ;;
    --tarball) method=tarball ;;
    -h | --help) usage && exit ;;
    *) fail_usage "unknown argument $1" ;;
    esac
    shift
done
[ -n "$MARTLET_RELEASE" ] || fail "this is the script's source: run make package, and use .build/packages/install.sh"

# cron and a plain `su` leave the sbin directories out.
export PATH="$PATH:/usr/sbin:/sbin"
umask 022
install_martlet </dev/null

if [ $# -gt 0 ]; then run_martletctl "$@"; fi
[ -n "$active_services" ] || echo "To start a store with backups, run: martletctl setup"
}
