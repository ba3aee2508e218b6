// What other releases read cannot change without a decision about its version number. The check compares
// bytes, offsets and field names with recorded samples, so it ignores how the source is written.

import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { copyBuild } from '../../scripts/copy-build.mjs'

function check(build = '.') {
  const env = { ...process.env, RINGSPUN_BUILD: build }
  return new Promise((resolve) =>
    execFile(process.execPath, ['scripts/formats/main.mjs'], { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, output: stdout + stderr }),
    ),
  )
}

/** Checks a copy of the project in which each pair of strings has been swapped. */
function checkAfter(swaps) {
  const home = mkdtempSync(join(tmpdir(), 'ringspun-formats-'))
  onTestFinished(() => rmSync(home, { recursive: true }))
  copyBuild(home)
  for (const name of ['src', 'tsconfig.json']) cpSync(name, join(home, name), { recursive: true })
  for (const [path, a, b] of swaps) {
    const parts = readFileSync(join(home, path), 'utf8').split(a)
    expect(parts.length, `${path} contains ${a}`).toBeGreaterThan(1)
    writeFileSync(join(home, path), parts.map((part) => part.replaceAll(b, a)).join(b))
  }
  return check(home)
}

it('the messages, operations, records and shared tables match their recorded samples', async () => {
  expect(await check(), 'see "Changing a format" in docs/internals/releases.md').toEqual({
    code: 0,
    output: '',
  })
})

it('a changed code, offset, key or field fails the check, which names the version to raise', async () => {
  const changes = [
    [
      'dist/core/crdt/operation.js',
      "'add-members'",
      "'delete-members'",
      'clientProtocol: "operation add-members"',
    ],
    ['src/core/protocol/read.ts', 'readonly pr:', 'readonly primaries:', 'messageVersion: "get"'],
    ['dist/core/protocol/codec.js', 'fetchCode = 5', 'fetchCode = 19', 'memoryFormat: "message fetch"'],
    ['dist/core/protocol/codec.js', "'present'", "'unchanged'", 'memoryFormat: "message put.condition'],
    [
      'dist/runtime/threads/leases.js',
      'arrivalWord = ',
      'arrivalWord = 1 + ',
      'memoryFormat: "leases: waitlist"',
    ],
    ['dist/transactions/snapshot-keys.js', "'i'", "'j'", 'clientProtocol: "snapshot: image key"'],
    ['dist/client/catalog/internal-buckets.js', 'ringspun.locks', 'other.locks', 'clientProtocol: "lock"'],
    ['src/adapters/bullmq-queue/records.ts', 'lockMs?', 'leaseMs?', 'clientProtocol: "queue: job.lockMs"'],
    ['dist/core/versions/object-layout.js', 'typeShift = 4', 'typeShift = 5', 'not change: "object: set"'],
  ]
  const { code, output } = await checkAfter(changes)
  expect(code).toBe(1)
  for (const change of changes) expect(output).toContain(change[3])
})

it('renaming a private constant, function or type passes the check', async () => {
  const renames = [
    ['dist/core/protocol/codec.js', 'putCode', 'codeOfPut'],
    ['dist/core/crdt/operation.js', 'finishWithParts', 'appendParts'],
    ['dist/runtime/threads/leases.js', 'arrivalWord', 'arrivalOffset'],
    ['src/runtime/relay/messages.ts', 'RelayedNode', 'MirroredNode'],
  ]
  expect(await checkAfter(renames)).toEqual({ code: 0, output: '' })
})
