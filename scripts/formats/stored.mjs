// Samples of what outlives a process: values, objects, rows, the redo log, backups and the entries of a home.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { differences, hex, load, time, written } from './build.mjs'

const { bucketPrefix } = await load('base/internal-key')
const key = `${bucketPrefix('orders')}key`
const hash = 0x1234_5678
const secret = [5, 7]
const bytes = Buffer.from('value')
const clock = [{ actor: 11, counter: 300, time: 13 }]
const dot = { actor: 11, counter: 300 }
const sibling = { dot, stamp: time, expires: 0, deleted: false, encoding: 1, value: bytes }
const object = { clock, siblings: [sibling] }
const inHex = (samples) =>
  Object.fromEntries(Object.entries(samples).map(([name, data]) => [name, hex(data)]))

export async function values() {
  const { encodeValue } = await load('client/values/codec')
  const { keyEntry, termsOf } = await load('core/indexing/terms')
  const examples = {
    bytes,
    string: 'aé€😀',
    constants: [null, undefined, true, false],
    integers: [0, 127, 128, 256, 2 ** 16, 2 ** 32, -1, -33, -129, -(2 ** 15) - 1, -(2 ** 31) - 1],
    floats: [-0, 0.5, Number.POSITIVE_INFINITY],
    bigints: [1n, -1n, 2n ** 63n],
    dates: [new Date(time), new Date(time + 1), new Date(-1)],
    holes: Object.assign([], { 2: 1 }),
    nested: { b: { é: [bytes] }, a: 'x'.repeat(32), c: Array(16).fill(1) },
  }
  const samples = inHex({
    'index: terms': termsOf([false, true, -1.5, 2, 2n ** 60n + 1n, new Date(time), 'a\0é', bytes]),
    'index: key': keyEntry(key),
  })
  for (const [name, example] of Object.entries(examples)) {
    const encoded = encodeValue(example, 'auto', 1_000)
    samples[`value: ${name}`] = `${encoded.encoding} ${hex(encoded.bytes)}`
  }
  return samples
}

export async function objects() {
  const { encodeFresh, encodeObject } = await load('core/versions/object-codec')
  const { encodeContext } = await load('core/versions/context-codec')
  const { writeToken } = await load('client/bucket/context-token')
  const { dataTypes, encodeTyped, kinds } = await load('core/crdt/typed-value')
  const { add } = await load('core/crdt/counter')
  const { hashKey, md5Position } = await load('core/ring/hash')
  const { encodeEntry, homeKeyOf } = await load('replication/entry')
  const beside = (more, entry = {}) => {
    const siblings = [sibling, { ...sibling, dot: { actor: 12, counter: 5 }, ...more }]
    return encodeObject({ clock: [...clock, { actor: 12, counter: 5, time: 14, ...entry }], siblings }, hash)
  }
  const samples = {
    'key after a clear': `${bucketPrefix('orders', 300)}key`,
    'object: single': encodeFresh(sibling, 13, hash),
    'object: expiring': encodeFresh({ ...sibling, expires: time + 1 }, 13, hash),
    'object: tombstone': encodeFresh({ ...sibling, deleted: true, value: Buffer.alloc(0) }, 13, hash),
    'object: siblings': beside({ expires: time + 1 }),
    'object: attempt': beside({ dot: { actor: 12, counter: 5, attempt: 15 } }),
    'object: line': beside({ dot: { actor: 12, counter: 5, line: 3 } }, { line: 3 }),
    'home: entry': encodeEntry(key, object),
  }
  for (const [name, type] of Object.entries(dataTypes)) samples[`object: ${name}`] = beside({ type })
  const origin = { stamp: time, ...dot }
  const head = {
    origin,
    isExact: true,
    expires: time + 1,
    expirySet: time + 2,
    seen: [{ node: 2, stamp: time }],
  }
  const item = { name: 'name', part: 'part', node: 2, stamp: time, value: bytes, amount: -5n, base: time - 1 }
  for (const [name, kind] of Object.entries(kinds))
    samples[`CRDT item: ${name}`] = encodeTyped({ ...head, items: [{ ...item, kind }] })
  const { items } = add([], 'name', { amount: 5n, id: 'id' }, { node: 2, stamp: time })
  samples['CRDT items: addition with its result'] = encodeTyped({ ...head, items })
  return {
    ...inHex(samples),
    'hashes of a key': `${hashKey(secret, key)} ${md5Position(key)}`,
    context: writeToken(encodeContext({ stamp: time, clock }, hash, secret), 2),
    'home: context': encodeContext({ stamp: time, clock }, hash, secret, true),
    'home: key': homeKeyOf(key),
  }
}

