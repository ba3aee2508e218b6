// Runs the nightly script of docs/operations/backup.md unmodified, for an application that has no server.

import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/ringspun.js'
import { createApplication } from './application.js'
import { blocksOf } from './pages.js'

const [script] = blocksOf('docs/operations/backup.md', 'sh')

function shopWithBackups() {
  const application = createApplication()
  const backups = join(application, 'nightly backups')
  mkdirSync(backups)
  for (const [name, days] of Object.entries({ 'shop-old.rsb': 16, 'shop-recent.rsb': 13 })) {
    const time = new Date(Date.now() - days * 86_400_000)
    writeFileSync(join(backups, name), '')
    utimesSync(join(backups, name), time, time)
  }
  return {
    dir: join(application, 'data'),
    runScript: () => promisify(execFile)('sh', ['-c', script, 'backup.sh', application, backups]),
    files: () => readdirSync(backups).sort(),
  }
}

describe.skipIf(process.platform === 'win32')('the nightly backup script', () => {
  test('backs up a running application, restores the backup, and deletes only old backups', async () => {
    const { dir, runScript, files } = shopWithBackups()
    const cluster = await Cluster.open({ dir, threads: 1, partitions: 8, timeout: 60_000, log: () => {} })
    onTestFinished(() => cluster.close())
    for (const key of ['o-1', 'o-2']) await cluster.bucket('orders').put(key, 'lamp')
    const { stdout } = await runScript()
    expect(stdout.match(/\b2 keys/g), stdout).toHaveLength(2)
    expect(files()).toEqual([expect.stringMatching(/^shop-\d{4}-\d\d-\d\d\.rsb$/), 'shop-recent.rsb'])
  })

  test('fails and deletes no backup if the data directory is missing', async () => {
    const { dir, runScript, files } = shopWithBackups()
    await expect(runScript()).rejects.toMatchObject({ stderr: expect.stringContaining(dir) })
    expect(files()).toEqual(['shop-old.rsb', 'shop-recent.rsb'])
  })
})
