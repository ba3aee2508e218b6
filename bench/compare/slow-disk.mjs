// What do durable puts cost on a cloud disk? Four processes keep 16 puts each in flight, on three nodes and
// on a Redis that fsyncs every write. A preloaded library slows the disk, which needs Linux, glibc and `cc`.
//
//     --sync-ms MS     the time that is added to each sync, default 2
//
// `--clients`, `--nodes`, `--in-flight`, `--rounds`, `--warm-up`, `--other` and `--dir` are as in `scaling`.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { checkOptions, wholeNumber } from '../arguments.mjs'
import { measureScaling } from '../scale/scaling.mjs'
import { ratioText, table, temporaryDirectory } from '../tools.mjs'

const source = fileURLToPath(new URL('../stores/slow-disk.c', import.meta.url))
const workload = { clients: '4', nodes: '3', 'in-flight': '16' }

export async function run({ seconds, options }) {
  checkOptions(options, ['sync-ms', ...Object.keys(workload), 'rounds', 'seconds', 'warm-up', 'other', 'dir'])
  const syncMs = wholeNumber('sync-ms', options['sync-ms'] ?? 2, 1)
  slowDownChildren(syncMs)
  const rows = await measureScaling({ seconds, options: { ...workload, ...options, only: 'durable put' } })
  table(
    rows.map((row) => ({
      store: row.store,
      nodes: String(row.nodes ?? ''),
      processes: String(row.clients),
      'per second': row.perSecond,
      'vs Redis': ratioText(row.overRedis),
      'puts per fsync': row.putsPerFsync ?? '',
    })),
  )
  return rows.map((row) => ({ ...row, syncMs }))
}

/** Makes all processes that start from now on share one slow disk. */
function slowDownChildren(syncMs) {
  if (process.platform !== 'linux') throw new Error('the slow disk can be emulated only on Linux')
  const { dir, remove } = temporaryDirectory()
  process.once('exit', remove)
  const [library, queue] = [join(dir, 'slow-disk.so'), join(dir, 'queue')]
  writeFileSync(queue, Buffer.alloc(8))
  const macros = [`-DSYNC_MS=${syncMs}`, `-DQUEUE_FILE=${JSON.stringify(queue)}`]
  execFileSync('cc', ['-O2', '-shared', '-fPIC', ...macros, '-o', library, source], { stdio: 'inherit' })
  process.env.LD_PRELOAD = library
}
