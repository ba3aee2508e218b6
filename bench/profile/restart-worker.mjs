// Runs one program of restart.mjs in a new process, and prints its figures as JSON.

import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

const { program, build, dir, objects } = JSON.parse(process.argv[2])
const measuredMs = 10_000
const getEveryMs = 10
const getsPerPut = 10
const warmMsMax = 600_000

const { Cluster } = await import(pathToFileURL(`${build}/dist/ringspun.js`))
const cluster = await Cluster.open({ dir, threads: 3 })
const openedAt = performance.now()
const users = cluster.bucket('users', { conflicts: 'last-write-wins' })

const elapsedMs = () => performance.now() - openedAt
const anyKey = () => `user:${Math.floor(Math.random() * objects)}`
const newUser = (id) => ({ id, text: Math.random().toString(36).repeat(20) })
const p99 = (times) => times.sort((a, b) => a - b)[Math.floor(0.99 * times.length)]

function cpuSeconds() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

async function getInTurn(count) {
  for (let done = 0; done < count; done++) await users.get(anyKey())
}

/** Resolves to the seconds from the open until every node has all rows in memory. It sends no request. */
async function untilWarm() {
  while (cluster.status().nodes.some((node) => !(node.objects >= objects))) {
    if (elapsedMs() > warmMsMax) throw new Error('the rows do not fit into memory: use fewer --objects')
    await sleep(250)
  }
  return elapsedMs() / 1000
}

const programs = {
  async fill() {
    for (let first = 0; first < objects; first += 1_000) {
      const ids = Array.from({ length: Math.min(1_000, objects - first) }, (_, at) => first + at)
      await users.putMany(ids.map((id) => [`user:${id}`, newUser(id)]))
    }
  },

  /** Reads a few rows, and then waits two seconds for something else. */
  async script() {
    await getInTurn(20)
    await sleep(2_000)
  },

  async loop() {
    await getInTurn(1_000)
    return { ms: elapsedMs() }
  },

  /** Makes 100 gets and 10 puts a second, until the measurement is over and the rows are in memory. */
  async service() {
    const [gets, puts, calls] = [[], [], []]
    const cpuBefore = cpuSeconds()
    const cores = sleep(measuredMs).then(() => (cpuSeconds() - cpuBefore) / (elapsedMs() / 1000))
    let warmSeconds
    const warmed = untilWarm().then((seconds) => {
      warmSeconds = seconds
    })
    const send = (times, call) => {
      const sentAt = elapsedMs()
      calls.push(call().then(() => sentAt < measuredMs && times.push(elapsedMs() - sentAt)))
    }
    for (let tick = 0; elapsedMs() < measuredMs || warmSeconds === undefined; tick++) {
      await sleep(Math.max(0, tick * getEveryMs - elapsedMs()))
      send(gets, () => users.get(anyKey()))
      if (tick % getsPerPut === 0) send(puts, () => users.put(anyKey(), newUser(tick)))
    }
    await Promise.all([warmed, ...calls])
    return { cores: await cores, getP99: p99(gets), putP99: p99(puts), warmSeconds }
  },

  async idle() {
    return { warmSeconds: await untilWarm() }
  },
}

const figures = await programs[program]()
await cluster.close()
console.log(JSON.stringify({ ...figures, cpuSeconds: cpuSeconds() }))
