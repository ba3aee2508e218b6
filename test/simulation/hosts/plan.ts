// Generates the plan of a multi-host run from its seed: the hosts, the faults of the hosts and their home,
// and the client operations. A plan is plain data. Each fault and operation has its own random stream, so
// omitting one does not change the others.

import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import type { SimFault } from '../../../dist/lab/sim/faults.js'
import type { PlanOptions, SimOperation, SimPlan } from '../../../dist/lab/sim/plan.js'
import { drawHomeFaults, type HomeFaults, noHomeFaults } from '../home/simulated-home.js'

export const hostFaultKinds = [
  'node-dies',
  'node-pauses',
  'process-dies',
  'power-fails',
  'cut-off',
  'clock-set',
  'clock-drifts',
  'home-silent',
  'watches-silent',
  'home-confused',
  'home-set-back',
] as const

export type HostFaultKind = (typeof hostFaultKinds)[number]

export interface HostFault extends Pick<SimFault, 'index' | 'at' | 'ms' | 'amount'> {
  readonly kind: HostFaultKind
  /** The index of the host, from 0. */
  readonly host: number
}

/**
 * 'cart' reads a key, and writes back the merge of its values with one more item. 'latest' uses
 * last-write-wins, as do all keys that start with `l.`.
 */
export type HostStyle = 'register' | 'cart' | 'latest' | 'expiry'

export interface HostOperation extends Pick<SimOperation, 'index' | 'at' | 'key' | 'dw' | 'level'> {
  readonly host: number
  /** The client. Clients move between hosts and keep their contexts. */
  readonly client: number
  readonly style: HostStyle
  /** Whether a write waits until the home has it, and a read checks the home first. */
  readonly isHomed: boolean
}

export interface HostsPlan extends Pick<SimPlan, 'seed' | 'nodes' | 'reapAfterMs' | 'seconds' | 'rare'> {
  readonly hosts: number
  readonly forgetAfterMs: Millis
  readonly hostAwayMs: Millis
  readonly homeFaults: HomeFaults
  readonly faults: readonly HostFault[]
  readonly operations: readonly HostOperation[]
}

export interface HostsPlanOptions extends Pick<PlanOptions, 'faults' | 'operations'> {
  /** The number of hosts, from 2 to 4. */
  readonly hosts: number
  /** The number of nodes per host. By default, the seed picks 1 to 3. */
  readonly nodes?: number | undefined
  /** The virtual time during which faults occur. By default, the seed picks it. */
  readonly seconds?: number | undefined
  /** The kinds of faults to inject. By default, the seed picks them. */
  readonly kinds?: readonly HostFaultKind[] | undefined
}

const day: Millis = 86_400_000
const minute: Millis = 60_000
const styles: readonly HostStyle[] = ['register', 'register', 'cart', 'latest', 'expiry']
const keysOf: Readonly<Record<HostStyle, number>> = { register: 5, cart: 2, latest: 4, expiry: 2 }

export function hostsPlanOf(seed: number, options: HostsPlanOptions): HostsPlan {
  const random = seededRandom(seed, 1)
  const nodesDrawn = 1 + randomBelow(random, 3)
  const secondsDrawn = 15 + randomBelow(random, 25)
  const isHomeBad = random() < 0.5
  const plan = {
    seed,
    hosts: options.hosts,
    nodes: options.nodes ?? nodesDrawn,
    reapAfterMs: 2_000,
    forgetAfterMs: 4_000 + randomBelow(random, 8_000),
    hostAwayMs: 30 * day,
    seconds: options.seconds ?? secondsDrawn,
    rare: random() < 0.6 ? 0 : random() * 0.1,
    homeFaults: isHomeBad ? drawHomeFaults(random) : { ...noHomeFaults, latencyMsMax: 1 + random() * 60 },
  }
  const kindsDrawn = hostFaultKinds.filter(() => random() < 0.4)
  const faults = drawFaults(plan, options.kinds ?? kindsDrawn, randomBelow(random, 14))
  const operations = drawOperations(plan, 60 + randomBelow(random, 120))
  return {
    ...plan,
    faults: faults.filter(({ index }) => options.faults?.has(index) ?? true),
    operations: operations.filter(({ index }) => options.operations?.has(index) ?? true),
  }
}

type Drawn = Pick<HostsPlan, 'seed' | 'hosts' | 'seconds'>

function drawFaults(plan: Drawn, kinds: readonly HostFaultKind[], count: number): HostFault[] {
  if (kinds.length === 0) return []
  return Array.from({ length: count }, (_, index) => {
    const random = seededRandom(plan.seed, 10_000 + index)
    const kind = kinds[randomBelow(random, kinds.length)] as HostFaultKind
    return {
      index,
      at: random() * plan.seconds * 1_000,
      kind,
      host: randomBelow(random, plan.hosts),
      ms: durationOf(kind, random),
      amount: random(),
    }
  })
}

function durationOf(kind: HostFaultKind, random: Random): Millis {
  const short = random() * random() * 15_000
  // Minutes of virtual time are slow to simulate, so few seeds have such long faults.
  return kind === 'cut-off' && random() < 0.01 ? minute * (1 + 4 * random()) : short
}

function drawOperations(plan: Drawn, count: number): HostOperation[] {
  return Array.from({ length: count }, (_, index) => {
    const random = seededRandom(plan.seed, 20_000 + index)
    const style = styles[randomBelow(random, styles.length)] as HostStyle
    const isLatest = style === 'latest' || (style === 'expiry' && random() < 0.5)
    const client = randomBelow(random, 4)
    return {
      index,
      at: random() * plan.seconds * 1_000,
      host: random() < 0.7 ? client % plan.hosts : randomBelow(random, plan.hosts),
      client,
      style,
      key: `${isLatest ? 'l' : 's'}.${style}${randomBelow(random, keysOf[style])}`,
      dw: random() < 0.7 ? 1 : 0,
      level: random() < 0.7 ? 'disk' : 'os',
      isHomed: random() < 0.15,
    }
  })
}
