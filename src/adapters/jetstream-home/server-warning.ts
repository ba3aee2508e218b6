// Warns about NATS servers that may accept two puts for one revision. ringspun detects and repairs the
// difference, but until then a put that waited for the home may be missing from it.

const good = [2, 9, 21]
const warned = new Set<string>()

/** Warns once per server version. */
export function warnOfOldServer(version: string): void {
  if (warned.has(version) || !isBefore(version, good)) return
  warned.add(version)
  const text = `nats-server ${version} may lose an acknowledged write in a cluster, until a ringspun host notices: use ${good.join('.')} or later`
  process.emitWarning(text, { type: 'RingspunWarning', code: 'old-nats-server' })
}

function isBefore(version: string, other: readonly number[]): boolean {
  const parts = version.split(/[.-]/, other.length).map(Number)
  const at = other.findIndex((part, index) => part !== parts[index])
  return at >= 0 && (parts[at] as number) < (other[at] as number)
}
