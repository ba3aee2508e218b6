// A cluster works without options in unusual environments: a process that preloads modules, a log that no
// process reads, a large machine and a small container.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { memoryDefault, nodesDefault } from '../../../dist/client/arguments/default-sizes.js'
import { threadFlags } from '../../../dist/runtime/threads/thread-flags.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { withoutSlowWarnings } from '../../support/slow-warnings.js'

const program = fileURLToPath(new URL('./environments.mjs', import.meta.url))
const command = fileURLToPath(new URL('../../../dist/cli/main.cjs', import.meta.url))
const standardError = new URL('../../../dist/client/cluster/standard-error.js', import.meta.url)
const MiB = 1024 * 1024

/** Starts an application in a child process, with piped standard streams. */
function begin(command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): ChildProcess {
  const child = spawn(command, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...process.env, NODE_OPTIONS: '', ...env },
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  return child
}

async function textOf(child: ChildProcess, name: 'stdout' | 'stderr'): Promise<string> {
  let text = ''
  for await (const piece of child[name] as NodeJS.ReadableStream) text += piece
  return text
}

describe('a module that the application preloads', () => {
  test('is loaded in the application thread, and in no node thread', async () => {
    const dir = temporary()
    const agent = join(dir, 'an agent.cjs')
    writeFileSync(agent, `process._rawDebug('loaded', require('node:worker_threads').threadId)\n`)
    const env = { NODE_OPTIONS: `--require "${agent}" --max-old-space-size=500` }
    const args = ['--import', agent, '--no-warnings', program, 'preloaded', join(dir, 'data')]
    const child = begin(process.execPath, args, env)
    const [said, logged, [status]] = await Promise.all([
      textOf(child, 'stdout'),
      textOf(child, 'stderr'),
      once(child, 'exit'),
    ])
    // On a busy machine, any node may be reported as slow.
    const errors = withoutSlowWarnings(logged)
    expect({ status, said, errors }).toEqual({ status: 0, said: '{"value":1}\n', errors: 'loaded 0\n' })
  })

  test.each([
    ['nothing preloaded', ['--no-warnings'], '--max-old-space-size=100', undefined],
    ['--import', ['--import', './a.mjs', '--no-warnings'], '', ['--no-warnings']],
    [
      '-r and a flag of the process',
      ['-r', 'a', '--expose-gc', '--conditions', 'b'],
      '',
      ['--conditions', 'b'],
    ],
    ['NODE_OPTIONS', ['-C', 'x'], '--require="a b" --preserve-symlinks', ['--preserve-symlinks', '-C', 'x']],
    [
      'permissions',
      ['--import=a', '--permission', '--allow-fs-read=*'],
      '',
      ['--permission', '--allow-fs-read=*'],
    ],
    ['--inspect-brk', ['--inspect-brk=127.0.0.1:0', '--no-warnings'], '', ['--no-warnings']],
    ['--inspect-wait in NODE_OPTIONS', [], '--inspect-wait', []],
    ['underscores', ['--experimental_loader', 'a', '--no_warnings'], '', ['--no_warnings']],
    ["Yarn's Plug'n'Play", ['--import', 'a'], '--require /p/.pnp.cjs', ['--require', '/p/.pnp.cjs']],
    ["Plug'n'Play alone", [], '--require /p/.pnp.cjs', undefined],
  ])('the flags of node threads: %s', (_name, execArgv, options, expected) => {
    const found = threadFlags(execArgv, { NODE_OPTIONS: options, HOME: '/h' })
    expect(found).toEqual(expected && { execArgv: expected, env: { HOME: '/h' } })
  })
})

describe('a log that no process reads', () => {
  test('does not crash the application when its pipe is closed', async () => {
    const child = begin(process.execPath, [program, 'unread'])
    await once(child.stdout as NodeJS.ReadableStream, 'data')
    child.stderr?.destroy()
    child.stdin?.end()
    const [said, [status]] = await Promise.all([textOf(child, 'stdout'), once(child, 'exit')])
    expect({ status, said }).toEqual({ status: 0, said: '{"value":1}\n' })
  })

  test.runIf(existsSync('/dev/full'))('does not crash the application when its disk is full', async () => {
    const child = begin('sh', [
      '-c',
      `exec "$0" "$1" unread 2>/dev/full </dev/null`,
      process.execPath,
      program,
    ])
    const [said, [status]] = await Promise.all([textOf(child, 'stdout'), once(child, 'exit')])
    expect({ status, said }).toEqual({ status: 0, said: '"open"\n{"value":1}\n' })
  })

  test('buffers at most 64 KiB beyond the capacity of the pipe', async () => {
    const lines = 'for (let i = 0; i < 9999; i++) writeError("x".repeat(99))'
    const report = 'process.stdout.write(String(process.stderr.writableLength), () => process.exit())'
    const script = `import { writeError } from '${standardError}'; ${lines}; ${report}`
    const child = begin(process.execPath, ['--input-type=module', '--eval', script])
    const waiting = Number(await textOf(child, 'stdout'))
    expect(waiting).toBeGreaterThan(64 * 1024)
    expect(waiting).toBeLessThanOrEqual(64 * 1024 + 100)
  })
})

/** The number of threads of a running server. */
async function threadsOfServer(env: NodeJS.ProcessEnv): Promise<number> {
  const args = [command, 'serve', '--port', '0', '--nodes', '3', '--memory', '16', '--dir', temporary()]
  const child = begin(process.execPath, args, env)
  await once(child.stdout as NodeJS.ReadableStream, 'data')
  return readdirSync(`/proc/${child.pid}/task`).length
}

test.runIf(process.platform === 'linux')(
  'the command line uses 16 libuv threads, unless UV_THREADPOOL_SIZE is set',
  async () => {
    const four = await threadsOfServer({ UV_THREADPOOL_SIZE: '4' })
    expect((await threadsOfServer({ UV_THREADPOOL_SIZE: undefined })) - four).toBe(12)
  },
)

test.runIf(process.platform === 'linux')('the memory of closed clusters is released', async () => {
  const sizes = JSON.parse(await textOf(begin(process.execPath, [program, 'again']), 'stdout')) as number[]
  // The sizes are in MiB. Ten leaked clusters would add 1,280.
  expect((sizes.at(-1) ?? 0) - (sizes[0] ?? 0), sizes.join()).toBeLessThan(3 * 128)
})

describe('the default node count and memory', () => {
  test.each([
    ['two cores', 2, 8192, 3, 256],
    ['eight cores', 8, 16_384, 8, 256],
    ['96 cores', 96, 262_144, 16, 256],
    ['96 cores, a container of 512 MiB', 96, 512, 3, 32],
    ['a container of 256 MiB', 8, 256, 3, 32],
    ['very little', 1, 100, 3, 32],
    ['a small machine', 4, 2048, 4, 256],
    ['many cores, little memory', 16, 4096, 16, 76],
    ['many cores, a container of 1 GiB', 16, 1024, 4, 76],
  ])('%s', (_name, cores, roomMiB, nodes, memoryMiB) => {
    expect(nodesDefault(undefined, cores, roomMiB * MiB)).toBe(nodes)
    expect(memoryDefault(nodes, undefined, roomMiB * MiB)).toBe(memoryMiB * MiB)
  })

  test('leave room for the requested nodes and memory, on any machine', () => {
    expect(nodesDefault(7, 2, 100 * MiB)).toBe(7)
    expect(memoryDefault(3, 16 * MiB, 100 * MiB)).toBe(256 * MiB)
    expect(memoryDefault(3, 4 * MiB, 100 * MiB)).toBe(64 * MiB)
  })
})
