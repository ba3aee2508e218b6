// How large does the data directory get while a kept cache loads ten times its disk budget? The process is
// killed with SIGKILL three times on the way, and a bucket takes a durable put for every 20 loads. The size
// is that of the blocks that all files occupy, sampled every 20 ms.
//
//     npm run bench -- cache-disk [--budget MiB] [--value BYTES] [--nodes N] [--store rocksdb|sqlite]

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const MiB = 1024 * 1024
const kills = 3

function usedBytes(path) {
  const file = statSync(path, { throwIfNoEntry: false })
  if (!file?.isDirectory()) return (file?.blocks ?? 0) * 512
  return readdirSync(path).reduce((sum, name) => sum + usedBytes(join(path, name)), 0)
}

/** Resolves to the number of loaded keys, once it has reached `until` and the process has been killed. */
async function loadAndKill(settings, until, onProgress) {
  const child = fork(new URL('./cache-disk-worker.mjs', import.meta.url), [JSON.stringify(settings)])
  let loaded = settings.from
  child.on('message', (progress) => {
    onProgress(progress)
    loaded = progress.loaded
    if (loaded >= until) child.kill('SIGKILL')
  })
  await once(child, 'exit')
  if (loaded < until) throw new Error(`the application failed after ${loaded} loads`)
  return loaded
}

export async function run({ options }) {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-bench-'))
  const disk = Number(options.budget ?? 128) * MiB
  const valueBytes = Number(options.value ?? 8192)
  const settings = { dir, disk, valueBytes, nodes: Number(options.nodes ?? 3), store: options.store }
  const peak = { directory: 0, entries: 0 }
  const sampler = setInterval(() => {
    peak.directory = Math.max(peak.directory, usedBytes(dir))
  }, 20)
  const startedAt = performance.now()
  try {
    for (let part = 1, from = 0; part <= kills + 1; part++) {
      from = await loadAndKill(
        { ...settings, from },
        (10 * disk * part) / (kills + 1) / valueBytes,
        (now) => {
          peak.entries = Math.max(peak.entries, now.diskBytes)
        },
      )
    }
    const results = {
      budgetMiB: disk / MiB,
      peakEntriesMiB: Math.round(peak.entries / MiB),
      peakDirectoryMiB: Math.round(peak.directory / MiB),
      lastDirectoryMiB: Math.round(usedBytes(dir) / MiB),
      seconds: Math.round((performance.now() - startedAt) / 1000),
    }
    console.table([results])
    return results
  } finally {
    clearInterval(sampler)
    rmSync(dir, { recursive: true, force: true })
  }
}
