#!/bin/bash
# Builds a Debian package from release binaries, with nothing but dpkg-deb and binutils.
#
# Usage: packaging/build-deb.sh [OUTPUT_DIR]          (default: target/debian)
# BIN_DIR names the directory of finished binaries; without it they are built with cargo first.
# STAGED_TREE and DEB_ARCH replace it with the output of packaging/stage, which can be for another architecture.
# COMPRESSION=gzip makes it larger, and much quicker. With SOURCE_DATE_EPOCH set, two runs give the same bytes.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

out=${1:-$target/debian}
maintainer="The p2p-sync contributors <noreply@p2p-sync.invalid>"
export SOURCE_DATE_EPOCH=$epoch

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
chmod 755 "$stage"

if [ -n "${STAGED_TREE:-}" ]; then
    arch=${DEB_ARCH:?STAGED_TREE needs DEB_ARCH}
    cp -a "$STAGED_TREE/." "$stage"
else
    arch=$(dpkg --print-architecture)
    if [ -z "${BIN_DIR:-}" ]; then
        (cd "$root" && cargo build --release --locked --target-dir "$target" --bin p2p_sync_daemon --bin syncctl)
        BIN_DIR=$target/release
    fi
    "$root/packaging/stage" "$BIN_DIR" "$stage"
fi

install -m 644 "$root/packaging/debian/copyright" "$stage/usr/share/doc/p2p-sync/copyright"
gzip -9n > "$stage/usr/share/doc/p2p-sync/changelog.gz" <<CHANGELOG
p2p-sync ($version) unstable; urgency=medium

  * See CHANGELOG.md.gz for the changes.

 -- $maintainer  $(LC_ALL=C date --utc --date="@$epoch" '+%a, %d %b %Y %H:%M:%S %z')
CHANGELOG

depends="libc6 (>= $(required_glibc "$stage"/usr/bin/*))"
if needed_libraries "$stage"/usr/bin/* | grep -x libgcc_s.so.1 > /dev/null; then depends+=", libgcc-s1"; fi

install -d "$stage/DEBIAN"
for script in postinst prerm postrm; do
    sed '/^#DEBHELPER#$/d' "$root/packaging/debian/$script" > "$stage/DEBIAN/$script"
    chmod 755 "$stage/DEBIAN/$script"
done
install -m 644 "$root/packaging/debian/conffiles" "$stage/DEBIAN/conffiles"
(cd "$stage" && find usr etc -type f -print0 | sort -z | xargs -0 md5sum) > "$stage/DEBIAN/md5sums"
size=$(du -sk --apparent-size "$stage/usr" "$stage/etc" | awk '{n += $1} END {print n}')
cat > "$stage/DEBIAN/control" <<CONTROL
Package: p2p-sync
Version: $version
Architecture: $arch
Maintainer: $maintainer
Installed-Size: $size
Depends: $depends
Recommends: acl, ca-certificates, systemd
Suggests: fuse3, samba (>= 2:4.17), libnotify-bin, xdg-utils, python3-nautilus
Section: net
Priority: optional
Description: peer-to-peer file sync with locks, roles and signed history
 Syncs a folder between Linux machines without a server. Devices can work
 offline; concurrent edits are merged or kept as conflict copies. Includes
 the daemon and its command-line client, syncctl.
 .
 The system service syncs /srv/sync for members of the p2p-sync group.
 To sync your own ~/Sync, run: systemctl --user enable --now p2p-sync
CONTROL

set_times "$stage"
mkdir -p "$out"
deb=$out/p2p-sync_${version}_${arch}.deb
dpkg-deb --root-owner-group --build "-Z${COMPRESSION:-xz}" "$stage" "$deb" >/dev/null
echo "$deb"
