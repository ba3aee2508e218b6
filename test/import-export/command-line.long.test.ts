// Tests `ringspun import` as a process: what it writes, refuses and reports.

import { execFile, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { Connection, type Ended, expectRefused, serve } from '../cli/helpers.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'

const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
const msMax = 300_000

/** Imports the content from a file, or from standard input if the first argument is `-`. */
function importing(content: string | Uint8Array, ...args: readonly string[]): Ended {
  const file = join(temporary(), 'input')
  writeFileSync(file, content)
  const isPiped = args[0] === '-'
  const words = ['--max-old-space-size=128', command, 'import', ...(isPiped ? [] : [file]), ...args]
  return spawnSync(process.execPath, words, {
    encoding: 'utf8',
    timeout: msMax,
    input: isPiped ? content : '',
  })
}

const line = (key: string, value: unknown) => `${JSON.stringify({ key, value })}\n`

test(
  'a file is imported as a whole or not at all, and standard input keeps its valid records',
  async () => {
    const { port } = await serve(
      '--dir',
      temporary(),
      '--nodes',
      '1',
      '--partitions',
      '4',
      '--value-max',
      '1000',
    )
    const target = ['--bucket', 'default', '--port', String(port)]
    const redis = await Connection.open(port)
    const bad = `${line('a', 'x')}${line('b', 'x'.repeat(1001))}${'{"value":1}\n'.repeat(100)}${line('c', 'x')}{`
    const refused = importing(bad, ...target)
    expect(refused.stdout).toMatch(
      /^0 keys imported .*\nThe file was refused because of 102 invalid records\n$/,
    )
    const places = [...refused.stderr.matchAll(/^not imported: (.*?):/gm)].map(([, place]) => place)
    const single = Array.from({ length: 20 }, (_, at) => `line ${at + 2}`)
    expect(places).toEqual([...single, 'line 22 to line 102', 'line 104'])

    const table = 'id;name\n1;Ann\n2;Bob\n1;Cleo\n'
    const rehearsed = importing(table, ...target, '--key', 'id', '--last-wins', '--dry-run')
    expect(rehearsed.stdout.split('\n')).toEqual([
      expect.stringMatching(/^2 keys would be imported into bucket default/),
      'Found 1 duplicate key; the last record wins: "1" on line 4',
      'Read as CSV: separator ";", header on line 1, key column "id"',
      '',
    ])
    expect([refused.status, rehearsed.status, await redis.say('DBSIZE')]).toEqual([1, 0, 0])

    await redis.say('SET', '2', 'old')
    const report = JSON.parse(importing(table, ...target, '--key', 'id', '--last-wins', '--json').stdout)
    expect(report).toMatchObject({ written: 2, replaced: 1, duplicates: 1, faults: 0 })

    expect(importing(bad, '-', ...target).status).toBe(1)
    expect(await redis.say('MGET', 'a', 'b', 'c')).toEqual(['x', null, 'x'])
    expect(importing('key,value\nd,x\ne,"open', '-', ...target).stderr).toMatch(/line 3: a quoted cell/)
    expect(await redis.say('GET', 'd')).toBe('x')
    const many = Array.from({ length: 1500 }, (_, at) => line(`k${at}`, 'x'.repeat(500))).join('')
    const truncated = importing(gzipSync(many).subarray(0, -20), '-', ...target)
    expectRefused(truncated, 1, /cannot be read: .* stopped after at least [\d,]+ keys/)
    expect(await redis.say('EXISTS', 'k0')).toBe(1)

    const huge = importing(`{"id":"a","points":[${'[1,2],'.repeat(3_000_000)}0]}`, ...target, '--key', 'id')
    expect(huge).toMatchObject({ status: 1, stderr: expect.stringMatching(/line 1: the value is too large/) })
  },
  msMax,
)

test(
  'a closed directory is imported with the settings of its application',
  async () => {
    const dir = temporary()
    const options = { dir, conflicts: 'last-write-wins', memory: 2 ** 26, valueBytesMax: 2 ** 21 } as const
    const first = await openCluster(options)
    first.bucket('volatile', { durability: 'memory' })
    await first.close()
    const large = line('k', 'x'.repeat(1_500_000))
    const recorded = importing(large, '--dir', dir, '--bucket', 'recorded')
    expect(recorded).toMatchObject({
      status: 0,
      stdout: expect.stringContaining("conflicts 'last-write-wins'"),
    })
    expectRefused(importing(line('k', 1), '--dir', dir, '--bucket', 'volatile'), 64, /kept in memory only/)

    // Earlier versions kept no record of the options.
    rmSync(join(dir, 'options.json'))
    const unknown = importing(large, '--dir', dir, '--bucket', 'overridden')
    expect(unknown).toMatchObject({ status: 1, stdout: expect.stringContaining('--value-max') })
    // A dry run uses the larger limit, and the directory does not remember it.
    const dryRun = ['--dir', dir, '--bucket', 'overridden', '--dry-run']
    expect(importing(large, ...dryRun, '--value-max', '2000000').status).toBe(0)
    expect(importing(large, ...dryRun).status).toBe(1)
    const flags = ['--value-max', '2000000', '--conflicts', 'last-write-wins']
    expect(importing(large, '--dir', dir, '--bucket', 'overridden', ...flags).status).toBe(0)
    const remembered = ['--dir', dir, '--bucket', 'remembered']
    expect(importing(large, ...remembered, '--dry-run').stdout).not.toContain("conflicts 'last-write-wins'")
    expect(importing(large, ...remembered, '--conflicts', 'last-write-wins').status).toBe(0)

    const cluster = await openCluster(options)
    for (const name of ['recorded', 'overridden', 'remembered']) {
      const bucket = cluster.bucket<string>(name)
      expect([bucket.properties.conflicts, (await bucket.get('k')).value?.length]).toEqual([
        'last-write-wins',
        1_500_000,
      ])
    }
  },
  msMax,
)

test('an index sorts imported prices as numbers once their type is declared', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir })
  const bucket = cluster.bucket('prices', { conflicts: 'last-write-wins', indexes: { byPrice: ['price'] } })
  const file = join(temporary(), 'prices.csv')
  writeFileSync(file, 'shop,sku,price,"new, boxed"\na,1,263.50,yes\nb,1,97.00,no\n')
  const words = [command, 'import', file, '--dir', dir, '--bucket', 'prices', '--key', 'shop,sku']
  const run = async (...more: string[]) =>
    (await promisify(execFile)(process.execPath, [...words, ...more])).stdout
  expect(await run()).toMatch(/^Warning: "price" .* "byPrice"/m)
  await expect(run('--types', 'price=float')).rejects.toMatchObject({ code: 64 })
  expect(await run('--types', 'price=number,new, boxed=boolean')).not.toContain('Warning')
  expect((await bucket.range({ index: 'byPrice', keyType: 'text', timeout: 60_000 })).entries).toMatchObject([
    { key: 'b:1', value: { price: 97, 'new, boxed': false } },
    { key: 'a:1', value: { price: 263.5 } },
  ])
})

