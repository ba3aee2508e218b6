// The models of maps, sets and bounded counters. All processes change the same map, each in its own fields.
// A set and a counter belong to one process, so that their sizes and bounds are known.

import type { Random } from '../../../../dist/base/random.js'
import { pick } from '../plan.js'
import { conditionFailed, type Draw, type Model, type Target } from './model.js'

type Members = readonly string[]

function drawMembers(random: Random): Members {
  return pick(random, [['a'], ['b'], ['c'], ['a', 'b'], ['b', 'c']])
}

const union = (members: Members, more: Members) => [...new Set([...members, ...more])].sort()
const without = (members: Members, others: Members) => members.filter((member) => !others.includes(member))

/** Each process has one field of each kind. */
interface Fields {
  readonly plain?: number | undefined
  readonly sum?: number | undefined
  readonly members: Members
}

const mapOf = ({ bucket, key }: Target) => bucket.map<unknown>(key)
const fieldOf = ({ owner }: Target, name: keyof Fields) => `${owner} ${name}`

const putField: Draw<Fields> = (_, plain) => ({
  name: 'map.put',
  run: (target) => mapOf(target).put({ [fieldOf(target, 'plain')]: plain }, target.waits),
  expect: (fields) => Number(fields.plain === undefined),
  next: (fields) => ({ ...fields, plain }),
})

const deleteField: Draw<Fields> = (random) => {
  const name = pick(random, ['plain', 'sum'] as const)
  return {
    name: `map.delete ${name}`,
    run: (target) => mapOf(target).delete(fieldOf(target, name), target.waits),
    expect: (fields) => Number(fields[name] !== undefined),
    next: (fields) => ({ ...fields, [name]: undefined }),
  }
}

const addToSum: Draw<Fields> = (_, amount) => ({
  name: 'map.add',
  run: (target) => mapOf(target).add(fieldOf(target, 'sum'), amount, target.waits),
  expect: ({ sum = 0 }) => sum + amount,
  next: (fields) => ({ ...fields, sum: (fields.sum ?? 0) + amount }),
})

const addToField: Draw<Fields> = (random) => {
  const more = drawMembers(random)
  return {
    name: `map.addTo ${more}`,
    run: (target) => mapOf(target).addTo(fieldOf(target, 'members'), more, target.waits),
    expect: ({ members }) => without(more, members).length,
    next: (fields) => ({ ...fields, members: union(fields.members, more) }),
  }
}

const deleteFromField: Draw<Fields> = (random) => {
  const others = drawMembers(random)
  return {
    name: `map.deleteFrom ${others}`,
    run: (target) => mapOf(target).deleteFrom(fieldOf(target, 'members'), others, target.waits),
    expect: ({ members }) => members.length - without(members, others).length,
    next: (fields) => ({ ...fields, members: without(fields.members, others) }),
  }
}

const getField: Draw<Fields> = (random) => {
  const name = pick(random, ['plain', 'sum'] as const)
  return {
    name: `map.get ${name}`,
    run: (target) => mapOf(target).get(fieldOf(target, name), target.waits),
    expect: (fields) => fields[name],
  }
}

const allFields: Draw<Fields> = () => ({
  name: 'map.all',
  async run(target) {
    const all = await mapOf(target).all(target.waits)
    return [all[fieldOf(target, 'plain')], all[fieldOf(target, 'sum')], all[fieldOf(target, 'members')] ?? []]
  },
  expect: ({ plain, sum, members }) => [plain, sum, members],
})

export const mapModel: Model<Fields> = {
  empty: { members: [] },
  read: allFields,
  commands: [
    [2, putField],
    [2, deleteField],
    [2, addToSum],
    [2, addToField],
    [2, deleteFromField],
    [1, getField],
  ],
}

const setOf = ({ bucket, key, owner }: Target) => bucket.set(`${key} ${owner} set`)
const counterOf = ({ bucket, key, owner }: Target) => bucket.counter(`${key} ${owner} counter`)

const addMembers: Draw<Members> = (random) => {
  const more = drawMembers(random)
  return {
    name: `set.add ${more}`,
    run: (target) => setOf(target).add(more, target.waits),
    expect: (members) => without(more, members).length,
    next: (members) => union(members, more),
  }
}

const deleteMembers: Draw<Members> = (random) => {
  const others = drawMembers(random)
  return {
    name: `set.delete ${others}`,
    run: (target) => setOf(target).delete(others, target.waits),
    expect: (members) => members.length - without(members, others).length,
    next: (members) => without(members, others),
  }
}

const hasMember: Draw<Members> = () => ({
  name: 'set.has',
  run: (target) => setOf(target).has('b', target.waits),
  expect: (members) => members.includes('b'),
})

const countMembers: Draw<Members> = () => ({
  name: 'set.size',
  run: (target) => setOf(target).size(target.waits),
  expect: (members) => members.length,
})

export const setModel: Model<Members> = {
  empty: [],
  read: () => ({
    name: 'set.all',
    run: (target) => setOf(target).all(target.waits),
    expect: (members) => members,
  }),
  commands: [
    [3, addMembers],
    [3, deleteMembers],
    [1, hasMember],
    [1, countMembers],
  ],
}

interface Count {
  readonly count: number
  readonly ids: readonly string[]
}

const bounds = { min: 0, max: 4 }

const addWithinBounds: Draw<Count> = (random) => {
  const amount = pick(random, [-2, -1, 1, 3])
  const limit = amount < 0 ? { min: bounds.min } : { max: bounds.max }
  const isWithin = (sum: number) => (amount < 0 ? sum >= bounds.min : sum <= bounds.max)
  return {
    name: `counter.add ${amount}`,
    run: (target) => counterOf(target).add(amount, { ...target.waits, ...limit }),
    expect: ({ count }) => (isWithin(count + amount) ? count + amount : conditionFailed),
    next: ({ count, ids }) => ({ count: count + amount, ids }),
  }
}

/** So few IDs are all remembered. The next call shows whether the increment has counted. */
const addOnce: Draw<Count> = (random) => {
  const id = pick(random, ['a', 'b', 'c', 'd', 'e', 'f'])
  return {
    name: `counter.add ${id}`,
    run: async (target) => typeof (await counterOf(target).add(1, { ...target.waits, id })),
    expect: () => 'number',
    next: (state) => (state.ids.includes(id) ? state : { count: state.count + 1, ids: [...state.ids, id] }),
  }
}

export const boundedCounterModel: Model<Count> = {
  empty: { count: 0, ids: [] },
  read: () => ({
    name: 'counter.get',
    run: (target) => counterOf(target).get(target.waits),
    expect: ({ count }) => count,
  }),
  commands: [
    [3, addWithinBounds],
    [1, addOnce],
  ],
}
