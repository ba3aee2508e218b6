// Checks end to end, from the system calls, that a write is durable before it is acknowledged. By the time
// the application gets the acknowledgement, the value is in the logs of dw nodes, and at level `disk` those
// logs are fsynced. The store alone is tested in test/storage/rocksdb/rocksdb-store.system.test.ts.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { hasStrace } from '../../storage/children.js'
import { type Call, parseStrace, syncedWrites } from '../../storage/strace-log.js'

const puts = 12

const child = fileURLToPath(new URL('./ack-order-child.mjs', import.meta.url))

function traced(dw: number, durability: string): Call[] {
  const place = temporary()
  const file = join(place, 'strace.txt')
  const calls = 'trace=write,pwrite64,writev,pwritev,pwritev2,fdatasync,fsync,openat'
  // Prints enough bytes of each call to include the value.
  const args = ['-f', '--seccomp-bpf', '-y', '-qq', '-s', '4096', '-o', file, '-e', calls]
  const program = [process.execPath, child, join(place, 'data'), String(dw), durability, String(puts)]
  execFileSync('strace', [...args, ...program], { stdio: 'ignore' })
  return parseStrace(readFileSync(file, 'utf8'))
}

/** The redo log, or RocksDB's log for a batch that also has rows. */
const isLog = (call: Call) => /\/objects\/(redo\/redo-\d+|\d+\.log)$/.test(call.path)
const isSync = (call: Call) => call.name === 'fsync' || call.name === 'fdatasync'

/** The logs that had the value at the given level when the put was acknowledged. */
function logsWith(calls: readonly Call[], i: number, mark: Call, synced: boolean): Set<string> {
  const logs = new Set<string>()
  const through = syncedWrites(calls)
  for (const write of calls) {
    if (!isLog(write) || isSync(write) || !write.text.includes(`<value ${i}>`)) continue
    if (!write.succeeded || write.ended > mark.begun) continue
    const sync =
      through.has(write) ||
      calls.some(
        (call) =>
          isSync(call) &&
          call.path === write.path &&
          call.succeeded &&
          call.begun > write.ended &&
          call.ended < mark.begun,
      )
    if (sync || !synced) logs.add(write.path)
  }
  return logs
}

describe.skipIf(!hasStrace)(
  'according to strace (skipped if it is not installed), an acknowledged put',
  () => {
    it.each([
      [1, 'disk'],
      [2, 'disk'],
      [3, 'disk'],
      [1, 'os'],
      [2, 'os'],
    ] as const)('with dw %i at level %s is in at least dw logs', (dw, durability) => {
      const calls = traced(dw, durability)
      for (let i = 1; i <= puts; i++) {
        const mark = calls.find(({ text }) => text.includes(`"ACKNOWLEDGED ${i}\\n`)) as Call
        expect(mark, `put ${i} is acknowledged`).toBeDefined()
        const logs = logsWith(calls, i, mark, durability === 'disk')
        expect(logs.size, `logs with put ${i}`).toBeGreaterThanOrEqual(dw)
      }
    })
  },
)