export async function bus() {
  const { InvalidationLog } = await load('client/bus/invalidation-log')
  const { HostBus } = await load('owner/bus/host-bus')
  const { invalidationsBucket } = await load('client/catalog/internal-buckets')
  const { namespaceSlot, slotsToLog, slotToText, tagSlot, wholeSlot } = await load(
    'runtime/shared/invalidations',
  )
  const samples = {}
  const put = (name, segment) => {
    samples['home: invalidation key'] = `${invalidationsBucket} ${name.replace(/\/.+\//, '/WRITER/')}`
    samples['home: invalidations'] = segment
  }
  const log = new InvalidationLog('pages', { now: () => 0, valueBytesMax: () => 1_000, put })
  for (const each of ['\0clé', ['stale', tagSlot('name')], ['gone', wholeSlot('name')]])
    await log.append(each)
  samples['home: slots of a namespace'] = slotsToLog([namespaceSlot('name')]).join(' ')
  samples['cache: stored slot of a namespace'] = slotToText(namespaceSlot('name'))
  const send = (message) => {
    samples['home: message'] = message
  }
  new HostBus({ messages: { send } }, console.error, Buffer.alloc(8, 9)).broadcast('news', bytes)
  return inHex(samples)
}

export async function nodeRows() {
  const { objectRow } = await load('storage/row-keys')
  const { hintKey } = await load('core/protocol/hint')
  const { encodeMeta, membershipRow, metaRow } = await load('storage/meta')
  const { encodeHistory } = await load('core/membership/history')
  const meta = {
    incarnation: 11,
    sequence: 12,
    storedUntil: 13,
    stampFloor: 14,
    clean: false,
    peers: [15, 16],
  }
  const member = { weight: 1.5, host: 'host', zone: 'zone' }
  const changes = [
    { kind: 'join', node: 1, ...member },
    { kind: 'leave', node: 2 },
    { kind: 'replace', node: 3, successor: 4, ...member },
    { kind: 'weight', node: 5, weight: 2 },
  ]
  return inHex({
    'object row': objectRow(300, key),
    'hint row': objectRow(300, hintKey(2, key)),
    'meta: row': metaRow,
    'meta: running': encodeMeta(meta),
    'meta: clean': encodeMeta({ ...meta, clean: true }),
    'meta: incomplete': encodeMeta({ ...meta, lacksSince: 17 }),
    'membership: row': membershipRow,
    membership: encodeHistory({ entries: [{ at: time, issuer: 2, serial: 3, changes }] }),
  })
}

