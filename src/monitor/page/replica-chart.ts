// Draws the distribution of replicas as a donut chart. Each node has an arc proportional to its share, and
// the centre shows how many replicas of each key are reachable.

import { percent } from '../format-number.js'
import type { ReplicaChart } from '../source.js'
import { byId, element } from './dom.js'

const colours = 8
const outer = 50
const inner = 34
/** The gap between two arcs, as a fraction of the circle. */
const gap = 0.006

const colourOf = (node: number) => `var(--node-${((node - 1) % colours) + 1})`

/** Returns a dot in the node's colour. */
export function dot(node: number): HTMLElement {
  const created = element('span', '', 'dot')
  created.style.background = colourOf(node)
  return created
}

const svg = (tag: string) => document.createElementNS('http://www.w3.org/2000/svg', tag)

let drawn = ''

export function drawReplicaChart(replicas: ReplicaChart): void {
  const state = JSON.stringify(replicas)
  if (state === drawn) return
  drawn = state
  const { about, wanted, isMixed, fewest, nodes } = replicas
  let from = 0
  const arcs = nodes.map(({ node, share, isAway }) => {
    const created = arc(from, from + share - (nodes.length > 1 ? gap : 0))
    from += share
    created.style.fill = colourOf(node)
    if (isAway) created.classList.add('away')
    return created
  })
  const text = svg('text')
  // No single count describes buckets with different numbers of replicas.
  text.textContent = isMixed && !nodes.some(({ isAway }) => isAway) ? 'all' : `${fewest} of ${wanted}`
  if (fewest < wanted) text.classList.add('alarm')
  const place = byId('copies')
  place.replaceChildren(...arcs, text)
  place.setAttribute('aria-label', about)
  byId('copies-text').textContent = about
  byId('legend').replaceChildren(
    ...nodes.map(({ node, share, isAway }) => {
      const line = element('li', '', isAway ? 'alarm' : '')
      line.append(
        dot(node),
        `Node ${node}: ${isAway ? 'unreachable' : `${percent(share, 0)} of all replicas`}`,
      )
      return line
    }),
  )
}

function arc(from: number, to: number): SVGPathElement {
  const created = svg('path') as SVGPathElement
  // SVG cannot draw a full circle as a single arc.
  const end = Math.max(from, Math.min(to, from + 0.9999))
  const point = (share: number, radius: number) => {
    const angle = 2 * Math.PI * share
    return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`
  }
  const large = end - from > 0.5 ? 1 : 0
  created.setAttribute(
    'd',
    `M${point(from, outer)}A${outer} ${outer} 0 ${large} 1 ${point(end, outer)}L${point(end, inner)}` +
      `A${inner} ${inner} 0 ${large} 0 ${point(from, inner)}Z`,
  )
  return created
}
