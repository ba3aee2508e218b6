// Samples of shared memory: the size of every table, and the offset and bytes of what each write changes.

import { differences, load, time } from './build.mjs'
import { literalsOf } from './shapes.mjs'

const { createTables } = await load('runtime/threads/shared-state')
const partitions = 16
const tables = createTables(partitions)
const samples = {}

/** Runs the steps in order on one table, and records what each of them changes. */
function record(name, steps, memory = tables[name]) {
  const bytes = Buffer.from(memory)
  samples[`${name}: size`] = String(bytes.length)
  for (const [label, step] of Object.entries(steps)) {
    const before = Buffer.from(bytes)
    step()
    samples[`${name}: ${label}`] = differences(before, bytes)
  }
}

const stepsFor = (names, step) => Object.fromEntries(names.map((name) => [name, () => step(name)]))

async function statusAndCounters() {
  const path = 'runtime/shared/counters'
  const { StatusTable } = await load('runtime/shared/status-table')
  const { fieldsOf } = await load(path)
  const status = new StatusTable(tables.status, tables.counters)
  record('status', {
    start: () => status.startIncarnation(2),
    ...stepsFor(literalsOf('runtime/shared/status-table', 'ThreadState'), (state) =>
      status.setState(2, state),
    ),
    complete: () => status.setComplete(2, true),
    fence: () => status.fence(2, 1),
    idle: () => Object.assign(status, { isIdle: true }),
    waking: () => Object.assign(status, { isIdle: false }),
    'shift origin': () => Object.assign(status, { shiftOrigin: 7 }),
    awake: () => status.endWaking(),
  })
  const { counters } = status
  const steps = stepsFor(literalsOf(path, 'CounterName'), (name) => counters.set(2, name, 7))
  for (const kind of literalsOf(path, 'OperationKind'))
    for (const outcome of ['ok', 'refused', 'indeterminate'])
      steps[`${kind} ${outcome}`] = () => counters.countOperation(2, kind, outcome)
  for (const kind of literalsOf(path, 'LatencyKind'))
    steps[`${kind} latency`] = () => counters.countLatency(2, kind, 12, 3)
  for (const [kind, fields] of Object.entries(fieldsOf)) {
    steps[`${kind} group`] = () => counters.values.set([7], counters.group(2, kind, 'name'))
    samples[`counters: ${kind} fields`] = fields.join(' ')
  }
  record('counters', steps)
}

async function partitionTables() {
  const { ServingTable, markOf } = await load('runtime/shared/serving-table')
  const { DeciderTable } = await load('runtime/shared/decider-table')
  const { deciderWord } = await load('actors/deciders')
  const serving = new ServingTable(tables.serving, partitions)
  record('serving', {
    epoch: () => serving.setEpoch(5),
    mark: () => serving.setMark(2, 3, markOf(4, 5)),
    hints: () => serving.setKeepsHints(2, 3, true),
    'key statistics': () => {
      const slot = serving.stats.slot(2, 1)
      slot.lock()
      slot.assign('users\0')
      slot.numbers.set([3, 7], 24)
      slot.unlock(time, time + 1, true)
    },
  })
  const deciders = new DeciderTable(tables.deciders)
  const word = deciderWord(time + 1, 2)
  record('deciders', {
    start: () => deciders.startAbove(time),
    'changed quorums': () => deciders.changed.set('users', { n: 3, r: 2, isJoint: true }),
    quorums: () => deciders.setQuorums('@commits', { n: 5, r: 2, w: 4 }),
    take: () => deciders.replace(3, deciders.read(3), word),
    term: () => deciders.publishTerm(3, time + 2, 9),
    stripe: () => deciders.openStripe(3, 5, time + 2),
    unsynced: () => deciders.publishUnsynced(2, time + 3),
    ended: () => deciders.publishEnded(3, word),
  })
}

async function bucketTables() {
  const { Generations } = await load('runtime/shared/generations')
  const { Homes } = await load('runtime/shared/homes')
  const { LockTable } = await load('runtime/shared/lock-table')
  const { SnapshotTable } = await load('runtime/shared/snapshot-table')
  const generations = new Generations(tables.generations)
  record(
    'generations',
    stepsFor(['first', 'second'], (name) => generations.set(name, 7)),
  )
  const homes = new Homes(tables.homes)
  record('homes', { set: () => homes.set('orders', true), retain: () => homes.keepFrom(time) })
  const locks = new LockTable(tables.locks)
  record('locks', {
    add: () => locks.add('orders', false),
    enter: () => locks.enter('orders', 2),
    event: () => locks.countEvent('orders'),
    abandon: () => locks.abandonAllOf(2),
  })
  const snapshots = new SnapshotTable(tables.snapshots)
  record(
    'snapshots',
    stepsFor(['a', 'b'], (id) => snapshots.add(2, { id: id.repeat(16), scope: 7 })),
  )
}

