// Creates hosts that share buckets through an in-memory home. Each host is a cluster with its own data
// directory.

import { SimulatedHome } from '../../../build/simulation/home/simulated-home.js'
import { type Bucket, Cluster, type ClusterOptions, type HomeSettings } from '../../../dist/index.js'
import { quick, until } from '../../runtime/threads/cluster-helpers.js'
import { atEndOfFile, folderOfFile } from '../../support/end-of-file.js'
import { placement } from '../../support/placement.js'

const clock = {
  now: () => performance.now(),
  wall: Date.now,
  after(ms: number, run: () => void) {
    const timer = setTimeout(run, ms).unref()
    return () => clearTimeout(timer)
  },
}

export function startHome(): SimulatedHome {
  return new SimulatedHome({ clock, random: Math.random })
}

export function settingsOf(home: SimulatedHome, host: string): HomeSettings {
  return { host, home: home.connect(host) }
}

export const directory = (): string => folderOfFile('ringspun-hosts-')

/** Opens a host, which is closed after the file's last test unless a test closes it earlier. */
export async function openHost(
  home: SimulatedHome,
  host: string,
  options: ClusterOptions = {},
): Promise<Cluster> {
  const cluster = await Cluster.open({
    ...quick,
    ...placement(),
    dir: directory(),
    home: settingsOf(home, host),
    ...options,
  })
  atEndOfFile(() => cluster.close())
  return cluster
}

/** Waits until the key has this value on the bucket's host. */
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
  // The loop fails if the cluster is closed before the value arrives.
  looking.catch(() => {})
  await until(`${key} is ${value}`, () => isRead && found === value)
  await looking
}
