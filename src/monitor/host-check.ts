// Protection against DNS rebinding. A foreign web page can make its own name resolve to a loopback address,
// and would then be allowed to read the responses. But the browser sends that name in the Host header, and
// this check refuses it.

/** Returns a Host header's host, in lower case without the port, or undefined if the header is malformed. */
export function namedHost(header: string | undefined): string | undefined {
  const found = /^(?:\[([0-9a-f:.]+)\]|([^:[\]@/\s]+))(?::\d{1,5})?$/i.exec(header ?? '')
  return (found?.[1] ?? found?.[2])?.toLowerCase()
}

/**
 * Whether the Host header names this server. `localAddress` is the address on which the connection arrived,
 * and `names` are the additional names that the user has allowed.
 */
export function isOwnHost(
  header: string | undefined,
  localAddress: string | undefined,
  names: readonly string[],
): boolean {
  const host = namedHost(header)
  if (host === undefined) return false
  if (host === 'localhost' || names.some((name) => name.toLowerCase() === host)) return true
  return host === localAddress?.toLowerCase().replace(/^::ffff:(?=\d+\.)/, '')
}
