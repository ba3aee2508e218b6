// The dashboard's script. It renders the server's events, and reconnects when the server is back.
//
// Invariant: data becomes text nodes and numbers, never markup.

import { type LiveChart, openChart } from '../charts/charts.js'
import type { Panel, Sample, Table } from '../source.js'
import { byId, element } from './dom.js'
import { openKeys } from './keys.js'
import { dot, drawReplicaChart } from './replica-chart.js'

type At<T> = readonly [at: number, value: T]

interface Start {
  readonly title: string
  readonly panels: readonly Panel[]
  readonly history: At<Sample['values']>[]
  readonly events: At<string>[]
  readonly last: Sample | undefined
  readonly hasKeys: boolean
}

interface Plot {
  readonly panel: Panel
  readonly card: HTMLElement
  readonly chart: LiveChart
  /** The index of the panel's first line in a sample's values. */
  readonly first: number
}

const historyMsMax = 300_000
const silentMsMax = 5_000
const retryMs = 3_000

let plots: Plot[] = []
let history: At<Sample['values']>[] = []
/** When the open connection last delivered an event, or 0 if there is no such connection. */
let receivedAt = 0

/** While the connection is lost, the status is a banner, and the figures are marked as outdated. */
function showStatus(text: string, isLost: boolean): void {
  const place = byId('connection')
  if (place.textContent !== text) place.textContent = text
  place.className = isLost ? 'lost' : ''
  document.body.classList.toggle('stale', isLost)
}

function begin(start: Start): void {
  byId('title').textContent = start.title
  document.title = start.title
  history = start.history
  // Emptying the page would otherwise scroll it to the top.
  const { scrollY } = window
  for (const { chart } of plots) chart.close()
  // After a reconnection, the server may be a different program with different tables.
  for (const id of ['notices', 'tiles', 'panels', 'tables', 'events', 'node-panels', 'node-tables'])
    byId(id).replaceChildren()
  byId('events-section').hidden = true
  void openKeys(start.hasKeys)
  let first = 0
  plots = start.panels.map((panel) => {
    const card = element('section', '', 'card')
    const place = element('div', '', 'plot')
    place.setAttribute('role', 'img')
    place.setAttribute('aria-label', panel.title)
    card.append(element('h2', panel.title), element('p', panel.about), place)
    byId(panel.isOfNodes === true ? 'node-panels' : 'panels').append(card)
    const plot = { panel, card, chart: openChart(place), first }
    first += panel.lines.length
    return plot
  })
  for (const event of start.events) showEvent(event)
  if (start.last !== undefined) show(start.last)
  window.scrollTo({ top: scrollY })
}

function show(sample: Sample): void {
  showTiles(sample)
  for (const isOfNodes of [false, true]) {
    const tables = sample.tables.filter((table) => (table.isOfNodes ?? false) === isOfNodes)
    showTables(byId(isOfNodes ? 'node-tables' : 'tables'), tables)
  }
  byId('copies-section').hidden = sample.copies === undefined
  if (sample.copies !== undefined) drawReplicaChart(sample.copies)
  const notices = byId('notices')
  const texts = [...notices.children].map((child) => child.textContent)
  // Update only on a change, because a screen reader announces every update.
  if (texts.join('\n') !== sample.notices.join('\n'))
    notices.replaceChildren(...sample.notices.map((text) => element('li', text)))
  const { hiddenPanels = [] } = sample
  const toggled = plots.filter(({ panel, card }) => card.hidden !== hiddenPanels.includes(panel.title))
  for (const { card } of toggled) card.hidden = !card.hidden
  // The visible plots share the width of the page.
  drawPlots(toggled.length > 0)
}

function drawPlots(isResized: boolean): void {
  for (const plot of plots.filter(({ card }) => !card.hidden)) {
    if (isResized) plot.chart.resize()
    draw(plot)
  }
}

function draw({ panel, chart, first }: Plot): void {
  const now = history.at(-1)?.[0] ?? 0
  const series = panel.lines.map((name, line) => ({
    name,
    as: 'line' as const,
    points: history.map(([at, values]) => [(at - now) / 1000, values[first + line] ?? Number.NaN] as const),
  }))
  const y = { title: panel.unit === 'count' ? '' : panel.unit, ...(panel.scale && { scale: panel.scale }) }
  const oldest = (now - (history[0]?.[0] ?? now)) / 1000
  const x = { title: 'seconds from now', min: -Math.ceil(Math.max(oldest, 1) / 60) * 60, max: 0 }
  chart.show({ type: 'series', title: panel.title, x, y, series })
}