export async function derivedRows() {
  const derived = await load('storage/derived-rows')
  const lists = await load('storage/list-rows')
  const trees = await load('storage/tree-rows')
  const { keyStatsRow, encodeKeyStats, encodeTotals } = await load('runtime/key-stats/stats-codec')
  const prefix = bucketPrefix('orders')
  const account = { objects: 9, keys: 8, expires: 7, expirySum: 6, high: 5, low: 4, knownUntil: time }
  const accounts = { asOf: time - 1, buckets: [{ prefix, byPartition: [undefined, account] }] }
  const { RowSizes } = await load('runtime/cache-disk/row-sizes')
  const { cacheSizesRow } = await load('storage/meta')
  const sizes = new RowSizes(16)
  sizes.change(3, key, undefined, { high: 5, low: 4, entry: { stamp: 2048 * time, bytes: 70_000 } })
  const changes = new trees.LeafChanges()
  changes.add(300, 2, 3, 4)
  const pair = (row, value) => `${hex(row)} ${hex(value)}`
  const write = ({ row, value }) => pair(row, value)
  return {
    accounts: pair(keyStatsRow, encodeKeyStats({ incarnation: 11, sequence: 12 }, 16, accounts, time)),
    'row sizes of a cache': pair(cacheSizesRow('@cache:pages'), sizes.encode()),
    totals: pair(derived.totalsRow(300, prefix), encodeTotals({ ...account, allHigh: 3, allLow: 2 })),
    expiry: pair(derived.expiryRow(300, time, key), derived.encodeSize(70_000)),
    'recent keys': pair(derived.recentRow(300), derived.encodeKeys([{ key, hash }])),
    'index: header': write(
      lists.headerWrite({ id: 3, prefix, fields: ['a', 'b'], built: 4, unusedSince: time }),
    ),
    'index: entry': write(lists.entryWrite(lists.listRow(3), 'entry', time)),
    'index: owner with a revision': write(lists.ownerWrite(11, 12)),
    'tree: marker': pair(trees.treeMarkerRow, trees.encodeMarker(16, 2)),
    'tree: leaves': pair(trees.leavesRow(300), trees.encodeLeaves(Uint32Array.of(1, 2, 3, 4))),
    'tree: changes': pair(trees.changesRow(300), changes.encoded()),
    'tree: unsound': hex(trees.unsoundRow(300)),
  }
}

export async function redoLog() {
  const { Writer } = await load('base/bytes')
  const redo = await load('storage/redo-log/redo-record')
  const { writeEntry, writeMarks } = await load('storage/redo-log/entry-format')
  const writer = new Writer()
  redo.writeObject(writer, key, hash, bytes)
  redo.writeSettled(writer, redo.redoKind.deleted, key)
  redo.writeSettled(writer, redo.redoKind.row, key)
  const record = { row: redo.redoRow(300), value: redo.seal(writer) }
  return {
    'redo: entry': written(writeEntry, 7, { meta: bytes, record }),
    'redo: marks': hex(writeMarks({ neededFrom: 1, syncedTo: 2, reportedTo: 3, metaTo: 4, rowBatches: 5 })),
  }
}

export async function files() {
  const { highWaterFile, openHighWater } = await load('storage/high-water')
  const { openLogFiles } = await load('storage/redo-log/log-files')
  const { findLog, openLog } = await load('storage/redo-log/entry-log')
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-formats-'))
  try {
    const highWater = openHighWater(join(dir, highWaterFile))
    for (const sequence of [12, 13]) highWater.note(11, sequence)
    highWater.close()
    const logFiles = openLogFiles(dir)
    const log = await openLog(
      logFiles,
      findLog(logFiles, { neededFrom: 0, syncedTo: 0, reportedTo: 0 }, hex),
      0,
    )
    for (const body of ['first', 'second']) {
      log.beginEntry().latin1(body)
      await new Promise((resolve) => log.append(true, resolve))
    }
    await new Promise((resolve) => log.close(resolve))
    const contents = readdirSync(dir)
      .sort()
      .map((name) => {
        const file = readFileSync(join(dir, name))
        return [`file ${name}`, differences(Buffer.alloc(file.length), file)]
      })
    return Object.fromEntries(contents.filter(([, content]) => content !== ''))
  } finally {
    rmSync(dir, { recursive: true })
  }
}

export async function backup() {
  const { FrameWriter } = await load('storage/backup/frames')
  const { Rows } = await load('storage/backup/contents')
  const [frames, rows] = [new FrameWriter(), new Rows()]
  rows.add('key', bytes)
  return inHex({
    'backup: head': frames.head({ keys: 1 }),
    'backup: bucket': frames.bucket({ name: 'orders', properties: { n: 3 } }),
    'backup: objects': frames.objects(rows.take(), 1),
    'backup: end': frames.end().bytes,
  })
}
