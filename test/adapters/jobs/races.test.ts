// Rare interleavings that the concurrency checker found, arranged step by step on the in-memory stand-in.

import type { Job } from 'bullmq'
import { expect, onTestFinished, test } from 'vitest'
import { type Faults, MemoryStore, noFaults } from './memory-cluster.js'
import { inList, skipTime, startProcess } from './stepped-process.js'

test('a producer cannot commit a debounced job that another process has rolled back', async () => {
  const store = new MemoryStore()
  const other = await startProcess(store)
  let hasStalled = false
  const { queue } = await startProcess(store, async () => {
    if (hasStalled || inList(store, 'adding').length === 0) return
    hasStalled = true
    skipTime(6_000)
    await other.recover()
    while (store.live().some(({ job }) => job)) await noFaults.point()
  })
  const { id } = await queue.add('job', {}, { deduplication: { id: 'once', ttl: 1_000, replace: true } })
  expect(hasStalled).toBe(true)
  expect(store.live().flatMap(({ job }) => job?.id ?? [])).toEqual([id])
})

test('an upsert never overwrites the job that a worker takes in the meantime', async () => {
  for (let step = 1, isReached = true; isReached; step++) {
    const store = new MemoryStore()
    const other = await startProcess(store)
    let left = Number.POSITIVE_INFINITY
    let taken = ''
    const { queue } = await startProcess(store, async () => {
      if (--left === 0) taken = await other.claim()
    })
    await queue.upsertJobScheduler('tick', { every: 60_000 })
    left = step
    await queue.upsertJobScheduler('tick', { every: 60_000 })
    isReached = left <= 0
    left = Number.POSITIVE_INFINITY
    expect(inList(store, 'active').map(({ job }) => job?.id)).toEqual(taken ? [taken] : [])
  }
})

test('a child keeps its result if adding it again is rolled back', async () => {
  const store = new MemoryStore()
  const { addFlow, completeNext, recover, take } = await startProcess(store)
  await addFlow('first', 'second')
  await completeNext('one')
  const isLinked = () => inList(store, 'unprocessed').length === 2
  let resume = () => {}
  const resumed = new Promise<void>((resolve) => {
    resume = resolve
  })
  const stalling = await startProcess(store, () => isLinked() && resumed)
  const adding = stalling.addFlow('first')
  onTestFinished(async () => {
    resume()
    await adding
  })
  await expect.poll(isLinked).toBe(true)
  skipTime(6_000)
  await recover()
  await expect.poll(() => inList(store, 'flows')).toEqual([])
  await completeNext('two')
  const parent = (await take()) as Job
  expect(parent.deferredFailure).toBeUndefined()
  expect(await parent.getChildrenValues()).toEqual({ 'bull:q:first': 'one', 'bull:q:second': 'two' })
})

/** A running parent gets one of its two children again, and returns to the queue after that child has run. */
async function repeatChild() {
  const store = new MemoryStore()
  const { addFlow, completeNext, take } = await startProcess(store)
  await addFlow('first', 'second')
  await completeNext('one')
  await completeNext('two')
  const parent = (await take()) as Job
  await addFlow('first')
  const [link] = inList(store, 'unprocessed')
  const { storedKey, ...staleLink } = link as NonNullable<typeof link>
  const child = (await take()) as Job
  child.opts.removeOnComplete = false
  await child.moveToCompleted('again', 'token', false)
  await parent.moveToWait('token')
  return { store, take, restoreStaleLink: () => store.write(storedKey, staleLink) }
}

test('a restored parent receives the result of a repeated child whose link is stale', async () => {
  const { take, restoreStaleLink } = await repeatChild()
  restoreStaleLink()
  expect(await (await take())?.getChildrenValues()).toEqual({
    'bull:q:first': 'again',
    'bull:q:second': 'two',
  })
})

test('a restored parent fails if a result is missing, although it gained a child while it ran', async () => {
  const { store, take } = await repeatChild()
  for (const { storedKey, child } of store.live())
    if (child?.id === 'second') store.write(storedKey, undefined)
  expect((await take())?.deferredFailure).toBe('a child job is missing from the restored backup')
})

