// Planted bugs in writes, from the gateway to the disk (see bugs.mjs).

import { noteStored } from '../../../../dist/core/quorum/tally.js'
import { back, differ, lost, notKept, premature, tooFew } from './checks.mjs'

export const writeBugs = [
  {
    name: 'acknowledged before it is durable',
    breaks: 'durability',
    file: 'runtime/turn.js',
    of: 'NodeTurn.sendDurable',
    plant: (sendDurable) =>
      function (_level, ...rest) {
        sendDurable.call(this, 'memory', ...rest)
      },
    found: premature,
  },
  {
    name: 'a copy that was split off its batch goes to another partition',
    breaks: 'durability',
    file: 'runtime/batches/split-batch.js',
    of: 'partOfBatch',
    plant: (partOfBatch) => (envelope, partition, request, message) =>
      partOfBatch(envelope, message.type === 'replicate' ? 0 : partition, request, message),
    found: [...lost, ...differ, 'an account is wrong'],
  },
  {
    name: 'a copy stays in its batch although its row is not in memory',
    breaks: 'durability',
    file: 'runtime/batches/batch-receiver.js',
    of: 'BatchReceiver.mayStore',
    plant: () => () => true,
    found: [...lost, ...differ, 'an account is wrong'],
    focus: { kinds: ['evict'], style: 'ranging', seconds: 60 },
  },
  {
    name: 'a failed batch is split into acknowledgements',
    breaks: 'durability',
    file: 'core/protocol/replication-batch.js',
    of: 'eachResponse',
    plant: (eachResponse) => (run, visit) => eachResponse({ ...run, type: 'run-stored' }, visit),
    found: [...premature, ...tooFew],
    focus: { kinds: ['jam', 'full-disk'], style: 'latest', seconds: 10 },
  },
  {
    name: 'the filter of stored keys misses the rows of later batches',
    breaks: 'durability',
    file: 'runtime/derived/stored-keys.js',
    of: 'StoredKeys.add',
    plant: () => () => {},
    found: [...lost, ...differ, 'an account is wrong'],
    focus: { kinds: ['evict'] },
  },
  {
    name: 'written without fsync',
    breaks: 'durability',
    file: 'lab/sim/disk.js',
    of: 'FaultyDisk.commit',
    plant: (commit) =>
      function (writes, _level, done) {
        commit.call(this, writes, 'os', done)
      },
    found: premature,
  },
  {
    name: 'a write succeeds with one copy too few',
    breaks: 'quorum',
    file: 'core/quorum/tally.js',
    of: 'writeVerdict',
    plant: (writeVerdict) => (tally) => writeVerdict({ ...tally, w: tally.w - 1 }),
    found: tooFew,
  },
  {
    name: 'durable copies are not counted',
    breaks: 'quorum',
    file: 'core/quorum/tally.js',
    of: 'writeVerdict',
    plant: (writeVerdict) => (tally) => writeVerdict({ ...tally, dw: 0 }),
    found: tooFew,
  },
  {
    name: 'an incoming copy replaces the stored object',
    breaks: 'durability',
    file: 'actors/vnode/replicate.js',
    of: 'storeCopy',
    plant: (storeCopy) => (partition, key, envelope, copy, turn) => {
      // Pretend that the key is absent.
      turn.objects.get = () => undefined
      turn.objects.locate = () => undefined
      const outcome = storeCopy(partition, key, envelope, copy, turn)
      delete turn.objects.get
      delete turn.objects.locate
      return outcome
    },
    found: notKept,
  },
  {
    name: 'an older last-write-wins copy is stored',
    breaks: 'durability',
    file: 'core/versions/encoded-object.js',
    of: 'replaces',
    plant: () => () => true,
    found: notKept,
    focus: { kinds: ['reordering', 'tail'], style: 'latest', seconds: 10 },
  },
  {
    name: 'any copy counts as a durable one',
    breaks: 'quorum',
    file: 'actors/vnode/coordinate.js',
    of: 'countCopy',
    plant: (countCopy) => (pending, index) => countCopy(pending, index, pending.level),
    found: tooFew,
  },
  {
    name: 'the coordinator counts its own copy as durable before it is',
    breaks: 'quorum',
    file: 'actors/vnode/coordinate.js',
    of: 'storeOwnCopy',
    plant: (storeOwnCopy) => (state, request, pending, slot, object, turn) => {
      storeOwnCopy(state, request, pending, slot, object, turn)
      noteStored(pending.tally, slot, true)
    },
    found: tooFew,
  },
  {
    name: 'a put is refused after it was written',
    file: 'actors/vnode/coordinate.js',
    of: 'coordinate',
    plant: (coordinate) => (state, envelope, message, version, turn) => {
      coordinate(state, envelope, message, version, turn)
      if (turn.random() >= 0.02) return
      turn.send(envelope.from, { type: 'put-failed', code: 'overloaded', details: {} }, envelope.request)
    },
    found: ['a refused write is seen', 'a value stands twice', 'a value that was replaced is back', ...lost],
  },
  {
    name: 'a later attempt at a put does not name the earlier ones',
    file: 'actors/vnode/earlier-attempts.js',
    of: 'withEarlier',
    plant:
      () =>
      ({ context }) =>
        context,
    found: ['a value stands twice', ...back],
  },
  {
    name: "a reader's context covers only the attempt that it has read",
    near: 73,
    file: 'core/versions/read.js',
    of: 'contextOf',
    plant: (contextOf) => (object) => ({ ...contextOf(object), clock: object.clock }),
    found: back,
  },
  {
    name: 'a coordinator repeats a put that another has coordinated since',
    near: 32,
    file: 'actors/vnode/earlier-attempts.js',
    of: 'originalTimestamp',
    plant: () => () => undefined,
    found: back,
    focus: { kinds: ['pause'], style: 'latest' },
  },
  {
    name: 'the expiry of a write is dropped',
    file: 'core/versions/write.js',
    of: 'write',
    plant: (write) => (local, context, sibling, conflicts, timeSeconds) =>
      write(local, context, { ...sibling, expires: 0 }, conflicts, timeSeconds),
    found: ['a value from nowhere'],
  },
  {
    name: 'a delete writes an empty value',
    file: 'core/versions/write.js',
    of: 'write',
    plant: (write) => (local, context, sibling, conflicts, timeSeconds) =>
      write(local, context, { ...sibling, deleted: false }, conflicts, timeSeconds),
    found: ['a value from nowhere'],
  },
  {
    name: 'requests have no deadline',
    file: 'actors/gateway/pending-requests.js',
    of: 'fail',
    plant:
      (fail) =>
      (pending, code, ...rest) => {
        if (code !== 'deadline' && code !== 'expired') fail(pending, code, ...rest)
      },
    found: ['a request was answered late or never'],
  },
]
