// Tests how runs end and what they report: command templates, traces, steps, the generator's utilization, the
// histogram log and the HTML report.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HistogramLogReader } from 'hdr-histogram-js'
import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { renderHtml } from '../../../dist/cli/lab/load-html.js'
import { render } from '../../../dist/cli/lab/load-report.js'
import { runLoad } from '../../../dist/lab/load/index.js'
import { temporary } from '../../cli/helpers.js'
import { startMock } from './mock-server.js'

test('command templates are sent by weight, get a row each, and stay text in the HTML report', async () => {
  const markup = '</td><script>alert(1)</script>'
  const { target, requests } = await startMock({ ECHO: () => new Error(`ERR ${markup}`) })
  const commands = ['3 hset ü:__key__ "a b" __data__', `ECHO ${markup}`]
  const report = await runLoad({ target, commands, parameters: { size: 7 }, requests: 2000 })
  const sent = requests.filter(([name]) => name === 'HSET')
  expect(sent.length / 2000).toBeCloseTo(0.75, 1)
  expect(Buffer.from(sent[0][1], 'latin1').toString()).toMatch(/^load:\w{10}:ü:key\d+$/)
  expect([sent[0][2], sent[0][3].length]).toEqual(['a b', 7])
  expect(report.latencies['HSET ü:__key__ "a b" __data__'].count).toBe(sent.length)
  expect(report).toMatchObject({ verdict: 'failed', failedByType: { [commands[1]]: 2000 - sent.length } })
  expect(render([report]).slice(1, 3).join()).toMatch(/HSET .*ECHO .* 0 +-/)

  const events = [{ second: 0, text: markup, ms: 1 }]
  const html = renderHtml(
    [report, { ...report, target: markup, note: markup, parameters: { markup }, events }],
    markup,
  )
  expect(html).not.toMatch(/<script|<link| src=/)
  expect(html).toContain('ECHO &lt;/td&gt;&lt;script&gt;')
  expect(html.match(/<svg /g)).toHaveLength(8)
})

test('one pass sends each request of a trace once, and reports the hit ratio', async () => {
  const trace = join(temporary(), 'keys.txt')
  const { target } = await startMock()
  const options = { target, workload: 'cache:origin=0', parameters: { trace }, onePass: true }
  writeFileSync(trace, 'a\nb\na\nc\n')
  const report = await runLoad({ ...options, inFlight: 1 })
  expect(report).toMatchObject({ operations: 4, hitRatio: 0.25, verdict: 'passed' })
  expect(render([report])).toContain('hit ratio 25.00 %')
  writeFileSync(trace, 'a\n')
  expect(await runLoad({ ...options, threads: 2, arrivals: 100 })).toMatchObject({ operations: 1, unsent: 0 })
  await expect(runLoad({ target, onePass: true })).rejects.toThrow(/needs a workload with a trace/)
})

test.each([1, 2])('a trace has the hit ratio of a sequential model with %i threads', async (threads) => {
  const random = seededRandom(threads)
  const cached = new Set<number>()
  const lines = ['key,op,size,op_count']
  let [reads, hits] = [0, 0]
  for (let row = 0; row < 1000; row++) {
    const key = Math.floor(200 * random() ** 2)
    const operation = ['SET', 'DELETE'][randomBelow(random, 10)] ?? 'GET'
    const size = operation === 'GET' && random() < 0.2 ? 0 : 50
    const count = 1 + randomBelow(random, 4)
    lines.push(`k${key},${operation},${size},${count}`)
    for (let left = count; left > 0; left--) {
      if (operation === 'GET') reads++
      if (operation === 'GET' && cached.has(key)) hits++
      if (operation === 'DELETE') cached.delete(key)
      else if (size > 0) cached.add(key)
    }
  }
  const trace = join(temporary(), 'trace.csv')
  writeFileSync(trace, lines.join('\n'))
  const { target } = await startMock()
  const report = await runLoad({ target, threads, workload: 'cache', parameters: { trace }, onePass: true })
  expect(report).toMatchObject({ verdict: 'passed', hitRatio: hits / reads })
  expect(report.payloads.get.bytesRead + report.payloads.fill.bytesRead).toBe(50 * hits)
})

test('a number of requests excludes the warm-up, and the histogram log has all of them', async () => {
  const histogramLog = join(temporary(), 'run.hlog')
  const { target } = await startMock()
  const report = await runLoad({
    target,
    workload: 'ycsb-a:size=20',
    keys: 100,
    threads: 2,
    requests: 5001,
    warmUpSeconds: 0.1,
    histogramLog,
  })
  expect(report.operations).toBe(5001)
  const reader = new HistogramLogReader(readFileSync(histogramLog, 'utf8'))
  const sums = {}
  for (let each = reader.nextIntervalHistogram(); each !== null; each = reader.nextIntervalHistogram()) {
    const type = each.tag === 'NO TAG' ? 'all' : each.tag
    if (type in sums) sums[type].add(each)
    else sums[type] = each
  }
  for (const type of ['all', 'get', 'put']) {
    expect(sums[type].totalCount).toBe(report.latencies[type].count)
    expect(sums[type].maxValue / 1e6 / report.latencies[type].max).toBeCloseTo(1, 2)
  }
})

test('an earlier histogram log is replaced only by a run that measures something', async () => {
  const folder = temporary()
  const [histogramLog, unused] = [join(folder, 'run.hlog'), join(folder, 'new.hlog')]
  writeFileSync(histogramLog, 'earlier')
  for (const path of [histogramLog, unused]) {
    const run = runLoad({ target: `unix://${folder}/stopped.sock`, histogramLog: path })
    await expect(run).rejects.toMatchObject({ code: 'server-unreachable' })
  }
  expect([readFileSync(histogramLog, 'utf8'), existsSync(unused)]).toEqual(['earlier', false])
  await expect(runLoad({ target: 'empty:', histogramLog: join(unused, 'a') })).rejects.toThrow(/cannot write/)
  await runLoad({ target: 'empty:', requests: 10, histogramLog })
  expect(readFileSync(histogramLog, 'utf8')).toMatch(/^#\[Histogram log format/)
})

test('a stepped rate gives each step the operations that were due in it', async () => {
  const report = await runLoad({
    target: 'empty:',
    arrivals: 'fixed:101,0,400',
    seconds: 1.5,
    warmUpSeconds: 0.1,
  })
  expect(report.steps.map(({ rate, operations, unsent }) => [rate, operations + unsent])).toEqual([
    [101, 50],
    [0, 0],
    [400, 200],
  ])
  expect(render([report]).join('\n')).toMatch(/^RATE +PER SECOND.*\n 101 .*\n +0 .*\n 400 /m)
})

test('the report warns if the generator is the bottleneck', async () => {
  // The target responds synchronously, and so few requests leave the loop no reason to yield.
  const report = await runLoad({ target: 'empty:', requests: 500 })
  expect(report.generator.isBottleneck).toBe(true)
  // Steal time depends on the machine that runs the test.
  const warnings = report.warnings.filter((warning) => !/hypervisor|other programs/.test(warning))
  expect(warnings).toEqual([expect.stringMatching(/the generator limited the result.*--threads/)])
})
