// Compensates for a defect of NATS, which docs/guides/hosts.md lists as a limit: after a crash, the server
// restores messages that a purged one had replaced (nats-server issue 8505).
//
// Invariant: a purge names a revision, so repeating it cannot remove a value that a host has uploaded since.

import type { TestNats } from '../../adapters/nats-servers.js'

/** Records the purges of a stream. Call the result after each restart of the server, to repeat them. */
export async function recordPurges(nats: TestNats, stream: string): Promise<() => Promise<void>> {
  const subject = `$JS.API.STREAM.PURGE.${stream}`
  const purges = new Set<string>()
  const repeat = async () => {
    const connection = await nats.connect({ reconnect: false })
    connection.subscribe(subject, { callback: (_error, message) => void purges.add(message.string()) })
    await connection.flush()
    await Promise.all([...purges].map((purge) => connection.request(subject, purge, { timeout: 60_000 })))
  }
  await repeat()
  return repeat
}
