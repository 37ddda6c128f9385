#!/bin/bash
# Builds a Debian package from release binaries, with nothing but dpkg-deb and binutils.
#
# Usage: packaging/build-deb.sh [OUTPUT_DIR]          (default: target/debian)
# BIN_DIR names the directory of finished binaries; without it they are built with cargo first.
# COMPRESSION=gzip makes it larger, and much quicker. With SOURCE_DATE_EPOCH set, two runs give the same bytes.
set -euo pipefail
umask 022

root=$(cd "$(dirname "$0")/.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
out=${1:-$target/debian}
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")
maintainer="The p2p-sync contributors <noreply@p2p-sync.invalid>"
arch=$(dpkg --print-architecture)
epoch=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH=$epoch

if [ -z "${BIN_DIR:-}" ]; then
    (cd "$root" && cargo build --release --locked --bin p2p_sync_daemon --bin syncctl)
    BIN_DIR=$target/release
fi

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
chmod 755 "$stage"

put() { install -D -m "$1" "$root/$2" "$stage/$3"; }

install -D -m 755 "$BIN_DIR/p2p_sync_daemon" "$stage/usr/bin/p2p_sync_daemon"
install -D -m 755 "$BIN_DIR/syncctl" "$stage/usr/bin/syncctl"
for program in p2p_sync_daemon syncctl; do
    "$stage/usr/bin/$program" manual "$stage/usr/share/man" >/dev/null
    complete() { "$stage/usr/bin/$program" completions "$1" | install -D -m 644 /dev/stdin "$stage/usr/share/$2"; }
    complete bash "bash-completion/completions/$program"
    complete zsh "zsh/vendor-completions/_$program"
    complete fish "fish/vendor_completions.d/$program.fish"
done
find "$stage/usr/share/man" -type f -exec gzip -9n {} +
strip --strip-unneeded --remove-section=.comment --remove-section=.note "$stage"/usr/bin/*
put 644 systemd/p2p-sync.service usr/lib/systemd/system/p2p-sync.service
put 644 systemd/p2p-sync.socket usr/lib/systemd/system/p2p-sync.socket
put 644 systemd/p2p-sync@.service usr/lib/systemd/system/p2p-sync@.service
put 644 systemd/p2p-sync-relay.service usr/lib/systemd/system/p2p-sync-relay.service
put 644 systemd/user/p2p-sync.service usr/lib/systemd/user/p2p-sync.service
put 644 systemd/sysusers.conf usr/lib/sysusers.d/p2p-sync.conf
put 644 systemd/tmpfiles.conf usr/lib/tmpfiles.d/p2p-sync.conf
put 755 packaging/allow-folder usr/lib/p2p-sync/allow-folder
put 644 packaging/config.toml etc/p2p-sync/config.toml
put 644 packaging/prometheus/alerts.yml usr/share/p2p-sync/prometheus/alerts.yml
put 644 packaging/debian/copyright usr/share/doc/p2p-sync/copyright
docs=$stage/usr/share/doc/p2p-sync
(cd "$root" && install -d "$docs/docs/internals" && install -m 644 README.md ARCHITECTURE.md CONTRIBUTING.md "$docs" &&
    install -m 644 docs/*.md docs/*.png "$docs/docs" && install -m 644 docs/internals/*.md "$docs/docs/internals")
# The pages link to each other.
find "$docs" -name '*.md' | while read -r page; do
    links=$(grep -o '](\([^):#]*\)[)#]' "$page" | sed 's/^](//; s/[)#]$//') || true
    for link in $links; do
        [ -e "${page%/*}/$link" ] || { echo "${page#"$docs"/} links to $link, which is not packaged" >&2; exit 1; }
    done
done
install -d "$stage/usr/share/p2p-sync/proto/p2psync/v1"
install -m 644 "$root"/proto/p2psync/v1/*.proto "$stage/usr/share/p2p-sync/proto/p2psync/v1/"
gzip -9n < "$root/CHANGELOG.md" > "$stage/usr/share/doc/p2p-sync/CHANGELOG.md.gz"
gzip -9n > "$stage/usr/share/doc/p2p-sync/changelog.gz" <<CHANGELOG
p2p-sync ($version) unstable; urgency=medium

  * See CHANGELOG.md.gz for the changes.

 -- $maintainer  $(LC_ALL=C date --utc --date="@$epoch" '+%a, %d %b %Y %H:%M:%S %z')
CHANGELOG

# The newest version of glibc that a program asks for is the oldest that it runs with.
glibc=$(objdump -p "$stage"/usr/bin/* | sed -n 's/.* GLIBC_\([0-9.]*\)$/\1/p' | sort -Vu | tail -n 1)
: "${glibc:?cannot determine the required glibc version}"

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
Depends: libc6 (>= $glibc), libgcc-s1
Recommends: acl, systemd
Suggests: fuse3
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

find "$stage" -exec touch --no-dereference --date="@$epoch" {} +
mkdir -p "$out"
deb=$out/p2p-sync_${version}_${arch}.deb
dpkg-deb --root-owner-group --build "-Z${COMPRESSION:-xz}" "$stage" "$deb" >/dev/null
echo "$deb"
