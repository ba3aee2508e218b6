// A worker that goes to sleep just as its doorbell rings. It announces each round, spins for a delay, and
// sleeps. The delay grows if the worker was asleep before the ring, and shrinks otherwise. It thus adapts to
// the machine, until the two threads race within a few nanoseconds, in either order.

import { workerData } from 'node:worker_threads'

const { into, bells, self, rounds, urls } = workerData
const { MailboxReader } = await import(urls.mailboxReader)
const { Doorbell } = await import(urls.doorbell)
const { seededRandom, randomBelow } = await import(urls.random)

const [ready, found, used] = [0, 16, 32]
const delayMax = 100_000
const reader = new MailboxReader(into, 1024)
const words = new Int32Array(rounds)
const random = seededRandom(1)
const bell = new Doorbell(bells, self, 1, () => setImmediate(run))
// A doorbell does not keep the event loop alive.
setInterval(() => {}, 60_000)
let delay = 0
let wasEarly = true

function hasWork() {
  wasEarly = reader.isEmpty()
  return !wasEarly
}

function run() {
  // The doorbell may ring spuriously, so a round starts only after the previous round's message has arrived.
  if (Atomics.load(words, ready) === 0 || !reader.isEmpty()) {
    reader.drain(10, 1e6, 1, 1, () => {})
    if (!wasEarly) Atomics.add(words, found, 1)
    delay = Math.max(0, Math.min(delayMax, delay + randomBelow(random, 100) * (wasEarly ? 1 : -1)))
    Atomics.add(words, ready, 1)
    for (let i = 0; i < delay; i++) Atomics.store(words, used, i)
  }
  bell.sleep(hasWork)
}
run()
