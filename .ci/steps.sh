# The steps of CI, and the slices that they belong to. Sourced by .ci/run, which sets $work and $slice.
# The step `a-b` is the function `step_a_b`. Tests run a tenth of their fixed seeds unless a step says otherwise.

# The commit of the previous release.
last_release=9a6ac0ff

common='workflow short journeys chaos upgrade model system long simulated seeds'
# test/support/rotation.ts also knows the number of slices.
slices=(package platforms upgrades faults checkers cores comparison searches)
# Each of these steps runs a different share of its checks in each slice.
in_every_slice='life-cycle rotating-tests planted all-scenario-seeds all-unit-seeds lessons'
declare -A only_in=(
  [package]='installs more-journeys redis-benchmark'
  [platforms]='runtimes'
  [upgrades]='more-upgrades'
  [faults]='more-chaos'
  [checkers]='linearizable model-plants fuzz'
  [cores]='eight-cores'
  [comparison]='compare'
  [searches]='more-seeds'
)

phase_of() {
  case $1 in
    workflow | short) echo first ;;
    # These do not depend on real time, so they run at low priority, whenever the others leave a core idle.
    simulated | seeds | more-seeds | compare | planted | all-scenario-seeds) echo background ;;
    # Eight nodes need both cores of a small machine.
    # A journey's commands have sessions of their own, so Linux would not give them priority over simulations.
    # A lesson's rebuild yields to requests, so it may not finish on a busy machine.
    # PM2 and holder processes have their own sessions too, and a handover must fit into the default timeout.
    eight-cores | journeys | more-journeys | lessons | upgrade | more-upgrades) echo alone ;;
    *) echo real-time ;;
  esac
}

suite() { NODE_COMPILE_CACHE=$work/compiled node scripts/run-tests.mjs "$@"; }
simulations() { VITEST_MAX_WORKERS=2 suite "$@"; }
# The same number as the first of `freshSeeds` in test/support/rotation.ts.
fresh_seed() { echo $((RINGSPUN_ROTATION * 1000)); }
chaos() { node scripts/chaos/main.mjs --short --seed "$(fresh_seed)" "$@"; }
upgrades() { NODE_COMPILE_CACHE=$work/compiled node scripts/upgrades/check-upgrades.mjs "$@"; }
model() { node scripts/model/main.mjs "$@"; }
# Prints the lines of its input that are not among its arguments.
except() { grep -vxFf <(printf '%s\n' "$@"); }

main_journeys=(test/journeys/{tutorial,readme-commands}.test.ts)
main_rounds=(kill-9 terminate power full-disk several-stores)
matrix_test=test/life-cycle/matrix.long.test.ts
linearizable_test=test/replication/exact/linearizable.long.test.ts

## The common steps

# Checks the workflow file with actionlint, from conda-forge unless it is installed.
step_workflow() {
  local program
  program=$(command -v actionlint) || {
    program=$work/actionlint/bin/actionlint
    micromamba create -qy -p "$work/actionlint" -c conda-forge actionlint || return
  }
  "$program" .github/workflows/ci.yml
}

# Runs the exact command that the README tells a newcomer to type, with a newcomer's fixed seeds.
step_short() {
  local command='npm ci && npm test'
  grep -qFx "    $command" README.md || {
    echo "README.md does not say: $command"
    return 1
  }
  env -u RINGSPUN_ROTATION -u RINGSPUN_SLICE_INDEX bash -c "$command"
}

step_journeys() { npm run test:journeys -- "${main_journeys[@]}"; }

step_chaos() { chaos "${main_rounds[@]}"; }

step_upgrade() { upgrades commit; }

step_model() { model --seed "$(fresh_seed)" --seconds 180 --earlier "$last_release"; }

step_system() { node scripts/run-tests.mjs system; }

# Runs every long or slow test that no other step has.
step_long() {
  local elsewhere=($matrix_test $linearizable_test $(awk '/^[a-z]/ { print $2 }' .ci/rotating-tests))
  suite long $(find test -name '*.long.test.ts' -o -name '*.slow.test.ts' | except "${elsewhere[@]}")
}

# Includes the fresh seeds of the queues and of exact buckets across hosts.
step_simulated() { simulations simulated; }

