// Tests user-defined workloads. JSON values pass through unchanged. An invalid workload is refused, and its
// keys are deleted.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { runLoad } from '../../../dist/lab/load/index.js'
import { keysLeft, openCluster } from '../../runtime/threads/cluster-helpers.js'
import { runShort } from './short-run.js'

const short = { seconds: 0.3, warmUpSeconds: 0, keys: 100, inFlight: 8 }
const json = (data) => Buffer.from(JSON.stringify(data))

test('JSON values are stored unchanged', async () => {
  const target = await openCluster()
  const visits = { text: 'a value of more than 16 bytes', count: 0 }
  const next = ([value]) => json({ ...visits, count: JSON.parse(value).count + 1 })
  const workload = {
    initial: (index) => ({ key: `page${index}`, value: json(visits) }),
    draw: () => ({ type: 'update', key: `page${Math.floor(Math.random() * 100)}`, change: next }),
    check: ({ key }, [value]) => (JSON.parse(value).count >= 0 ? undefined : `${key} has no count`),
  }
  expect(await runShort({ ...short, target, workload })).toMatchObject({ problems: [], check: { lost: 0 } })
})

test('the example of the documentation runs', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  const page = readFileSync(new URL('../../../docs/guides/load.md', import.meta.url), 'utf8')
  const [example] = /^ {4}const bytes = [\s\S]*?\n {4}}\n/m.exec(page)
  const file = join(dir, 'visits.mjs')
  writeFileSync(file, example)
  const report = await runShort({ ...short, target: await openCluster(), workload: file })
  expect(report).toMatchObject({ problems: [], check: { lost: 0 } })
})

describe('an invalid workload fails the run', () => {
  const key = 'page1'
  const initial = (index) => ({ key: `page${index}`, value: Buffer.from('0') })
  const drawing = (operation) => ({ initial, draw: () => operation })
  const broken = () => JSON.parse('{')
  // The failure stops the run, so its duration only limits the wait for the first operation.
  const expectRefused = (target, workload, reason) =>
    expect(runLoad({ ...short, seconds: 60, target, workload })).rejects.toMatchObject({
      code: 'load-failed',
      message: expect.stringMatching(reason),
    })

  test.each([
    [{ type: 'put', key, value: { a: 1 } }, /value of "page1" must be a Uint8Array, .* an object/],
    [{ type: 'put', key, value: 'text' }, /such as Buffer\.from\(text\), got "text"/],
    [{ type: 'put', value: Buffer.from('x') }, /key of a put must be a string, got undefined/],
    [{ type: 'set', key }, /operation of type get, put, .* got type "set"/],
    [undefined, /got undefined/],
    [{ type: 'update', key }, /an update needs a change function/],
    [{ type: 'update', key, change: () => ({}) }, /must be a Uint8Array/],
  ])('if it draws %j', (operation, reason) => expectRefused('empty:', drawing(operation), reason))

  test('if it has no draw function', () =>
    expectRefused(
      'empty:',
      { about: 'none', make: () => ({}) },
      /make must return an object with a draw function/,
    ))

  test('and leaves no key behind, even if its functions throw after a response', async () => {
    const target = await openCluster()
    const update = { type: 'update', key, change: () => Buffer.from(undefined) }
    await expectRefused(target, drawing(update), /first argument.*own-workload/)
    expect(await keysLeft(target)).toBe(0)
    const checked = { ...drawing({ type: 'get', key }), check: broken }
    await expectRefused(target, checked, /JSON.* at .*own-workload/)
    expect(await keysLeft(target)).toBe(0)
    await expectRefused(target, { ...checked, initial: () => ({ key, value: [] }) }, /got an array/)
    expect(await keysLeft(target)).toBe(0)
  })

  test('and leaves no key behind if it exits its thread', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
    onTestFinished(() => rmSync(dir, { recursive: true }))
    const file = join(dir, 'ends.mjs')
    writeFileSync(
      file,
      `export const workload = { about: 'ends', make: () => ({
         initial: (index) => ({ key: 'page' + index, value: Buffer.from('0') }), draw: () => process.exit(3) }) }`,
    )
    const target = await openCluster()
    await expectRefused(target, file, /a client thread of the load generator failed/)
    expect(await keysLeft(target)).toBe(0)
  })
})
