// The I/O threads of a worker thread: results, errors, and the fate of a call whose parent is terminated.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { isWindows } from '../../support/platform.js'
import { temporary } from './cluster-helpers.js'

const built = (path: string) => JSON.stringify(new URL(`../../../dist/${path}.js`, import.meta.url).href)

/** Runs `code` in a thread with three nodes, and posts its result. */
function inThread(path: string, code: string): Worker {
  const program = `(async () => {
    const { parentPort, workerData: path } = require('node:worker_threads')
    const fs = require('node:fs')
    const { ioThreads: io } = await import(${built('runtime/threads/io-threads')})
    const { openLogFiles } = await import(${built('storage/redo-log/log-files')})
    for (const node of [1, 2, 3]) await io.serve(node)
    parentPort.postMessage(await (async () => { ${code} })())
  })()`
  const worker = new Worker(program, { eval: true, workerData: path, execArgv: [] })
  onTestFinished(async () => void (await worker.terminate()))
  return worker
}

test('concurrent writes reach their own files, even if they exceed the shared buffer', async () => {
  const dir = temporary()
  const lengths = [1, 9_000_000, 70_000]
  const worker = inThread(
    dir,
    `const files = openLogFiles(path, io)
    return Promise.all([${lengths}].map((length, number) => new Promise((resolve) =>
      files.open(number).write(Buffer.alloc(length, 'entry ' + number), 5, true, resolve))))`,
  )
  expect(await once(worker, 'message')).toEqual([[undefined, undefined, undefined]])
  for (const [number, length] of lengths.entries()) {
    const written = readFileSync(join(dir, `redo-${number}`)).subarray(5)
    expect(written.equals(Buffer.alloc(length, `entry ${number}`))).toBe(true)
  }
})

test.skipIf(process.platform !== 'linux')('a failed write reports the error of its system call', async () => {
  const worker = inThread(
    '/dev/full',
    `const error = await new Promise((resolve) => io.write(fs.openSync(path, 'r+'), Buffer.alloc(1), 0, resolve))
    return [error instanceof Error, error.code, error.syscall, error.message]`,
  )
  expect(await once(worker, 'message')).toEqual([[true, 'ENOSPC', 'write', expect.stringMatching(/^ENOSPC/)]])
})

test.skipIf(isWindows)(
  'a hanging write does not block its thread, which exits only after the write and closes its descriptor',
  async () => {
    const pipe = join(temporary(), 'pipe')
    execFileSync('mkfifo', [pipe])
    const length = 2 * 1024 * 1024
    const worker = inThread(pipe, `io.write(fs.openSync(path, 'w'), Buffer.alloc(${length}), -1, () => {})`)
    const [reader] = await Promise.all([open(pipe, 'r'), once(worker, 'message')])
    onTestFinished(() => reader.close())
    await reader.read(Buffer.alloc(1))
    const exited = worker.terminate()
    expect(await Promise.race([exited, sleep(200, 'running')])).toBe('running')
    // The pipe ends only once the thread's descriptor is closed.
    expect((await reader.readFile()).length).toBe(length - 1)
    await exited
  },
)

test.skipIf(isWindows)('two hanging calls do not block the third node of their thread', async () => {
  const pipe = join(temporary(), 'pipe')
  execFileSync('mkfifo', [pipe])
  const worker = inThread(
    pipe,
    `for (const node of [1, 2]) io.write(fs.openSync(path, 'w'), Buffer.alloc(2 ** 21), -1, () => {})
    return new Promise((resolve) => io.fsync(fs.openSync(path + '.log', 'w'), resolve))`,
  )
  const synced = once(worker, 'message')
  const reader = await open(pipe, 'r')
  onTestFinished(() => reader.close())
  expect(await synced).toEqual([null])
})
