// The bugs that the model of the cache front must find, each with the events that expose it. The rules are
// those of docs/internals/cache-front.md.

import { onTestFinished } from 'vitest'
import { FrontClient } from '../../dist/runtime/front/client.js'
import { FrontDrain } from '../../dist/runtime/front/drain.js'
import { FrontSlots } from '../../dist/runtime/front/slots.js'
import type { Rates } from './cache-front.js'
import { WeakMemory } from './weak-memory.js'

const calm = { kill: 0, ring: 0, handover: 0, wipe: 0, message: 0, stopAtSwap: 0.3, stop: 0.02, drain: 1 }

export const mixtures = {
  loads: { ...calm, message: 0.7 },
  rings: { ...calm, ring: 0.02, message: 0.2, drain: 0.2 },
  restarts: { ...calm, ring: 0.03, kill: 0.15, stopAtSwap: 0, drain: 0.3 },
  handovers: { ...calm, handover: 0.01 },
  wipes: { ...calm, wipe: 0.01, stopAtSwap: 0 },
  reuse: { ...calm, stopAtSwap: 0, stop: 0.1 },
} satisfies Record<string, Rates>

/** Returns a function that replaces a method until the end of the test. */
function replace({ prototype }, method: string, plant: (original) => unknown) {
  return () => {
    const original = prototype[method]
    if (original === undefined) throw new Error(`there is no method ${method}`)
    prototype[method] = plant(original)
    onTestFinished(() => void Object.assign(prototype, { [method]: original }))
  }
}

const always = (result?: unknown) => () => () => result

export const plants: Record<string, readonly [Rates, () => void]> = {
  'rule 1: a load checks its lease before it reads the slot': [
    mixtures.loads,
    replace(
      FrontSlots,
      'link',
      (link) =>
        function (slot, address, mayLink) {
          return mayLink() ? link.call(this, slot, address, () => true) : 'declined'
        },
    ),
  ],
  'rule 1: a change without a record leaves the slot alone': [
    mixtures.loads,
    replace(FrontSlots, 'touch', always()),
  ],
  'rule 2: a record of another ring is stored as a value': [
    mixtures.rings,
    replace(FrontDrain, 'isOfRing', always(true)),
  ],
  'rule 2: a node does not drain before a ring change': [
    mixtures.rings,
    replace(FrontDrain, 'drainAll', always()),
  ],
  'rule 2: a node that restarts during a ring change does not drain': [
    mixtures.restarts,
    replace(
      FrontDrain,
      'drainAll',
      (drainAll) =>
        function (ring) {
          if (this.ring !== undefined) drainAll.call(this, ring)
        },
    ),
  ],
  'rule 2: a client does not wait for the primary to adopt the ring': [
    mixtures.rings,
    replace(FrontClient, 'hasAdopted', always(true)),
  ],
  'rule 3: a writer does not check the ring after linking': [
    mixtures.rings,
    replace(FrontClient, 'isStillSettled', always(true)),
  ],
  'rule 4: a thread of the previous holder still links records': [
    mixtures.handovers,
    replace(FrontClient, 'isInTerm', always(true)),
  ],
  'rule 5: a retired object buffer is read': [
    mixtures.wipes,
    replace(
      FrontClient,
      'read',
      (read) =>
        function (key) {
          this.view.hasCurrentBuffer = () => true
          return read.call(this, key)
        },
    ),
  ],
  'a message overtakes a record': [mixtures.loads, replace(FrontDrain, 'settle', always())],
  'a linked record is overwritten': [mixtures.reuse, replace(FrontSlots, 'mayBeLinked', always(false))],
  'a reader does not validate its copy': [mixtures.reuse, replace(FrontSlots, 'isUnchanged', always(true))],
  'a reader validates its copy without a memory fence': [
    mixtures.reuse,
    replace(WeakMemory, 'fence', always()),
  ],
}
