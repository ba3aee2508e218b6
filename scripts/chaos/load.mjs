// The load for all chaos rounds, and its oracle for acknowledged writes. Each key has one writer, which
// writes 1, 2, 3 and so on, and waits for each write.
//
// While the writers are stopped, a read must find the last acknowledged number, or the next one if its put
// got no response. An older number is a lost write. Any other value is reported as an anomaly.

import { sleep } from './tools.mjs'

const timeoutMs = 10_000
/** How long after its deadline a put may still respond, on a machine that is busy with a fault. */
const graceMs = 10_000
/** How long a busy cluster may refuse reads, or have a node that is down or incomplete. */
const mendedMsMax = 180_000

/** The error codes with which a put may fail while nodes die. Any other error stops the load. */
const usual = [
  'coordinator-lost',
  'quorum-lost',
  'unavailable',
  'deadline',
  'expired',
  'overloaded',
  'recovering',
  'too-many-siblings',
]

/** Returns the value for a key and a sequence number. The values vary in length. */
const textOf = (name, number) => `${name} ${number} ${'.'.repeat((number * 7) % 300)}`

export class Load {
  written = 0
  errors = {}
  slowestMs = 0

  /**
   * `errors` lists further codes with which puts may fail. `note` records an acknowledged number somewhere
   * that outlives this process. With `deletes`, every third write of a key is a delete.
   */
  constructor(bucket, count, { errors = [], note = () => {}, deletes = false } = {}) {
    this.bucket = bucket
    this.keys = Array.from({ length: count }, (_, i) => ({ name: `k${i}`, number: 0, context: undefined }))
    this.expected = new Set([...usual, ...errors])
    this.note = note
    this.deletes = deletes
  }

  start() {
    this.isOver = false
    this.writers = Promise.all(this.keys.map((key) => this.write(key)))
    // `stop` rethrows the error.
    this.writers.catch(() => {})
  }

  async write(key) {
    const { name } = key
    while (!this.isOver) {
      const number = key.number + 1
      const options = { context: key.context, timeout: timeoutMs }
      const begun = performance.now()
      try {
        const { context } = await (this.deletes && number % 3 === 0
          ? this.bucket.delete(name, options)
          : this.bucket.put(name, textOf(name, number), options))
        await this.note(name, number)
        Object.assign(key, { number, context })
        this.written++
      } catch (error) {
        this.errors[error.code] = (this.errors[error.code] ?? 0) + 1
        if (!this.expected.has(error.code)) throw error
        // The outcome may be unknown. The writer retries with the same number, so that one write never counts
        // as two. Each attempt may leave a sibling. When there are too many, the bucket accepts only a write
        // whose context covers them.
        if (error.code === 'too-many-siblings') {
          key.context = (await this.bucket.get(name, { r: 3, timeout: timeoutMs }).catch(() => key)).context
        }
        await sleep(1)
      }
      this.slowestMs = Math.max(this.slowestMs, performance.now() - begun)
    }
  }

  /** Stops the writers, and checks that every put responded in time, whatever happened to the nodes. */
  async stop() {
    this.isOver = true
    const msMax = 2 * timeoutMs + graceMs
    const late = sleep(msMax).then(() => Promise.reject(new Error('a put got no response')))
    await Promise.race([this.writers, late])
    if (this.slowestMs > msMax) throw new Error(`a put took ${Math.round(this.slowestMs)} ms`)
  }

  /** Waits until `count` more puts are acknowledged. Returns false on a timeout. */
  async more(count, msMax = 30_000) {
    const wanted = this.written + count
    const until = performance.now() + msMax
    while (this.written < wanted && performance.now() < until) await sleep(1)
    return this.written >= wanted
  }

  /** Reads and checks all keys while the writers are stopped. They continue from the values found. */
  async look(options) {
    const found = { lost: [], strange: [] }
    for (const [i, { values, context }] of (await this.readAll(options)).entries()) {
      const key = this.keys[i]
      const { name, number } = key
      const newest = this.newestOf(key, values)
      key.context = context
      if (newest < number) found.lost.push(`${name}: read ${newest}, expected ${number}`)
      else if (newest > number + 1) found.strange.push(`${name}: read ${newest}, expected ${number}`)
      else key.number = newest
    }
    return found
  }

  newestOf({ name, number }, values) {
    if (this.deletes && values.length === 0) return [number, number + 1].find((each) => each % 3 === 0) ?? 0
    const numbers = values.map((value) => {
      const written = Number(value.split(' ')[1])
      return value === textOf(name, written) ? written : Number.POSITIVE_INFINITY
    })
    return Math.max(0, ...numbers)
  }

  /** Retries refused reads. A refusal is not a loss: a node refuses reads while it is catching up. */
  async readAll(options) {
    const names = this.keys.map(({ name }) => name)
    const until = performance.now() + mendedMsMax
    for (;;) {
      try {
        return await this.bucket.getMany(names, { ...options, timeout: 60_000 })
      } catch (error) {
        if (error.outcome !== 'refused' || performance.now() > until) throw error
        await sleep(20)
      }
    }
  }
}

/** Repeats a request while it fails with an error of the cluster. A failed assertion is never retried. */
export async function retrying(request) {
  for (const until = performance.now() + mendedMsMax; ; await sleep(20)) {
    try {
      return await request()
    } catch (error) {
      if (error.outcome === undefined || performance.now() > until) throw error
    }
  }
}

/** Waits until every node is up and has all its data. */
export async function whole(cluster) {
  const isWhole = ({ state, complete }) => state === 'up' && complete
  const until = performance.now() + mendedMsMax
  while (!cluster.status().nodes.every(isWhole)) {
    if (performance.now() > until) {
      const states = cluster
        .status()
        .nodes.map(({ node, state, complete }) => `${node} ${state}${complete ? '' : ' and incomplete'}`)
      throw new Error(`the nodes did not restart: ${states.join(', ')}`)
    }
    await sleep(20)
  }
}

/**
 * Stops the load and checks for lost writes. An older value counts as a loss only if it persists: quorums are
 * sloppy (Dynamo 4.6), so the only copy of a write with w = 1 may be on a fallback until its hint is
 * delivered.
 */
export async function check(cluster, load, tally, when) {
  await load.stop()
  await whole(cluster)
  const until = performance.now() + mendedMsMax
  let found = await load.look({ r: 3, pr: 3 })
  while (found.lost.length > 0 && performance.now() < until) {
    await sleep(200)
    found = await load.look({ r: 3, pr: 3 })
  }
  tally.lost.push(...found.lost.map((text) => `${when}: ${text}`))
  tally.strange.push(...found.strange.map((text) => `${when}: ${text}`))
}
