// Hosts that share buckets by one home in the memory of the test. Each is a cluster with a data directory of its own.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Bucket, Cluster, type ClusterOptions, type HomeSettings } from '../../../dist/index.js'
import { SimulatedHome } from '../../../dist/sim/home/simulated-home.js'
import { afterEachFile } from '../../end-of-file.js'
import { quick, until } from '../../threads/cluster-helpers.js'

const clock = {
  now: () => performance.now(),
  wall: Date.now,
  after(ms: number, run: () => void) {
    const timer = setTimeout(run, ms).unref()
    return { cancel: () => clearTimeout(timer) }
  },
}

export function startHome(): SimulatedHome {
  return new SimulatedHome({ clock, random: Math.random })
}

export function settingsOf(home: SimulatedHome, host: string): HomeSettings {
  return { host, home: home.connect(host) }
}

const clusters: Cluster[] = []
const dirs: string[] = []
afterEachFile(async () => {
  await Promise.all(clusters.splice(0).map((cluster) => cluster.close()))
  for (const dir of dirs.splice(0)) rmSync(dir, { recursive: true, force: true })
})

export function directory(): string {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-hosts-'))
  dirs.push(dir)
  return dir
}

/** Closed at the end of the file, if the test has not closed it. */
export async function openHost(
  home: SimulatedHome,
  host: string,
  options: ClusterOptions = {},
): Promise<Cluster> {
  const cluster = await Cluster.open({ ...quick, dir: directory(), home: settingsOf(home, host), ...options })
  clusters.push(cluster)
  return cluster
}

/** Waits until a host has heard of the value. */
export async function untilIs<T>(bucket: Bucket<T>, key: string, value: T | undefined): Promise<void> {
  let found: T | undefined
  let isRead = false
  const look = async () => {
    while (!isRead || found !== value) {
      found = (await bucket.get(key)).value
      isRead = true
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
  const looking = look()
  // It fails when the cluster is closed before the value comes.
  looking.catch(() => {})
  await until(`${key} is ${value}`, () => isRead && found === value)
  await looking
}
