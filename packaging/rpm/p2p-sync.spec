# Packages a staged tree; see packaging/build-rpm. The scriptlets do what those in packaging/debian do.

# The tree is final: no stripping, recompressing or debug packages.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w6.xzdio
%global _binary_filedigest_algorithm 8
# Two builds give the same bytes.
%global _buildhost p2p-sync.invalid
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: p2p-sync
Version: %{package_version}
Release: %{package_release}
Summary: Peer-to-peer file sync with locks, roles and signed history
# After the project's own, those of .ci/deny.toml.
License: (Apache-2.0 OR MIT) AND Apache-2.0 AND BlueOak-1.0.0 AND BSD-2-Clause AND BSD-3-Clause AND BSL-1.0 AND CC0-1.0 AND ISC AND MIT AND MPL-2.0 AND Unicode-3.0 AND Zlib
Requires(post): /usr/sbin/useradd
Recommends: acl, ca-certificates, systemd
Suggests: fuse3, samba, libnotify, xdg-utils, nautilus-python

%description
Syncs a folder between Linux machines without a server. Devices can work
offline; concurrent edits are merged or kept as conflict copies. Includes
the daemon and its command-line client, syncctl.

The system service syncs /srv/sync for members of the p2p-sync group.
To sync your own ~/Sync, run: systemctl --user enable --now p2p-sync

%install
cp -a "%{staged_tree}/." "%{buildroot}"

# Applies a systemctl command to the user service of every user whose systemd is running.
%define for_users() systemctl list-units --plain --no-legend 'user@*.service' | sed -n 's/^user@\\([0-9]*\\).*/\\1/p' | \
    while read -r uid; do systemctl --user --machine "$uid@" %1 p2p-sync.service < /dev/null > /dev/null 2>&1; done

%post
if command -v systemd-sysusers > /dev/null; then
    systemd-sysusers p2p-sync.conf || exit
elif ! getent passwd p2p-sync > /dev/null; then
    useradd --system --user-group --home-dir /var/lib/p2p-sync --no-create-home \
        --shell /usr/sbin/nologin --comment "p2p-sync daemon" p2p-sync || exit
fi
if command -v systemd-tmpfiles > /dev/null; then
    systemd-tmpfiles --create p2p-sync.conf
fi
# A first installation enables nothing: the system service would take the port of a user's daemon.
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    if systemctl --quiet is-enabled p2p-sync.service || systemctl --quiet is-active p2p-sync.service; then
        systemctl restart p2p-sync.socket p2p-sync.service
    fi
    systemctl try-restart 'p2p-sync@*.service' p2p-sync-relay.service p2p-sync-samba.service
    %{for_users try-restart}
fi
exit 0

%preun
# The units stay enabled, so that they run again if the package is reinstalled.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl stop p2p-sync.socket p2p-sync.service 'p2p-sync@*.service' p2p-sync-relay.service p2p-sync-samba.service
    %{for_users stop}
fi
exit 0

%postun
# Keys, state, folders and the user stay. So does an edited configuration, which rpm has renamed: a reinstalled service
# must not sync the old folder with default settings.
if [ "$1" = 0 ]; then
    config=/etc/p2p-sync/config.toml
    if [ -e $config.rpmsave ] && [ ! -e $config ]; then
        mv $config.rpmsave $config && echo "p2p-sync: moved $config.rpmsave back to $config"
    fi
    if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
fi
exit 0

%files
%defattr(-,root,root,-)
# tmpfiles.d restricts these to the group p2p-sync.
%dir %verify(not mode group) /etc/p2p-sync
%config(noreplace) %verify(not mode group) /etc/p2p-sync/config.toml
/usr/bin/*
/usr/lib/p2p-sync
/usr/lib/systemd/*/*
/usr/lib/sysusers.d/*
/usr/lib/tmpfiles.d/*
/usr/share/applications/*
/usr/share/icons/hicolor/scalable/*/*
/usr/share/kio/servicemenus/*
/usr/share/nautilus-python/extensions/*
/usr/share/Thunar/sendto/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/p2p-sync
%doc /usr/share/doc/p2p-sync
%doc /usr/share/man/*/*
