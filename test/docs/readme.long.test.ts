// Runs the programs in the documentation unmodified against the built package. Also checks that
// docs/operations/running.md shows the actual ready line of the server.

import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { withoutSlowWarnings } from '../support/slow-warnings.js'
import { blocksOf, manual, promisedOutput, root, textOf } from './pages.js'

const node = promisify(execFile)
const cli = join(root, 'dist/cli/main.js')

/** The programs in the manual, verbatim. */
const programs = manual.flatMap((page) =>
  blocksOf(page, 'js').map((text, index) => ({ name: `${page} ${index + 1}`, text })),
)

describe('the programs in the manual', () => {
  let dir: string

  beforeAll(() => {
    dir = mkdtempSync(join(tmpdir(), 'ringspun-readme-'))
    mkdirSync(join(dir, 'node_modules'))
    symlinkSync(root, join(dir, 'node_modules', 'ringspun'), 'junction')
    for (const name of [
      'bentocache',
      'better-auth',
      'bullmq',
      'express-session',
      'keyv',
      'lmdb',
      'undici',
      'unstorage',
    ])
      symlinkSync(join(root, 'node_modules', name), join(dir, 'node_modules', name), 'junction')
  })

  afterAll(async () => {
    // The holder of the last program is still running, and would write to the directory during its removal.
    const data = join(dir, 'data')
    if (existsSync(data)) await node(process.execPath, [cli, 'stop', '--dir', data])
    rmSync(dir, { recursive: true, force: true })
  }, 60_000)

  it('are all found', () => {
    expect(programs.map(({ name }) => name)).toEqual([
      'README.md 1',
      'README.md 2',
      'README.md 3',
      'docs/guides/adapters.md 1',
      'docs/guides/adapters.md 2',
      'docs/guides/adapters.md 3',
      'docs/guides/adapters.md 4',
      'docs/guides/adapters.md 5',
      'docs/guides/adapters.md 6',
      'docs/guides/buckets.md 1',
      'docs/guides/buckets.md 2',
      'docs/guides/buckets.md 3',
      'docs/guides/cache-on-disk.md 1',
      'docs/guides/cache.md 1',
      'docs/guides/cache.md 2',
      'docs/guides/cache.md 3',
      'docs/guides/cache.md 4',
      'docs/guides/cache.md 5',
      'docs/guides/data-types.md 1',
      'docs/guides/events.md 1',
      'docs/guides/jobs.md 1',
      'docs/guides/jobs.md 2',
      'docs/guides/load.md 1',
      'docs/guides/locks.md 1',
      'docs/guides/memoizing.md 1',
      'docs/guides/migrating.md 1',
      'docs/guides/migrating.md 2',
      'docs/guides/modes.md 1',
      'docs/guides/ranges.md 1',
      'docs/guides/ranges.md 2',
      'docs/guides/testing.md 1',
      'docs/guides/testing.md 2',
      'docs/guides/testing.md 3',
      'docs/guides/transactions.md 1',
      'docs/guides/values.md 1',
      'docs/guides/values.md 2',
      'docs/operations/monitoring.md 1',
      'docs/operations/running.md 1',
    ])
  })

  // Run them in sequence in one directory, as a newcomer would, and the README's program a second time.
  it.each([...programs, ...programs.slice(0, 1)])(
    '$name prints what its comments say',
    async ({ text }) => {
      const promised = promisedOutput(text)
      expect(promised.length).toBeGreaterThan(0)
      expect(promised.length).toBe(text.split('console.log(').length - 1)
      writeFileSync(join(dir, 'program.mjs'), text)
      const { stdout, stderr } = await node(process.execPath, ['program.mjs'], { cwd: dir })
      expect(withoutSlowWarnings(stderr)).toBe('')
      expect(stdout.trimEnd().split('\n')).toEqual(promised)
    },
    300_000,
  )

  // These blocks need a server or a framework. The scripts and adapter tests run them where they can.
  const modules = manual.flatMap((page) =>
    blocksOf(page, 'mjs').map((text, index) => ({ name: `${page} ${index + 1}`, text })),
  )

  it.each(modules)('module $name has valid syntax', async ({ text }) => {
    writeFileSync(join(dir, 'module.mjs'), text)
    expect((await node(process.execPath, ['--check', 'module.mjs'], { cwd: dir })).stderr).toBe('')
  })

  it.each(programs)('$name is short enough to be read', ({ text }) => {
    expect(text.split('\n').filter((line) => line !== '').length).toBeLessThanOrEqual(25)
  })
})

describe('the command line', () => {
  const help = async (...command: string[]) => {
    const { stdout } = await node(process.execPath, [cli, ...command, '--help'])
    return stdout
  }

  it('the ready line of the server matches docs/operations/running.md', async () => {
    const line = 'ringspun ready resp=HOST:PORT nodes=K pid=PID'
    expect(await help('serve')).toContain(line)
    expect(textOf('docs/operations/running.md')).toContain(line)
  })
})
