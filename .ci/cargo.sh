# shellcheck shell=bash
# Build settings of .ci/run and .ci/search. Sourced in the project's top directory.
#
# Outside CI both share the incremental build of `cargo test`. In CI each run has a new clone, so only dependencies can be
# reused, and they are cached outside it.
if [ -n "${CI:-}" ]; then
  export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/p2p-sync-ci} CARGO_INCREMENTAL=0
fi
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR RUST_LIB_BACKTRACE=0
# shellcheck disable=SC2034 # used by the scripts that source this one
BIN=$CARGO_TARGET_DIR/debug
