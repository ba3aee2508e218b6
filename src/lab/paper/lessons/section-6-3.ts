// Section 6.3: how many versions the reads of shopping carts find. A user writes sequentially and sees one
// version. Robots write to a cart concurrently and leave several, whereas node failures rarely do.

import type { LocalCluster } from '../../../owner/cluster/cluster.js'
import { runLoad } from '../../load/load.js'
import type { Versions } from '../../load/measured.js'
import type { LoadReport } from '../../load/report.js'
import { cart } from '../../load/workloads/services.js'
import { amount, rounded } from '../format.js'
import { type Finding, type Laboratory, type Lesson, qualified } from '../lesson.js'
import { withCluster } from '../setup.js'
import { troubleIn } from '../trouble.js'

/** The fractions of operations that robots perform. The second is the default of the `cart` workload. */
const robotShares = [0, 0.0003, 0.003, 0.03, 0.3] as const
const defaultShare = robotShares[1]
const manyRobots = robotShares[3]
/** The minimum sample size. At the paper's rate, three of this many reads find several versions. */
const readsMin = 5_000
/** Robots must cause this many times the share of siblings that crashes or sequential users cause. */
const dominanceMin = 10

export const section63: Lesson = {
  id: 'section-6.3',
  section: '6.3',
  title: 'Divergent versions',
  question: 'How often does a reader find more than one version, and why?',
  method: 'measured on this machine',
  seconds: { quick: 40, whole: 160 },
  run: (laboratory) =>
    withCluster(laboratory, async (cluster) => {
      const byRobots: LoadReport[] = []
      for (const robots of robotShares) byRobots.push(await measure(laboratory, cluster, robots))
      let deaths = 0
      const withFailures = await measure(laboratory, cluster, 0, () => {
        const { nodes } = cluster.status()
        // Kill only one node at a time, so that two of three replicas respond.
        if (nodes.every(({ state, complete }) => state === 'up' && complete))
          cluster.faults.kill((deaths++ % nodes.length) + 1)
      })
      return findingOf(byRobots, withFailures, deaths)
    }),
}

/** `eachSecond` is called during the run but not near its end, as the cleanup afterwards needs all nodes. */
async function measure(
  laboratory: Laboratory,
  target: LocalCluster,
  robots: number,
  eachSecond?: () => void,
): Promise<LoadReport> {
  const { isQuick, seed, signal } = laboratory
  const seconds = isQuick ? 10 : 25
  const hasEnough = new AbortController()
  let reads = 0
  signal.throwIfAborted()
  return runLoad({
    target,
    workload: cart,
    parameters: { robots },
    seconds,
    onRow: ({ second, versions }) => {
      if (second < 0) return
      reads += readsOf(versions)
      if (eachSecond !== undefined && second < seconds - 2) eachSecond()
      // A run that kills nodes is not stopped early, because the cleanup needs all nodes.
      if (isQuick && eachSecond === undefined && reads >= readsMin) hasEnough.abort()
    },
    warmUpSeconds: 0.5,
    keys: 5_000,
    seed,
    signal: AbortSignal.any([signal, hasEnough.signal]),
  })
}

/** Returns the number of reads that found the cart. */
function readsOf({ one, two, more }: Versions): number {
  return one + two + more
}

/** Returns the percentage of reads that found several versions, among those that found the cart. */
function percentWithSiblings(versions: Versions): number {
  return (100 * (versions.two + versions.more)) / readsOf(versions)
}

function describeShare(versions: Versions, percent: number): string {
  const reads = readsOf(versions)
  return reads < readsMin
    ? `too few reads to tell (${reads.toLocaleString('en')})`
    : `${amount(percent, '%')} of ${reads.toLocaleString('en')}`
}

function findingOf(byRobots: readonly LoadReport[], withFailures: LoadReport, deaths: number): Finding {
  const seen = [...byRobots, withFailures].map(({ versions }) => versions)
  const seenAt = (share: (typeof robotShares)[number]) => seen[robotShares.indexOf(share)] as Versions
  const usual = seenAt(defaultShare)
  const all = readsOf(usual)
  const single = 100 - percentWithSiblings(usual)
  const [robots, failures] = [
    percentWithSiblings(seenAt(manyRobots)),
    percentWithSiblings(withFailures.versions),
  ]
  const shares = seen.map(percentWithSiblings)
  const isEnough = seen.every((versions) => readsOf(versions) >= readsMin)
  const { lost, text } = troubleIn([...byRobots, withFailures])
  return {
    compared: [
      ...qualified(`assuming ${amount(100 * defaultShare, '%')} robots`, [
        { name: 'reads with one version', unit: '%', paper: 99.94, ours: single },
        { name: 'with two', unit: '%', ours: (100 * usual.two) / all },
        { name: 'with three or more', unit: '%', ours: (100 * usual.more) / all },
      ]),
      { name: 'with several, 3 % of operations by robots', unit: '%', ours: robots },
      { name: 'with several, no robots, nodes die', unit: '%', ours: failures },
    ],
    plots: [
      {
        type: 'series',
        title: 'Reads that find several versions, by the share of robots',
        x: {
          title: 'operations by robots (%)',
          scale: 'names',
          names: [...robotShares.map((share) => rounded(100 * share)), 'nodes die'],
        },
        y: { title: 'reads with several versions (%)', scale: 'log', min: 0.001, max: 100 },
        series: [
          {
            name: 'reads that find two or more (no bar means none)',
            as: 'bars',
            // A logarithmic axis cannot show 0.
            points: shares.flatMap((share, at) => (share > 0 ? [[at, share] as const] : [])),
          },
        ],
      },
    ],
    settings: {
      'default share of robots': `${rounded(100 * defaultShare)} %`,
      'concurrent robots per cart': 4,
      'nodes killed': `${deaths}, one at a time`,
      'reads at the default share': all,
    },
    holds:
      isEnough && lost === 0 && robots > dominanceMin * Math.max(failures, percentWithSiblings(seenAt(0))),
    verdict: `Reads that find several versions: ${describeShare(seenAt(manyRobots), robots)} when concurrent robots perform 3 % of the operations; ${describeShare(withFailures.versions, failures)} without robots, while nodes die (${deaths} in this run). The share of reads with one version follows from the assumed share of robots, so it cannot confirm the paper's figure. With ${amount(100 * defaultShare, '%')} robots: ${describeShare(usual, single)}.${text}`,
  }
}
