# shellcheck shell=bash disable=SC2034 # the scripts that source this file use its variables
# Settings and functions shared by the scripts in packaging/.
umask 022
export LC_ALL=C.UTF-8

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")
epoch=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2> /dev/null || date +%s)}

fail() {
    printf 'error: %s\n' "$*" >&2
    exit 1
}

# need COMMAND ADVICE
need() { command -v "$1" > /dev/null || fail "$1 is not installed; $2"; }

# Prints the name that Debian and OCI use for an architecture.
debian_arch() {
    case $1 in
    x86_64) echo amd64 ;;
    aarch64) echo arm64 ;;
    *) fail "Unknown architecture '$1'; use x86_64 or aarch64" ;;
    esac
}

# Prints the highest glibc symbol version in the given programs, which is the oldest glibc that they run on.
required_glibc() {
    readelf --wide --version-info "$@" | sed -n 's/.*Name: GLIBC_\([0-9][0-9.]*\) .*/\1/p' | sort -Vu | tail -n 1 | grep . ||
        fail "Cannot determine the glibc version that $1 requires"
}

# Gives every file in a directory the same time, so that two runs produce the same bytes.
set_times() { find "$1" -exec touch --no-dereference --date="@$epoch" {} +; }

# Prints the shared libraries that the given programs link to.
needed_libraries() { readelf --wide --dynamic "$@" | sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p' | sort -u; }

# Prints the directory that holds this machine's glibc for an architecture: native, multiarch or cross.
glibc_dir() {
    local dir
    for dir in "/usr/lib/$1-linux-gnu" "/lib/$1-linux-gnu" "/usr/$1-linux-gnu/lib"; do
        if [ -e "$dir/libc.so.6" ]; then
            echo "$dir"
            return
        fi
    done
    fail "glibc for $1 is not installed; run: apt install libc6-$(debian_arch "$1")-cross"
}

# archive DIR TAR_ARGUMENT...: prints a tar archive that does not depend on the builder's user, clock or file system.
archive() { tar --create --format=gnu --sort=name --mtime="@$epoch" --owner=0 --group=0 --numeric-owner -C "$@"; }

# copy_tree TREE DIR: copies a staged tree for a system other than Debian, which has its own licence file and zsh path.
copy_tree() {
    cp -a "$1" "$2"
    mv "$2/usr/share/zsh/vendor-completions" "$2/usr/share/zsh/site-functions"
    install -m 644 "$root"/LICENSE-* "$2/usr/share/doc/p2p-sync"
}
