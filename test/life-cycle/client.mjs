// One client of the cluster under test, in its own process or thread. It makes the calls of the rows on
// the test's command, and reports their outcomes. The test judges them (verdict.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { isMainThread, parentPort, Worker } from 'node:worker_threads'
import { load } from './build.mjs'
import { Fixture, listedKeys } from './fixture.mjs'
import { rows } from './rows/all.mjs'

const { Cluster, RingspunError } = await load('ringspun.js')
const { isTemporary } = await load('base/errors.js')
const { moveClock } = await load('runtime/threads/clock.js')

const patient = { timeout: 60_000 }
const tickMs = 10
const settleMsMax = 70_000

let fixture
let spareHandle
let closing
let hasSeenSlowNode = false
/** The calls that this client has started, by key. */
const calls = new Map()
const abort = new AbortController()
const stray = []
let resume
const resumed = new Promise((resolve) => {
  resume = resolve
})

process.on('unhandledRejection', (error) => stray.push(`unhandled rejection: ${error?.stack ?? error}`))
process.on('warning', (warning) => stray.push(`warning: ${warning.message}`))

/** Tells the test when the failure detector has fired, which a busy machine can cause at any time. */
function log(_level, text) {
  if (hasSeenSlowNode || !/suspects node|node \d+ is slow/.test(text)) return
  hasSeenSlowNode = true
  send({ hasSeenSlowNode }, () => {})
}

/** Counts the time in timer ticks, so that a pause of this thread is not blamed on the product. */
async function until(isDone, msMax = settleMsMax) {
  for (let ticks = 0; ticks < msMax / tickMs && !isDone(); ticks++) await sleep(tickMs)
  return isDone()
}

/** @returns {import('./rows/row.js').Cell} */
function cellOf({ key }, more) {
  const { lockTtl, isEmpty } = fixture.opening
  return {
    ...fixture,
    key,
    lockTtl,
    listed: isEmpty ? [] : listedKeys,
    waits: patient,
    halfway: async () => {},
    ...more,
  }
}

/** On a busy machine, a node can be so slow that another one replaces it as the decider of a write. */
function isFailover(error) {
  if (!(error instanceof RingspunError)) return false
  const { code, details, cause } = error
  return (
    (code === 'coordinator-lost' && ('stored' in details || 'coordinator' in details)) || isFailover(cause)
  )
}

/** Runs `work`, and returns a record that holds its outcome once it has settled. */
function track(work) {
  const startedAt = performance.now()
  const tracked = { outcome: { kind: 'pending' } }
  tracked.settled = (async () => {
    try {
      tracked.outcome = { kind: 'done', value: await work() }
    } catch (error) {
      // The log lags, and loses its last lines when a process is killed.
      for (const { text } of fixture?.cluster.status({ verbose: true }).decisions ?? []) log('info', text)
      const kind = error instanceof RingspunError ? error.outcome : 'wrong'
      tracked.outcome = {
        kind,
        code: error?.code,
        message: error?.message,
        isFailover: isFailover(error),
        ms: performance.now() - startedAt,
      }
    }
  })()
  return tracked
}

const hasSettled = ({ outcome }) => outcome.kind !== 'pending'

function start(call) {
  const row = rows[call.row]
  const progress = { isSuspended: false }
  const halfway = async () => {
    progress.isSuspended = true
    if (call.wave === 'suspended') await resumed
  }
  const waits =
    {
      suspended: { timeout: 300_000 },
      aborted: { ...patient, signal: abort.signal },
      timed: { timeout: 100 },
    }[call.wave] ?? patient
  const cell = cellOf(call, { waits, halfway })
  const tracked = track(async () => {
    if (call.delayMs > 0) await sleep(call.delayMs)
    if (fixture.opening.isEmpty && row.prepare) await despiteRecovery(() => row.prepare(cell))
    await row.call(cell)
  })
  calls.set(call.key, Object.assign(tracked, { progress }))
  return tracked
}

/** Repeats a step while the nodes are slow or recovering. A wrong result is never repeated. */
async function despiteRecovery(step) {
  const end = performance.now() + patient.timeout / 3
  for (let tries = 1; ; tries++) {
    try {
      return await step()
    } catch (error) {
      if (!isTemporary(error) || (tries >= 5 && performance.now() > end)) throw error
      await sleep(100)
    }
  }
}

const nodes = () => fixture.cluster.status().nodes

