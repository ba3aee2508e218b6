// Warns about NATS servers that may accept two puts for one revision. ringspun detects and repairs the
// difference, but until then a put that waited for the home may be missing from it.

import { RingspunError } from '../../base/errors.js'

const good = [2, 10, 23]
const warned = new Set<string>()

/** Warns once per server version. */
export function warnOfOldServer(version: string): void {
  if (warned.has(version) || !isOldServer(version)) return
  warned.add(version)
  const text = `nats-server ${version} may lose an acknowledged write in a cluster, until a ringspun host notices: use ${good.join('.')} or later`
  process.emitWarning(text, { type: 'RingspunWarning', code: 'old-nats-server' })
}

/** Exact buckets and locks cannot repair such a loss, so they refuse the server. */
export function refuseOldServer(version: string): void {
  if (!isOldServer(version)) return
  const reason = `nats-server ${version} may lose an acknowledged write, so it cannot decide exact buckets or locks: use ${good.join('.')} or later`
  throw new RingspunError('home-invalid', reason)
}

/** Whether the server is older than the first version that ringspun supports. */
function isOldServer(version: string): boolean {
  const parts = version.split(/[.-]/, good.length).map(Number)
  const at = good.findIndex((part, index) => part !== parts[index])
  return at >= 0 && (parts[at] as number) < (good[at] as number)
}
