// Planted bugs in repair, and in the recovery of memory, store and log after a restart (see bugs.mjs). Redo
// log bugs that these runs miss are detected by test/runtime/restart/redo-invariants.test.ts (see
// docs/internals/correctness.md).

import { entryState } from '../../../../dist/storage/buffer/layout.js'
import { differ, lost, misreported, notFlushed, notKept, premature, wipedNode } from './checks.mjs'

export const recoveryBugs = [
  {
    name: 'catching up ends before it begins',
    breaks: 'quorum',
    file: 'actors/vnode/catch-up.js',
    of: 'catchUpDue',
    plant:
      (catchUpDue) =>
      (state, ...rest) => {
        if (state.catchingUp !== undefined) state.catchingUp.peers.length = 0
        catchUpDue(state, ...rest)
      },
    found: misreported,
    focus: wipedNode,
  },
  {
    name: 'a sync sends no objects',
    near: 20,
    file: 'actors/vnode/sync/compare-listings.js',
    of: 'pushObject',
    plant: (pushObject) => (state, envelope, message, turn) =>
      pushObject(state, envelope, { ...message, key: `${message.key} of which nothing is here` }, turn),
    found: ['replicas differ', 'the cluster is not whole', ...lost],
  },
  {
    name: 'every sync reads whole partitions, and gives up after ten seconds',
    near: 23,
    file: 'actors/vnode/sync/sync.js',
    of: 'hashesFetched',
    plant: (hashesFetched) => (state, envelope, message, turn) => {
      state.readTimeout.timeoutMs = 10_000
      const rarely = (branch) => branch === 'recent-keys-unknown' || turn.rarely(branch)
      hashesFetched(state, envelope, message, Object.create(turn, { rarely: { value: rarely } }))
    },
    found: ['the cluster is not whole'],
    focus: { kinds: ['process', 'power'], pageMs: 12_000 },
  },
  {
    name: 'leaves count as explained although no key was compared',
    file: 'actors/vnode/sync/compare-recent.js',
    of: 'takeExplained',
    plant: (takeExplained) => (ring, run, own, theirs) =>
      takeExplained(ring, run, { ...own, keys: [], remainders: theirs.remainders }, theirs),
    found: ['replicas differ', ...lost],
    focus: { seconds: 15, triggers: true },
  },
  {
    name: 'a leaf of the tree is stale',
    near: 13,
    file: 'runtime/commit/trees.js',
    of: 'Trees.toggle',
    plant: (toggle) =>
      function (slot, leaf, ...rest) {
        if (leaf % 3 !== 0) toggle.call(this, slot, leaf, ...rest)
      },
    found: differ,
  },
  {
    name: 'the next life drops unflushed objects',
    breaks: 'durability',
    file: 'storage/buffer/adopt.js',
    of: 'checkSlot',
    focus: { kinds: ['kill'] },
    plant:
      (checkSlot) =>
      (table, slot, unit, ...rest) => {
        const verdict = checkSlot(table, slot, unit, ...rest)
        const isUnflushed = verdict === 'whole' && (table.state(unit) & entryState.unflushed) !== 0
        return isUnflushed ? 'corrupt' : verdict
      },
    found: notKept,
  },
  {
    name: 'an empty node counts as complete',
    breaks: 'quorum',
    file: 'storage/recovery.js',
    of: 'assess',
    plant: (assess) => (findings) => {
      const verdict = assess(findings)
      return findings.meta === undefined ? { ...verdict, lacksSince: undefined, amnesia: false } : verdict
    },
    found: misreported,
    focus: wipedNode,
  },
  // -- the redo log ---------------------------------------------------------------------------------------
  {
    name: 'the log is not read',
    breaks: 'durability',
    file: 'runtime/restart/replay-log.js',
    of: 'restoreRedo',
    plant: () => (_sources, done) => done(undefined, undefined),
    found: notKept,
    focus: { kinds: ['process', 'power'] },
  },
  {
    name: 'the journal releases answers before their batch',
    breaks: 'durability',
    file: 'runtime/commit/journal.js',
    of: 'Journal.gate',
    plant: () =>
      function (level, envelope) {
        this.persist(level)
        this.hooks.release(envelope)
      },
    found: premature,
  },
  {
    name: 'an object that is overwritten during its flush counts as flushed',
    breaks: 'durability',
    file: 'storage/buffer/unflushed-entries.js',
    of: 'UnflushedEntries.token',
    plant: () => () => 0,
    found: notFlushed,
    focus: { kinds: ['slow-disk'], style: 'register', seconds: 30 },
  },
  {
    name: 'only the last page of the log is read',
    breaks: 'durability',
    file: 'runtime/restart/replay-log.js',
    of: 'restoreRedo',
    plant: (restoreRedo) => (sources, done) => {
      const { store } = sources
      let pages = 0
      const walk = (after, before, limit, take, isReverse) =>
        pages++ === 0 ? store.walk(after, before, limit, take, isReverse) : take(undefined, [])
      restoreRedo(
        {
          ...sources,
          store: { walk, read: (...all) => store.read(...all), commit: (...all) => store.commit(...all) },
        },
        done,
      )
    },
    found: notKept,
    focus: { kinds: ['process', 'power'] },
  },
  {
    name: 'a store that went back in time is merged with the other replicas',
    file: 'runtime/repair/coverage.js',
    of: 'mayDiscard',
    plant: () => () => false,
    found: ['a value that was replaced is back'],
    focus: { kinds: ['rollback'], nodes: 3 },
  },
  {
    name: 'every third batch logs nothing',
    breaks: 'durability',
    file: 'runtime/commit/record-encoder.js',
    of: 'RecordEncoder.take',
    plant: (take) =>
      function () {
        const logged = take.call(this)
        this.taken = (this.taken ?? 0) + 1
        return this.taken % 3 === 0 ? undefined : logged
      },
    found: premature,
  },
  {
    name: 'objects restored from the log count as flushed',
    breaks: 'durability',
    file: 'runtime/restart/replay-log.js',
    of: 'RestoredRecords.object',
    plant: (object) =>
      function (key, hash, value) {
        object.call(this, key, hash, value)
        const taken = this.memory.handOut(key, hash)
        if (taken !== undefined) this.memory.markFlushed(key, hash, taken.token)
      },
    found: notFlushed,
    focus: { kinds: ['process', 'power'] },
  },
]
