// Measures the peak memory and the CPU time of `ringspun check` and `ringspun salvage` on a large directory
// in which every store has corrupt blocks, and verifies that they change no file.
//
//     node scripts/studies/salvage-memory.mjs [KEYS] [rocksdb|sqlite]

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Cluster } from '../../dist/ringspun.js'
import { filesIn, tableFiles } from '../chaos/file-faults.mjs'
import { retrying } from '../chaos/load.mjs'
import { folder, say } from '../chaos/tools.mjs'

const [keys, store] = [Number(process.argv[2] ?? 1_000_000), process.argv[3] ?? 'rocksdb']
const root = folder()
const dir = join(root, 'data')
const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
const heapMiB = 128

async function fill() {
  const cluster = await Cluster.open({ dir, store, nodes: 3, log: () => {} })
  const bucket = cluster.bucket('users', { conflicts: 'last-write-wins', w: 3 })
  for (let first = 0; first < keys; first += 2000) {
    const entry = (_, at) => [`user:${first + at}`, `<value ${first + at}>`.padEnd(100, '.')]
    const entries = Array.from({ length: Math.min(2000, keys - first) }, entry)
    await retrying(() => bucket.putMany(entries, { timeout: 60_000 }))
  }
  await cluster.close()
}

function corrupt(node) {
  const path = join(dir, `node-${node}`, 'objects')
  for (const name of filesIn(path, tableFiles)) {
    const bytes = readFileSync(join(path, name))
    const at = bytes.indexOf('<value ', Math.floor((bytes.length * node) / 5))
    if (at >= 0) bytes[at] ^= 1
    writeFileSync(join(path, name), bytes)
  }
}

function checksums() {
  const paths = readdirSync(dir, { recursive: true }).map((name) => join(dir, name))
  const sumOf = (path) => createHash('sha256').update(readFileSync(path)).digest('hex')
  return paths.map((path) => [path, statSync(path).isFile() && sumOf(path)])
}

// On Linux, `maxRSS` would include the memory of this process, from which the command is forked.
const probe = `import { readFileSync } from 'node:fs'
process.on('exit', () => {
  const { user, system } = process.cpuUsage()
  const peak = /VmHWM:\\s*(\\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))[1]
  console.error(Math.round(peak / 1024) + ' MiB peak RSS, ' + Math.round((user + system) / 1e6) + ' s of CPU time')
})`

function measure(...args) {
  const flags = [
    `--max-old-space-size=${heapMiB}`,
    '--import',
    `data:text/javascript,${encodeURIComponent(probe)}`,
  ]
  const all = [...flags, command, ...args, '--dir', dir, '--json']
  const { stdout, stderr } = spawnSync(process.execPath, all, { encoding: 'utf8' })
  assert.notEqual(stdout, '', stderr)
  const report = JSON.parse(stdout)
  const faults = report.nodes.flatMap((node) => node.faults).length
  say(`${args[0]}: ${report.keys} keys, ${faults} faults, ${report.verdict}; ${stderr.trim()}`)
  assert.equal(report.keys, keys)
}

await fill()
for (const node of [1, 2, 3]) corrupt(node)
const before = checksums()
measure('check')
measure('salvage', join(root, 'saved.rsb'))
assert.deepEqual(checksums(), before)
say(`no file has changed; the heap was limited to ${heapMiB} MiB`)
