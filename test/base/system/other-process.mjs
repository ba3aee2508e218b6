// A process that maps the shared memory of the test's process. It runs the test's commands one at a time, and
// reports the results.

const url = (module) => new URL(`../../../dist/${module}.js`, import.meta.url).href
const { openMemory } = await import(url('base/system/shared-memory'))
const { StatusTable } = await import(url('runtime/shared/status-table'))
const { Doorbell, Ringer } = await import(url('runtime/threads/doorbell'))
const { Leases } = await import(url('runtime/threads/leases'))

const wordsOf = (name) => new Int32Array(openMemory(name), 0, name.bytes >>> 2)

let leases
let held

const orders = {
  open: ({ name }) => openMemory(name) === openMemory({ ...name }),
  read: ({ name, at }) => Atomics.load(wordsOf(name), at),
  add({ name, times }) {
    const words = wordsOf(name)
    for (let i = 0; i < times; i++) Atomics.add(words, 0, 1)
    for (let i = 0; i < times; i++) {
      for (let seen = words[1]; Atomics.compareExchange(words, 1, seen, seen + 1) !== seen;) seen = words[1]
    }
  },
  /**
   * Writes an increasing number to two words, one after the other, until the process is killed. It continues
   * from where the previous process stopped.
   */
  write({ name }) {
    const words = wordsOf(name)
    for (let i = Atomics.load(words, 1) + 1; ; i = (i + 1) | 0) {
      Atomics.store(words, 0, i)
      Atomics.store(words, 1, i)
    }
  },
  /**
   * Reads as `getSync` does: it polls the fence count, and checks the incarnation when that changes. It never
   * yields to the event loop.
   */
  readUntilFenced({ status, counters, node, life }) {
    const table = new StatusTable(openMemory(status), openMemory(counters))
    let reads = 0
    for (let fences = table.fences(); ; reads++) {
      if (reads % 1024 === 0) table.setCounter(node, 'gets', reads)
      if (table.fences() === fences) continue
      fences = table.fences()
      if (table.isFenced(node, life)) return reads
    }
  },
  /** Rings the doorbell of thread `to` whenever this thread's doorbell is rung. */
  echo({ bells, thread, to }) {
    const memory = openMemory(bells)
    const ringer = new Ringer(memory)
    const bell = new Doorbell(memory, thread, 1, () => {
      bell.sleep(() => false)
      ringer.ring(to)
    })
    // A doorbell does not keep the event loop alive.
    setInterval(() => {}, 60_000)
    bell.sleep(() => false)
  },
  takeLease({ name, thread, key }) {
    leases ??= new Leases(openMemory(name), thread, 1, () => true)
    held = leases.take(key, 60_000)
    return held.isOwn
  },
  releaseLease: () => leases.release(held),
  awaitLease: () => leases.wait(held),
}

process.on('message', async ({ order, ...what }) => {
  try {
    process.send({ result: await orders[order](what) })
  } catch (error) {
    process.send({ error: error.message })
  }
})
process.send({ result: 'ready' })