async function attachmentTables() {
  const { BucketLog } = await load('runtime/shared/bucket-log')
  const { RequestTable, otherSlot, slotOf } = await load('runtime/shared/request-table')
  const log = new BucketLog(tables.bucketLog)
  record(
    'bucketLog',
    stepsFor(['first', 'second'], (name) => log.append({ type: 'bucket', bucket: [name, {}] })),
  )
  const requests = new RequestTable(tables.requests)
  record('requests', {
    write: () => requests.extend(2, slotOf('orders'), 7_000),
    read: () => requests.extend(2, otherSlot, 7_000),
    closing: () => requests.markClosing(),
  })
}

async function cacheTables() {
  const { CacheOptionsTable } = await load('runtime/shared/cache-options')
  const { Invalidations, keySlot, tagSlot } = await load('runtime/shared/invalidations')
  const { Leases } = await load('runtime/threads/leases')
  const options = new CacheOptionsTable(tables.cacheOptions, 2)
  const fields = literalsOf('runtime/shared/cache-options', 'CacheField')
  record('cacheOptions', {
    ...stepsFor(fields, (field) => options.set(options.entryOf('pages'), field, 7)),
    release: () => options.releaseAllOf(2),
  })
  const invalidations = new Invalidations(tables.invalidations)
  record('invalidations', {
    process: () => invalidations.processOf(Buffer.alloc(16, 7)),
    ...stepsFor(['stale', 'gone'], (how) => invalidations.raise([tagSlot(how)], how, time)),
    key: () => invalidations.raiseKey(keySlot('key'), time),
  })
  const leases = new Leases(tables.leases, 2, 3, () => true)
  const key = { low: 11, high: 12 }
  const take = () => leases.take(key, 500)
  record('leases', {
    take,
    join: take,
    renew: () => leases.renew(take(), 700),
    store: () => leases.beginStoring(take(), 900),
    release: () => leases.release(take()),
    forbid: () => take() && leases.forbidStoring(key),
    waitlist: () => leases.take({ low: 13, high: 14, isLine: true, arrivedAt: 1_000 }, 500),
  })
}

async function cacheFront() {
  const { FrontMemory, createFront, frontShape } = await load('runtime/front/memory')
  const { FrontClient } = await load('runtime/front/client')
  const { FrontDrain } = await load('runtime/front/drain')
  const { FrontLogs } = await load('runtime/front/logs')
  const { beginTerm } = await load('runtime/front/handover')
  const { KeyWords } = await load('core/ring/key-words')
  const { createRing } = await load('core/ring/ring')
  const ring = createRing({ epoch: 5, partitions, nodes: [2], copies: 1, hash: 'halfsip', seed: [1, 2] })
  const buffer = createFront(frontShape(partitions, 2 ** 20))
  const memory = new FrontMemory(buffer)
  const drain = new FrontDrain(memory, { node: 2, sink: { store() {} }, wake() {} })
  const open = () =>
    new FrontClient({ settledRing: () => ring, isCut: () => false }, { memory, thread: 70, wake() {} })
  const key = Object.assign(new KeyWords(), { hash: 0x1234_5678 })
  key.pack('key')
  const { slots } = open()
  samples['cache front: header'] = memory.words.subarray(0, 6).join(' ')
  const steps = {
    term: () => beginTerm(memory),
    ring: () => drain.ringChanged(ring),
    lock: () => new FrontLogs(slots, 71).lock(2, 1, 1),
    value: () => open().write(key, Buffer.from('entry'), time, () => true),
    delete: () => open().write(key, undefined, 0, () => true),
    use: () => slots.countUse(slots.slotOf(key.hash)),
    request: () => open().requestDrain(2),
    drain: () => drain.pump(0),
  }
  record('cache front', steps, buffer)
}

