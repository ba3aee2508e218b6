// Tests `--http` for `ringspun serve` and `ringspun load`: metrics that Prometheus accepts, the dashboard's
// events, and a port that is in use.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Panel, Sample } from '../../dist/monitor/source.js'
import { copyBuild, plant } from '../../scripts/copy-build.mjs'
import { Connection, expectRefused, ringspun, serve, temporary } from './helpers.js'

const few = ['--nodes', '3', '--partitions', '16', '--memory', '32'] as const
const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
const hasPromtool = spawnSync('promtool', ['--version']).status === 0

function expectAccepted(input: string): void {
  if (!hasPromtool) return
  const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })
  expect({ status, stdout, stderr }).toEqual({ status: 0, stdout: '', stderr: '' })
}

/** Asserts that the dashboard's first event has a number or null for each line of each plot. */
async function expectWholeSample(port: number): Promise<void> {
  const { body } = await fetch(`http://127.0.0.1:${port}/events`)
  let text = ''
  for await (const chunk of body as ReadableStream<Uint8Array>) {
    text += Buffer.from(chunk).toString()
    if (/^event: start\ndata: .*\n/m.test(text)) break
  }
  const [, data] = /^event: start\ndata: (.*)$/m.exec(text) ?? []
  const { panels, last } = JSON.parse(data as string) as { panels: readonly Panel[]; last: Sample }
  expect(last.values).toHaveLength(panels.flatMap(({ lines }) => lines).length)
  expect(last.tables.map(({ title }) => title)).toEqual(expect.arrayContaining(['Nodes', 'Buckets']))
}

test("the metrics and the dashboard reflect the server's activity", async () => {
  const serving = await serve('--dir', temporary(), ...few, '--http', '0')
  const port = /http=127\.0\.0\.1:(\d+)\n/.exec(serving.stdout())?.[1]
  const connection = await Connection.open(serving.port)
  for (let i = 0; i < 10; i++) await connection.say('SET', `k${i}`, 'v')
  for (let i = 0; i < 20; i++) await connection.say('GET', `k${i}`)
  // On a busy machine, a node may be reported as slow for a moment.
  const text = await vi.waitFor(async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    expect(metrics).not.toContain('ringspun_node_state{node="2",state="slow"} 1')
    return metrics
  }, 30_000)
  const value = (name: string) =>
    Number(
      text
        .split('\n')
        .find((line) => line.startsWith(`${name} `))
        ?.split(' ')[1],
    )
  expect(value('ringspun_operations_total{operation="get",outcome="ok"}')).toBe(20)
  expect(value('ringspun_operations_total{operation="put",outcome="ok"}')).toBe(10)
  expect(value('ringspun_get_versions_total{versions="0"}')).toBe(10)
  expect(value('ringspun_get_versions_total{versions="1"}')).toBe(10)
  expect(value('ringspun_bucket_operations_total{bucket="default",operation="write"}')).toBe(10)
  expect(value('ringspun_operation_duration_seconds_count{operation="put"}')).toBe(10)
  expect(value('ringspun_node_state{node="2",state="up"}')).toBe(1)
  expect(value('ringspun_connections')).toBe(1)
  expectAccepted(text)
  await expectWholeSample(Number(port))
  const taken = join(temporary(), 'new')
  const refused = ringspun('serve', '--dir', taken, '--port', '0', '--http', String(port))
  expectRefused(refused, 69, `cannot listen on 127.0.0.1:${port}: EADDRINUSE`)
  expect(existsSync(taken)).toBe(false)
  expect((await serving.end('SIGTERM')).status).toBe(0)
})

test('the metrics and the dashboard show a running load and its cluster', async () => {
  const child = spawn(process.execPath, [
    command,
    'load',
    '--seconds',
    '60',
    '--warm-up',
    '1',
    '--keys',
    '100',
    '--http',
    '0',
  ])
  onTestFinished(() => {
    child.kill('SIGKILL')
  })
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (text) => {
    stderr += text
  })
  const port = await vi.waitFor(
    () => {
      const [, found] = /dashboard is at http:\/\/127\.0\.0\.1:(\d+)\//.exec(stderr) ?? []
      if (found === undefined) throw new Error(`no dashboard: ${stderr}`)
      return Number(found)
    },
    { timeout: 30_000 },
  )
  await vi.waitFor(
    async () => {
      const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
      expect(text).toMatch(/^ringspun_load_operations_total\{target="cluster:"\} [1-9]/m)
      expect(text).toMatch(/^ringspun_node_state\{node="1",state="up"\} 1$/m)
      expectAccepted(text)
    },
    { timeout: 30_000, interval: 500 },
  )
  await expectWholeSample(port)
  child.kill('SIGINT')
  expect(await once(child, 'exit')).toEqual([0, null])
})

test('the server exits if the dashboard cannot listen', async () => {
  const other = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void other.close())
  await once(other, 'listening')
  const { port } = other.address() as AddressInfo
  const home = temporary()
  const dist = copyBuild(home)
  const plants = join(home, 'plants.mjs')
  // Simulates another server taking the port after the command has probed it.
  writeFileSync(
    plants,
    `export const plants = (port) => ({
      'monitor/http-server.js': { startMonitor: (start) => (options) => start({ ...options, port }) },
    })`,
  )
  await plant(dist, pathToFileURL(plants).href, port)
  const args = ['serve', '--dir', join(home, 'data'), '--port', '0', '--http', '0', ...few]
  const ended = spawnSync(process.execPath, [join(dist, 'cli/main.js'), ...args], {
    encoding: 'utf8',
    timeout: 120_000,
  })
  expectRefused(ended, 69, `cannot listen on 127.0.0.1:${port}: EADDRINUSE`)
})

test.each([
  [['--http', '7379'], '--http and --port must differ, got 7379 for both'],
  [['--http', '7379', '--http-host', 'localhost'], '--http and --port must differ, got 7379 for both'],
  [['--host', '0.0.0.0', '--http', '7379'], '--http and --port must differ, got 7379 for both'],
  [['--http', '0', '--http-host', ''], '--http-host must be an address or a name, got an empty string'],
  [['--http-host', '127.0.0.1'], '--http-host and --http-name need --http PORT'],
  [['--http', 'x'], '--http must be an integer from 0 to 65535, got x'],
] as const)('refuses %j', (args, sentence) => {
  expectRefused(ringspun('serve', ...args), 64, sentence)
})
