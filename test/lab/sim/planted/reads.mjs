// Planted bugs in reads, both via messages and from shared memory (see bugs.mjs).

import { noteRead } from '../../../../dist/core/quorum/tally.js'
import { misreported, notKept, tooFew, wipedNode } from './checks.mjs'
import { withInterceptedSend } from './intercept-send.mjs'

export const readBugs = [
  {
    name: 'a read succeeds with one answer too few',
    breaks: 'quorum',
    file: 'core/quorum/tally.js',
    of: 'readVerdict',
    plant: (readVerdict) => (tally) => readVerdict({ ...tally, r: tally.r - 1 }),
    found: tooFew,
  },
  {
    name: 'a replica that is catching up answers as if it were complete',
    breaks: 'quorum',
    file: 'actors/vnode/fetch.js',
    of: 'fetch',
    plant:
      (fetch) =>
      (state, ...rest) => {
        const { complete } = state
        state.complete = true
        fetch(state, ...rest)
        state.complete = complete
      },
    found: misreported,
    focus: wipedNode,
  },
  {
    name: 'a copy that cannot be read is answered as absent',
    breaks: 'quorum',
    file: 'actors/vnode/fetch.js',
    of: 'fetch',
    plant: (fetch) => (state, envelope, message, turn) => {
      const absent = { type: 'fetched', object: undefined, complete: true }
      const say = (send, to, said, request, deadline) =>
        said.type === 'fetch-failed' && said.code === 'unreadable'
          ? send(to, absent, request, turn.transitDeadline)
          : send(to, said, request, deadline)
      withInterceptedSend(turn, say, () => fetch(state, envelope, message, turn))
    },
    found: misreported,
  },
  {
    name: 'a copy that cannot be read counts as an answer',
    breaks: 'quorum',
    file: 'actors/gateway/read.js',
    of: 'noteCorrupt',
    plant: (noteCorrupt) => (pending, index) => {
      noteCorrupt(pending, index)
      noteRead(pending.tally, index, true)
    },
    found: tooFew,
  },
  {
    name: 'a read from memory asks one replica too few',
    breaks: 'quorum',
    file: 'runtime/shared/shared-reads.js',
    of: 'SharedReads.read',
    plant: (read) =>
      function (sought, n, r, ...rest) {
        return read.call(this, sought, n, Math.max(1, r - 1), ...rest)
      },
    found: tooFew,
  },
  {
    name: 'a read from memory takes replicas that differ for the same',
    breaks: 'quorum',
    file: 'storage/buffer/reader.js',
    of: 'ObjectReader.matches',
    plant: (matches) =>
      function (...all) {
        return matches.apply(this, all) === undefined ? undefined : true
      },
    found: tooFew,
  },
  {
    name: 'a read from memory uses nodes that do not serve',
    breaks: 'quorum',
    file: 'runtime/shared/serving-table.js',
    of: 'ServingTable.isServed',
    plant: () => () => true,
    found: misreported,
    focus: wipedNode,
  },
  {
    name: 'memory still answers that keys are absent after an eviction',
    breaks: 'durability',
    file: 'storage/buffer/live-entries.js',
    of: 'LiveEntries.evict',
    plant: (evict) =>
      function (slot, unit) {
        const { hasAllRows } = this
        evict.call(this, slot, unit)
        this.hasAllRows = hasAllRows
      },
    found: [...misreported, ...notKept],
    focus: { kinds: ['evict'] },
  },
]
