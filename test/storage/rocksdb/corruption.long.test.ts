// Corrupt files that would crash or hang the process, were it not for the store's workarounds.

import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { isCorruption } from '../../../dist/storage/store.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { isWindows } from '../../support/platform.js'
import { close, commit, openRocks, put } from '../store-calls.js'

/** Creates a store with a table and a write-ahead log, and corrupts the file whose name matches. */
async function corruptStore(name: RegExp, change: (bytes: Buffer) => void): Promise<string> {
  const dir = join(temporary(), 'objects')
  for (const prefix of ['k', 'z']) {
    const { store } = await openRocks(dir)
    for (let at = 100; at < 900; at += 10) await commit(store, [put(`${prefix}${at}`, 'v'.repeat(2_000))])
    await close(store)
  }
  const path = join(dir, readdirSync(dir).find((each) => name.test(each)) as string)
  const bytes = readFileSync(path)
  change(bytes)
  writeFileSync(path, bytes)
  return dir
}

test.skipIf(isWindows).each(['read', 'walk'])(
  'after a failed seek, a thread can be terminated while a %s waits for the disk',
  async (request) => {
    const dir = await corruptStore(/\.sst$/, (bytes) =>
      bytes.fill(0, bytes.length >> 2, 3 * (bytes.length >> 2)),
    )
    const pipe = join(temporary(), 'pipe')
    execFileSync('mkfifo', [pipe])
    const program = fileURLToPath(new URL('./failed-seek-child.mjs', import.meta.url))
    const env = { ...process.env, UV_THREADPOOL_SIZE: '1' }
    const ended = spawnSync(process.execPath, [program, dir, pipe, request], {
      env,
      encoding: 'utf8',
      timeout: 120_000,
    })
    expect(ended).toMatchObject({ signal: null, status: 0, stdout: 'corrupt: true' })
  },
)

test.each([/\.log$/, /^MANIFEST/])(
  'a record of a recycled log in %s is reported as corruption',
  async (name) => {
    for (const type of [5, 6, 7, 8, 11, 131]) {
      const dir = await corruptStore(name, (bytes) => {
        const secondRecordAt = 7 + bytes.readUInt16LE(4)
        bytes[secondRecordAt + 6] = type
      })
      const error = await openRocks(dir).then(
        ({ store, corruption }) => close(store).then(() => corruption),
        (thrown: Error) => thrown,
      )
      expect(error && isCorruption(error), `type ${type}: ${error}`).toBe(true)
    }
  },
)
