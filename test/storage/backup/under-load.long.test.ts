// Takes backups at random moments while clients write and nodes die. Each backup is restored and compared
// with the acknowledged writes: none may be missing, and no value may appear that was never written.

import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { restoreTo } from '../../../dist/cli/recovery/restore.js'
import { Cluster, RingspunError } from '../../../dist/index.js'
import { quick, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { seeds } from '../../support/runs.js'

const keysMax = 24
/** The number of backups per cluster. */
const backupsMax = 4
/** A timeout that is long enough for a heavily loaded machine. */
const busyMsMax = 120_000

/**
 * The operations of one writer on its key, in order. An even number is a put of that number, and an odd
 * number is a delete.
 */
class Ledger {
  attempted = -1
  acknowledged = -1
  readonly refused = new Set<number>()

  async write(act: (number: number) => Promise<unknown>): Promise<void> {
    const number = ++this.attempted
    try {
      await act(number)
      this.acknowledged = number
    } catch (error) {
      if (!(error instanceof RingspunError)) throw error
      if (error.outcome === 'refused') this.refused.add(number)
    }
  }

  /**
   * Returns the values that a backup may contain, if operation `floor` was acknowledged when it started and
   * `ceiling` had been attempted when it finished.
   */
  possible(floor: number, ceiling: number): Set<number | undefined> {
    const values = new Set<number | undefined>(floor < 0 ? [undefined] : [])
    for (let number = Math.max(0, floor); number <= ceiling; number++)
      if (!this.refused.has(number)) values.add(number % 2 === 0 ? number : undefined)
    return values
  }
}

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

// Runs one cluster of each size. With RINGSPUN_RUNS=17, that makes 204 backups.
test.each(seeds(1, 3))(
  'backups of cluster %i contain every acknowledged write, and no refused one',
  async (seed) => {
    const random = seededRandom(seed)
    const dir = temporary()
    const cluster = await Cluster.open({ ...quick, dir: join(dir, 'data'), nodes: 3 + (seed % 3) })
    const bucket = cluster.bucket<number>('ledger', { conflicts: 'last-write-wins' })
    const ledgers = Array.from({ length: keysMax }, () => new Ledger())
    let isOver = false
    const writers = ledgers.map(async (ledger, at) => {
      for (; !isOver; await pause(20 * random()))
        await ledger.write((number) =>
          number % 2 === 0 ? bucket.put(`k${at}`, number) : bucket.delete(`k${at}`),
        )
    })
    const killer = (async () => {
      for (; !isOver; await pause(300 * random())) {
        const areAllUp = cluster.status().nodes.every(({ state }) => state === 'up')
        if (areAllUp) cluster.faults.kill(1 + Math.floor(random() * cluster.options.nodes))
      }
    })()
    const backups: { readonly file: string; readonly floors: number[]; readonly ceilings: number[] }[] = []
    try {
      await until(
        'each key was written',
        () => ledgers.every(({ acknowledged }) => acknowledged >= 0),
        busyMsMax,
      )
      while (backups.length < backupsMax) {
        await pause(500 * random())
        const file = join(dir, `${backups.length}.rsb`)
        const floors = ledgers.map(({ acknowledged }) => acknowledged)
        await cluster.admin.backup(createWriteStream(file))
        backups.push({ file, floors, ceilings: ledgers.map(({ attempted }) => attempted) })
      }
    } finally {
      isOver = true
      await Promise.all([...writers, killer])
      await cluster.close()
    }
    for (const [index, { file, floors, ceilings }] of backups.entries()) {
      const nodes = 1 + (index % 3)
      const place = join(dir, `restored-${index}`)
      await restoreTo(place, file, { nodes, log: () => {} })
      await using restored = await Cluster.open({ ...quick, nodes, ...fewer(nodes), dir: place })
      const keys = ledgers.map((_, at) => `k${at}`)
      const found = await restored.bucket<number>('ledger').getMany(keys, { timeout: busyMsMax })
      for (const [at, { value }] of found.entries()) {
        const possible = (ledgers[at] as Ledger).possible(floors[at] as number, ceilings[at] as number)
        expect([...possible], `k${at}, of which ${floors[at]} was acknowledged`).toContain(value)
      }
    }
  },
  4 * busyMsMax,
)

/** Quorums for fewer nodes than the defaults need. */
function fewer(nodes: number): { readonly n: number; readonly r: number; readonly w: number } {
  return { n: nodes, r: Math.min(2, nodes), w: Math.min(2, nodes) }
}
