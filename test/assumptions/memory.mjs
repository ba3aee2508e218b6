// Assumptions about memory that processes share (src/base/system/shared-pages.ts). V8 must tolerate other
// pages being mapped over those of a SharedArrayBuffer, and everything that holds between threads must also
// hold between processes.

import { execFile } from 'node:child_process'
import { closeSync, fstatSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { hold, message, skipped, thread } from './tools.mjs'

const isElsewhere = process.platform !== 'linux' && skipped('only Linux shares memory between processes')

/** Calls `use` with the shared-memory module, while that module offers all its memory to other processes. */
async function offered(load, use) {
  const memory = await load('base/system/shared-memory.js')
  const directory = mkdtempSync(join(tmpdir(), 'ringspun-memory-'))
  try {
    const withdraw = memory.offerMemory(directory)
    const said = await use(memory)
    withdraw()
    return said
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Returns how many of these files, given by inode, the process has mapped. */
function mapped(files) {
  const lines = readFileSync('/proc/self/maps', 'latin1').split('\n')
  return lines.filter((line) => files.has(Number(line.split(/\s+/)[4]))).length
}

/**
 * Allocates and fills 100 pieces of memory, and returns their inodes. It keeps no reference to the memory.
 */
function useMemory(createSharedMemory, describeMemory) {
  const all = Array.from({ length: 100 }, (_, i) => createSharedMemory('object buffer', 1 + i * 10_000))
  const files = new Set(all.map((memory) => describeMemory(memory).file))
  const bytes = all.map((memory) => new Uint8Array(memory, 0, memory.byteLength))
  for (const [i, piece] of bytes.entries()) piece.fill(i)
  hold(
    bytes.every((piece, i) => piece.every((byte) => byte === i)),
    'two pieces of memory have a page in common',
  )
  hold(mapped(files) === 100, `${mapped(files)} of 100 are mapped`)
  return files
}

/**
 * The program of the second process. It signals that it is ready with a plain store, and then increments two
 * words.
 */
const adding = `
  const { openMemory } = await import(process.argv[1])
  const name = JSON.parse(process.argv[2])
  const words = new Int32Array(openMemory(name), 0, name.bytes / 4)
  words[2] = 1
  while (words[3] === 0);
  for (let i = 0; i < 1_000_000; i++) Atomics.add(words, 0, 1)
  for (let i = 0; i < 300_000; i++)
    for (let seen = words[1]; Atomics.compareExchange(words, 1, seen, seen + 1) !== seen; ) seen = words[1]
  console.log(process.versions.node)`

export const memoryChecks = [
  {
    name: 'own-pages',
    title: 'other pages can be mapped over a growable SharedArrayBuffer, and V8 unmaps them',
    async run({ load }) {
      if (isElsewhere) return isElsewhere
      return offered(load, async ({ createSharedMemory, describeMemory }) => {
        const files = useMemory(createSharedMemory, describeMemory)
        setFlagsFromString('--expose-gc')
        const collect = runInNewContext('gc')
        for (let i = 0; i < 100 && mapped(files) > 0; i++) {
          collect()
          await new Promise((resolve) => setTimeout(resolve, 10))
        }
        hold(mapped(files) === 0, `${mapped(files)} of 100 are left`)
        return {}
      })
    },
  },
  {
    name: 'atomics-of-processes',
    title: 'atomics and plain loads work across processes as across threads',
    async run({ load, url }) {
      if (isElsewhere) return isElsewhere
      return offered(load, async ({ createSharedMemory, describeMemory }) => {
        const memory = createSharedMemory('counters', 64)
        const words = new Int32Array(memory, 0, 16)
        const given = [url('base/system/shared-memory.js'), JSON.stringify(describeMemory(memory))]
        const other = promisify(execFile)(process.execPath, ['--input-type=module', '-e', adding, ...given])
        while (words[2] === 0) await new Promise((resolve) => setTimeout(resolve, 1))
        words[3] = 1
        for (let i = 0; i < 1_000_000; i++) Atomics.add(words, 0, 1)
        for (let i = 0; i < 300_000; i++)
          for (let seen = words[1]; Atomics.compareExchange(words, 1, seen, seen + 1) !== seen;)
            seen = words[1]
        const { stdout } = await other
        hold(words[0] === 2_000_000 && words[1] === 600_000, `the sums are ${words[0]} and ${words[1]}`)
        return { said: `with Node ${stdout.trim()}` }
      })
    },
  },
  {
    name: 'descriptor-of-a-socket',
    title: 'a foreign descriptor wrapped in a socket is closed exactly once when its thread exits',
    async run({ url, load }) {
      if (isElsewhere) return isElsewhere
      const { canMapMemory } = await load('base/system/shared-memory.js')
      hold(canMapMemory() === undefined, canMapMemory())
      const source = `
        import(workerData.url).then(({ listenForWakes }) => {
          const words = new Int32Array(3)
          listenForWakes(words, 0, () => {})
          setInterval(() => {}, 1000)
          parentPort.postMessage(words[1])
        })`
      for (let life = 0; life < 10; life++) {
        const worker = thread(source, { url: url('base/system/wake-pipe.js') })
        const descriptor = await message(worker)
        const files = []
        const ended = worker.terminate()
        // One of these files reuses the descriptor as soon as it is free, and a double close would close it.
        for (let i = 0; i < 20; i++) {
          files.push(openSync('/dev/null', 'r'))
          await new Promise((resolve) => setImmediate(resolve))
        }
        await ended
        for (let i = 0; i < 20; i++) files.push(openSync('/dev/null', 'r'))
        await new Promise((resolve) => setTimeout(resolve, 5))
        hold(files.includes(descriptor), `the descriptor ${descriptor} is still open`)
        for (const file of files) {
          fstatSync(file)
          closeSync(file)
        }
      }
    },
  },
]
