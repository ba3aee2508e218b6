// The part of the report that only `npm run sim -- --processes` has: the conditions that the seeds have
// reached, the known faults, and the comparison with another build.

import { plural, tableOf } from '../../../dist/cli/terminal/table.js'
import { compare, type Difference, type Pair } from '../processes/compare.js'
import { intendedDifferences } from '../processes/intended-differences.js'
import { knownFaultsOf } from '../processes/known-faults.js'
import type { ProcessesOutcome } from '../processes/run-processes.js'
import type { ProcessesTask } from './processes.js'

export interface SearchResult extends Pick<ProcessesOutcome, 'conditions' | 'excused'> {
  /** Set if the seed has also run on the build of `--against`. */
  readonly pair: Pair | undefined
}

export interface SearchReport {
  readonly conditions: readonly { readonly name: string; readonly seeds: number; readonly times: number }[]
  readonly knownFaults: readonly { readonly name: string; readonly seed: number; readonly seeds: number }[]
  readonly comparison: { readonly seeds: number; readonly differences: readonly Difference[] } | undefined
  /** The reasons for which the search fails even if every seed has passed. */
  readonly problems: readonly string[]
}

export function searchReportOf(results: readonly SearchResult[], task: ProcessesTask): SearchReport {
  const counts = new Map<string, { name: string; seeds: number; times: number }>()
  for (const [name, times] of results.flatMap(({ conditions }) => [...conditions])) {
    const count = counts.getOrInsertComputed(name, () => ({ name, seeds: 0, times: 0 }))
    count.seeds += Math.sign(times)
    count.times += times
  }
  const conditions = [...counts.values()].sort((a, b) => b.seeds - a.seeds)
  const knownFaults = knownFaultsOf(task.build).map(({ name, seed }) => ({
    name,
    seed,
    seeds: results.filter(({ excused }) => excused.includes(name)).length,
  }))
  const pairs = results
    .flatMap(({ pair }) => pair ?? [])
    .filter(({ tested, base }) => tested.size > 0 && base.size > 0)
  const differences = compare(pairs, task.build === undefined ? intendedDifferences : [])
  const isCompared = task.against !== undefined
  const problems = [
    ...conditions
      .filter(({ seeds }) => task.requiresConditions && seeds === 0)
      .map(({ name }) => `no seed reached the condition "${name}"`),
    ...differences
      .filter(({ isWorse, reason }) => isWorse && reason === undefined)
      .map(({ figure }) => `the tested build is worse in the ${figure}`),
    ...(isCompared && pairs.length === 0 ? ['no seed ran to its end on both builds'] : []),
  ]
  const comparison = isCompared ? { seeds: pairs.length, differences } : undefined
  return { conditions, knownFaults, comparison, problems }
}

export function renderSearch({ conditions, knownFaults, comparison, problems }: SearchReport): string[] {
  return [
    '',
    ...tableOf(conditions, {
      CONDITION: ({ name }) => name,
      SEEDS: ({ seeds }) => seeds,
      TIMES: ({ times }) => times,
    }),
    '',
    plural(knownFaults.length, 'known fault'),
    ...knownFaults.map(
      ({ name, seed, seeds }) => `  ${name} See seed ${seed}; found in ${plural(seeds, 'seed')}.`,
    ),
    ...(comparison === undefined
      ? []
      : [
          '',
          `${plural(comparison.differences.length, 'difference')} between the builds in ${plural(comparison.seeds, 'seed')}`,
          ...comparison.differences.map(describeDifference),
        ]),
    ...problems.map((problem) => `FAILED because ${problem}`),
  ]
}

function describeDifference({ figure, isWorse, seeds, oppositeSeeds, example, reason }: Difference): string {
  const [verdict, opposite] = isWorse ? ['worse', 'better'] : ['better', 'worse']
  return (
    `  ${figure}: ${verdict} in ${seeds} seeds and ${opposite} in ${oppositeSeeds};` +
    ` seed ${example.seed} has ${example.tested} instead of ${example.base}` +
    (reason === undefined ? '' : `. This is intended: ${reason}`)
  )
}
