# shellcheck shell=bash
# Installs what the steps of .ci/run and .ci/release need. Sourced by them.
#
# A step is skipped if this machine or user cannot run it. If an installation is tried and fails, the step fails.

LINTERS=$CARGO_TARGET_DIR/linters
WEB_TOOLS=$CARGO_TARGET_DIR/web-tools
SMB_CLIENT=$CARGO_TARGET_DIR/smb-client
VAULT_READER=$CARGO_TARGET_DIR/vault-reader
S3_SERVER=$CARGO_TARGET_DIR/s3-server
# Servers are unpacked here, because installing their packages would start them on all interfaces.
SERVERS=$CARGO_TARGET_DIR/servers
TOOLS=$CARGO_TARGET_DIR/release-tools
LAST_RELEASE=$(tail -n 1 tests/releases.txt)
PATH=$PATH:$SERVERS/usr/bin:$SERVERS/usr/sbin:$TOOLS/bin

has() { command -v "$1" > /dev/null; }
is_root() { [ "$(id -u)" = 0 ]; }
need_root() { is_root || skip "needs root"; }

apt_get() {
  local options=(-qq -o Acquire::Retries=3 -o DPkg::Lock::Timeout=300)
  if is_root && [ ! -e "$RESULTS/apt-updated" ]; then
    apt-get "${options[@]}" update && touch "$RESULTS/apt-updated"
  fi
  DEBIAN_FRONTEND=noninteractive apt-get "${options[@]}" "$@" > /dev/null
}

install_packages() {
  { is_root && has apt-get; } || skip "needs $*"
  apt_get install -y --no-install-recommends "$@"
}

# need COMMAND[:PACKAGE]...
need() {
  local pair
  for pair in "$@"; do has "${pair%:*}" || install_packages "${pair#*:}"; done
}

# Like `need`, for programs without which a suite skips only some tests, and reports that.
want() {
  local pair
  for pair in "$@"; do (need "$pair") || true; done
}

# need_server COMMAND PACKAGE
need_server() {
  if has "$1"; then return; fi
  has apt-get || skip "needs $2"
  mkdir -p "$SERVERS"
  (cd "$SERVERS" && apt_get download "$2" && dpkg-deb -x "$2"_*.deb . && rm "$2"_*.deb)
}

need_namespaces() {
  need_root
  need ip:iproute2
  unshare --net --mount mount -t tmpfs ci /mnt || skip "needs network and mount namespaces"
}

# need_venv DIRECTORY REQUIREMENT...
need_venv() {
  need python3
  python3 -c "import ensurepip" 2> /dev/null || install_packages python3-venv
  [ -x "$1/bin/pip" ] || python3 -m venv "$1"
  "$1/bin/pip" install --quiet --disable-pip-version-check "${@:2}"
}

# need_tool CRATE VERSION: unoptimised, whatever its manifest says, because building takes longer than running.
need_tool() {
  has "$1" || CARGO_PROFILE_DEV_DEBUG=0 cargo install --locked --debug --config 'profile.dev.package."*".opt-level=0' \
    --root "$TOOLS" --target-dir "$TOOLS" "$1@$2"
}

need_linters() {
  need shellcheck
  # mypy checks read_vault.py against the types of its libraries.
  need_venv "$LINTERS" ruff==0.17.8 mypy==2.5.0 -r tests/system/read_vault.txt
}

need_web_tools() {
  { has npm && printf '%s\n' v26 "$(node --version)" | sort -CV; } || skip "needs npm and Node.js 26 or later"
  mkdir -p "$WEB_TOOLS"
  npm install --prefix "$WEB_TOOLS" --loglevel error --no-audit --no-fund --ignore-scripts --engine-strict --save-exact \
    axe-core@4.14.2 eslint@10.17.0 @eslint/js@10.0.1 typescript@7.1.2
}

need_filesystems() {
  need_namespaces
  want btrfs:btrfs-progs mkfs.xfs:xfsprogs ntfs-3g mount.exfat-fuse:exfat-fuse mkfs.exfat:exfatprogs bindfs sshfs mergerfs \
    fscrypt /usr/lib/openssh/sftp-server:openssh-sftp-server
  /usr/bin/python3 -c "import fusepy" 2> /dev/null || want python3-fusepy
}

need_systemd() {
  need_namespaces
  [ -e /sys/fs/cgroup/cgroup.procs ] || [ -e /sys/fs/cgroup/unified ] || skip "needs cgroup v2"
  unshare --pid --fork --cgroup true || skip "needs PID and cgroup namespaces"
  need dpkg-deb:dpkg setfacl:acl /lib/systemd/systemd:systemd curl /usr/bin/python3:python3
}

needs() {
  case $1 in
    toolchain) has cc || install_packages gcc libc6-dev ;;
    self-test) need git ;;
    scripts) need_linters ;;
    web-scripts) need_web_tools ;;
    tests | end-to-end) want git sqlite3 ;;
    systemd) need_systemd ;;
    samba)
      need_systemd
      # Where services run, installing Samba would start it for the real network.
      has smbd || [ ! -d /run/systemd/system ] || skip "needs samba"
      need smbd:samba smbclient
      [ -e "$(smbd -b | sed -n 's/^ *MODULESDIR: //p')/vfs/catia.so" ] || install_packages samba-vfs-modules
      need_venv "$SMB_CLIENT" smbprotocol==1.18.0
      ;;
    vault)
      need_venv "$VAULT_READER" -r tests/system/read_vault.txt
      want faketime mkfs.ext4:e2fsprogs mount.exfat-fuse:exfat-fuse mkfs.exfat:exfatprogs
      ;;
    s3)
      need_namespaces
      need python3 curl openssl
      if ! { has weed && has minio; } && [ ! -x "$S3_SERVER/bin/minio" ]; then
        has micromamba || skip "needs SeaweedFS and MinIO, or micromamba to install them"
        micromamba create --yes --quiet --prefix "$S3_SERVER" --channel conda-forge seaweedfs minio-server
      fi
      ;;
    resume | disk) need_namespaces ;;
    netns)
      need_namespaces
      need curl
      ;;
    filesystems) need_filesystems ;;
    nat)
      need_namespaces
      need nft:nftables
      # Where services run, installing this one would start it for the real network.
      [ -d /run/systemd/system ] || want miniupnpd
      ;;
    clock)
      need_root
      need faketime ip:iproute2
      ;;
    failpoints)
      need_namespaces
      [ -c /dev/loop-control ] || skip "needs loop devices"
      need python3 mkfs.ext4:e2fsprogs strace
      strace -qq -o /dev/null true || skip "needs ptrace"
      ;;
    programs)
      need python3 git sqlite3
      want sqlcipher rsync make vim curl zip
      ;;
    mount)
      [ -w /dev/fuse ] || skip "needs FUSE"
      need_namespaces
      need python3 fusermount3:fuse3
      ;;
    metrics)
      need curl python3
      need_server promtool prometheus
      ;;
    proxy)
      need curl openssl
      need_server nginx nginx
      ;;
    web)
      need_web_tools
      need python3
      { has chromium && has chromedriver; } || install_packages chromium chromium-driver fonts-dejavu-core
      ;;
    old-release | releases)
      need git python3
      git cat-file -e "$LAST_RELEASE^{commit}" || skip "needs the git history"
      ;;
    licences) need_tool cargo-deny 0.22.3 ;;
    notices) need python3 dpkg-deb:dpkg rpmbuild:rpm bsdtar:libarchive-tools jq readelf:binutils ;;
    fuzz) need c++:g++ ;;
  esac
}
