// Two processes share memory and wake each other: the test's process, which offers the memory, and
// other-process.mjs.

import { type ChildProcess, fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { fenceLastHolder } from '../../../dist/base/system/fence-file.js'
import {
  canMapMemory,
  createSharedMemory,
  describeMemory,
  offerMemory,
  openMemory,
  takeOverMemory,
} from '../../../dist/base/system/shared-memory.js'
import type { MemoryName } from '../../../dist/base/system/shared-pages.js'
import { createCounters } from '../../../dist/runtime/shared/counters.js'
import { createStatusTable, StatusTable } from '../../../dist/runtime/shared/status-table.js'
import { createDoorbells, Doorbell, Ringer } from '../../../dist/runtime/threads/doorbell.js'
import { createLeases, Leases } from '../../../dist/runtime/threads/leases.js'
import { temporary, until } from '../../runtime/threads/cluster-helpers.js'

const obstacle = canMapMemory()
const script = fileURLToPath(new URL('./other-process.mjs', import.meta.url))

class Other {
  readonly child: ChildProcess

  private constructor(child: ChildProcess) {
    this.child = child
  }

  static async start(): Promise<Other> {
    const child = fork(script)
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child, 'message')
    return new Other(child)
  }

  async do(order: string, what: object = {}): Promise<unknown> {
    const answer = once(this.child, 'message')
    this.child.send({ order, ...what })
    const [{ result, error }] = await answer
    if (error !== undefined) throw new Error(error)
    return result
  }

  async kill(): Promise<void> {
    const ended = once(this.child, 'exit')
    this.child.kill('SIGKILL')
    await ended
  }
}

/** Offers all shared memory that this test creates to other processes. Returns the directory of the offer. */
function offer(): string {
  const directory = join(temporary(), 'processes')
  onTestFinished(offerMemory(directory))
  return directory
}

const wordsOf = (memory: SharedArrayBuffer) => new Int32Array(memory, 0, memory.byteLength >>> 2)

test('memory can be shared with other processes on Linux', () => {
  if (process.platform === 'linux') expect(obstacle).toBeUndefined()
  else expect(obstacle).toContain('Linux')
})

describe.skipIf(obstacle !== undefined)('memory that processes share', () => {
  test('loses no concurrent atomic update', async () => {
    offer()
    const memory = createSharedMemory('counters', 100_000)
    const name = describeMemory(memory)
    const others = await Promise.all([Other.start(), Other.start()])
    expect(await others[0]?.do('open', { name })).toBe(true)
    await Promise.all(others.map((other) => other.do('add', { name, times: 200_000 })))
    expect([...wordsOf(memory).subarray(0, 3)]).toEqual([400_000, 400_000, 0])
    wordsOf(memory)[24_999] = 7
    expect(await others[1]?.do('read', { name, at: 24_999 })).toBe(7)
  })

  test('is in one file, except for object buffers, which release their pages separately', () => {
    offer()
    const [one, two] = [createSharedMemory('mailbox', 300), createSharedMemory('mailbox', 300)].map(
      describeMemory,
    )
    expect(two?.path).toBe(one?.path)
    expect(two?.from).toBeGreaterThanOrEqual((one?.from ?? 0) + 4096)
    expect(describeMemory(createSharedMemory('object buffer', 300))?.path).not.toBe(one?.path)
    expect(describeMemory(createSharedMemory('native gate', 4))).toBeUndefined()
  })

  test('survives the death of a process that writes', async () => {
    offer()
    const memory = createSharedMemory('counters', 8)
    const words = wordsOf(memory)
    for (let death = 0; death < 3; death++) {
      const other = await Other.start()
      void other.do('write', { name: describeMemory(memory) }).catch(() => {})
      const before = Atomics.load(words, 0)
      while (Atomics.load(words, 0) === before) await sleep(1)
      await other.kill()
      const [first, second] = words as unknown as [number, number]
      expect([0, 1]).toContain(first - second)
      await sleep(1)
      expect([...words]).toEqual([first, second])
    }
  })

  test('cannot be truncated through its file', async () => {
    offer()
    const memory = createSharedMemory('mailbox', 10_000)
    const { path } = describeMemory(memory) ?? { path: '' }
    expect(() => truncateSync(path, 0)).toThrow('EPERM')
    expect(wordsOf(memory).every((word) => word === 0)).toBe(true)
  })

  test('is refused when its name has come to refer to another file', async () => {
    offer()
    const name = describeMemory(createSharedMemory('mailbox', 10_000)) as MemoryName
    expect(() => openMemory({ ...name, file: name.file + 1 })).toThrow('has exited')
    expect(() => openMemory({ ...name, path: '/proc/1999999999/fd/3' })).toThrow('has exited')
    expect(() => openMemory({ ...name, bytes: 10 ** 9 })).toThrow('has exited')
  })

  test('is not offered where its directory has no room for the fence file', (context) => {
    // A file system of two pages, which only the shell and its children see.
    const program = `
      import { offerMemory } from ${JSON.stringify(new URL('../../../dist/base/system/shared-memory.js', import.meta.url).href)}
      import { createStatusTable, statusTableBytes } from ${JSON.stringify(new URL('../../../dist/runtime/shared/status-table.js', import.meta.url).href)}
      try { offerMemory(process.argv[1]) } catch (error) { console.log(error.code) }
      console.log(createStatusTable().byteLength === statusTableBytes)`
    const dir = temporary()
    const shell =
      'mount -t tmpfs -o size=8k none "$1" && exec "$2" --input-type=module -e "$3" "$1/processes"'
    const run = (...args: string[]) => spawnSync('unshare', ['-rm', ...args], { encoding: 'utf8' })
    if (run('mount', '-t', 'tmpfs', 'none', dir).status !== 0) context.skip()
    const { stdout, stderr, signal } = run('sh', '-c', shell, 'sh', dir, process.execPath, program)
    expect({ stdout, stderr, signal }).toEqual({ stdout: 'ENOSPC\ntrue\n', stderr: '', signal: null })
  })
})

