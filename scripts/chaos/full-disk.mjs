// The rounds `full-ext4` and `full-btrfs`. An application with transactions, an index and a queue runs out of
// disk space, crashes, starts on the full disk, and gets space again (full-disk-process.mjs). The backups
// that it writes to another disk in the meantime are then restored and checked.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isDataDirectoryFree } from '../../dist/storage/data-directory.js'
import { commonOptions, folder, must, onImage, runToEnd, sleep, Tally } from './tools.mjs'

const program = new URL('./full-disk-process.mjs', import.meta.url)
const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

async function cycle(disk, number, tally) {
  const other = folder()
  const place = { ...commonOptions, dir: join(disk, `data-${number}`), ballast: join(disk, 'ballast') }
  const backups = ['first', 'second'].map((name) => join(other, name))
  const acknowledged = await runToEnd(program, { ...place, phase: 'fill', backup: backups[0] })
  await runToEnd(program, { ...place, phase: 'restart', backup: backups[1], acknowledged })
  // The holder process outlives the application for a moment.
  while (!isDataDirectoryFree(place.dir)) await sleep(50)
  rmSync(place.dir, { recursive: true, maxRetries: 20 })
  for (const backup of backups) {
    const dir = `${backup}-restored`
    must(process.execPath, command, 'restore', backup, '--dir', dir)
    await runToEnd(program, { dir, phase: 'restored', acknowledged })
  }
  for (const count of Object.values(acknowledged)) tally.written += count
}

export const fullFileSystem = (kind, cycles) =>
  onImage(kind, '400M', async (disk) => {
    const tally = new Tally(`a full ${kind} disk under transactions, an index, a queue and backups`)
    while (tally.cycles < cycles) await cycle(disk, ++tally.cycles, tally)
    return tally.done()
  })
