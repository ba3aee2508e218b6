// The configurations in docs/operations/monitoring.md pass promtool, and refer only to metrics that exist.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { clusterMetrics } from '../../dist/monitor/cluster-metrics.js'
import { textOf } from '../docs/pages.js'

const [scrape, rules] = [...textOf('docs/operations/monitoring.md').matchAll(/```yaml\n([\s\S]+?)```/g)].map(
  ([, text]) => text,
)
const hasPromtool = spawnSync('promtool', ['--version']).status === 0

test.runIf(hasPromtool).each([
  ['config', scrape],
  ['rules', rules],
])('promtool accepts the %s', (what, text) => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-manual-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  writeFileSync(join(dir, 'it.yml'), text as string)
  const { status, stderr } = spawnSync('promtool', ['check', what, join(dir, 'it.yml')], { encoding: 'utf8' })
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' })
})

test.runIf(hasPromtool)('alerts fire only when the server is down, refuses requests or has lost data', () => {
  const server = '{job="ringspun",instance="a:9464"}'
  const operations = (outcome: string) => `ringspun_operations_total{operation="put",outcome="${outcome}"}`
  const check = (alert: string, minutes: number, labels?: Readonly<Record<string, string>>) => ({
    alertname: alert,
    eval_time: `${minutes}m`,
    exp_alerts: labels === undefined ? [] : [{ exp_labels: labels }],
  })
  const series = (values: Readonly<Record<string, string>>) =>
    Object.entries(values).map(([name, each]) => ({ series: name, values: each }))
  const stories = [
    {
      // The server is up for ten minutes, and then down.
      input_series: series({ [`up${server}`]: '1x9 0x20' }),
      alert_rule_test: [
        check('RingspunServerGone', 9),
        check('RingspunServerGone', 12, { job: 'ringspun', instance: 'a:9464' }),
      ],
    },
    // Prometheus does not know of any server.
    { input_series: [], alert_rule_test: [check('RingspunServerGone', 5, { job: 'ringspun' })] },
    {
      input_series: series({ [operations('ok')]: '0+600x60', [operations('refused')]: '0x30 0+60x30' }),
      alert_rule_test: [check('RingspunRequestsFail', 30), check('RingspunRequestsFail', 45, {})],
    },
    {
      input_series: series({ ringspun_lost_partitions: '0x9 2x9' }),
      alert_rule_test: [check('RingspunDataLost', 9), check('RingspunDataLost', 10, {})],
    },
  ].map((story) => ({ interval: '1m', ...story }))
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-alerts-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  writeFileSync(join(dir, 'rules.yml'), rules as string)
  // JSON is valid YAML.
  writeFileSync(join(dir, 'test.yml'), JSON.stringify({ rule_files: ['rules.yml'], tests: stories }))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', join(dir, 'test.yml')], {
    encoding: 'utf8',
  })
  expect(`${stdout}${stderr}`).toContain('SUCCESS')
  expect(status).toBe(0)
})

test('the alerts refer only to metrics that exist', () => {
  const names = clusterMetrics.map(({ name }) => name)
  const used = [...(rules as string).matchAll(/ringspun_\w+/g)].map(([name]) => name.replace(/_bucket$/, ''))
  expect(used.length).toBeGreaterThan(5)
  expect(used.filter((name) => !names.includes(name))).toEqual([])
})