# `simulate FIRST COUNT OPTION...`
simulate() { npm run --silent sim -- --seeds "$1..$(($1 + $2 - 1))" --jobs "$(nproc)" "${@:3}"; }

# `search FIRST` runs every kind of simulation, with seeds from FIRST to FIRST + 74.
search() {
  check simulate "$1" 50
  check simulate "$1" 12 --hosts 2
  check simulate $(($1 + 12)) 13 --hosts 3
  check simulate "$1" 25 --damage
  check simulate "$1" 25 --transactions
  check simulate "$1" 5 --short-runs
  check simulate "$1" 30 --ring-changes
  check simulate "$1" 75 --processes
}

step_seeds() { search "$(fresh_seed)"; }

## The steps of every slice

step_life_cycle() { suite long $matrix_test; }

step_rotating_tests() { suite long $(sed -n "s/^$slice //p" .ci/rotating-tests); }

step_planted() { simulations planted; }

# Prints the arguments that select this slice's share of the seeded test files in a folder.
seeded_share() { echo --shard=$((RINGSPUN_SLICE_INDEX + 1))/${#slices[@]} && grep -rl support/runs.js "$1"; }

step_all_scenario_seeds() { RINGSPUN_RUNS=1 simulations simulated $(seeded_share test/scenarios); }

step_all_unit_seeds() { RINGSPUN_RUNS=1 suite short $(seeded_share test); }

# Fails if an experiment cannot finish, which the command's exit code does not show. Verdicts are not judged.
step_lessons() {
  local shares=(quorums fig-8 fig-4 fig-6 section-6.5 table-2 fig-5 section-6.3)
  node dist/cli/main.js paper --quick --json --only "${shares[RINGSPUN_SLICE_INDEX]}" --out "$work/paper.html" \
    >"$work/paper.json" || return
  node -e 'for (const { id, finding, error } of require(process.argv[1]).lessons) {
    assert(finding, `${id} failed: ${error}`)
    console.log(`${id}: ${finding.verdict}`)
  }' "$work/paper.json"
}

## The steps of one slice

# Lints the tarball, installs it and the git URL, and checks the adapters, NestJS, Nitro and test/assumptions.
step_installs() { node scripts/package/check-package.mjs; }

step_more_journeys() { npm run test:journeys -- $(ls test/journeys/*.test.ts | except "${main_journeys[@]}"); }

step_redis_benchmark() { node scripts/compatibility/check-redis-benchmark.mjs; }

# Runs the package without RocksDB, under Wine, and with pnpm, Yarn, Bun and Deno.
step_runtimes() { node scripts/package/check-platforms.mjs; }

step_more_upgrades() {
  check upgrades {patch,layout}{,+socket,+kill,+absent}
  check node scripts/upgrades/check-refusal.mjs
}

step_fuzz() { node scripts/fuzz/main.mjs --seconds 5 --seed "$RINGSPUN_ROTATION"; }

step_more_chaos() {
  check chaos "${main_rounds[@]/#/--except=}"
  echo 'on the SQLite store:'
  check chaos --store sqlite kill-9=2 terminate=6 power=1 full-disk corrupt \
    full-btrfs random-corruption several-stores
  echo 'without worker threads:'
  check chaos --threads 0 kill-9=2 power=1
}

step_model_plants() { model --plants; }

step_linearizable() {
  RINGSPUN_EXACT_CALLS=20000 RINGSPUN_SEED=$RINGSPUN_ROTATION suite long $linearizable_test
}

step_eight_cores() {
  RINGSPUN_CORES=8 check npm run test:journeys
  # The eight nodes start on fewer real cores, which multiplies the pause of a handover.
  check upgrades patch+cores layout+cores --timeout 30000
}

# Runs the same seeds on this build and on the last release, and fails if calls do clearly worse now. The seeds
# are fixed, because they must also reach every named condition. The steps that run meanwhile may be building the
# same release, so this one has its own copy.
step_compare() {
  local release=$work/last-release
  env -u RINGSPUN_RELEASES_DIR node --input-type=module -e '
    import { buildCommit } from "./scripts/upgrades/releases.mjs"
    buildCommit(...process.argv.slice(1))' "$last_release" "$release" || return
  simulate 1000001 100 --processes --against "$release" --require-conditions
}

step_more_seeds() { search $(($(fresh_seed) + 75)); }
