// Tests the dashboard's key browser against a real cluster, and in a real browser.

import { expect, onTestFinished, test, vi } from 'vitest'
import { ClusterKeys } from '../../dist/monitor/cluster-keys.js'
import { startMonitor } from '../../dist/monitor/http-server.js'
import { labelOf } from '../../dist/monitor/key-labels.js'
import { openDatabase } from '../../dist/owner/catalog/databases.js'
import { Cluster } from '../../dist/ringspun.js'
import { Passwords } from '../../dist/server/passwords.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { hasChromium, Page } from './browser.js'

async function open(options = {}) {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 32 << 20,
    partitions: 8,
    log: () => {},
    ...options,
  })
  onTestFinished(() => cluster.close())
  return cluster
}

const long = 'x'.repeat(65_535)

test('keys that look alike get labels that differ in visible ASCII', () => {
  const texts = [
    'a b',
    'a  b',
    'a b ',
    'a\u00a0b',
    'a\nb',
    'a\\nb',
    '\ufeffa b',
    'a\u200b b',
    '\u0430 b',
    '0xff',
  ]
  const keys = [...texts, 'caf\u00e9', 'cafe\u0301', `${long}1`, `${long}2`].map((key) => Buffer.from(key))
  const labels = [...keys, Buffer.from([0xff])].map(labelOf).map(({ text, detail }) => detail ?? text)
  expect(new Set(labels).size).toBe(keys.length + 1)
  for (const label of labels) expect(label).toMatch(/^[ -~]+$/)
  expect(labelOf(Buffer.from('user:ann'))).toEqual({ text: 'user:ann' })
})

test('pages list every key once and in order, even when a page ends with a long key', async () => {
  const cluster = await open()
  const short = Array.from({ length: 250 }, (_, at) => `k${String(at).padStart(3, '0')}`)
  const all = [...short, ...['1', '2', '3'].map((end) => `k097${long.slice(4)}${end}`)].sort()
  await cluster.bucket('items').putMany(all.map((key, at) => [key, at]))
  const browser = new ClusterKeys(cluster)
  const values = []
  let cursor: string | undefined
  do {
    const page = await browser.keys('items', 'k', cursor)
    for (const { id } of page.keys) values.push((await browser.value('items', id)).siblings[0]?.text)
    cursor = page.cursor
  } while (cursor !== undefined)
  expect(values).toEqual(all.map((_, at) => String(at)))

  const bounded = new ClusterKeys(cluster, 50)
  expect(await bounded.keys('items', 'k')).toMatchObject({ keys: { length: 50 }, sampleSize: 50 })
  expect(await bounded.keys('items', 'k2')).toEqual({ keys: expect.objectContaining({ length: 50 }) })
  // Browsing did not cause the nodes to build ordered lists.
  expect(cluster.status().nodes.map(({ listEntries }) => listEntries)).toEqual([0, 0, 0])
})

test('Redis databases and buckets that were not opened since the restart are listed', async () => {
  const dir = temporary()
  const first = await open({ dir })
  await first.bucket('carts').put('ann', 1)
  for (const index of [10, 2]) await openDatabase(first, index).put('greeting', `in ${index}`)
  await first.cache('pages').set('home', 'html')
  await first.close()
  const browser = new ClusterKeys(await open({ dir }))
  expect(await browser.buckets()).toEqual(['carts', '@2', '@10'])
  expect(await browser.keys('carts', '')).toMatchObject({ keys: [{ text: 'ann' }] })
  const { keys } = await browser.keys('@2', '')
  expect(await browser.value('@2', keys[0].id)).toMatchObject({ siblings: [{ text: 'in 2' }] })
  await expect(browser.keys('@cache:pages', '')).rejects.toMatchObject({ code: 'bucket-invalid' })
})

test.runIf(hasChromium)(
  'the page marks the selected key, and opens a key of the maximum length',
  async () => {
    const cluster = await open()
    await cluster.bucket('items').putMany([
      ['<b>short</b>', 'first'],
      [`${long}!`, 'second'],
    ])
    // The source has no charts, because redrawing them takes all the time that a browser gets on a busy
    // machine.
    const sample = () => ({ values: [], tiles: [], tables: [], notices: [], events: [] })
    const source = { title: 'keys', panels: [], sample, metrics: () => [], keys: new ClusterKeys(cluster) }
    const passwords = new Passwords(['sesame'])
    const monitor = await startMonitor({ source, host: '127.0.0.1', port: 0, passwords, log: () => {} })
    onTestFinished(() => monitor.close())
    const page = await Page.open(`http://user:sesame@127.0.0.1:${monitor.port}/`)
    const sees = (expression: string, value: unknown) =>
      vi.waitFor(async () => expect(await page.evaluate(expression)).toEqual(value), 40_000)
    await sees(`document.getElementById('keys-bucket')?.value`, 'items')
    await page.evaluate(`document.getElementById('keys-form').requestSubmit()`)
    const buttons = `[...document.querySelectorAll('#keys-list button')]`
    await sees(`${buttons}.map((each) => each.textContent.slice(0, 12))`, ['<b>short</b>', 'x'.repeat(12)])
    for (const [at, value] of ['first', 'second'].entries()) {
      await page.evaluate(`${buttons}[${at}].click()`)
      await sees(`document.querySelector('#keys-value > pre')?.textContent`, value)
      await sees(`${buttons}.map((each) => each.hasAttribute('aria-current'))`, [at === 0, at === 1])
    }
    await sees(`document.querySelector('#keys-value details pre').textContent.length`, 65_536)
  },
  180_000,
)
