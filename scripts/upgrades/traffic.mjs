// Sends steady requests to shop.mjs, and checks the responses and what was stored.

import { get } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

/** The pause of each visitor between two of its requests. */
const pausesMs = {
  page: 40,
  missing: 60,
  order: 60,
  note: 100,
  transfer: 100,
  sum: 150,
  lock: 150,
  job: 200,
  counter: 100,
  map: 200,
  set: 200,
}
const expected = {
  page: (id) => id % 50,
  missing: (id) => `RangeError E_MISSING: no user ${id % 3}`,
  sum: () => 0,
}

/** Polls for a minute, and returns whether the condition became true. */
export async function until(isDone) {
  for (let tries = 0; tries < 240; tries++) {
    if (await isDone()) return true
    await sleep(250)
  }
  return false
}

export class Traffic {
  problems = []
  requests = 0
  /** The writes that were in flight at a kill, and failed as indeterminate. */
  inDoubt = []
  #acknowledged = Object.fromEntries(Object.keys(pausesMs).map((action) => [action, []]))
  #slowestMs = {}
  #killedAt = Number.NEGATIVE_INFINITY
  #isOver = false
  #port
  #visitors

  constructor(port) {
    this.#port = port
    this.#visitors = [...Object.keys(pausesMs), 'lock', 'transfer'].map((action) => this.#visit(action))
  }

  ask(action, id = 0) {
    return new Promise((resolve) => {
      const options = { host: '127.0.0.1', port: this.#port, path: `/${action}/${id}`, agent: false }
      get(options, (response) => resolve(json(response))).on('error', (error) => resolve({ error }))
    })
  }

  /** Returns the slowest request of each action since the last call, in milliseconds. */
  takeSlowest() {
    const slowest = this.#slowestMs
    this.#slowestMs = {}
    return slowest
  }

  noteKill() {
    this.#killedAt = performance.now()
  }

  async #visit(action) {
    while (!this.#isOver) {
      const [id, sentAt] = [++this.requests, performance.now()]
      const { result, error } = await this.ask(action, id)
      this.#slowestMs[action] = Math.max(this.#slowestMs[action] ?? 0, Math.round(performance.now() - sentAt))
      // A worker keeps sending until the kernel has closed the holder's socket.
      const wasInFlight = sentAt < this.#killedAt + 1_000 && expected[action] === undefined
      if (error?.outcome === 'indeterminate' && wasInFlight) this.inDoubt.push(action)
      else if (error !== undefined)
        this.problems.push(`${action} failed with ${error.code}: ${error.message}`)
      else if (result !== expected[action]?.(id)) this.problems.push(`${action} returned ${result}`)
      else this.#acknowledged[action].push(id)
      await sleep(pausesMs[action])
    }
  }

  async stop() {
    this.#isOver = true
    await Promise.all(this.#visitors)
  }

  /** Returns what is wrong with the stored data. Jobs may still be running. */
  async losses() {
    const { result: stored, error } = await this.ask('stored', this.requests)
    if (error !== undefined) return [error.message]
    return Object.entries(stored).flatMap(([action, found]) => {
      const ids = this.#acknowledged[action]
      const count = Array.isArray(found) ? ids.filter((id) => found.includes(id)).length : found
      const most = ids.length + this.inDoubt.filter((each) => each === action).length
      return count > 0 && count >= ids.length && count <= most
        ? []
        : `${action}: ${count} stored, ${ids.length} acknowledged`
    })
  }
}
