// Tests that a client finds every published change in its change file, or learns that it is detached.

import { appendFileSync, existsSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { threadClock } from '../../dist/runtime/threads/clock.js'
import { ChangeFileReader, ChangeFileWriter, removeChangeFiles } from '../../dist/storage/change-file.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { seeds } from '../support/runs.js'

function open() {
  const folder = temporary()
  const writer = ChangeFileWriter.create(folder, threadClock) as ChangeFileWriter
  const client = { known: 0 }
  // After a gap, the client never catches up.
  const reader = ChangeFileReader.open<{ number: number }>(writer.path, threadClock, ({ number }) => {
    if (number === client.known + 1) client.known++
  })
  onTestFinished(() => reader.close())
  return { folder, writer, reader, client }
}

test.each(seeds(1, 3))(
  'no published change is missed, whenever confirmations arrive (seed %i)',
  async (seed) => {
    const { writer, reader, client } = open()
    const random = seededRandom(seed)
    for (let step = 0; step < 150; step++) {
      writer.add({ number: writer.count + 1 })
      if (random() < 0.3) void writer.publish()
      if (random() < 0.3) {
        client.known = Math.max(client.known, writer.count - Math.floor(random() * 3))
        writer.confirmed(client.known)
      }
      reader.catchUp()
      if (random() < 0.8) continue
      expect(await writer.publish()).toBe(true)
      reader.catchUp()
      expect(client.known).toBe(writer.count)
    }
    writer.confirmed(writer.count)
    await writer.publish()
    expect(statSync(writer.path).size).toBe(0)
  },
)

test('a line that is still being written is ignored', () => {
  const { writer, reader, client } = open()
  appendFileSync(writer.path, '{"number":1}\n{"num')
  reader.catchUp()
  expect([client.known, reader.isLost]).toEqual([1, false])
})

test('a removed file stays removed, and both sides notice', async () => {
  const { folder, writer, reader } = open()
  removeChangeFiles(folder)
  writer.add({ number: 1 })
  expect(await writer.publish()).toBe(false)
  reader.catchUp()
  expect([reader.isLost, existsSync(writer.path)]).toEqual([true, false])
})

test('a client keeps reading a file that it can no longer open', async () => {
  const { folder, writer, reader, client } = open()
  writer.add({ number: 1 })
  await writer.publish()
  renameSync(writer.path, join(folder, 'elsewhere'))
  reader.catchUp()
  expect([client.known, reader.isLost]).toEqual([1, false])
})

test('a client gets no file if it cannot be created or opened', () => {
  expect(ChangeFileReader.open(join(temporary(), 'missing'), threadClock, () => {})).toBeUndefined()
  expect(ChangeFileWriter.create(join(temporary(), 'missing'), threadClock)).toBeUndefined()
})
