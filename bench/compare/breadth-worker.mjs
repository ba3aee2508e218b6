// One store's process in a group of rows of breadth.mjs. It counts the CPU time of its own threads, of its
// children and of its server, so no store pays for another's background work.

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { rowsOf } from '../sample-rows.mjs'
import { openers } from '../stores/buckets.mjs'
import { familyMicros } from '../tools.mjs'
import { serveCalls } from '../worker-process.mjs'
import { groupsAt } from './breadth-workloads.mjs'

/** The peers have little JavaScript to compile, and vary less. */
const peerShares = { warmUp: 0.2, measured: 0.5 }
const checkEveryMs = 20
/** ringspun starts to load its stores into memory three seconds after it has opened. */
const preloadAfterMs = 3_500

let settings
let group
/** The open store, with the functions below that a row may call. Undefined while it is closed. */
let store
let calls = 0

const cpuMicros = () => familyMicros(store?.pids ?? [])

async function open() {
  const opened = await openers[settings.kind]({ ...settings, mode: group.mode })
  store = opened && { ...opened, dir: settings.dir, shutDown, settle }
}

async function shutDown() {
  await store?.close()
  store = undefined
}

/** Waits until ringspun's background work has ended: a second with less than 4% of a core, or a minute. */
async function settle({ hasJustOpened = false } = {}) {
  if (hasJustOpened) await sleep(preloadAfterMs)
  for (let checks = 0, quiet = 0; checks < 200 && quiet < 3; checks++) {
    const before = cpuMicros()
    await sleep(300)
    quiet = cpuMicros() - before < 12_000 ? quiet + 1 : 0
  }
}

/** Opens and fills the store. Returns false if it is not installed. */
async function prepare(given) {
  settings = given
  group = groupsAt(settings.scale)[settings.group]
  await open()
  if (store === undefined) return false
  await store.load(rowsOf(group.keys))
  // Otherwise the build that takes the first turn would pay for the load's flush, and the other would not.
  await store.cluster?.admin.flush()
  if (group.isReopened) {
    await shutDown()
    await open()
    if (settings.kind === 'ringspun') await settle({ hasJustOpened: true })
  }
  return true
}

/** Repeats a call for `seconds` of this process's CPU time, so that a busy machine does not shorten it. */
async function repeat(call, { inFlight = 1, pauseMs }, seconds) {
  // A paced row mostly sleeps, so it runs for four times as long by the clock.
  const spent = () => (pauseMs ? performance.now() / 4_000 : familyMicros([]) / 1e6)
  const [end, first] = [spent() + seconds, calls]
  let checkedAt = performance.now()
  let isOver = false
  const caller = async () => {
    while (!isOver) {
      const result = call(calls++)
      if (result?.then) await result
      if (pauseMs) await sleep(pauseMs)
      if (performance.now() - checkedAt < checkEveryMs) continue
      checkedAt = performance.now()
      isOver ||= spent() >= end
      if (inFlight === 1) await nextTurn()
    }
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  return calls - first
}

/** Returns the CPU time and the elapsed time of a row, in microseconds per item. */
async function measure(id) {
  const { kind, warmUp, seconds } = settings
  const row = group.rows[id]
  const isPeer = kind !== 'ringspun'
  if (row.needs !== undefined) await shutDown()
  if (store === undefined && row.needs !== 'closed') await open()
  const input = await row.setup?.[kind]?.(store)
  const target = row.inFlight && store.pipelined ? { ...store, client: store.pipelined } : store
  const call = (i) => row[kind](target, i, input)
  if (!row.runsOnce) await repeat(call, row, warmUp * (isPeer ? peerShares.warmUp : (row.warmUp ?? 1)))
  const [before, startedAt] = [cpuMicros(), performance.now()]
  let count = 1
  if (row.needs === 'closed') await open().then(() => row[kind](store))
  else if (row.runsOnce) await call(0)
  else count = await repeat(call, row, seconds * (isPeer && !row.pauseMs ? peerShares.measured : 1))
  const items = count * (row.items ?? 1)
  const elapsed = (1_000 * (performance.now() - startedAt)) / items
  return { cpu: (cpuMicros() - before) / items, elapsed: row.pauseMs ? undefined : elapsed }
}

serveCalls({ prepare, measure }, shutDown)
