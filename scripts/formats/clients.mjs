// Samples of what clients of different releases must agree on: operations, and the keys and records of
// transactions, snapshots, locks, caches and queues.

import { hex, load, time } from './build.mjs'
import { fieldsOf, literalsOf, shapeOf } from './shapes.mjs'

const value = { encoding: 1, bytes: Buffer.from('value'), expires: time }
const secret = [5, 7]
const id = '0123456789abcdef'

export async function operations() {
  const path = 'core/crdt/operation'
  const { encodeOperation, encodeResult, operation } = await load(path)
  const { encodeOutcomes, encodeSequence } = await load('core/crdt/sequence')
  const parts = [Buffer.from('name'), Buffer.from('value')]
  const add = (more) => encodeOperation(operation('add', [], more))
  const result = encodeResult({ count: -3n, parts })
  const samples = {
    'operation with an amount': hex(add({ amount: -5n })),
    'operation with bounds': hex(add({ min: -6n, max: 7n, valueBytesMax: 300 })),
    'operation with an ID': hex(add({ id })),
    result: hex(result),
    sequence: hex(encodeSequence([{ value: add({ amount: 1n }), expires: time }])),
    'outcome of a step': hex(encodeOutcomes([{ result }])),
  }
  for (const action of literalsOf(path, 'Action'))
    samples[`operation ${action}`] = hex(encodeOperation(operation(action, parts)))
  for (const refused of literalsOf(path, 'Refusal'))
    samples[`refusal ${refused}`] = hex(encodeOutcomes([{ refused, count: 3n }]))
  return samples
}

export async function transactions() {
  const { aborted, commitWindowMs, encodeRecord, recordKey } = await load('transactions/records')
  const { imageName, markerTag, snapshotKey } = await load('transactions/snapshot-keys')
  const { receiptsBucket } = await load('transactions/ports')
  const { scopeOf, scopes } = await load('transactions/activity')
  const { encodeLock, lockCodec } = await load('core/versions/lock-version')
  const writes = new Map(Object.entries({ written: value, deleted: undefined }))
  return {
    'commit record: key': hex(recordKey(id)),
    'commit record: committed': hex(encodeRecord({ isCommitted: true, writes })),
    'commit record: aborted': hex(encodeRecord(aborted)),
    'commit window': String(commitWindowMs),
    'bucket of receipts': receiptsBucket,
    'lock version': `${lockCodec} ${hex(encodeLock(id, time, Buffer.from('before')))}`,
    'lock version of a new key': hex(encodeLock(id, time, undefined)),
    'snapshot: image key': hex(snapshotKey(imageName(id, 'key', 300))),
    'snapshot: marker key': hex(snapshotKey(markerTag + id)),
    'snapshot: scopes': [scopeOf('orders'), scopes.all, scopes.bridge, scopes.none].join(' '),
  }
}

export async function locks() {
  const { LockLease } = await load('client/lock/lease')
  const { bucketPrefix } = await load('base/internal-key')
  const samples = {}
  const keys = {
    ports: { prefixOf: bucketPrefix },
    read: () => undefined,
    replace(key, _, { encoding, bytes, expires }) {
      samples.lock = `${hex(key)} ${encoding} ${hex(bytes)} ${expires}`
      return { stamp: 1 }
    },
  }
  await new LockLease(keys, 'report', 500).acquire(time, new Set())
  return samples
}

export async function caches() {
  const { CacheEntry, kinds } = await load('client/cache/store/entry')
  const { KeySpace, tagName } = await load('client/cache/store/key-space')
  const { encodeFailure } = await load('client/cache/loading/loader-error')
  const { cacheBucket, databaseBucket, outcomesBucket } = await load('client/arguments/keys')
  const table = await load('runtime/shared/invalidations')
  const tier = await load('adapters/redis-tier/record')
  const head = { createdAt: time, loadMs: 2, ttl: 3, stale: 4, grace: 5, number: 6, slots: [7, 8] }
  const entry = (kind, encoded) => {
    const { bytes, start, end } = CacheEntry.of({ ...head, kind }, encoded)
    return hex(bytes.subarray(start, end))
  }
  const stored = (space, key) => {
    const { text, leaseKey } = space.identify(key)
    return `${hex(text)} ${leaseKey.low} ${leaseKey.high}`
  }
  const space = new KeySpace('pages', secret)
  const error = Object.assign(new TypeError('message'), { stack: 'stack', code: 'code' })
  const tierHead = { writer: Buffer.alloc(8, 9), expiresAt: time, epoch: 3n, tags: ['a', 'b'] }
  const invalidations = new table.Invalidations(table.createInvalidations())
  invalidations.raise([3], 'gone', time)
  invalidations.raise([3], 'stale', time + 1)
  return {
    'names of buckets': [cacheBucket('pages'), outcomesBucket, databaseBucket(3)].join(' '),
    'cache: value': entry(kinds.value, value),
    'cache: failure': entry(kinds.failure, encodeFailure(error)),
    'cache: failure with properties': entry(
      kinds.failure,
      encodeFailure({ message: 'message', status: 404, id: 7n }, 'id'),
    ),
    'cache: key': stored(space, 'clé'),
    'cache: binary key': stored(space, Buffer.from([0, 1, 255])),
    'cache: key in a namespace': stored(space.namespace('a').namespace('b'), 'key'),
    'cache: tag': hex(tagName(space.namespace('a').prefix, 'tag')),
    'cache: slots': [table.wholeSlot('name'), table.tagSlot('name'), table.keySlot('name')].join(' '),
    'cache: invalidation': hex(invalidations.row(3)),
    'Redis tier: value': hex(tier.encodeRecord(tierHead, value)),
    'Redis tier: no value': hex(tier.encodeRecord({ ...tierHead, expiresAt: undefined })),
  }
}

export async function queues() {
  const folder = 'adapters/bullmq-queue'
  const { keyOf } = await load(`${folder}/records`)
  const { queueIndexes } = await load('client/catalog/internal-buckets')
  const samples = { 'queue: indexes': JSON.stringify(queueIndexes) }
  for (const kind of literalsOf(`${folder}/records`, 'Kind'))
    samples[`queue: ${kind} key`] = hex(keyOf(kind, 'mail', '7'))
  for (const [label, file, name] of [
    ['job', 'records', 'StoredJob'],
    ['child', 'children', 'Link'],
    ['log', 'logs', 'LogHead'],
    ['log part', 'logs', 'Part'],
    ['marker', 'markers', 'Marker'],
    ['metrics', 'metrics', 'Finished'],
    ['scheduler', 'schedulers', 'StoredScheduler'],
    ['flow', 'staging', 'FlowRecord'],
    ['message', 'wire', 'Message'],
  ])
    Object.assign(samples, fieldsOf(`queue: ${label}`, shapeOf(`${folder}/${file}`, name)))
  return samples
}
