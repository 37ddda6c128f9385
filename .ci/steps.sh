# shellcheck shell=bash
# Runs named steps, side by side if asked, and reports all their results. Sourced by .ci/run.
#
# The caller defines `step NAME`, which runs one, and `needs NAME`, which prepares the machine for it. Both stop at their
# first failing command. Exit code 77 skips the step, with the last line of output as the reason.
# Results are files, so that background jobs can share them.

# begin STEP...: selects the steps. The functions below ignore all others.
begin() {
  SELECTED=("$@")
  RESULTS=$(mktemp -d)
  trap 'rm -rf "$RESULTS"' EXIT
  trap interrupt INT TERM HUP
}

is_selected() { [[ " ${SELECTED[*]} " = *" $1 "* ]]; }
is_pending() { is_selected "$1" && [ ! -e "$RESULTS/$1.result" ]; }
leave_out() { echo "left-out 0 0 $2" > "$RESULTS/$1.result"; }
has_passed() { grep -qs '^passed' "$RESULTS/$1.result"; }

skip() {
  echo "$*"
  exit 77
}

# attempt FUNCTION NAME: must not be called in a condition, where the shell would disregard `set -e`.
attempt() {
  (
    set -e
    "$1" "$2"
  ) >> "$RESULTS/$2.log" 2>&1 < /dev/null
}

# record NAME EXIT_CODE SECONDS CPU_SECONDS: stores a step's result, and prints its output in one piece.
record() {
  local log=$RESULTS/$1.log result=FAILED note="exit code $2" parts
  if [ "$2" = 77 ]; then
    result=skipped note=$(tail -n 1 "$log")
  elif [ "$2" = 0 ]; then
    result=passed note=
    if parts=$(grep -acE '(^|\.\.\. )(left out|skipped)' "$log"); then note="$parts of its tests skipped"; fi
  fi
  echo "$result $3 $4 $note" > "$RESULTS/$1.result"
  {
    flock 9
    printf '\n== %s: %s after %s s\n' "$1" "$result" "$3"
    cat "$log"
  } 9> "$RESULTS/output.lock"
}

# prepare STEP...: a step whose preparation fails or skips does not run.
prepare() {
  local name code
  for name in "$@"; do
    is_pending "$name" || continue
    attempt needs "$name"
    code=$?
    [ "$code" = 0 ] || record "$name" "$code" 0 0
  done
}

# run STEP...: runs the steps in order, except those that another job has taken.
run() {
  local name code seconds user system TIMEFORMAT='%0R %0U %0S'
  for name in "$@"; do
    is_pending "$name" || continue
    mkdir "$RESULTS/$name.taken" 2> /dev/null || continue
    echo "== $name: started; its output is in $RESULTS/$name.log until it ends"
    { time attempt step "$name"; } 2> "$RESULTS/$name.time"
    code=$?
    read -r seconds user system < <(tail -n 1 "$RESULTS/$name.time")
    record "$name" "$code" "$seconds" $((user + system))
  done
}

# job COMMAND...: starts a background job in its own process group. Without job control it would ignore SIGINT.
# It does not inherit the lock of cargo.sh, which a stray process could hold forever.
job() {
  set -m
  "$@" 8>&- &
  set +m
}

interrupt() {
  local group
  for group in $(jobs -p); do kill -TERM -- "-$group" 2> /dev/null; done
  wait
  report
  exit 130
}

# Repeats the failures and prints the table. Fails if a step failed or never ended.
report() {
  local name result seconds cpu note all_cpu=0 code=0
  for name in "${SELECTED[@]}"; do
    grep -qs '^FAILED' "$RESULTS/$name.result" || continue
    printf '\n== Failures of %s\n' "$name"
    grep -aE -m 20 -A 4 '^---- .* ----$|FAILED:|^FAILED|^error' "$RESULTS/$name.log" || tail -n 15 "$RESULTS/$name.log"
  done
  printf '\n%-14s %-10s %6s %6s\n' Step Result Time CPU
  for name in "${SELECTED[@]}"; do
    result=UNFINISHED seconds=0 cpu=0 note=
    is_pending "$name" || read -r result seconds cpu note < "$RESULTS/$name.result"
    [[ $result = passed || $result = skipped || $result = left-out ]] || code=1
    all_cpu=$((all_cpu + cpu))
    table_row "$name" "${result/-/ }" "$seconds" "$cpu" "$note"
  done
  table_row total "$([ "$code" = 0 ] && echo passed || echo FAILED)" "$SECONDS" "$all_cpu" ""
  return "$code"
}

table_row() { printf '%-14s %-10s %3d:%02d %3d:%02d%s\n' "$1" "$2" $(($3 / 60)) $(($3 % 60)) $(($4 / 60)) $(($4 % 60)) "${5:+  $5}"; }