describe.skipIf(obstacle !== undefined)('the next process that opens the directory', () => {
  test('fences a reader that never yields to its event loop', async () => {
    const directory = offer()
    const memory = createStatusTable()
    const counters = createCounters()
    const status = new StatusTable(memory, counters)
    const life = status.startIncarnation(2)
    const attached = new StatusTable(openMemory(describeMemory(memory) as MemoryName), counters)
    const other = await Other.start()
    const table = { status: describeMemory(memory), counters: describeMemory(counters), node: 2, life }
    let isOver = false
    const reads = other.do('readUntilFenced', table).then((count) => {
      isOver = true
      return count
    })
    await until('it reads', () => status.counter(2, 'gets') > 0)
    // The death of another node does not stop the reader.
    status.fence(5, 1)
    const seen = status.counter(2, 'gets')
    await until('it reads on', () => status.counter(2, 'gets') > seen + 10_000)
    expect(isOver).toBe(false)
    expect(attached.isAlive(2, life)).toBe(true)
    // A write to a mapped file could need disk space.
    const mappings = readFileSync('/proc/self/maps', 'utf8')
      .split('\n')
      .filter((line) => line.includes(directory))
    expect(new Set(mappings.map((line) => line.split(' ')[1]))).toEqual(new Set(['r--s']))
    fenceLastHolder(directory)
    expect(await reads).toBeGreaterThan(1000)
    expect(attached.isAlive(2, life)).toBe(false)
    expect(readdirSync(directory)).toEqual([])
  })

  test('adopts the memory of the previous holder, as long as another process still maps it', async () => {
    const directory = offer()
    const memory = createSharedMemory('object buffer', 300)
    wordsOf(memory)[7] = 7
    const other = await Other.start()
    await other.do('open', { name: describeMemory(memory) })
    offerMemory(directory)
    expect(takeOverMemory('object buffer', 301)).toBeUndefined()
    expect(takeOverMemory('invalidations', 300)).toBeUndefined()
    const found = takeOverMemory('object buffer', 300) as SharedArrayBuffer
    expect(found).not.toBe(memory)
    expect(wordsOf(found)[7]).toBe(7)
    wordsOf(memory)[8] = 8
    expect(wordsOf(found)[8]).toBe(8)
    await other.kill()
    onTestFinished(offerMemory(directory))
    expect(takeOverMemory('object buffer', 300)).toBeUndefined()
    expect(readdirSync(directory).filter((name) => !name.startsWith('lives-'))).toEqual([])
  })

  test('leaves directories without shared memory untouched', () => {
    const dir = temporary()
    fenceLastHolder(join(dir, 'none'))
    expect(existsSync(join(dir, 'none'))).toBe(false)
    mkdirSync(join(dir, 'some'))
    writeFileSync(join(dir, 'some', 'socket'), 'as it was')
    fenceLastHolder(join(dir, 'some'))
    closeSync(openSync(join(dir, 'some', 'socket'), 'r'))
  })
})

describe.skipIf(obstacle !== undefined)('threads of two processes', () => {
  test('wake each other', async () => {
    offer()
    const bells = createDoorbells()
    const other = await Other.start()
    await other.do('echo', { bells: describeMemory(bells), thread: 70, to: 1 })
    const ringer = new Ringer(bells)
    let woken = () => {}
    const bell = new Doorbell(bells, 1, 1, () => woken())
    for (let round = 0; round < 2_000; round++) {
      await new Promise<void>((resolve) => {
        woken = resolve
        bell.sleep(() => false)
        ringer.ring(70)
      })
    }
    bell.close()
    ringer.close()
  })

  test('survive ringing the doorbell of a killed process, and wake its successor', async () => {
    offer()
    const bells = createDoorbells()
    const ringer = new Ringer(bells)
    for (let life = 0; life < 2; life++) {
      const other = await Other.start()
      await other.do('echo', { bells: describeMemory(bells), thread: 70, to: 1 })
      await new Promise<void>((resolve) => {
        const bell = new Doorbell(bells, 1, 1, () => {
          bell.close()
          resolve()
        })
        bell.sleep(() => false)
        ringer.ring(70)
      })
      await sleep(5)
      await other.kill()
      ringer.ring(70)
    }
    ringer.close()
  })

  test('wait for the same cache load', async () => {
    offer()
    const memory = createLeases()
    const name = describeMemory(memory)
    const own = new Leases(memory, 0, 1, () => true)
    const key = { low: 12, high: 34 }
    const [one, two] = await Promise.all([Other.start(), Other.start()])
    expect(await one.do('takeLease', { name, thread: 65, key })).toBe(true)
    expect(await two.do('takeLease', { name, thread: 66, key })).toBe(false)
    const lease = own.take(key, 60_000)
    expect(lease?.isOwn).toBe(false)
    const waits = [own.wait(lease as NonNullable<typeof lease>), two.do('awaitLease')]
    await sleep(50)
    await one.do('releaseLease')
    await Promise.all(waits)
    // Then the reverse: this process loads, and another waits.
    const mine = own.take(key, 60_000) as NonNullable<typeof lease>
    expect(mine.isOwn).toBe(true)
    expect(await one.do('takeLease', { name, thread: 65, key })).toBe(false)
    const wait = one.do('awaitLease')
    await sleep(50)
    own.release(mine)
    await wait
    own.close()
  })
})
