// Planted bugs in the ordering and identity of versions (see bugs.mjs).

import { byDot } from '../../../../dist/core/versions/merge.js'
import { back, differ, dots, lost, notKept } from './checks.mjs'

const has = ({ siblings }, { dot }) =>
  siblings.some((each) => each.dot.actor === dot.actor && each.dot.counter === dot.counter)

/** The object with only the siblings for which `stays` is true; the object itself when all stay. */
function without(object, stays) {
  const siblings = object.siblings.filter(stays)
  return siblings.length === object.siblings.length ? object : { clock: object.clock, siblings }
}

/** The object with these siblings added; the object itself when it has them all. */
function withMore(object, siblings) {
  const more = siblings.filter((sibling) => !has(object, sibling))
  if (more.length === 0) return object
  return { clock: object.clock, siblings: [...object.siblings, ...more].sort(byDot) }
}

/** Patches the merge of siblings, so that `change(merged, local, incoming)` computes its result. */
const merged = (change) => (merge) => (local, incoming, conflicts) => {
  const object = merge(local, incoming, conflicts)
  return local === undefined || conflicts === 'last-write-wins' ? object : change(object, local, incoming)
}

/** Patches a write, so that `change(object, local, sibling)` computes its result. */
const written = (change) => (write) => (local, context, sibling, conflicts, timeSeconds) => {
  const object = write(local, context, sibling, conflicts, timeSeconds)
  return local === undefined || conflicts === 'last-write-wins' ? object : change(object, local, sibling)
}

