// Searches for stale reads in the build given as the first argument. One thread reads continuously while this
// thread changes keys in random order. If a directory is given, the reader is another process,
// and the holder process is killed several times. Prints the number of reads, the number of hits and the
// violations. With threads, the run stops at the first violation. A final argument `socket` makes both
// processes use the socket.
//
// Each value has a version, and each key has a floor, the lowest version that a read may return. The floor is
// raised after a change has returned, so a read that starts later must not see an earlier version. `ends`
// holds the time at which the floor's version expires.

import { fork } from 'node:child_process'
import { on, once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause, setImmediate } from 'node:timers/promises'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { huntPlaces } from './stale-places.mjs'

const [, , dist, seed = '1', stepsWanted = '1000', dir, memory] = process.argv
const steps = Number(stepsWanted)
const { Cluster } = await import(new URL('index.js', isMainThread ? dist : workerData.dist).href)

const keys = 200
const hotKeys = 10
const tags = 8
const names = Array.from({ length: keys }, (_, key) => `key ${key}`)
/** Every fourth key is in a namespace. Tags are assigned round-robin. */
const isInside = (key) => key % 4 === 0
const tagOf = (key) => `tag ${key % tags}`
const stopAt = keys

/** Mulberry32, a seeded random number generator. */
function randomOf(start) {
  let state = start
  return (below) => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) % below
  }
}

/** Picks a key, with a bias toward a few hot keys. */
const drawKey = (random) => random(random(2) === 0 ? hotKeys : keys)

function open(cluster) {
  const cache = cluster.cache('hunt', { ttl: 600_000, jitter: 0, values: 'shared' })
  const inside = cache.namespace('inside')
  return { cache, inside, partOf: (key) => (isInside(key) ? inside : cache) }
}

/** The reader process. It opens the same directory and receives the floors as messages. */
async function lookFromProcess() {
  const floors = new Int32Array(keys + 1)
  const ends = new Float64Array(keys)
  process.on('message', ([key, least, end]) => {
    floors[key] = least
    ends[key] = end
  })
  const cluster = await Cluster.open({ dir, shared: { memory }, log: () => {} })
  const found = await look({ cluster, floors, ends, ready: () => process.send('ready') })
  process.send(found, () => process.disconnect())
}

async function lookFromThread({ handle, floors, ends }) {
  const ready = () => parentPort.postMessage('ready')
  const stop = () => Atomics.store(floors, stopAt, 1)
  // A change in node status invalidates the decoded values, and could mask a failure to drop them on close.
  // So the check runs first, when such changes are rarer.
  const closed = []
  for (let tries = 0; tries < 5 && closed.length === 0; tries++) {
    const cluster = await Cluster.attach(handle)
    // A newly attached thread finds nothing in shared memory until it has received a message from the nodes.
    await succeeds(open(cluster).cache.get(names[1]))
    closed.push(...(await findClosed(cluster)))
  }
  if (closed.length > 0) stop()
  const found = await look({ cluster: await Cluster.attach(handle), floors, ends, ready, stop })
  parentPort.postMessage({ ...found, faults: [...closed, ...found.faults] })
}

async function look({ cluster, floors, ends, ready, stop = () => {} }) {
  const { partOf } = open(cluster)
  const random = randomOf(7)
  const faults = []
  let [looks, hits] = [0, 0]
  ready()
  while (Atomics.load(floors, stopAt) === 0) {
    // A clear waits for this thread's event loop, so a long synchronous run reads keys in the middle of a
    // clear.
    for (let left = !memory && random(10) === 0 ? 20_000 : 500; left > 0; left--) {
      const key = drawKey(random)
      const least = Atomics.load(floors, key)
      const end = ends[key]
      const at = Date.now()
      const value = memory ? await partOf(key).get(names[key]) : partOf(key).peek(names[key])?.value
      looks++
      if (value === undefined) continue
      hits++
      const { version } = value
      if (version < least) faults.push(`key ${key}: ${version}, not ${least}`)
      if (version === least && end <= at) faults.push(`key ${key}: expired for ${at - end} ms`)
    }
    if (faults.length > 0) stop()
    await setImmediate()
  }
  return { looks, hits, faults: [...faults, ...(await findClosed(cluster))] }
}