async function threadTables() {
  const { Decisions } = await load('runtime/shared/decisions')
  const { Doorbell, Ringer } = await load('runtime/threads/doorbell')
  const { Links } = await load('runtime/threads/links')
  const { moveClock } = await load('runtime/threads/clock')
  const decisions = new Decisions(tables.decisions)
  record(
    'decisions',
    stepsFor(['first', 'second'], (text) => decisions.note(2, time, text)),
  )
  record('links', { cut: () => new Links(tables.links).cut(2, 3) })
  record('clock', { forwards: () => moveClock(7), back: () => moveClock(-7) })
  let doorbell
  record('bells', {
    open() {
      doorbell = new Doorbell(tables.bells, 2, 3, () => {})
    },
    sleep: () => doorbell.sleep(() => false, true),
    ring: () => new Ringer(tables.bells).ring(2),
  })
  doorbell.close()
}

async function mailbox() {
  const { limits } = await load('base/limits')
  const { createMailbox, headWord, jumpMark, pieceFlag, pieceHeader } = await load('runtime/shared/mailbox')
  const { MailboxWriter } = await load('runtime/shared/mailbox-writer')
  const memory = createMailbox(limits.mailboxBytes)
  const writer = new MailboxWriter(memory, 2 ** 24)
  const steps = {
    push: () => writer.push(2, 3, Buffer.from('message'), 0, 7),
    publish: () => writer.publish(),
    pieces: () => writer.push(2, 3, Buffer.alloc(limits.mailboxBytes), 0, limits.mailboxBytes),
  }
  record('mailbox', steps, memory)
  samples['mailbox: marks'] = [headWord, jumpMark, pieceFlag, pieceHeader].join(' ')
}

async function objectBuffer() {
  const layout = await load('storage/buffer/layout')
  const { ObjectBuffer } = await load('storage/buffer/object-buffer')
  const { bucketPrefix } = await load('base/internal-key')
  const memory = layout.createObjectBuffer(8 * 2 ** 20)
  const buffer = new ObjectBuffer(memory)
  samples['object buffer: header'] = differences(Buffer.alloc(128), Buffer.from(memory, 0, 128))
  samples['object buffer: header words'] = Object.values(layout.headerWord).join(' ')
  const put = (bucket, state) =>
    buffer.put(`${bucketPrefix(bucket)}key`, 0x1234_5678, Buffer.from('object'), state)
  const steps = {
    owner: () => layout.setOwner(memory, { node: 2, incarnation: 77 }),
    ...stepsFor(literalsOf('storage/buffer/object-buffer', 'ObjectState'), (state) => put(state, state)),
    remove: () => buffer.remove(`${bucketPrefix('flushed')}key`, 0x1234_5678),
    budget: () => buffer.limits.set([['pages', 2 ** 20]]),
    'put in a pool': () => put('pages', 'volatile'),
  }
  record('object buffer', steps, memory)
}

async function sortedLists() {
  const { createListMemory, listFlag } = await load('core/indexing/list-view')
  const { ListMemory } = await load('core/indexing/list-memory')
  const { ListReader } = await load('core/indexing/list-reader')
  const { SortedList } = await load('core/indexing/sorted-list')
  const memory = createListMemory(0)
  let list
  const steps = {
    create: () => {
      list = new SortedList(new ListMemory(memory), 'name', false)
    },
    ...stepsFor(Object.keys(listFlag), (flag) => list.publish(listFlag[flag] | listFlag.isReady, 7)),
    load: () => list.fill({ from: 'a', to: 'b\u0100' }, [{ entry: 'b', ends: Number.POSITIVE_INFINITY }]),
    add: () => list.move(undefined, { entry: 'a', ends: 7 }),
    read: () => new ListReader(memory).read('name', { from: 'a', to: 'b', limit: 1, isReverse: false }, 0),
  }
  record('sorted lists', steps, memory)
}

export async function sharedTables() {
  const parts = [
    statusAndCounters,
    partitionTables,
    bucketTables,
    attachmentTables,
    cacheTables,
    cacheFront,
    threadTables,
    mailbox,
    objectBuffer,
    sortedLists,
  ]
  for (const part of parts) await part()
  const { fenceBytes, unfenced } = await load('base/system/fence-file')
  samples['fence file'] = `${fenceBytes} ${unfenced}`
  for (const [name, memory] of Object.entries(tables))
    if (memory instanceof SharedArrayBuffer && !(`${name}: size` in samples))
      throw new Error(`add samples of the shared table "${name}" to scripts/formats/tables.mjs`)
  return samples
}