function showTiles({ tiles }: Sample): void {
  const place = byId('tiles')
  while (place.children.length > tiles.length) place.lastElementChild?.remove()
  for (const [index, { label, value, about, isAlarming }] of tiles.entries()) {
    let tile = place.children[index]
    if (tile === undefined) {
      tile = element('div')
      tile.append(element('p'), element('strong'), element('p'))
      place.append(tile)
    }
    setTexts(tile, [label, value, about])
    tile.children[1]?.classList.toggle('alarm', isAlarming === true)
  }
}

function setTexts(parent: Element, texts: readonly string[]): void {
  for (const [index, text] of texts.entries()) {
    const child = parent.children[index]
    if (child !== undefined && child.textContent !== text) child.textContent = text
  }
}

function showTables(place: HTMLElement, tables: readonly Table[]): void {
  // The tables and their columns can change, for example when the first cache is created.
  const headings = [...place.querySelectorAll('h2, th')].map((heading) => heading.textContent)
  if (headings.join('\n') !== tables.flatMap(({ title, columns }) => [title, ...columns]).join('\n'))
    place.replaceChildren(...tables.map(tableCard))
  for (const [index, table] of tables.entries()) {
    const card = place.children[index] as Element
    const body = card.querySelector('tbody') as HTMLElement
    while (body.children.length > table.rows.length) body.lastElementChild?.remove()
    for (const [at, { node, cells, isAlarming }] of table.rows.entries()) {
      let row = body.children[at]
      if (row === undefined) {
        row = element('tr')
        row.append(...cells.map(() => element('td')))
        body.append(row)
      }
      setTexts(row, cells)
      row.children[1]?.classList.toggle('alarm', isAlarming === true)
      if (node !== undefined && row.querySelector('.dot') === null) row.children[0]?.prepend(dot(node))
    }
  }
}

function tableCard({ title, about, columns }: Table): HTMLElement {
  const card = element('section', '', 'card')
  const scroll = element('div', '', 'scroll')
  const table = element('table')
  const head = element('tr')
  head.append(
    ...columns.map((column) => {
      const cell = element('th', column)
      cell.setAttribute('scope', 'col')
      return cell
    }),
  )
  const top = element('thead')
  top.append(head)
  table.append(top, element('tbody'))
  scroll.append(table)
  card.append(element('h2', title), element('p', about), scroll)
  return card
}

function showEvent([at, text]: At<string>): void {
  const line = element('li')
  line.append(element('time', new Date(at).toLocaleTimeString()), text)
  byId('events').prepend(line)
  byId('events-section').hidden = false
}

function connect(): void {
  const events = new EventSource('/events')
  const on = (name: string, handle: (data: never) => void) =>
    events.addEventListener(name, (event) => {
      receivedAt = Date.now()
      handle(JSON.parse((event as MessageEvent<string>).data) as never)
    })
  on('start', (start: Start) => {
    showStatus('live', false)
    begin(start)
  })
  on('sample', (sample: Sample & { readonly at: number }) => {
    showStatus('live', false)
    history.push([sample.at, sample.values])
    while ((history[0]?.[0] ?? sample.at) < sample.at - historyMsMax) history.shift()
    for (const text of sample.events) showEvent([sample.at, text])
    show(sample)
  })
  on('end', () => showStatus('The program has exited. This page reconnects when it restarts.', true))
  on('full', (pagesMax: number) => {
    showStatus(
      `The limit of ${pagesMax} open dashboards is reached. This page connects when another one is closed.`,
      true,
    )
    receivedAt = 0
    events.close()
    setTimeout(connect, retryMs)
  })
  events.addEventListener('error', () => {
    receivedAt = 0
    if (!byId('connection').textContent?.startsWith('The program has exited'))
      showStatus('The server is not responding. This page reconnects automatically.', true)
    if (events.readyState === EventSource.CLOSED) setTimeout(connect, retryMs)
  })
}

setInterval(() => {
  const silentMs = Date.now() - receivedAt
  if (receivedAt > 0 && silentMs > silentMsMax)
    showStatus(`The server has sent no update for ${Math.round(silentMs / 1000)} seconds.`, true)
}, 1_000)

new ResizeObserver(() => drawPlots(true)).observe(byId('tiles'))

connect()