export const versionBugs = [
  {
    name: 'a merge forgets what only the stored object has',
    file: 'core/versions/merge.js',
    of: 'merge',
    plant: merged((object, _local, incoming) => without(object, (sibling) => has(incoming, sibling))),
    found: differ,
  },
  {
    name: 'a merge keeps local versions that the incoming object has replaced',
    file: 'core/versions/merge.js',
    of: 'merge',
    plant: merged((object, local) => withMore(object, local.siblings)),
    found: [...back, 'replicas differ', 'a value stands twice'],
  },
  {
    name: 'a merge adds incoming versions that the local object has replaced',
    file: 'core/versions/merge.js',
    of: 'merge',
    plant: merged((object, _local, incoming) => withMore(object, incoming.siblings)),
    found: [...back, 'replicas differ', 'a value stands twice'],
  },
  {
    name: 'a merge drops tombstones',
    file: 'core/versions/merge.js',
    of: 'merge',
    plant: merged((object, local) =>
      without(object, (sibling) => !sibling.deleted || has(local, sibling) || local.siblings.length === 0),
    ),
    // Nothing may be left to store.
    found: [...differ, 'an invariant is broken'],
  },
  {
    name: 'concurrent values are merged by the wall clock',
    file: 'core/versions/mode.js',
    of: 'conflictsOf',
    plant: () => () => 'last-write-wins',
    found: lost,
  },
  {
    name: 'the first of two last-write-wins values wins',
    file: 'core/versions/merge.js',
    of: 'isLater',
    plant: (later) => (a, b) => (a.stamp === b.stamp ? later(a, b) : a.stamp < b.stamp),
    found: [...differ, ...notKept],
  },
  {
    name: 'a context replaces nothing',
    file: 'core/versions/write.js',
    of: 'write',
    plant: written((object, local) => withMore(object, local.siblings)),
    found: [...back, 'replicas differ'],
  },
  {
    name: 'a write replaces versions that its writer has not seen',
    file: 'core/versions/write.js',
    of: 'write',
    plant: written((object, _local, own) => without(object, (sibling) => sibling === own)),
    found: lost,
  },
  {
    name: 'the context after a write covers siblings that were never read',
    file: 'core/versions/write.js',
    of: 'contextAfter',
    plant:
      (contextAfter) =>
      (object, ...rest) => ({ ...contextAfter(object, ...rest), clock: object.clock }),
    found: lost,
  },
  {
    name: 'the context after a write covers all events of its coordinator',
    file: 'core/versions/write.js',
    of: 'contextAfter',
    plant: (contextAfter) => (object, context, own, entriesMax) => {
      const after = contextAfter(object, context, own, entriesMax)
      const isOwn = ({ actor, line }) => actor === own.actor && line !== undefined
      if (!after.clock.some(isOwn)) return after
      const others = after.clock.filter(({ actor }) => actor !== own.actor)
      const time = after.clock.find(isOwn).time
      const clock = [...others, { actor: own.actor, counter: own.counter, time }]
      return { ...after, clock: clock.sort((a, b) => a.actor - b.actor) }
    },
    found: lost,
  },
  {
    name: 'a line goes on although its writer has not seen its end',
    file: 'core/versions/lines.js',
    of: 'inLine',
    plant: (inLine) => {
      const lines = new WeakMap()
      return (ends, dot, local, context) => {
        const own = inLine(ends, dot, local, context)
        if (local === undefined || own.line !== undefined) return own
        if (!lines.has(ends)) lines.set(ends, new Map())
        const first = lines.get(ends).get(dot.actor)
        if (first === undefined) lines.get(ends).set(dot.actor, dot.counter)
        return first === undefined ? own : { ...own, line: first }
      }
    },
    found: lost,
  },
  {
    name: 'the clock of a write omits that of the stored object',
    file: 'core/versions/write.js',
    of: 'write',
    plant:
      (write) =>
      (local, ...rest) =>
        write(local && { clock: [], siblings: local.siblings }, ...rest),
    found: [...back, 'replicas differ'],
  },
  {
    name: 'a stamp is not later than those that the writer has seen',
    near: 3,
    file: 'core/versions/write.js',
    of: 'nextWriteTimestamp',
    plant: (nextWriteTimestamp) => (_local, _context, _last, wall) =>
      nextWriteTimestamp(undefined, undefined, 0, wall),
    found: lost,
  },
  {
    name: 'clocks are truncated to the events of their siblings',
    file: 'core/versions/write.js',
    of: 'prunedClock',
    plant: () => (clock, _local, _context, siblings) =>
      clock.filter(({ actor }) => siblings.some(({ dot }) => dot.actor === actor)),
    found: [...back, 'replicas differ'],
  },
  {
    name: 'a merge of clocks takes the lower counter',
    file: 'core/versions/vector.js',
    of: 'join',
    plant: (join) => (a, b) => {
      const joined = join(a, b)
      if (joined === a || joined === b) return joined
      const same = (entry) => (other) => other.actor === entry.actor && other.line === entry.line
      const least = (entry) => [a.find(same(entry)) ?? entry, b.find(same(entry)) ?? entry]
      return joined.map((entry) => least(entry).sort((one, other) => one.counter - other.counter)[0])
    },
    found: [...back, 'replicas differ', 'an invariant is broken', 'a dot names two writes'],
  },
  // -- dots and incarnations ------------------------------------------------------------------------------
  {
    name: 'a new life keeps the incarnation of the last one',
    file: 'lab/sim/node.js',
    of: 'seededDraws',
    plant: (seededDraws) => (seed) => seededDraws(seed, true),
    found: dots,
  },
  {
    name: 'a coordinator reuses its counter',
    file: 'actors/vnode/put.js',
    of: 'nextDot',
    plant:
      (nextDot) =>
      (state, ...rest) => {
        const { counter } = state
        const dot = nextDot(state, ...rest)
        state.counter = counter
        return dot
      },
    found: dots,
  },
  {
    name: 'a fallback continues its counter without its hint',
    file: 'actors/vnode/put.js',
    of: 'nextDotOfHint',
    plant: (nextDotOfHint) => {
      const lasts = new WeakMap()
      return (state, message, ...rest) => {
        if (!lasts.has(state)) lasts.set(state, new Map())
        const hint = `${message.fallbackFor} ${message.key}`
        const last = lasts.get(state).get(hint)
        const own = nextDotOfHint(state, message, ...rest)
        const dot = last === undefined ? own : { actor: last.actor, counter: last.counter + 1 }
        lasts.get(state).set(hint, dot)
        return dot
      }
    },
    found: dots,
    near: 51,
  },
  {
    name: 'all fallbacks of a partition count as one actor',
    file: 'actors/vnode/state.js',
    of: 'newActor',
    plant: () => (state) => state.actor,
    found: dots,
  },
]
