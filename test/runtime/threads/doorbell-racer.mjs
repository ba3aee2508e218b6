// A worker that falls asleep just when the bell rings. It announces that, waits for a delay, and falls asleep. The
// delay grows when the worker was asleep before the ring and shrinks when it was not. So it adapts to the machine, and
// both threads meet within the same few nanoseconds, from both sides.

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
bell.ref()
let delay = 0
let wasEarly = true

function hasWork() {
  wasEarly = reader.isEmpty()
  return !wasEarly
}

function run() {
  // The bell may ring once too often, so a round begins only when the message of the previous round has arrived.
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
