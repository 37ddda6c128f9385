# shellcheck shell=bash
# Build settings of .ci/run, .ci/release and .ci/search. Sourced in the project's top directory.
#
# Outside CI they share the incremental build of `cargo test`. In CI each run has a new clone, whose files cargo would all take
# for changed. So the files that differ are copied into a cached source directory, and the script continues there.

# Prints the id of a git tree with the files of the work tree, committed or not.
snapshot() (
  dir=$(mktemp -d)
  trap 'rm -r "$dir"' EXIT
  export GIT_INDEX_FILE=$dir/index
  git read-tree HEAD && git add --all && git write-tree
)

# Cargo compares only times, so no other source directory may be built into the same target directory.
enter_cached_source() {
  local source=$CARGO_TARGET_DIR/source tree git_dir
  tree=$(snapshot) && git_dir=$(git rev-parse --absolute-git-dir) && mkdir -p "$source" || return
  exec 8> "$source.lock"
  flock --nonblock 8 || { echo "Waiting for another run to release $source.lock" && flock 8; } || return
  echo "gitdir: $git_dir" > "$source/.git"
  rm -f "$source.index.lock"
  cd "$source" || return
  GIT_INDEX_FILE=$source.index git read-tree --reset -u "$tree" && GIT_INDEX_FILE=$source.index git clean -qffdx
}

if [ -n "${CI:-}" ] && [ -z "${CARGO_TARGET_DIR:-}" ] && [ -e .git ]; then
  CARGO_TARGET_DIR=${XDG_CACHE_HOME:-$HOME/.cache}/p2p-sync-ci
  enter_cached_source || exit 2
fi
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR RUST_LIB_BACKTRACE=0
# shellcheck disable=SC2034 # used by the scripts that source this one
BIN=$CARGO_TARGET_DIR/debug
