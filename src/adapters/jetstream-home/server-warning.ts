// Knows the defects of earlier NATS servers. The oldest may accept two puts for one revision. ringspun
// detects and repairs the difference, but until then a put that waited for the home may be missing from it.

import { RingspunError } from '../../base/errors.js'

const good = [2, 10, 23]
const warned = new Set<string>()

/** Warns once per server version. */
export function warnOfOldServer(version: string): void {
  if (warned.has(version) || !isBefore(version, good)) return
  warned.add(version)
  const text = `nats-server ${version} may lose an acknowledged write in a cluster, until a ringspun host notices: use ${good.join('.')} or later`
  process.emitWarning(text, { type: 'RingspunWarning', code: 'old-nats-server' })
}

/** Exact buckets and locks cannot repair such a loss, so they refuse the server. */
export function refuseOldServer(version: string): void {
  if (!isBefore(version, good)) return
  const reason = `nats-server ${version} may lose an acknowledged write, so it cannot decide exact buckets or locks: use ${good.join('.')} or later`
  throw new RingspunError('home-invalid', reason)
}

/** Whether the server recounts the pending messages of every consumer for each purge. */
export function recountsOnPurge(version: string): boolean {
  return isBefore(version, version.startsWith('2.11.') ? [2, 11, 2] : [2, 10, 28])
}

function isBefore(version: string, first: readonly number[]): boolean {
  const parts = version.split(/[.-]/, first.length).map(Number)
  const at = first.findIndex((part, index) => part !== parts[index])
  return at >= 0 && (parts[at] as number) < (first[at] as number)
}
