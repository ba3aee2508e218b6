# Runs a step, records its result, and prints the summary. Sourced by .ci/run. The results are kept in files,
# because some steps run in the background.

without_colors() { sed 's/\x1b\[[0-9;]*m//g' "$@"; }

# `record NAME COMMAND...` runs a command as the step NAME. Each line of its output starts with that name.
record() {
  local name=$1 log=$work/$1.log started=$SECONDS result=ok
  shift
  printf '\n== %s\n' "$name"
  if ! { run_checks "$@" 2>&1 | tee "$log" | sed -u "s/^/[$name] /" && nothing_skipped "$log"; }; then
    result=FAILED
    reasons "$name" "$log" >>"$work/failures" || true
  fi
  printf '== %-6s %5d s  %s\n' $result $((SECONDS - started)) "$name" | tee -a "$work/results"
}

run_checks() {
  local has_failed=0 TIMEFORMAT='CPU time: %0U s user, %0S s system'
  time check "$@"
  return $has_failed
}

# Runs one of several commands of a step. If it fails, the step continues, and fails at its end.
check() {
  "$@" && return
  echo "FAILED with status $?: $*"
  has_failed=1
}

# Fails if a log has a line with which Vitest or a script reports a check that did not run.
nothing_skipped() {
  local vitest='^ *Tests .*[0-9] (skipped|todo)|\([0-9]+ tests? .*[0-9] (skipped|todo)\)'
  local scripts='^ {0,2}skip(ped)?  |, skipped: | skipped \(its server' found
  found=$(without_colors "$1" | grep -aE "$vitest|$scripts") || return 0
  printf 'every check must run, but these were skipped:\n%s\n' "$found" | tee -a "$1"
  return 1
}

# Summarizes a failed step for the end of the log: the failed tests with their errors, or else its last lines.
reasons() {
  local plain
  plain=$(without_colors "$2")
  printf '\nfailed: %s\n' "$1"
  if grep -q 'Failed \(Tests\|Suites\)\|Unhandled Errors' <<<"$plain"; then
    sed -n '/Failed \(Tests\|Suites\)\|Unhandled Errors/,$p' <<<"$plain" | sed -n '1,120p'
  else
    tail -n 40 <<<"$plain"
  fi | sed 's/^/  | /'
}

# Fails unless this many steps have passed. The names of failed tests come late, so that they are still visible
# if only the end of the output is kept.
summarize() {
  local expected=$1 log tests passed
  [ ! -e "$work/failures" ] || cat "$work/failures"
  if [ -e "$RINGSPUN_COSTS" ]; then
    printf '\nThe most expensive test files:\n%8s%8s\n' 'CPU s' 'real s'
    sort -rn "$RINGSPUN_COSTS" | sed -n 1,20p
  fi
  printf '\nThe steps (the simulations overlap with the others):\n'
  cat "$work/results"
  for log in "$work"/*.log; do sed -n '/passed at a later try/,/^[^ ]/p' "$log"; done
  without_colors "$work"/*.log | grep -aA1 -E '^ *FAIL(ED)? ' | cut -c1-300 | uniq || true
  tests=$(without_colors "$work"/*.log |
    awk -F '[()]' '/^ +Tests  .*\([0-9]+\)$/ { sum += $2 } END { print sum + 0 }')
  passed=$(grep -c '^== ok' "$work/results") || true
  printf '\nTo repeat a step: RINGSPUN_ROTATION=%d bash .ci/run STEP\n' "$RINGSPUN_ROTATION"
  printf 'Vitest executed %d tests, and the run took %d min %d s\n' "$tests" $((SECONDS / 60)) $((SECONDS % 60))
  printf '%d passed, %d failed\n' "$passed" $((expected - passed))
  [ "$passed" -eq "$expected" ]
}
