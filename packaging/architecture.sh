# shellcheck shell=bash disable=SC2034
# Sourced with $architecture set to amd64 or arm64. It says where that architecture's files are, and how to run its programs.
if [ "${architecture:?}" = "$(dpkg --print-architecture)" ]; then
    release=.build/release
    sysroot=
    strip="strip"
    swift_version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([^ ]*\).*/\1/p')
    emulator=()
    package_version() { dpkg-query -W -f '${Version}' "$1:$architecture"; }
    list_libraries() { ldd "$1" | grep -o '/[^ ]*'; }
else
    release=.build-arm64/release
    sysroot=$PWD/.build-arm64/target
    strip=aarch64-linux-gnu-strip
    swift_version=$(sed -n 's/^swiftlang_\([0-9.]*\).*/\1/p' .build-arm64/tools/packages)
    emulator=(qemu-aarch64-static -L "$sysroot")
    package_version() { sed -n "s/%3a/:/;s/^$1_\([^_]*\)_.*/\1/p" "$sysroot/packages" | grep .; }
    list_libraries() { "${emulator[@]}" "$sysroot/lib/ld-linux-aarch64.so.1" --list "$1" | grep -o '/[^ ]*'; }
fi

# library_path NAME: prints where the architecture's system has that shared library.
library_path() {
    local folder triplet
    triplet=$([ "$architecture" = arm64 ] && echo aarch64 || echo x86_64)-linux-gnu
    for folder in /lib /usr/lib; do
        if [ -e "$sysroot$folder/$triplet/$1" ]; then echo "$folder/$triplet/$1" && return; fi
    done
    echo "$1 for $architecture is missing" >&2
    return 1
}

# copy_licences DIRECTORY: copies the licences of the Debian packages whose files are inside the programs.
copy_licences() {
    install -m 0644 /usr/share/doc/libjs-dygraphs/copyright "$1/LICENSE.dygraphs"
    install -m 0644 "$sysroot/usr/share/doc/liblmdb0/copyright" "$1/LICENSE.lmdb"
    install -m 0644 "$sysroot/usr/share/doc/libnghttp2-14/copyright" "$1/LICENSE.nghttp2"
    install -m 0644 "$sysroot/usr/share/doc/libyaml-0-2/copyright" "$1/LICENSE.libyaml"
}
