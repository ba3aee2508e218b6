// Commands against a server whose replies cannot be trusted: real reports with one field missing or of the
// wrong type, and reports that contain escape sequences.

import { createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { run } from '../../dist/cli/run.js'
import { Cluster } from '../../dist/ringspun.js'
import { Connection, serve, temporary } from './helpers.js'

/** Runs a command in this process. */
async function ringspun(args: readonly string[]) {
  let output = ''
  const collect = (text: unknown) => {
    output += String(text)
    return true
  }
  const spies = [process.stdout, process.stderr].map((each) =>
    vi.spyOn(each, 'write').mockImplementation(collect),
  )
  const listeners = [process.stdout, process.stderr].map((each) => vi.spyOn(each, 'on').mockReturnThis())
  await run(args)
  for (const spy of [...spies, ...listeners]) spy.mockRestore()
  const status = process.exitCode
  process.exitCode = undefined
  return { status, output }
}

/** Returns a function that runs a command against a server that sends the given report. */
async function fakeServer() {
  let reply = ''
  const server = createServer((socket) => socket.on('data', () => socket.write(reply)).on('error', () => {}))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const { port } = server.address() as { port: number }
  return (command: string, report: unknown) => {
    const json = JSON.stringify(report) ?? ''
    reply = `$${Buffer.byteLength(json)}\r\n${json}\r\n`
    return ringspun([...command.split(' '), '--host', '127.0.0.1', '--port', String(port)])
  }
}

/** Copies of the value in which one part is replaced. Of an array, only the first item is visited. */
function* variantsOf(value: unknown, replacement: unknown): Generator<unknown> {
  yield replacement
  if (typeof value !== 'object' || value === null) return
  const names = Array.isArray(value) ? Object.keys(value).slice(0, 1) : Object.keys(value)
  for (const name of names) {
    for (const part of variantsOf((value as Record<string, unknown>)[name], replacement))
      yield Object.assign(Array.isArray(value) ? [...value] : { ...value }, { [name]: part })
  }
}

const hostile = 'a\x1b[2J\x9b\nforged'
const rawOutput = /[^\P{Cc}\n]|^forged/mu

test('a report of the wrong shape gives a typed error, and its strings stay text', async () => {
  const real = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '8', '--memory', '16')
  const connection = await Connection.open(real.port)
  const ask = await fakeServer()
  const commands = {
    nodes: 'RS.NODES',
    repair: 'RS.NODES',
    'ring --partitions': 'RS.RING',
    'plan join': 'RS.PLAN JOIN',
    hints: 'RS.HINTS',
    verify: 'RS.VERIFY',
    'explain get default k': 'RS.EXPLAIN GET default k',
    'status --json': 'RS.STATUS VERBOSE',
    commit: 'RS.COMMIT',
    transfers: 'RS.TRANSFERS',
  }
  for (const [command, request] of Object.entries(commands)) {
    const report = JSON.parse(String(await connection.say(...request.split(' '))))
    expect(await ask(command, report), command).toMatchObject({ status: 0 })
    expect(await ask(command, Array.isArray(report) ? [{}] : {}), command).toEqual({
      status: 69,
      output: expect.stringContaining('(server-unreachable)'),
    })
    for (const replacement of [null, hostile.replace('\n', '')]) {
      for (const variant of variantsOf(report, replacement)) {
        const { status, output } = await ask(command, variant)
        expect([0, 69], `${command}: ${output}`).toContain(status)
        expect(output).not.toMatch(rawOutput)
      }
    }
  }
})

test('status shows automatic key lists, and the progress of the nodes that are building indexes', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 8,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const report = cluster.status()
  const builds = [
    { listsBuilding: 1, listsBuiltPercent: 40 },
    { listsAutomatic: 2, listsBuilding: 0, listsBuiltPercent: 100 },
    { listsBuilding: 2, listsBuiltPercent: 7 },
  ]
  const nodes = report.nodes.map((node, at) => ({ ...node, ...builds[at] }))
  const { status, output } = await (await fakeServer())('status', { ...report, nodes })
  expect(status).toBe(0)
  expect(output.split('\n').filter((line) => line.includes('is building'))).toEqual([
    'node 1 is building an index: 40% done',
    'node 3 is building 2 indexes: 7% done',
  ])
  expect(output).toContain('node 2 keeps 2 sorted key lists for repeated listings')
})

test('an argument with escape sequences is quoted as text', async () => {
  const { status, output } = await ringspun(['status', '--port', hostile])
  expect(status).toBe(64)
  expect(output).toContain('a\\u001b[2J\\u009b\\nforged')
  expect(output).not.toMatch(rawOutput)
})

test('an explanation shows a key with escape sequences as text', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 8,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const { explanation } = await cluster.bucket('notes').put(hostile, 1, { explain: true })
  expect(String(explanation)).toContain('forged')
  expect(String(explanation)).not.toMatch(rawOutput)
})