const commands = {
  /** The first calls start in the same tick in which the cluster has opened. */
  async open(opening, first = []) {
    const { handle, options } = opening
    const open = () => (handle ? Cluster.attach(handle) : Cluster.open({ ...options, log }))
    fixture = new Fixture(await open(), opening, open)
    closing = undefined
    first.forEach(start)
    return opening.isOwner ? fixture.cluster.handle() : undefined
  },
  async openSpareHandle() {
    spareHandle = await fixture.openAgain()
  },
  async prepare(all) {
    await despiteRecovery(() => fixture.fill(patient))
    await Promise.all(all.map((call) => despiteRecovery(() => rows[call.row].prepare?.(cellOf(call)))))
    await fixture.cluster.admin.flush()
  },
  start: (all) => all.forEach(start),
  async suspend(all) {
    const started = all.map(start)
    await until(() => started.every((each) => each.progress.isSuspended || hasSettled(each)))
  },
  /** Starts the calls, and runs a command as soon as `count` of them have settled. */
  async interrupt(all, count, command, ...given) {
    const started = all.map(start)
    let left = count
    if (left > 0)
      await new Promise((resolve) => {
        for (const { settled } of started) void settled.then(() => --left === 0 && resolve())
      })
    return commands[command](...given)
  },
  resume: () => resume(),
  async settle(all, msMax) {
    await until(() => all.every(({ key }) => hasSettled(calls.get(key))), msMax)
    return commands.outcomes()
  },
  outcomes: () => new Map([...calls].map(([key, { outcome }]) => [key, outcome])),
  /** Runs `state` or `reuse` for calls that any client has made. */
  async audit(step, all) {
    const run = async (call) => {
      const value = await despiteRecovery(() => rows[call.row][step](cellOf(call)))
      return step === 'state' ? value : undefined
    }
    // The response follows all announcements of new buckets.
    await fixture.cluster.admin.hints()
    const steps = all.map((call) => track(() => run(call)))
    await until(() => steps.every(hasSettled))
    return steps.map(({ outcome }) => outcome)
  },
  async leftovers() {
    const open = () => fixture.cluster.status().requestsInFlight
    return (await until(() => open() === 0)) ? [] : [`${open()} requests stay in flight`]
  },
  stray: () => stray.splice(0),
  startClosing(all = []) {
    all.forEach(start)
    closing ??= fixture.cluster.close()
    closing.catch(() => {})
    resume()
  },
  async close() {
    await fixture.closeQueues()
    await Promise.all([closing ?? fixture.cluster.close(), spareHandle?.close()])
  },
  /** Reports the outcomes so far. The client then blocks until it is killed. */
  freeze: () => commands.outcomes(),
  abort: () => abort.abort(),
  signal: (pid, name) => process.kill(pid, name),
  stepClock: (ms) => moveClock(ms),
  fault: (name, ...given) => fixture.cluster.faults[name](...given),
  async recovered() {
    if (
      !(await until(() => nodes().every(({ state, complete }) => ['up', 'slow'].includes(state) && complete)))
    )
      throw new Error(`the nodes have not recovered: ${nodes().map(({ state }) => state)}`)
  },
  /** Uses up some of the space that the nodes have reserved. Returns true once they are all full. */
  async exhaust() {
    const ballast = Buffer.alloc(256 * 1024, 1)
    await fixture
      .bucket('latest')
      .put('ballast', ballast, { w: 1, dw: 1 })
      .catch(() => sleep(tickMs))
    return nodes().every(({ state }) => state === 'full')
  },
  /** After this, only what the product has left behind can keep the thread or process alive. */
  leave: () => void setImmediate(() => (parentPort ? parentPort.close() : process.disconnect())),
  startThread() {
    thread = new Worker(new URL(import.meta.url))
    thread.on('message', (reply) => process.send(reply))
    threadExited = new Promise((resolve) => thread.once('exit', resolve))
  },
  killThread: () => thread.terminate(),
  threadExited: () => threadExited,
}

let thread
let threadExited

function send(reply, sent) {
  if (isMainThread) return process.send(reply, sent)
  parentPort.postMessage(reply)
  sent()
}

async function receive({ id, isForThread, command, given }) {
  if (isForThread) return thread.postMessage({ id, command, given })
  const tracked = track(() => commands[command](...given))
  await tracked.settled
  send({ id, outcome: tracked.outcome }, () => {
    if (given.includes('freeze')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  })
}

;(parentPort ?? process).on('message', receive)