test(
  'row numbers replace the records of another file only on request',
  async () => {
    const { port } = await serve('--dir', temporary(), '--nodes', '1', '--partitions', '4')
    const target = ['--bucket', 'rows', '--port', String(port), '--row-number']
    const [first, second] = ['item,note\nlamp,old\ndesk,new\n', 'item,note\nrug,red\n']
    expect(importing(first, ...target).status).toBe(0)
    expect(importing(second, ...target)).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('--last-wins'),
    })
    expect(importing(first, ...target).status).toBe(0)
    expect(importing(second, ...target, '--last-wins').status).toBe(0)
  },
  msMax,
)

test(
  'leaves out the totals on the lines that its refusal names',
  async () => {
    const { port } = await serve('--dir', temporary(), '--nodes', '1', '--partitions', '4')
    const target = ['--bucket', 'sales', '--port', String(port), '--key', 'item']
    const table = 'item,n\na,1\nb,2\nNorth total,3\nc,4\nd,5\nSouth total,9\n'
    const written = (...flags: string[]) =>
      JSON.parse(importing(table, ...target, '--json', ...flags).stdout).written
    expect(importing(table, ...target).stderr).toMatch(/--skip-totals 4,.*--skip-totals 7,/s)
    expect(importing(table, ...target, '--skip-totals', 'all').status).toBe(64)
    expect([written('--skip-totals', '4,7'), written('--keep-totals')]).toEqual([4, 6])
  },
  msMax,
)