/** Closes the cluster, and returns the keys that can still be read. */
async function findClosed(cluster) {
  const { partOf } = open(cluster)
  // A value is cached in decoded form on its second read. This ensures that some are cached when the cluster
  // closes.
  for (let read = 0; read < 3; read++) for (const [key, name] of names.entries()) partOf(key).peek(name)
  await cluster.close()
  const isFound = (name, key) => {
    try {
      return partOf(key).peek(name) !== undefined
    } catch {
      return false
    }
  }
  return names.filter(isFound).map((name) => `${name}: closed`)
}

/**
 * Blocks this thread, so that the values are set and the reader finds them before the bucket gets its new
 * generation.
 */
async function holdUp() {
  for (let turn = 0; turn < 50; turn++) await undefined
  const until = performance.now() + 5
  while (performance.now() < until);
}

/**
 * Returns false if the nodes did not respond in time, as can happen on a busy machine. The floors must then
 * stay unchanged.
 */
async function succeeds(change) {
  try {
    await change
    return true
  } catch (error) {
    if (error.outcome === undefined) throw error
    return false
  }
}

/** Writes unrelated entries to create memory pressure. */
function crowd(cache, random) {
  const value = 'x'.repeat(8_000)
  return succeeds(Promise.all(Array.from({ length: 10 }, () => cache.set(`other ${random(1_000)}`, value))))
}

/** Creates a writer that changes keys in random order and records their floors. */
function openWriter(cluster, tell, random) {
  const { cache, inside, partOf } = open(cluster)
  const versions = new Int32Array(keys)
  const floors = new Int32Array(keys)
  const all = names.map((_, key) => key)
  const raise = (key, least, end) => {
    if (least <= floors[key]) return
    floors[key] = least
    tell(key, least, end)
  }
  /** Runs a change after which the keys' earlier values must not be found. */
  const remove = async (some, change) => {
    const least = some.map((key) => versions[key] + 1)
    if (!(await succeeds(change()))) return
    for (const [i, key] of some.entries()) raise(key, least[i], Number.POSITIVE_INFINITY)
  }
  const set = async (key, ttl = 600_000) => {
    const version = ++versions[key]
    const value = { version, text: 'x'.repeat(random(300)) }
    const change = partOf(key).set(names[key], value, { ttl, tags: [tagOf(key)] })
    if (await succeeds(change)) raise(key, version, Date.now() + ttl)
  }
  const forget = (key) => remove([key], () => partOf(key).delete(names[key]))
  const setAll = (some) => Promise.all(some.map((key) => set(key)))
  const changes = [
    [60, () => set(drawKey(random))],
    [15, () => set(drawKey(random), 5 + random(30))],
    [10, () => forget(drawKey(random))],
    [10, () => crowd(cache, random)],
    [
      2,
      () => {
        const tag = random(tags)
        const some = all.filter((key) => key % tags === tag && !isInside(key))
        return remove(some, () => cache.invalidate(`tag ${tag}`)).then(() => setAll(some.slice(1)))
      },
    ],
    [1, () => remove(all.filter(isInside), () => inside.clear())],
    // A value that is set during a clear may survive it. A later delete must remove it.
    [
      2,
      async () => {
        const hot = all.slice(0, hotKeys)
        await remove(all, () => Promise.all([cache.clear(), setAll(hot), holdUp()]))
        await Promise.all(hot.map(forget))
        await pause(2)
        await setAll(all)
      },
    ],
  ]
  return {
    setAll: () => setAll(all),
    forget,
    /**
     * Writes by message leave no record in the cache front, so only the reader's other checks notice them.
     */
    useMessages(isOn) {
      cluster.core.current.caches.holdsWrites = () => isOn
    },
    drain() {
      cache.stats()
      return pause(1)
    },
    /** Returns the keys that this thread can read. */
    find: () => all.filter((key) => partOf(key).peek(names[key]) !== undefined),
    change() {
      let drawn = random(100)
      const [, change] = changes.find(([share]) => {
        drawn -= share
        return drawn < 0
      })
      return change()
    },
  }
}

/**
 * Returns the keys that this thread can still read while it is cut off from every node. It also deletes a
 * key, which takes five seconds and is recorded only in shared memory. The reader thread can still reach the
 * nodes, which hold the old value.
 */