test('a restored parent does not run if the failure of its child is linked, but not yet applied', async () => {
  const store = new MemoryStore()
  const { addFlow, completeNext, take } = await startProcess(store)
  await addFlow('first')
  await completeNext('one')
  const { storedKey, ...link } = inList(store, 'processed')[0]
  store.write(storedKey, { ...link, list: link.list.replace('processed', 'failed'), value: undefined })
  expect((await take())?.deferredFailure).toBe('child bull:q:first failed')
})

test.each([
  ['fails', false, 'child bull:q:child failed'],
  ['runs once that child has completed again', true, undefined],
])('a retried parent whose child was retried and has failed %s', async (_, isRepaired, failure) => {
  const { queue, flows, completeNext, take } = await startProcess(new MemoryStore())
  const node = (jobId: string, opts = {}) => ({ name: jobId, queueName: 'q', opts: { jobId, ...opts } })
  const failNext = async () => (await take())?.moveToFailed(new Error('failed'), 'token', false)
  const retry = async (id: string, state?: 'completed') => (await queue.getJob(id))?.retry(state)
  await flows.add({ ...node('parent'), children: [node('child', { failParentOnFailure: true })] })
  await completeNext('one')
  await failNext()
  await retry('child', 'completed')
  await failNext()
  if (isRepaired) await retry('child').then(() => completeNext('again'))
  await retry('parent')
  const parent = await take()
  expect([parent?.id, parent?.deferredFailure]).toEqual(['parent', failure])
})

type Process = Awaited<ReturnType<typeof startProcess>>
type Fault = Parameters<Faults['happens']>[0]

/** Starts a process that suffers `fault` in its first write after `isDue`, and retries after `meanwhile`. */
async function startWithFault(
  store: MemoryStore,
  fault: Fault,
  isDue: () => boolean,
  meanwhile: () => Promise<void>,
) {
  let hasHappened = false
  let waiting: Promise<void> | undefined
  const intercept = () => {
    if (hasHappened) waiting ??= meanwhile()
    return waiting
  }
  const started = await startProcess(store, intercept, (possible) => {
    if (hasHappened || possible !== fault || !isDue()) return false
    hasHappened = true
    return true
  })
  return { ...started, hasHappened: () => hasHappened }
}

/** Records the name of every job that a worker takes. */
function recordStarts(store: MemoryStore): string[] {
  const names: string[] = []
  store.onWrite = (before, after) => {
    if (before?.list === 'wait' && after?.list === 'active') names.push(`${after.job?.name}`)
  }
  return names
}

const keepLast = { deduplication: { id: 'once', keepLastIfActive: true } }
const complete = (job: Job | undefined) => job?.moveToCompleted('done', 'token', false)

/**
 * Adds the job `held` while `first` is active. The write of the marker suffers `fault`, and `meanwhile` runs
 * before the retry. It returns the job that it leaves active. The result names all jobs that ever start.
 */
async function holdBack(
  fault: Fault,
  removeOnComplete: boolean,
  meanwhile: (other: Process, first: Job | undefined) => Promise<Job | undefined>,
): Promise<string[]> {
  const store = new MemoryStore()
  const starts = recordStarts(store)
  const other = await startProcess(store)
  await other.queue.add('first', {}, keepLast)
  let active = await other.take()
  let isDue = false
  const producer = await startWithFault(
    store,
    fault,
    () => isDue,
    async () => {
      active = await meanwhile(other, active)
    },
  )
  // The first addition reserves ids, so that the next one writes only the marker.
  await producer.queue.add('superseded', {}, keepLast)
  isDue = true
  await producer.queue.add('held', {}, { ...keepLast, removeOnComplete })
  expect(producer.hasHappened()).toBe(true)
  await complete(active)
  while (inList(store, 'wait').length > 0) await complete(await other.take())
  return starts
}

