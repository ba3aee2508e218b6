// The tasks of a Piscina worker, whose event loop stops between them (idle-worker.long.test.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../dist/ringspun.js'

const patient = { timeout: 60_000 }
const buckets = new Map()
let cluster

export default async function connect({ handle, options }) {
  cluster = await (handle
    ? Cluster.attach(handle)
    : Cluster.open({ conflicts: 'siblings', ...options, log: () => {} }))
}

/** Writes through the existing `Bucket` object, unless there are options. Returns what the write saw. */
export async function put({ name, options, value }) {
  if (options !== undefined) buckets.set(name, cluster.bucket(name, options))
  const bucket = buckets.get(name)
  const kind = bucket.properties.exact ? 'exact' : 'ordinary'
  return bucket.put('k', value, patient).then(
    () => kind,
    ({ code }) => code,
  )
}

export function leavePut({ name, timeout }) {
  buckets
    .get(name)
    .put('k', 'left behind', { timeout })
    .catch(() => {})
}

/** Returns while the loader is running. */
export function leaveLoad(key) {
  return new Promise((started) => {
    const loader = () => {
      started()
      return sleep(200, 'from the worker')
    }
    cluster
      .cache('pages')
      .getOrSet(key, loader)
      .catch(() => {})
  })
}

export const stayAwake = (ms) => sleep(ms)

export const load = (key) => cluster.cache('pages').getOrSet(key, () => 'from the worker')
