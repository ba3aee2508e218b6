// Tests the dashboard in a real browser.

import { expect, onTestFinished, test, vi } from 'vitest'
import { type Monitor, startMonitor } from '../../dist/monitor/http-server.js'
import { hasChromium, Page } from './browser.js'
import { hostile, hostileSource } from './source.js'

const log = () => {}

async function start(port = 0, source = hostileSource()): Promise<Monitor> {
  const monitor = await startMonitor({ source, host: '127.0.0.1', port, log })
  onTestFinished(() => monitor.close())
  return monitor
}

const waiting = { timeout: 40_000, interval: 100 }

test.runIf(hasChromium)(
  'the dashboard shows plots and replicas, and renders user-supplied names as text',
  async () => {
    const source = hostileSource()
    let changes = {}
    const monitor = await start(0, { ...source, sample: () => ({ ...source.sample(), ...changes }) })
    const page = await Page.open(`http://127.0.0.1:${monitor.port}/`)
    const seen = () =>
      page.evaluate(`({
      curves: [...document.querySelectorAll('.plot path')].filter((path) => path.getAttribute('fill') === 'none').length,
      arcs: document.querySelectorAll('#copies path').length,
      away: document.querySelectorAll('#copies path.away').length,
      cell: document.querySelector('td')?.textContent,
      notice: document.querySelector('#notices li')?.textContent,
      event: document.querySelector('#events li')?.lastChild?.textContent,
      legend: [...document.querySelectorAll('.plot text')].some((text) => text.textContent.includes('<script>')),
      markup: document.querySelectorAll('body script, img').length,
      title: document.title,
      status: document.getElementById('connection')?.textContent,
    })`)
    await vi.waitFor(async () => {
      expect(await seen()).toEqual({
        curves: expect.toSatisfy((count: number) => count >= 2),
        arcs: 2,
        away: 1,
        cell: hostile,
        notice: hostile,
        event: hostile,
        legend: true,
        markup: 0,
        title: `source ${hostile}`,
        status: 'live',
      })
    }, waiting)
    // Plots and columns appear and disappear while the page is open.
    const shown = `[[...document.querySelectorAll('.plot svg')].filter((plot) => plot.getBoundingClientRect().width > 200).length, document.querySelector('th').textContent]`
    const [table] = source.sample().tables
    const hiddenPanels = source.panels.map(({ title }) => title)
    changes = { hiddenPanels, tables: [{ ...table, columns: ['new', ...table.columns] }] }
    await vi.waitFor(async () => expect(await page.evaluate(shown)).toEqual([0, 'new']), waiting)
    changes = {}
    await vi.waitFor(
      async () => expect(await page.evaluate(shown)).toEqual([hiddenPanels.length, table.columns[0]]),
      waiting,
    )
    // The page's content security policy blocked nothing.
    expect(page.complaints).toEqual([])
  },
)

test.runIf(hasChromium)(
  'the dashboard reports that the server has exited, and reconnects when it is back',
  async () => {
    const monitor = await start()
    const page = await Page.open(`http://127.0.0.1:${monitor.port}/`)
    const status = () => page.evaluate(`document.getElementById('connection')?.textContent`)
    await vi.waitFor(async () => expect(await status()).toBe('live'), waiting)
    await monitor.close()
    await vi.waitFor(async () => expect(await status()).toMatch(/^The program has exited/), waiting)
    const styleOf = (selector: string) => `getComputedStyle(document.querySelector('${selector}'))`
    const marks = `[${styleOf('#connection')}.position, ${styleOf('main')}.opacity < 1]`
    expect(await page.evaluate(marks)).toEqual(['fixed', true])
    // Start a different program, without tables or events. Nothing from the first program may remain on the
    // page.
    const other = hostileSource()
    const sample = () => ({ ...other.sample(), tables: [], events: [] })
    await start(monitor.port, { ...other, sample })
    await vi.waitFor(async () => expect(await status()).toBe('live'), waiting)
    const shown = `[document.querySelectorAll('table').length, document.getElementById('events-section').hidden]`
    expect(await page.evaluate(shown)).toEqual([0, true])
  },
)
