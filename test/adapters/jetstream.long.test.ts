// Kills each JetStream server in turn under load. Watches die with their server, and must resume without a
// gap.

import { expect, onTestFinished, test, vi } from 'vitest'
import { jetstream } from '../../dist/adapters/jetstream.js'
import type { Home, HomeEntry } from '../../dist/replication/home.js'
import { hasNats, startNats } from './nats-servers.js'

const keys = Array.from({ length: 200 }, (_, at) => `key-${at}`.padEnd(22, '_'))
const soon = { timeout: 60_000, interval: 100 }

const textOf = (entry: HomeEntry | undefined) => Buffer.from(entry?.bytes ?? []).toString()

/** Writes the keys repeatedly. After an error, the home may or may not have stored the entry. */
async function write(home: Home, isOver: () => boolean): Promise<number> {
  let stored = 0
  await Promise.all(
    Array.from({ length: 16 }, async (_, writer) => {
      for (let at = writer; !isOver(); at += 16) {
        const key = keys[at % keys.length] as string
        try {
          const expected = (await home.get(key))?.revision ?? 0
          if ((await home.put(key, Buffer.from(String(at)), expected)) !== 'changed') stored++
        } catch {
          await new Promise((resolve) => setTimeout(resolve, 50))
        }
      }
    }),
  )
  return stored
}

test.skipIf(!hasNats)(
  'a watch delivers the last entry of each key, whichever server dies',
  async () => {
    const nats = await startNats(3)
    const open = async (host: string) => {
      const { home } = jetstream({ name: 'test', host, connect: () => nats.connect() })
      onTestFinished(() => home.close())
      await vi.waitFor(() => home.join('text'), soon)
      return home
    }
    const [writer, reader] = [await open('one'), await open('two')]
    const told = new Map<string, string>()
    let last = 0
    let isInOrder = true
    await reader.watch(0, (news) => {
      if (news.type !== 'entry') return
      isInOrder &&= news.entry.revision > last
      last = news.entry.revision
      told.set(news.key, textOf(news.entry))
    })
    let isOver = false
    const writing = write(writer, () => isOver)
    for (const server of [0, 1, 2]) {
      await new Promise((resolve) => setTimeout(resolve, 3_000))
      await nats.kill(server)
      await new Promise((resolve) => setTimeout(resolve, 2_000))
      await nats.restart(server)
    }
    await new Promise((resolve) => setTimeout(resolve, 3_000))
    isOver = true
    expect(await writing).toBeGreaterThan(keys.length)
    // Compare values, not revisions: after such crashes, 2.9.10 servers may number the same entry
    // differently.
    for (const key of keys)
      await vi.waitFor(async () => expect(told.get(key)).toBe(textOf(await reader.get(key))), soon)
    expect(isInOrder).toBe(true)
  },
  180_000,
)
