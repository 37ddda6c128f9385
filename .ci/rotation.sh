# shellcheck shell=bash
# Chooses the slow steps that a run leaves out. Sourced by .ci/run, after cargo.sh and steps.sh.
#
# The caller defines TURNS, a list of groups of steps, and SOURCES, the git pathspecs of each of these steps. A step runs if
#   - its sources differ from those with which it last passed, or on a new machine from those of LAST_RELEASE;
#   - it failed or did not end when it last ran; or
#   - its group has the turn. The turn passes to the next group whenever the code differs from that of the previous run, so
#     that checking a commit twice runs no new step.
# Without git nothing is left out.

RECORDS=$CARGO_TARGET_DIR/rotation
TREE=$([ -e .git ] && snapshot) || TREE=

# fingerprint TREE PATHSPECS
fingerprint() {
  local paths
  read -rd '' -a paths <<< "$2" || true
  git diff-tree -r "$(git hash-object -t tree /dev/null)" "$1" -- "${paths[@]}" | git hash-object --stdin
}

current_turn() {
  local code last turn
  code=$(fingerprint "$TREE" ':!*.md')
  # New machines do not all start with the same group.
  read -r last turn 2> /dev/null < "$RECORDS/turn" || last=$code turn=$(git rev-list --count HEAD)
  [ "$last" = "$code" ] || turn=$((turn + 1))
  mkdir -p "$RECORDS"
  echo "$code $turn" > "$RECORDS/turn"
  echo "$turn"
}

last_passed() { cat "$RECORDS/$1" 2> /dev/null || fingerprint "$LAST_RELEASE" "${SOURCES[$1]}" 2> /dev/null; }

leave_out_unchanged() {
  local turn group name wait
  [ -n "$TREE" ] || return 0
  turn=$(current_turn)
  for group in "${!TURNS[@]}"; do
    wait=$(((group - turn % ${#TURNS[@]} + ${#TURNS[@]}) % ${#TURNS[@]}))
    for name in ${TURNS[group]}; do
      if [ "$wait" != 0 ] && [ "$(last_passed "$name")" = "$(fingerprint "$TREE" "${SOURCES[$name]}")" ]; then
        leave_out "$name" "its sources are unchanged; turns to wait: $wait"
      fi
    done
  done
}

# remember STEP passed|due
remember() {
  [ -n "$TREE" ] && [ -n "${SOURCES[$1]:-}" ] || return 0
  mkdir -p "$RECORDS"
  if [ "$2" = passed ]; then fingerprint "$TREE" "${SOURCES[$1]}"; else echo due; fi > "$RECORDS/$1"
}

# The steps that are to run stay due until they pass, even if this run is killed.
remember_pending() {
  local name
  for name in "${!SOURCES[@]}"; do ! is_pending "$name" || remember "$name" due; done
}