test.each([
  ['has started', false, false],
  ['has finished', true, false],
  ['has finished and been removed', true, true],
])('a held-back job runs once if it %s before its producer retries', async (_, finishes, isRemoved) => {
  const starts = await holdBack('lost acknowledgement', isRemoved, async (other, first) => {
    await complete(first)
    if (finishes) await other.completeNext('done')
    return other.take()
  })
  expect(starts).toEqual(['first', 'held'])
})

test('a held-back job is added after a lost request, although an earlier one has started', async () => {
  const starts = await holdBack('lost request', true, async (other, first) => {
    await complete(first)
    return other.take()
  })
  expect(starts).toEqual(['first', 'superseded', 'held'])
})

test('a producer recognizes its held-back job in a marker that was lifted before the retry', async () => {
  const store = new MemoryStore()
  const other = await startProcess(store)
  const { id } = await other.queue.add('first', {}, keepLast)
  await other.take()
  const isHeld = () => inList(store, 'markers')[0]?.rank === 1
  const producer = await startWithFault(store, 'lost acknowledgement', isHeld, async () => {
    await other.queue.removeDeduplicationKey('once')
  })
  expect((await producer.queue.add('held', {}, keepLast)).id).toBe(id)
  expect(producer.hasHappened()).toBe(true)
})

test('a stale read of a marker does not make a producer add its finished job again', async () => {
  const store = new MemoryStore()
  const starts = recordStarts(store)
  const other = await startProcess(store)
  let left = Number.POSITIVE_INFINITY
  const reader = await startProcess(store, () => --left === 0 && other.completeNext('done'))
  const isPublished = () => inList(store, 'wait').length > 0
  const producer = await startWithFault(store, 'lost acknowledgement', isPublished, async () => {
    // The job runs after the reader has read the marker, and before it reads the job.
    left = 2
    await reader.queue.getDeduplicationJobId('once')
  })
  await producer.queue.add(
    'job',
    {},
    { deduplication: { id: 'once', replace: true }, removeOnComplete: true },
  )
  expect(starts).toEqual(['job'])
  expect(inList(store, 'wait')).toEqual([])
})

test('the flow of a dead producer is rolled back although the wall clock has moved backwards', async () => {
  const store = new MemoryStore()
  const other = await startProcess(store)
  let hasStalled = false
  const { addFlow } = await startProcess(store, async () => {
    if (hasStalled || inList(store, 'adding').length === 0) return
    hasStalled = true
    skipTime(-3_600_000)
    await other.recover()
    while (store.live().some(({ job }) => job)) await noFaults.point()
  })
  await addFlow('child')
  expect([hasStalled, (await other.take())?.id]).toEqual([true, 'child'])
})

test.each(['lost request', 'lost acknowledgement'] as const)(
  'a flow runs once if another process recovers it after a %s of any write',
  async (fault) => {
    for (let write = 1, isReached = true; isReached; write++) {
      const store = new MemoryStore()
      const starts = recordStarts(store)
      const other = await startProcess(store)
      const drain = async () => {
        while (inList(store, 'wait').length > 0) await complete(await other.take())
      }
      let left = write
      const isDue = () => --left === 0
      const producer = await startWithFault(store, fault, isDue, async () => {
        skipTime(6_000)
        await other.recover()
        while (inList(store, 'flows').length + inList(store, 'adding').length > 0) await noFaults.point()
        await drain()
      })
      await producer.addFlow('child')
      await drain()
      expect(starts, `write ${write}`).toEqual(['child', 'parent'])
      isReached = producer.hasHappened()
    }
  },
)

