// Checks the rules for a holder's options in every history of two programs that attach and leave, while the
// holder crashes, is upgraded or is stopped. The search visits each reachable state once, so it covers
// histories of any length.

import { expect, test } from 'vitest'
import { checkClusterOptions, effectiveDefaults } from '../../dist/client/arguments/options.js'
import { resolveProperties } from '../../dist/client/catalog/given-properties.js'
import {
  commonOf,
  describeStop,
  missingDurability,
  optionsAfterExit,
  optionsAfterStop,
} from '../../dist/processes/holder-options.js'

const programs = [
  {},
  { durability: 'disk' },
  { durability: 'os', ttl: 5_000 },
  { durability: 'memory' },
  { durability: 'memory', ttl: 1_000, dw: 0 },
  { ttl: 1_000, conflicts: 'last-write-wins' },
  { ttl: 0, valueBytesMax: 1_024 },
  { n: 1, valueBytesMax: 2 ** 22 },
  { w: 3, dw: 2, durability: 'disk' },
  { threads: 1, memory: 2 ** 25, home: 'file:///home.mjs' },
]
const levels = ['memory', 'os', 'disk']
const safety = { durability: (value) => levels.indexOf(value), ttl: (value) => value || Infinity }
const settingsOf = (options) => checkClusterOptions({ ...options, dir: 'data', nodes: 3 })

/** Throws if a holder would refuse the options. */
function holderWith(options) {
  const settings = settingsOf(options)
  return { ...commonOf({ ...settings, ...effectiveDefaults(settings), home: options.home }), nodes: 3 }
}

const changes = (a, b) => Object.keys({ ...a, ...b }).filter((name) => a[name] !== b[name])
const weakened = (a, b) => Object.keys(safety).filter((name) => safety[name](b[name]) < safety[name](a[name]))

function crashOrUpgrade(running, attached, history) {
  const next = holderWith(optionsAfterExit(running, attached))
  const isPassed = (name) =>
    next[name] !== undefined && attached.some((passed) => passed[name] === next[name])
  const followsDurability = (name) => name === 'dw' && next.durability !== running.durability && next.dw === 1
  const dropped = changes(running, next).filter((name) => !isPassed(name) && !followsDurability(name))
  const lowered = ['dw', 'w', 'valueBytesMax'].filter((name) => next[name] < running[name])
  expect([...dropped, ...lowered, ...weakened(running, next)], history).toEqual([])
  expect(next.n, history).toBe(running.n)
  return next
}

function stop(running, attached, history) {
  const recorded = optionsAfterStop(running, attached)
  const next = holderWith(optionsAfterExit(recorded, attached))
  const report = describeStop(running, recorded, attached).join('\n')
  expect(next, history).toEqual(recorded)
  for (const name of changes(running, next)) expect(report, history).toContain(`changed: ${name} `)
  for (const passed of attached) {
    for (const name of weakened(running, next)) expect(passed[name], history).toBe(next[name])
    for (const name of changes(next, { ...next, ...passed }))
      expect(report, history).toContain(`not applied: ${name} `)
  }
  const stillPassed = commonOf(next, (name) => attached.some((passed) => name in passed))
  expect(next, history).toEqual(holderWith(stillPassed))
  if (new Set(attached).size === 1) expect(next, history).toEqual(holderWith(attached[0]))
  return next
}

/** Returns the stored properties of a bucket that each attached program has opened. */
function openBucket(running, attached, stored, history) {
  const own = { ...stored }
  for (const passed of attached) Object.assign(own, missingDurability(passed, running, own))
  const { durability } = resolveProperties(settingsOf(running), 'orders', own)
  for (const passed of attached)
    expect(levels.indexOf(durability), history).toBeGreaterThanOrEqual(levels.indexOf(passed.durability))
  return own
}

function explore(pair) {
  const seen = new Set()
  const queue = []
  const reach = (running, present, stored, history) => {
    const key = JSON.stringify([running, present, stored])
    if (!seen.has(key)) queue.push({ running, present, stored, history })
    seen.add(key)
  }
  reach(undefined, [], {}, JSON.stringify(pair))
  for (const { running, present, stored, history } of queue) {
    const attached = present.map((at) => pair[at])
    const own = openBucket(running, attached, stored, history)
    for (const at of [0, 1]) {
      const others = present.filter((each) => each !== at)
      if (present.includes(at)) reach(running, others, own, `${history}, ${at} leaves`)
      else reach(running ?? holderWith(pair[at]), [...others, at], own, `${history}, ${at} attaches`)
    }
    for (const event of [crashOrUpgrade, stop]) {
      const longer = `${history}, ${event.name}`
      reach(attached.length === 0 ? undefined : event(running, attached, longer), present, own, longer)
    }
  }
  return seen.size
}

test.each(programs)('the option rules hold in every history of %j and a second program', (first) => {
  for (const second of programs.slice(programs.indexOf(first)))
    expect(explore([first, second])).toBeGreaterThan(5)
})
