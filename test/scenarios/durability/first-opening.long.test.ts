// The process is killed at each stage of creating a data directory. The next open finds a new cluster and
// logs no error. A store that held data and has disappeared is still reported as an error.

import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { bundleNodes, copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { openCluster, quick, temporary } from '../../runtime/threads/cluster-helpers.js'

const home = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
const program = join(home, 'first.mjs')

beforeAll(async () => {
  const dist = copyBuild(home)
  await plant(dist, new URL('./kill-plants.mjs', import.meta.url).href)
  await bundleNodes(dist)
  const text =
    "import { Cluster } from './dist/index.js'; await Cluster.open({ dir: process.argv[2], partitions: 16 })"
  writeFileSync(program, text)
})
afterAll(() => rmSync(home, { recursive: true }))

/** Opens the directory, and returns the cluster with its log lines and the errors among them. */
async function opened(dir: string) {
  const lines: string[] = []
  const cluster = await openCluster({ dir, log: (level, text) => lines.push(`${level}: ${text}`) })
  return { cluster, errors: lines.filter((line) => line.startsWith('error: ')), lines }
}

test.each(['folder of node 2', 'stores made', 'stores open'])(
  'after a kill at the stage "%s", the next open finds a new cluster',
  async (stage) => {
    const dir = join(temporary(), 'data')
    const env = { ...process.env, ENDS_AT: stage }
    expect(spawnSync(process.execPath, [program, dir], { env }).signal).toBe('SIGKILL')
    expect(readdirSync(dir)).toContain('ringspun.json')

    const { cluster, errors, lines } = await opened(dir)
    expect(errors).toEqual([])
    expect(lines.filter((line) => line.endsWith(': new cluster'))).toHaveLength(3)
    expect(cluster.status().nodes.map(({ complete }) => complete)).toEqual([true, true, true])
    await cluster.bucket('kept').put('k', 'v')
    expect((await cluster.bucket('kept').get('k')).value).toBe('v')
  },
)

test('a cluster whose nodes have all lost their data is refused, with the reason for each', async () => {
  const dir = temporary()
  const first = await Cluster.open({ ...quick, dir })
  await first.bucket('kept').put('k', 'v')
  await first.close()
  rmSync(join(dir, 'node-1'), { recursive: true })
  rmSync(join(dir, 'node-2'), { recursive: true })
  mkdirSync(join(dir, 'node-2'))
  rmSync(join(dir, 'node-3', 'objects'), { recursive: true })
  await expect(opened(dir)).rejects.toMatchObject({
    code: 'storage-unavailable',
    message: expect.stringContaining(
      [1, 2, 3].map((node) => `node ${node}: the store is missing`).join('; '),
    ),
  })
})