test('a producer never takes the removal of its aborted flow for a commit', async () => {
  const store = new MemoryStore()
  const until = async (holds: () => boolean) => {
    while (!holds()) await noFaults.point()
  }
  const isStaged = () => inList(store, 'unprocessed').length > 0
  let hasAborted = false
  let hasStalled = false
  store.onWrite = (before, after) => {
    hasAborted ||= before?.list === 'flows' && after?.gone !== undefined
  }
  // This worker aborts the flow and reads the result, and continues when the producer has staged its jobs.
  let left = 3
  const slow = await startProcess(store, () => hasAborted && --left <= 0 && until(() => hasStalled))
  const other = await startProcess(store)
  const intercept = async () => {
    if (!hasAborted && inList(store, 'flows').length > 0) {
      skipTime(6_000)
      await slow.recover()
      await until(() => left <= 0)
    }
    if (hasStalled || !isStaged()) return
    hasStalled = true
    for (let turn = 0; turn < 200; turn++) await noFaults.point()
    skipTime(12_000)
    await other.recover()
    await until(() => !store.live().some(({ job }) => job))
  }
  const producer = await startProcess(
    store,
    intercept,
    (fault) => fault === 'lost acknowledgement' && !hasAborted && inList(store, 'flows').length > 0,
  )
  await producer.addFlow('child')
  expect([hasStalled, (await other.take())?.id]).toEqual([true, 'child'])
})

test('a debounced job runs once if its period ends before its producer retries', async () => {
  const store = new MemoryStore()
  const starts = recordStarts(store)
  const other = await startProcess(store)
  const isMarked = () => inList(store, 'markers').length > 0
  const producer = await startWithFault(store, 'lost acknowledgement', isMarked, async () => {
    await other.queue.getDeduplicationJobId('once')
    await other.completeNext('done')
    skipTime(25_000)
  })
  const deduplication = { id: 'once', ttl: 20_000, replace: true }
  await producer.queue.add('job', {}, { deduplication, removeOnComplete: true })
  expect(await other.queue.getDeduplicationJobId('once')).toBeNull()
  expect([starts, inList(store, 'wait')]).toEqual([['job'], []])
})

test('a restored child keeps its result if two processes complete its addition', async () => {
  for (let step = 1; step <= 30; step++) {
    const store = new MemoryStore()
    const other = await startProcess(store)
    let staged: object | undefined
    store.onWrite = (_, after) => {
      if (after?.job?.id === 'child') staged ??= after
    }
    await other.addFlow('child')
    await other.completeNext('one')
    const parent = (await other.take()) as Job
    store.write('job:bull:q:child', { ...staged, staging: { ...staged.staging, flow: undefined } })
    let left = Number.POSITIVE_INFINITY
    const settle = ({ queue }: Process) => queue.add('child', {}, { jobId: 'child' })
    const slow = await startProcess(store, () => --left === 0 && settle(other))
    left = step
    await settle(slow)
    left = Number.POSITIVE_INFINITY
    expect(await parent.getChildrenValues(), `step ${step}`).toEqual({ 'bull:q:child': 'one' })
  }
})

test.each([
  ['fails', (job: Job) => job.moveToFailed(new Error('no'), 'token'), 'waiting-children', undefined],
  ['completes', (job: Job) => job.moveToCompleted('two', 'token', false), 'waiting', 'two'],
])('a restored result from before a retry is dropped when the child %s', async (_, finish, state, result) => {
  const store = new MemoryStore()
  const { queue, addFlow, take, completeNext } = await startProcess(store)
  const { job: parent } = await addFlow('sibling')
  const sibling = (await take()) as Job
  const child = await queue.add('child', {}, { jobId: 'child', parent: { id: 'parent', queue: 'bull:q' } })
  await completeNext('one')
  const [{ storedKey, ...link }] = inList(store, 'processed')
  await child.retry('completed')
  store.write(storedKey, link)
  await finish((await take()) as Job)
  await complete(sibling)
  const values = await parent.getChildrenValues()
  expect([await parent.getState(), values['bull:q:child']]).toEqual([state, result])
})

