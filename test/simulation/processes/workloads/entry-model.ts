// The model of a plain value and its expiry: conditions, `existed`, `previous`, `expire` and `keepExpiry`.

import type { Millis } from '../../../../dist/base/units.js'
import type { PutOptions, WriteResult } from '../../../../dist/client/api/api.js'
import { pick } from '../plan.js'
import { conditionFailed, type Draw, type Model, type Target } from './model.js'

interface Entry {
  readonly value?: number
  readonly expiresAt: Millis
}

const empty: Entry = { expiresAt: 0 }
/** Times long before and after every run. */
const [past, future]: readonly [Millis, Millis] = [1.6e12, 2e12]

const keyOf = ({ key, owner }: Target) => `${key} ${owner}`
const exists = ({ value }: Entry) => value !== undefined
const reportOf = ({ existed, previous }: WriteResult<unknown>) => ({ existed, previous })

function expectedReport(entry: Entry, returnPrevious: boolean) {
  return { existed: exists(entry), previous: returnPrevious && exists(entry) ? [entry.value] : [] }
}

const put: Draw<Entry> = (random, value, isExact) => {
  const condition = pick(random, [undefined, undefined, 'absent', 'present'] as const)
  const expiry = pick<PutOptions>(random, [{}, { expiresAt: future + value }, { keepExpiry: true }])
  const returnPrevious = random() < 0.5
  const options = { ...expiry, condition, returnPrevious }
  // Elsewhere, a plain put may report a value that was deleted a moment earlier.
  const isAccurate = isExact || condition !== undefined || returnPrevious
  return {
    name: `put ${JSON.stringify(options)}`,
    async run(target) {
      const result = await target.bucket.put(keyOf(target), value, { ...target.waits, ...options })
      return isAccurate && reportOf(result)
    },
    expect: (entry) =>
      condition === (exists(entry) ? 'absent' : 'present')
        ? conditionFailed
        : isAccurate && expectedReport(entry, returnPrevious),
    next: ({ expiresAt }) => ({ value, expiresAt: expiry.keepExpiry ? expiresAt : (expiry.expiresAt ?? 0) }),
  }
}

const remove: Draw<Entry> = (random) => {
  const returnPrevious = random() < 0.5
  return {
    name: 'delete',
    run: (target) => target.bucket.delete(keyOf(target), { ...target.waits, returnPrevious }).then(reportOf),
    expect: (entry) => expectedReport(entry, returnPrevious),
    next: () => empty,
  }
}

const expire: Draw<Entry> = (random, id) => {
  const [expiresAt, returnPrevious] = [pick(random, [0, past, future + id]), random() < 0.5]
  return {
    name: `expire ${expiresAt}`,
    run: (target) =>
      target.bucket.expire(keyOf(target), expiresAt, { ...target.waits, returnPrevious }).then(reportOf),
    expect: (entry) => (exists(entry) ? expectedReport(entry, returnPrevious) : conditionFailed),
    next: (entry) => (expiresAt === past ? empty : { ...entry, expiresAt }),
  }
}

const update: Draw<Entry> = (random) => {
  const keepExpiry = random() < 0.5
  const increment = (value: unknown = 0) => (value as number) + 1
  return {
    name: 'update',
    run: async (target) =>
      (await target.bucket.update(keyOf(target), increment, { ...target.waits, keepExpiry })).value,
    expect: ({ value }) => increment(value),
    next: ({ value, expiresAt }) => ({ value: increment(value), expiresAt: keepExpiry ? expiresAt : 0 }),
  }
}

const get: Draw<Entry> = () => ({
  name: 'get',
  async run(target) {
    const { value, expiresAt } = await target.bucket.get(keyOf(target), target.waits)
    return { value, expiresAt }
  },
  expect: ({ value, expiresAt }) => ({ value, expiresAt }),
})

const has: Draw<Entry> = () => ({
  name: 'has',
  run: (target) => target.bucket.has(keyOf(target), target.waits),
  expect: exists,
})

export const entryModel: Model<Entry> = {
  empty,
  read: get,
  commands: [
    [5, put],
    [2, remove],
    [2, expire],
    [2, update],
    [2, get],
    [1, has],
  ],
}
