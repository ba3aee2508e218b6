// A release that is older than the previous one is refused in both directions. A socket imitates it here, and
// scripts/upgrades/check-refusal.mjs runs a real one.

import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { oldestMessageVersion } from '../../dist/base/previous-release.js'
import { markClient } from '../../dist/processes/client-marks.js'
import { type Greeting, isCompatible, ownRelease, readLine } from '../../dist/processes/greeting.js'
import { HolderListener } from '../../dist/processes/holder-listener.js'
import {
  attachToHolder,
  connectToOperator,
  inPlaceOfHolder,
  stopHolder,
} from '../../dist/processes/reach-holder.js'
import { temporaryPlace } from '../storage/store-calls.js'
import { isWindows } from '../support/platform.js'

const previous = { ...ownRelease, ringspun: '0.9.0', messages: oldestMessageVersion }
const old = { ...ownRelease, ringspun: '0.8.0', messages: oldestMessageVersion - 1 }
const refusal = { code: 'holder-version', remedy: expect.stringContaining('npx ringspun stop') }

function newFolder() {
  const place = temporaryPlace()
  onTestFinished(() => place.remove())
  const folder = join(place.path, 'processes')
  mkdirSync(folder, { mode: 0o700 })
  return { dir: place.path, folder }
}

/** Starts a holder that accepts everyone, and exits when it is asked to. `asked` lists those requests. */
async function startOldHolder(hasClient: boolean) {
  const { dir, folder } = newFolder()
  const asked: string[] = []
  const server = createServer(async (socket) => {
    const { wants } = (await readLine<Greeting>(socket.on('error', () => {}))) as Greeting
    const ends = ['end', 'unused', 'stop'].includes(wants)
    if (ends) asked.push(wants)
    if (ends) server.close()
    socket.resume().end(`${JSON.stringify({ ...old, state: ends ? 'closing' : 'open' })}\n`)
  })
  await once(server.listen(join(folder, 'socket')), 'listening')
  writeFileSync(join(folder, 'pid'), `${old.process}\n`)
  const mark = hasClient ? markClient(folder) : undefined
  onTestFinished(() => {
    server.close()
    mark?.remove()
  })
  const attach = (mayHold: boolean) => attachToHolder({ dir, folder, mayHold } as never, {} as never)
  return { dir, folder, asked, attach }
}

test('the previous release is the oldest compatible one', () => {
  expect([isCompatible(previous), isCompatible(old)]).toEqual([true, false])
})

describe.skipIf(isWindows)('with a release that is too old', () => {
  test.each(['attach', 'end', 'unused'])('a holder refuses the request %s, and stays', async (wants) => {
    const { folder } = newFolder()
    const events = { onAttach: vi.fn(), onLastDetach() {}, onTakeover: vi.fn(), stop() {} }
    const listener = new HolderListener(events)
    await listener.listen(folder, undefined)
    onTestFinished(() => listener.close())
    const socket = connect(join(folder, 'socket'))
    socket.write(`${JSON.stringify({ ...old, wants })}\n`)
    expect(await readLine(socket)).toMatchObject({ state: 'refused', clientProtocols: [] })
    socket.destroy()
    expect([events.onAttach.mock.calls, events.onTakeover.mock.calls]).toEqual([[], []])
  })

  test('applications, servers and commands leave its holder alone, except for a stop', async () => {
    const { dir, folder, asked, attach } = await startOldHolder(true)
    await expect(attach(true)).rejects.toMatchObject(refusal)
    await expect(inPlaceOfHolder(dir, folder, async () => {})).rejects.toMatchObject(refusal)
    await expect(connectToOperator(dir)).rejects.toMatchObject(refusal)
    expect(asked).toEqual([])
    expect(await stopHolder(dir)).toBe(old.process)
  })

  test('its lingering holder is replaced by a server, but not for a command', async () => {
    const { dir, folder, asked, attach } = await startOldHolder(false)
    await expect(attach(false)).rejects.toMatchObject(refusal)
    expect(await inPlaceOfHolder(dir, folder, async () => 'served')).toBe('served')
    expect(asked).toEqual(['unused'])
  })
})
