// Section 6: the costs and benefits of n, r and w. Latencies are measured on this machine, the fraction of
// stale reads is predicted from them (src/lab/tune), and availability is tested in the simulator.

import type { NodeId } from '../../../base/units.js'
import { warmUpSecondsMax } from '../../load/warm-up.js'
import type { SimRequest } from '../../sim/client.js'
import type { SimNode } from '../../sim/node.js'
import { World } from '../../sim/world.js'
import { type MatrixRow, quorumMatrix } from '../../tune/matrix.js'
import { isStrict } from '../../tune/settings.js'
import { amount } from '../format.js'
import {
  type Compared,
  type Finding,
  type Laboratory,
  type Lesson,
  qualified,
  type Table,
} from '../lesson.js'
import { pause } from '../setup.js'
import { troubleIn } from '../trouble.js'

const nodes = 5
/** The replication factor of the paper's services. */
const n = 3

export const quorums: Lesson = {
  id: 'quorums',
  section: '6',
  title: 'n, r and w',
  question: 'How do n, r and w affect latency, staleness and availability?',
  method: 'measured on this machine',
  seconds: { quick: 12, whole: 95 },
  run: async (laboratory) => {
    const { isQuick, signal } = laboratory
    const available = await availabilities(laboratory)
    const [warmUpMsMax, durationMs] = isQuick ? [500, 6_000] : [1_000 * warmUpSecondsMax, 60_000]
    const { rows, cores, puts, gets, failures } = await quorumMatrix({
      dir: laboratory.directory(),
      nodes,
      durationMs,
      warmUpMsMax,
      progress: () => signal.throwIfAborted(),
    })
    // Only dw = 0 is used, because the disk would take longer than the other replicas and hide the
    // differences between settings.
    const usual = rows.filter((row) => row.n === n && row.dw === 0)
    const finding = findingOf(usual, available, cores)
    const requests = { operations: puts + gets + failures, failed: failures, unsent: 0, check: undefined }
    return { ...finding, verdict: `${finding.verdict}${troubleIn([requests]).text}` }
  },
}

function findingOf(rows: readonly MatrixRow[], available: readonly Availability[], cores: number): Finding {
  const rowOf = (r: number, w: number) => rows.find((row) => row.r === r && row.w === w) as MatrixRow
  const missed = ({ stale }: MatrixRow) => 100 * (stale[0] ?? 0)
  const missedByStrict = Math.max(...rows.filter(isStrict).map(missed))
  const holds = missedByStrict === 0
  const worst = rows.reduce((most, row) => (missed(row) > missed(most) ? row : most))
  const worstName = `(${n}, ${worst.r}, ${worst.w})`
  const tolerated = (kind: 'reads' | 'writes', { r, w }: MatrixRow) =>
    Math.max(
      ...available.filter((one) => one.r === r && one.w === w && one[kind] === 1).map(({ down }) => down),
    )
  const predicted = rows.filter(({ r, isMeasured }) => r === 1 && !isMeasured).map(({ w }) => w)
  const names = Array.from({ length: n }, (_, index) => String(index + 1))
  return {
    compared: [
      ...qualified('predicted', [
        { name: 'reads that miss the latest write, (3, 2, 2)', unit: '%', ours: missed(rowOf(2, 2)) },
        { name: `stale reads with the worst setting, ${worstName}`, unit: '%', ours: missed(worst) },
      ]),
      writeLatency('p99.9 of writes, (3, 2, 2)', rowOf(2, 2)),
      writeLatency('p99.9 of writes, (3, 1, 3), a read engine', rowOf(1, 3)),
    ],
    plots: [
      {
        type: 'grid',
        title: 'Reads that miss a write as soon as it is acknowledged',
        x: { title: 'w', names },
        y: { title: 'r', names },
        cells: rows.map((row) => {
          const value = missed(row)
          return { x: row.w - 1, y: row.r - 1, value, text: amount(value, '%') }
        }),
        steps: [0.001, 5, 15, 30],
      },
    ],
    table: tableOf(rows, missed, tolerated),
    settings: {
      nodes,
      n,
      dw: 0,
      cores,
      'with r = w = 1': 'reads prefer the first replica, which coordinates the writes',
      'stale reads': 'predicted from the measured times at which replicas store a write',
      'write latencies': `predicted for w = ${predicted.join(' and ')}, and otherwise measured`,
      'nodes down': 'simulated: all reads of existing keys and all writes succeeded',
    },
    holds,
    verdict: holds
      ? `With r + w > n, no read misses an acknowledged write. With ${worstName}, ${amount(missed(worst), '%')} of immediate reads do. Writes tolerate ${tolerated('writes', rowOf(1, 1))} of ${nodes} nodes being down with w = 1, and ${tolerated('writes', rowOf(2, 2))} with w = 2.`
      : `With r + w > n, up to ${amount(missedByStrict, '%')} of the reads missed an acknowledged write.`,
  }
}

