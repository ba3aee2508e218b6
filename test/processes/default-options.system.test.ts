// What applications and commands leave in a data directory that was opened with default options.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, cpSync, existsSync, readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { nextHolder, sharedDirectory } from './members.js'

const program = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
const patient = { timeout: 60_000 }
const line = '{"key":"ann","value":1}\n'

const run = (dir: string, command: string, ...args: string[]) =>
  spawnSync(process.execPath, [program, command, '--dir', dir, ...args], { input: line, encoding: 'utf8' })

const filesIn = (dir: string) => readdirSync(dir, { recursive: true, encoding: 'utf8' }).sort()

/** The files that nodemon watches by default, with their modification times. */
function watchedIn(dir: string): string[] {
  const watched = filesIn(dir).filter((name) => /\.(json|[cm]?js)$/.test(name))
  return watched.map((name) => `${name} ${statSync(join(dir, name)).mtimeMs}`)
}

async function closedDirectory(): Promise<string> {
  const dir = sharedDirectory()
  const cluster = await Cluster.open({ dir, nodes: 3 })
  await cluster.bucket('users').put('-h', 'stored', patient)
  await cluster.close()
  return dir
}

test.each([false, true])(
  'a restart changes no watched file, and leaves no socket (shared: %s)',
  async (shared) => {
    const dir = sharedDirectory()
    const seen: string[][] = []
    for (const start of [1, 2]) {
      const cluster = await Cluster.open({ dir, nodes: 3, shared })
      const links = cluster.bucket('links', { exact: true, indexes: { byOwner: ['owner'] } })
      await cluster.cache('pages').clear()
      await cluster.cache('kept', { keep: 'restart' }).clear()
      expect((await links.get('a', patient)).value).toEqual(start === 1 ? undefined : { owner: 'ann' })
      await links.clear()
      await cluster.update(
        [
          [links, 'a'],
          [links, 'b'],
        ],
        () => [{ owner: 'ann' }, { owner: 'bob' }],
        patient,
      )
      seen.push(watchedIn(dir))
      await cluster.close()
      await stopHolder(dir)
      seen.push(watchedIn(dir))
    }
    for (const files of seen) expect(files).toEqual(seen[0])
    expect(() => cpSync(dir, temporary(), { recursive: true })).not.toThrow()
  },
)

test('recreating an indexed bucket at every start changes no watched file after the second', async () => {
  const dir = temporary()
  const indexes = { byOwner: ['owner'] }
  const options = { conflicts: 'last-write-wins', indexes } as const
  const seen: string[][] = []
  for (const start of [1, 2, 3]) {
    const cluster = await Cluster.open({ dir, nodes: 1 })
    onTestFinished(() => cluster.close())
    expect(cluster.bucket('links', start === 1 ? options : {}).properties.indexes).toEqual(indexes)
    await cluster.admin.dropBucket('links')
    await cluster.bucket('links', options).put('a', { owner: 'ann' }, patient)
    await cluster.close()
    seen.push(watchedIn(dir))
  }
  expect(seen[2]).toEqual(seen[1])
})

test('a command that reads records no options, and an import creates an exact bucket', async () => {
  const dir = await closedDirectory()
  rmSync(join(dir, 'options.json'))
  expect(run(dir, 'get', 'users', '--', '-h').stdout).toBe("'stored'\nExpires: never\n")
  expect(run(dir, 'import', '--bucket', 'carts').stdout).toMatch(/Used an exact bucket/)
  expect(existsSync(join(dir, 'options.json'))).toBe(false)
})

test('an application that starts during an import keeps its own conflict mode', async () => {
  const dir = await closedDirectory()
  const words = ['import', '--dir', dir, '--bucket', 'prices', '--conflicts', 'last-write-wins']
  const command = spawn(process.execPath, [program, ...words])
  onTestFinished(() => void command.kill())
  command.stdin.write(line)
  await nextHolder(dir, 0)
  const cluster = await Cluster.open({ dir, shared: true })
  onTestFinished(() => cluster.close())
  command.stdin.end()
  expect(await once(command, 'exit')).toEqual([0, null])
  expect(cluster.bucket('carts').properties.exact).toBe(true)
  await expect.poll(() => cluster.bucket('prices').properties.exact, patient).toBeUndefined()
  expect(run(dir, 'buckets')).toMatchObject({ status: 0, stderr: '' })
})

test.skipIf(process.getuid?.() !== 0)(
  "root's command leaves another user's closed directory alone",
  async () => {
    const dir = await closedDirectory()
    const before = filesIn(dir)
    for (const name of ['.', ...before]) chownSync(join(dir, name), 65_534, 65_534)
    expect(run(dir, 'get', 'users', 'ann')).toMatchObject({
      status: 78,
      stderr: expect.stringContaining("sudo -u '#65534'"),
    })
    expect(filesIn(dir)).toEqual(before)
  },
)
