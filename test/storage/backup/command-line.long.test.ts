// Tests backups from the command line: of servers, of closed directories, and with commands that are killed
// while they write.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  appendFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { checkBackup } from '../../../dist/cli/recovery/backup-file.js'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { Connection, expectRefused, ringspun, serve } from '../../cli/helpers.js'
import { contexts, unpackFormat3 } from '../../fixtures/format-3.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { runs } from '../../support/runs.js'

const command = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))

test('a format 3 directory whose process was killed can be backed up and restored', async () => {
  const folder = temporary()
  const at = (name: string) => join(folder, name)
  unpackFormat3(at('data'))
  expect(ringspun('backup', at('old.rsb'), '--dir', at('data')).status).toBe(0)
  expect(ringspun('backup', '--check', at('old.rsb')).stdout).toMatch(/old\.rsb is valid: 2\d keys in /)
  expect(ringspun('restore', at('old.rsb'), '--dir', at('new')).status).toBe(0)
  expectRefused(ringspun('restore', at('old.rsb'), '--dir', at('new')), 78, /restore into a new directory/)
  const cluster = await openCluster({ dir: at('new'), nodes: undefined, partitions: undefined })
  const [carts, latest] = [cluster.bucket('carts'), cluster.bucket('latest')]
  for (let i = 0; i < 20; i++) expect((await latest.get(`hinted-${i}`)).value).toBe(`value ${i}`)
  expect((await latest.get('flushed')).value).toEqual(Buffer.from([1, 2, 3]))
  expect((await carts.get('deleted')).values).toEqual([])
  expect((await carts.get('pair')).values).toEqual(['left', 'right'])
  await carts.put('pair', 'both', { context: contexts.pair })
  expect((await carts.get('pair')).values).toEqual(['both'])

  writeFileSync(at('empty.rsb'), '')
  expectRefused(ringspun('backup', '--check', at('empty.rsb')), 1, /empty\.rsb: the backup is empty/)
  expectRefused(ringspun('backup', at('none.rsb'), '--dir', at('none')), 78, /none has no cluster/)
  expect([at('none.rsb'), at('none.rsb.part')].filter(existsSync)).toEqual([])
  // This process holds the directory exclusively, so it writes the backup on behalf of the command.
  const child = spawn(process.execPath, [command, 'backup', at('open.rsb'), '--dir', at('new')])
  expect(await once(child, 'exit')).toEqual([0, null])
  expect(await checkBackup(at('open.rsb'))).toMatchObject({ keys: expect.any(Number) })
}, 180_000)

test('a killed command leaves no partial result that looks complete', async () => {
  const folder = temporary()
  const at = (name: string) => join(folder, name)
  const cluster = await openCluster({ dir: at('data') })
  const entries = Array.from({ length: 5_000 }, (_, i) => [`k${i}`, `${i}`.repeat(200)] as const)
  await cluster.bucket('carts').putMany(entries, { timeout: 60_000 })
  await cluster.close()
  const begunAt = performance.now()
  expect(ringspun('backup', at('whole.rsb'), '--dir', at('data')).status).toBe(0)
  const wholeMs = performance.now() - begunAt
  const planted = copyBuild(temporary())
  await plant(planted, new URL('./kill-plants.mjs', import.meta.url).href)
  // The first backup and the first restore kill themselves while they write. The others are killed at a
  // random time, and may finish before it.
  for (let run = 0; run < Math.max(4, runs(14)); run++) {
    const killsItself = run < 2
    const isRestore = run % 2 === 1
    const target = at(isRestore ? 'new' : 'new.rsb')
    const words = isRestore
      ? ['restore', at('whole.rsb'), '--dir', target]
      : ['backup', target, '--dir', at('data')]
    const program = killsItself ? join(planted, 'cli/main.js') : command
    const child = spawn(process.execPath, [program, ...words], { stdio: 'ignore' })
    const exit = once(child, 'exit')
    const timer = killsItself
      ? undefined
      : setTimeout(() => child.kill('SIGKILL'), 1.5 * wholeMs * Math.random())
    const [status, signal] = await exit
    clearTimeout(timer)
    if (killsItself) {
      expect(signal).toBe('SIGKILL')
      expect([target, `${target}.part`].filter(existsSync)).toEqual([`${target}.part`])
      if (!isRestore) await expect(checkBackup(`${target}.part`)).rejects.toThrow('the backup is truncated')
    } else expect([0, 'SIGKILL']).toContain(signal ?? status)
    if (existsSync(target)) {
      if (!isRestore) expect(await checkBackup(target)).toMatchObject({ keys: 5_000 })
      else {
        const restored = await openCluster({ dir: target })
        expect(await restored.bucket('carts').count()).toBe(5_000)
        await restored.close()
      }
    }
    if (isRestore && existsSync(`${target}.part`))
      expectRefused(ringspun(...words), 78, /new\.part exists: .* was interrupted. Delete it/)
    for (const path of [target, isRestore ? `${target}.part` : ''])
      rmSync(path || target, { recursive: true, force: true })
  }
}, 600_000)