function writeLatency(name: string, { writes, isMeasured }: MatrixRow): Compared {
  return { name, ...(!isMeasured && { qualifier: 'predicted' }), unit: 'ms', ours: writes.p999 }
}

function tableOf(
  rows: readonly MatrixRow[],
  missed: (row: MatrixRow) => number,
  tolerated: (kind: 'reads' | 'writes', row: MatrixRow) => number,
): Table {
  return {
    titles: [
      'r',
      'w',
      'read p50, p99.9 (ms)',
      'write p50, p99.9 (ms)',
      'stale reads after 0 ms, 1 ms (%)',
      `nodes (of ${nodes}) that may be down for reads, writes`,
    ],
    rows: rows.map((row) => [
      String(row.r),
      String(row.w),
      `${row.reads.p50.toFixed(3)}, ${row.reads.p999.toFixed(2)}`,
      `${row.writes.p50.toFixed(2)}, ${row.writes.p999.toFixed(1)}`,
      `${missed(row).toFixed(1)}, ${(100 * (row.stale[3] ?? 0)).toFixed(1)}`,
      `${tolerated('reads', row)}, ${tolerated('writes', row)}`,
    ]),
  }
}

// Tests which requests succeed while nodes are down, for each setting of n, r and w. This runs in the
// simulator, where nodes can stay down for as long as the measurement needs.

export interface Availability {
  readonly n: number
  readonly r: number
  readonly w: number
  readonly down: number
  /**
   * The fractions of reads and writes that succeeded, from 0 to 1. Reads are for keys that were written
   * before the failure.
   */
  readonly reads: number
  readonly writes: number
}

/** Tests every combination of r, w and the number of nodes that are down. */
async function availabilities({ isQuick, seed, signal }: Laboratory): Promise<Availability[]> {
  /** The number of keys that are read and written with each setting. */
  const keys = isQuick ? 20 : 100
  const world = new World({ seed, nodes, n, transcript: 'digest' }).start()
  const found: Availability[] = []
  const names = Array.from({ length: keys }, (_, index) => `key${index}`)
  for (const name of names) world.client.put(name, 'first', { n, w: n })
  world.pass(1_000)
  for (let down = 0; down < nodes; down++) {
    if (down > 0) takeDown(world, [down])
    for (let r = 1; r <= n; r++) {
      for (let w = 1; w <= n; w++) {
        await pause(signal)
        const gets = names.map((name) => world.client.get(name, { n, r }))
        // Each round writes its own keys, so that hints from earlier rounds cannot satisfy the reads.
        const puts = names.map((name) => world.client.put(`${name} ${down} ${r} ${w}`, 'next', { n, w }))
        world.runUntil(() => [...gets, ...puts].every(({ response }) => response !== undefined))
        const share = (some: readonly SimRequest[], type: string) =>
          some.filter(({ response }) => response?.type === type).length / keys
        found.push({ n, r, w, down, reads: share(gets, 'get-answered'), writes: share(puts, 'put-answered') })
      }
    }
  }
  return found
}

/**
 * Stops nodes of the simulated world permanently. The supervisor is told that this was intentional, so it
 * does not restart them.
 */
export function takeDown(world: World, nodes: readonly NodeId[]): void {
  for (const number of nodes) {
    const node = world.nodes.get(number) as SimNode
    const exited = node.exitNotice('taken down', { failure: false })
    node.loseMemory('process')
    world.notifySupervisor(exited)
  }
  world.pass(5)
}