async function findCutOff(cluster, writer) {
  writer.useMessages(true)
  await writer.setAll()
  await pause(20)
  for (let read = 0; read < 3; read++) writer.find()
  for (const { node } of cluster.status().nodes) cluster.faults.isolate(node)
  const found = writer.find()
  await writer.forget(0)
  await pause(5)
  cluster.faults.heal()
  return found
}

/** Runs the reader in a thread of this process, while nodes join, die and lose their memory. */
async function huntInThreads(random) {
  const places = await huntPlaces(dist, random, steps * 50)
  if (places.faults.length > 0) return { ...places, looks: 0, hits: 0 }
  const sizes = { nodes: 3, partitions: 8, memory: 4 * 1024 * 1024, valueBytesMax: 64 * 1024 }
  const cluster = await Cluster.open({ ...sizes, log: () => {} })
  const floors = new Int32Array(new SharedArrayBuffer(4 * (keys + 1)))
  const ends = new Float64Array(new SharedArrayBuffer(8 * keys))
  const isOver = () => Atomics.load(floors, stopAt) === 1
  const tell = (key, least, end) => {
    ends[key] = end
    Atomics.store(floors, key, least)
  }
  const writer = openWriter(cluster, tell, random)
  await writer.setAll()
  const data = { dist, handle: cluster.handle(), floors, ends }
  const looker = new Worker(new URL(import.meta.url), { workerData: data })
  const messages = on(looker, 'message')
  await messages.next()
  const joinNode = async () => {
    writer.useMessages(true)
    await writer.setAll()
    await pause(20)
    cluster.admin.plan({ join: 1 })
    await cluster.admin.commit()
    while (cluster.admin.transfers().isChanging) await pause(5)
    // The previous owners of the moved keys keep their replicas for a while.
    await writer.setAll()
    await pause(5)
  }
  await change(writer, [joinNode, () => cluster.faults.kill(1), () => cluster.faults.wipe(2)], isOver)
  const cutOff = isOver() ? [] : await findCutOff(cluster, writer)
  if (!isOver()) await writer.setAll()
  tell(stopAt, 1)
  const [{ looks, hits, faults }] = (await messages.next()).value
  await cluster.close()
  return { looks, hits, faults: [...faults, ...cutOff.map((key) => `key ${key}: cut off`)] }
}

/** Runs the reader in another process, while the holder process is suspended once and killed repeatedly. */
async function huntInProcesses(random) {
  const cluster = await Cluster.open({
    dir,
    shared: { lingerMs: 0, memory },
    nodes: 3,
    partitions: 8,
    log: () => {},
  })
  const looker = fork(new URL(import.meta.url), process.argv.slice(2), {
    env: { ...process.env, LOOKS: '1' },
    // JSON cannot represent the infinite expiry times.
    serialization: 'advanced',
  })
  await once(looker, 'message')
  const writer = openWriter(cluster, (...floor) => looker.send(floor), random)
  await writer.setAll()
  const send = (signal) => () =>
    process.kill(Number(readFileSync(join(dir, 'processes', 'pid'), 'latin1')), signal)
  const suspend = () => {
    send('SIGSTOP')()
    return Promise.all([writer.forget(0), pause(3_000).then(send('SIGCONT'))])
  }
  // Unlike SIGINT, these two signals do not let the changes continue while a standby loads.
  const stop = () => send('SIGHUP')() && send('SIGTERM')()
  const kill = send('SIGKILL')
  await change(writer, [suspend, ...(memory ? [stop, kill] : [kill, kill, kill])])
  looker.send([stopAt, 1])
  const [found] = await once(looker, 'message')
  await cluster.close()
  return found
}

/** Makes the changes, and injects the faults at even intervals between them. */
async function change(writer, troubles, isOver = () => false) {
  const every = Math.ceil(steps / (troubles.length + 1))
  for (let step = 1; step <= steps && !isOver(); step++) {
    writer.useMessages(step % 160 >= 80)
    await writer.change()
    if (step % 4 === 0) await writer.drain()
    if (step % every === 0) await troubles.shift()?.()
  }
}

if (!isMainThread) await lookFromThread(workerData)
else if (process.env.LOOKS === '1') await lookFromProcess()
else {
  const random = randomOf(Number(seed))
  const { looks, hits, faults } = await (dir === undefined ? huntInThreads(random) : huntInProcesses(random))
  process.stdout.write(JSON.stringify({ looks, hits, faults: faults.length, first: faults.slice(0, 5) }))
}