test('a new server exports its unwritten databases, and refuses an unknown bucket', async () => {
  const dir = join(temporary(), 'data')
  const { port } = await serve('--dir', dir)
  for (const source of [
    ['--port', String(port)],
    ['--dir', dir],
  ]) {
    for (const database of ['default', '@1'])
      expect(ringspun('export', database, ...source)).toMatchObject({ status: 0, stdout: '' })
    expect(ringspun('export', 'unknown', ...source).stderr).toContain('there is no bucket unknown')
  }
})

test('the command line backs up a server by port or by directory, and refuses incomplete input', async () => {
  const folder = temporary()
  const at = (name: string) => join(folder, name)
  const serving = await serve('--dir', at('data'), '--nodes', '3', '--partitions', '8', '--memory', '32')
  const redis = await Connection.open(serving.port)
  await redis.say('SET', 'greeting', 'hello')
  await redis.say('SELECT', '5')
  await redis.say('HSET', 'ann', 'age', '33')
  await expect(redis.say('RS.BACKUP', 'NEXT')).rejects.toThrow('no backup is in progress')

  const made = ringspun('backup', at('shop.rsb'), '--port', String(serving.port))
  expect(made).toMatchObject({ status: 0, stderr: '' })
  expect(made.stdout).toMatch(
    /^2 keys in \d buckets, .* Contains every write acknowledged before 20\d\d-.*Z$/m,
  )
  expect(statSync(at('shop.rsb')).mode & 0o777).toBe(0o600)
  const piped = ringspun('backup', '--dir', at('data'), '-')
  expect(piped.status).toBe(0)
  expect(piped.stderr).toMatch(/^2 keys/)
  expect(piped.stdout).toMatch(/^ringspun backup 1\n/)

  expect(ringspun('export', '--bucket', '@5', at('ann.jsonl'), '--dir', at('data')).status).toBe(0)
  expect(readFileSync(at('ann.jsonl'), 'utf8')).toBe('{"key":"ann","value":{"age":"33"},"type":"hash"}\n')
  appendFileSync(at('ann.jsonl'), '{"key":"bob"}\n')
  const importing = ['import', '--bucket', 'default', '--port', String(serving.port), at('ann.jsonl')]
  const unread = ringspun(...importing)
  expect(unread).toMatchObject({ status: 1, stderr: 'not imported: line 2: the object has no "value"\n' })
  await redis.say('SELECT', '0')
  expect(await redis.say('HGET', 'ann', 'age')).toBe(null)
  truncateSync(at('ann.jsonl'), statSync(at('ann.jsonl')).size - 14)
  expect(ringspun(...importing)).toMatchObject({ status: 0, stderr: '' })
  expect(await redis.say('HGET', 'ann', 'age')).toBe('33')
  rmSync(at('ann.jsonl'))

  truncateSync(at('shop.rsb'), statSync(at('shop.rsb')).size - 1)
  const refused = ringspun('restore', at('shop.rsb'), '--dir', at('new'))
  expectRefused(refused, 1, /shop\.rsb: the backup is truncated/)
  expect(readdirSync(folder).sort()).toEqual(['data', 'shop.rsb'])
}, 180_000)
