// The verdict on a cluster's stores: which of them are corrupt, and whether the cluster may open. A starting
// node, `check`, `salvage` and `accept-loss` all get it here. They differ only in the stores that they
// survey: the commands read every store, and a start reads those in which it has noticed a fault.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { NodeId } from '../../base/units.js'
import type { Meta } from '../../storage/meta.js'
import { lastSeenOf, rollbackOf } from '../../storage/recovery.js'
import type { Damage, RepairLedger } from '../repair/ledger.js'
import { asOutdated, type Survey } from '../repair/survey.js'

export interface FoundStore {
  readonly node: NodeId
  readonly meta: Meta | undefined
  /** The fault that has been noticed in the store, if any. */
  readonly damage: string | undefined
  /** True if the store is new, and so need not have a meta row. */
  readonly mayBeEmpty: boolean
  /** True if the high-water file says that the node has never written to its store. */
  readonly isUnused: boolean
}

export interface FoundDamage extends Damage {
  readonly reason: string
}

interface VerdictPorts {
  survey(node: NodeId): Promise<Survey>
  /** Returns the last batch that the node has fsynced, given the last one that these stores remember. */
  lastSynced(node: NodeId, remembered: number): number
  /** Returns the name that the node's store would get if it were set aside. */
  asideName(node: NodeId): string | undefined
}

/** Returns the damage of each store that has a fault, or is older than its peers remember. */
export async function judgeStores(
  stores: readonly FoundStore[],
  ports: VerdictPorts,
): Promise<FoundDamage[]> {
  const surveyed = await Promise.all(
    stores.map(async (own) => {
      const survey = own.damage === undefined ? undefined : await ports.survey(own.node)
      return { ...own, survey, meta: survey?.meta ?? own.meta }
    }),
  )
  const damages = surveyed.map(async (own) => {
    const { node, meta } = own
    const synced = ports.lastSynced(node, lastSeenOf(node, surveyed))
    const mayBeEmpty = own.mayBeEmpty || (own.isUnused && synced === 0)
    const rollback = rollbackOf({ meta, mayBeEmpty }, synced)
    const reason = own.damage ?? rollback
    if (reason === undefined) return []
    const survey = own.survey ?? (await ports.survey(node))
    const source = ports.asideName(node)
    return { ...(rollback === undefined ? survey : asOutdated(survey)), node, source, reason }
  })
  return (await Promise.all(damages)).flat()
}

export function describeDamages(damages: readonly FoundDamage[]): string {
  return damages.map(({ node, reason }) => `node ${node}: ${reason}`).join('; ')
}

/** Returns the error with which `Cluster.open` refuses these stores, if it does. */
export function refusalOf(ledger: RepairLedger, damages: readonly FoundDamage[]): RingspunError | undefined {
  if (!ledger.isTotalLoss(damages)) return undefined
  const problem = `every store is corrupt, missing or out of date (${describeDamages(damages)})`
  return withRemedy(
    new RingspunError('storage-unavailable', `${problem}; see \`ringspun accept-loss --help\``),
    'put the missing files back, or restore a backup or a copy into an empty directory; otherwise run `ringspun check`, and then `ringspun accept-loss` to continue with the data that is still readable',
  )
}
