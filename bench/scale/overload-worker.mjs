// One sending process of overload.mjs.

import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { median } from '../tools.mjs'
import { serveCalls } from '../worker-process.mjs'
import { kinds, transports } from './overload-workloads.mjs'

const halfMs = 6_000
const calmMs = 8_000
const recoveredBelowMs = 200
/** A sender that falls behind still lets its event loop turn, as a server does between its requests. */
const callsPerTurnMax = 2_000

let cluster
let write
const ended = { stored: 0, refused: 0, indeterminate: 0 }
const since = (from) => performance.now() - from

async function open({ build, dir, kind, transport, sender }) {
  const { Cluster } = await import(pathToFileURL(`${build}/dist/ringspun.js`))
  cluster = await Cluster.open({
    dir: `${dir}/data`,
    conflicts: 'siblings',
    threads: 3,
    log: () => {},
    ...transports[transport],
  })
  const target = kinds[kind].open(cluster)
  let id = sender * 100_040_000
  write = () =>
    kinds[kind].write(target, id++).then(
      () => ++ended.stored,
      ({ outcome }) => void ended[outcome]++,
    )
}

/** Returns how many writes per second ended in each way while `work` ran. */
async function ratesDuring(work) {
  const [from, before] = [performance.now(), { ...ended }]
  await work(from)
  const rateOf = (outcome) => Math.round(((ended[outcome] - before[outcome]) * 1000) / since(from))
  return Object.fromEntries(Object.keys(ended).map((outcome) => [outcome, rateOf(outcome)]))
}

function callInLoops(callers, ms) {
  const loop = async (from) => {
    while (since(from) < ms) await write()
  }
  return ratesDuring((from) => Promise.all(Array.from({ length: callers }, () => loop(from))))
}

function offer(perSecond, ms) {
  return ratesDuring(async (from) => {
    for (let made = 0; since(from) < ms; await sleep(1)) {
      const due = Math.min(made + callsPerTurnMax, (since(from) * perSecond) / 1000)
      for (; made < due; made++) write()
    }
  })
}

async function capacity(callers) {
  await callInLoops(callers, 9_000)
  return (await callInLoops(callers, 4_000)).stored
}

async function flood(perSecond) {
  await offer(perSecond, halfMs)
  return offer(perSecond, halfMs)
}

async function burst(count) {
  const from = performance.now()
  await Promise.all(Array.from({ length: count }, write))
  return { ...ended, ms: Math.round(since(from)) }
}

async function recovery() {
  for (const from = performance.now(); since(from) < calmMs; await sleep(50)) {
    const calledAt = performance.now()
    if ((await write()) && since(calledAt) < recoveredBelowMs) return Math.round(calledAt - from)
  }
  return `over ${calmMs}`
}

async function sustained(times) {
  const perSecond = await capacity(256)
  const rates = await flood(times * perSecond)
  const [recoveredMs] = await Promise.all([recovery(), offer(perSecond / 5, calmMs)])
  return { capacity: perSecond, ...rates, share: (rates.stored / perSecond).toFixed(2), recoveredMs }
}

/** Writes one value at a time during a flood. */
async function trickle() {
  const latencies = []
  let failed = 0
  for (const from = performance.now(); since(from) < 2 * halfMs; await sleep(50)) {
    const calledAt = performance.now()
    if (!(await write())) failed++
    latencies.push(since(calledAt))
  }
  return { 'quiet failed': failed, 'quiet p50': median(latencies), 'quiet max': Math.max(...latencies) }
}

serveCalls({ open, burst, sustained, capacity, flood, trickle }, () => cluster?.close())