test('a running parent keeps the restored result of a child whose own child fails', async () => {
  const store = new MemoryStore()
  const { flows, take, completeNext } = await startProcess(store)
  const node = (jobId: string, ...children: object[]) => ({
    name: jobId,
    queueName: 'q',
    opts: { jobId, removeOnComplete: true, removeOnFail: true, failParentOnFailure: jobId !== 'parent' },
    ...(children.length > 0 && { children }),
  })
  await flows.add(node('parent', node('child', node('grandchild', node('leaf')))))
  await completeNext('leaf')
  const restored = ['child', 'grandchild'].map((id) => [id, store.read(`job:bull:q:${id}`).value])
  await completeNext('two')
  await completeNext('one')
  const parent = (await take()) as Job
  // The result of the leaf is gone, so the grandchild fails without running, and then so does the child.
  for (const [id, value] of restored) store.write(`job:bull:q:${id}`, value)
  const other = await startProcess(store)
  const failures = []
  for (const _ of restored) {
    const job = (await other.take()) as Job
    failures.push(job.deferredFailure)
    await job.moveToFailed(new Error(job.deferredFailure), 'token')
  }
  expect(failures).toEqual([
    'a child job is missing from the restored backup',
    'child bull:q:grandchild failed',
  ])
  expect(await parent.getChildrenValues()).toEqual({ 'bull:q:child': 'one' })
  await parent.moveToCompleted('done', 'token', false)
})

test('a running parent keeps the restored result of a child whose own children are missing', async () => {
  const store = new MemoryStore()
  const { flows, take, completeNext } = await startProcess(store)
  const node = (jobId: string, ...children: object[]) => ({
    name: jobId,
    queueName: 'q',
    opts: { jobId, removeOnComplete: true, failParentOnFailure: jobId !== 'parent' },
    ...(children.length > 0 && { children }),
  })
  await flows.add(node('parent', node('child', node('grandchild'))))
  await completeNext('leaf')
  const released = store.read('job:bull:q:child').value
  await completeNext('one')
  const parent = (await take()) as Job
  store.write('job:bull:q:child', released)
  const child = (await (await startProcess(store)).take()) as Job
  expect(child.deferredFailure).toBe('a child job is missing from the restored backup')
  await child.moveToFailed(new Error(child.deferredFailure), 'token')
  expect(await parent.getChildrenValues()).toEqual({ 'bull:q:child': 'one' })
  await parent.moveToCompleted('done', 'token', false)
})

test.each([
  ['job stalled more than allowable limit', 'one'],
  ['job started more than allowable limit', 'one'],
  ['child process failed', undefined],
])('a restored child that fails with "%s" leaves its parent the result %s', async (reason, result) => {
  const store = new MemoryStore()
  const { queue, addFlow, take, completeNext } = await startProcess(store)
  const { job: parent } = await addFlow('sibling')
  await take()
  const opts = { jobId: 'child', failParentOnFailure: true, parent: { id: 'parent', queue: 'bull:q' } }
  await queue.add('child', {}, opts)
  const waiting = store.read('job:bull:q:child').value
  await completeNext('one')
  store.write('job:bull:q:child', waiting)
  const child = (await (await startProcess(store)).take()) as Job
  await child.moveToFailed(new Error(reason), 'token')
  expect((await parent.getChildrenValues())['bull:q:child']).toBe(result)
})

test('a retried child that fails because of its own child withdraws its earlier result', async () => {
  const { queue, flows, take, completeNext } = await startProcess(new MemoryStore())
  const node = (jobId: string, ...children: object[]) => ({
    name: jobId,
    queueName: 'q',
    opts: { jobId, failParentOnFailure: jobId !== 'parent' },
    ...(children.length > 0 && { children }),
  })
  await flows.add(node('parent', node('child', node('grandchild'))))
  await completeNext('leaf')
  await completeNext('one')
  const parent = (await take()) as Job
  for (const id of ['grandchild', 'child']) await (await queue.getJob(id))?.retry('completed')
  await ((await take()) as Job).moveToFailed(new Error('no'), 'token')
  const child = (await take()) as Job
  expect(child.deferredFailure).toBe('child bull:q:grandchild failed')
  await child.moveToFailed(new Error(child.deferredFailure), 'token')
  expect(await parent.getChildrenValues()).toEqual({})
})
