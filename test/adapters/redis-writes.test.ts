// Tests the Redis tier's records, and its writes to a server that refuses scripts.

import { expect, test, vi } from 'vitest'
import type { Argument } from '../../dist/adapters/redis-tier/client.js'
import { encodeRecord, versionBytes } from '../../dist/adapters/redis-tier/record.js'
import { ValueWriter } from '../../dist/adapters/redis-tier/writes.js'
import { now } from '../../dist/runtime/threads/clock.js'

const key = Buffer.from('ann')
const write = { record: Buffer.from('Oslo'), keptMs: 7 }

function failingScripts(message: string) {
  const sent: string[] = []
  const send = async ([name]: readonly Argument[], _: Buffer, args: readonly Argument[] = []) => {
    sent.push(name === 'EVAL' ? name : [name, ...args].join(' '))
    if (name === 'EVAL') throw new Error(message)
  }
  const refused = vi.fn()
  return { sent, refused, writer: new ValueWriter({ send }, refused) }
}

test('records with equal contents have different versions', () => {
  const head = { writer: Buffer.alloc(8), expiresAt: undefined, epoch: 1n, tags: [] }
  const versions = Array.from({ length: 1_000 }, () => encodeRecord(head).toString('hex', 0, versionBytes))
  expect(new Set(versions).size).toBe(versions.length)
})

test.each([
  "NOPERM User shop has no permissions to run the 'eval' command",
  'ERR unknown command `EVAL`, with args beginning with: ',
])('after "%s", only a timely, unconditional write is sent as SET', async (message) => {
  const { writer, sent, refused } = failingScripts(message)
  await writer.store(key, write, now() + 60_000)
  await expect(writer.store(key, { ...write, version: Buffer.of() }, now() + 60_000)).rejects.toThrow('EVAL')
  await expect(writer.store(key, write, now())).rejects.toThrow('in time')
  expect(sent).toEqual(['EVAL', 'SET Oslo PX 7'])
  expect(refused).toHaveBeenCalledOnce()
})

test.each(['Connection is closed.', 'OOM command not allowed', 'NOPERM No permissions to access a key'])(
  'a script that fails with "%s" is not repeated as SET',
  async (message) => {
    const { writer, sent } = failingScripts(message)
    await expect(writer.store(key, write, now() + 60_000)).rejects.toThrow(message)
    expect(sent).toEqual(['EVAL'])
  },
)
