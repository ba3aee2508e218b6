// `get` returns a value equal to the one that `put` accepted. A value that would not survive the round trip
// is refused before anything is written.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { createContext, runInContext } from 'node:vm'
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Bucket, Cluster, RingspunError } from '../../dist/index.js'
import { conflicts, overwrite } from '../support/conflict-modes.js'
import { errorOf, expectRefused, small } from './helpers.js'

let cluster: Cluster
let bucket: Bucket<unknown>

beforeAll(async () => {
  cluster = await Cluster.open({ ...small, conflicts, memory: 64 * 1024 * 1024 })
  bucket = cluster.bucket('values', { conflicts })
})
afterAll(() => cluster.close())

const realm = createContext({})
const foreign = (code: string): unknown => runInContext(code, realm)

/** A value to put, and the expected result: `refused`, `hole` for a missing array item, or a value. */
interface Case {
  readonly put: unknown
  readonly back: unknown
}
const refused = Symbol('refused')
const hole = Symbol('hole')
const same = (value: unknown): Case => ({ put: value, back: value })

function detached(): Uint8Array {
  const bytes = new Uint8Array(8)
  structuredClone(bytes, { transfer: [bytes.buffer] })
  return bytes
}

const kept: fc.Arbitrary<Case> = fc.oneof(
  fc.double().map(same),
  fc.integer().map(same),
  fc.boolean().map(same),
  fc.constantFrom(null, undefined, 0, -0, 2 ** 32, -(2 ** 31) - 1, Number.MAX_SAFE_INTEGER).map(same),
  fc.string({ unit: 'binary', maxLength: 80 }).map(same),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }).map(same),
  fc.date({ noInvalidDate: true }).map(same),
  fc.uint8Array({ maxLength: 40 }).map((bytes) => ({ put: bytes, back: Buffer.from(bytes) })),
  fc
    .uint8Array({ minLength: 3 })
    .map((bytes) => ({ put: bytes.subarray(1), back: Buffer.from(bytes.subarray(1)) })),
  fc.constantFrom(
    { put: hole, back: hole },
    { put: foreign('new Date(5)'), back: new Date(5) },
    { put: foreign('new Uint8Array([1, 2])'), back: Buffer.from([1, 2]) },
    { put: foreign('({ a: [1, { b: null }] })'), back: { a: [1, { b: null }] } },
    { put: new Uint8Array(new SharedArrayBuffer(3)), back: Buffer.alloc(3) },
    { put: Object.assign(Object.create(null), { a: 1 }), back: { a: 1 } },
    { put: { toJSON: () => ({ stored: -0 }), own: () => {} }, back: { stored: -0 } },
    { put: { toJSON: () => ({ toJSON: () => 'twice' }) }, back: 'twice' },
  ),
)

const thrower = {
  get broken(): never {
    throw new TypeError('not now')
  },
}
const endless = { toJSON: () => ({ ...endless }) }
const revoked = Proxy.revocable({}, {})
revoked.revoke()

const unfit: readonly Case[] = [
  () => 1,
  Symbol('s'),
  new Map([[1, 2]]),
  new Set([1]),
  new Date(Number.NaN),
  2n ** 64n,
  -(2n ** 63n) - 1n,
  'half \ud800',
  new Float32Array(2),
  new ArrayBuffer(2),
  new DataView(new ArrayBuffer(2)),
  /x/,
  new Error('x'),
  Promise.resolve(1),
  Object(1),
  JSON.parse('{"__proto__": 1}'),
  { 'half \udfff': 1 },
  { toJSON: () => new Map() },
  endless,
  thrower,
  new Proxy(new Date(), {}),
  revoked.proxy,
  detached(),
  foreign('new Map()'),
].map((value: unknown) => ({ put: value, back: refused }))

const { value: anything } = fc.letrec<{ value: Case }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    { weight: 12, arbitrary: kept },
    { weight: 1, arbitrary: fc.constantFrom(...unfit) },
    { weight: 4, arbitrary: fc.array(tie('value'), { maxLength: 20 }).map(listOf) },
    {
      weight: 4,
      arbitrary: fc.dictionary(fc.string({ unit: 'binary', minLength: 1 }), tie('value')).map(recordOf),
    },
  ),
}))

function listOf(parts: Case[]): Case {
  const list = (of: readonly unknown[]) => {
    const items = new Array<unknown>(of.length)
    for (const [i, item] of of.entries()) if (item !== hole) items[i] = item
    return items
  }
  const isFit = parts.every(({ back }) => back !== refused)
  return {
    put: list(parts.map(({ put }) => put)),
    back: isFit ? list(parts.map(({ back }) => back)) : refused,
  }
}

function recordOf(parts: Record<string, Case>): Case {
  const named = Object.entries(parts).filter(([name, { put }]) => name !== '__proto__' && put !== hole)
  const record = (which: keyof Case) => Object.fromEntries(named.map(([name, part]) => [name, part[which]]))
  return {
    put: record('put'),
    back: named.every(([, { back }]) => back !== refused) ? record('back') : refused,
  }
}

test('every value that put accepts round-trips, and a refused value changes nothing', async () => {
  const whole = anything.filter(({ put }) => put !== hole && put !== undefined)
  await fc.assert(
    fc.asyncProperty(whole, async ({ put, back }) => {
      await overwrite(bucket, 'k', 'before')
      const error = await errorOf(() => overwrite(bucket, 'k', put))
      const { value } = await bucket.get('k')
      if (back === refused) {
        expect(error).toBeInstanceOf(RingspunError)
        expect(error).toMatchObject({ code: 'value-invalid', outcome: 'refused' })
        expect(value).toBe('before')
      } else {
        expect(error).toBeUndefined()
        expect(isDeepStrictEqual(value, back)).toBe(true)
      }
    }),
    { seed: 7, numRuns: 600 },
  )
})

describe('an unbounded value is refused promptly', () => {
  const cycle: unknown[] = []
  cycle.push({ cycle })
  let wide: unknown = 1
  for (let i = 0; i < 31; i++) wide = [wide, wide, wide]

  test.each([
    ['a cyclic value', cycle, 'value-invalid'],
    ['a value with exponentially many shared references', wide, 'value-too-large'],
    ['an array of four billion holes', new Array(2 ** 32 - 1), 'value-too-large'],
  ])('%s', async (_name, value, code) => {
    await expectRefused(() => bucket.put('endless', value), code)
    expect((await bucket.get('endless')).values).toEqual([])
  })
})

test('a getter that itself calls put corrupts neither value', async () => {
  let inner: Promise<unknown> | undefined
  const outer = {
    first: 'x'.repeat(500),
    get second() {
      inner = bucket.put('inner', { text: 'y'.repeat(1000) })
      return 2
    },
    third: [3],
  }
  await bucket.put('outer', outer)
  await inner
  expect((await bucket.get('outer')).value).toEqual({ first: 'x'.repeat(500), second: 2, third: [3] })
  expect((await bucket.get('inner')).value).toEqual({ text: 'y'.repeat(1000) })
})

// The child process chooses its own options.
if (conflicts === 'siblings')
  test("a cluster works in a thread with jsdom's globals", () => {
    const script = fileURLToPath(new URL('./jsdom-child.mjs', import.meta.url))
    const { status, stderr } = spawnSync(process.execPath, [script], { encoding: 'utf8', timeout: 120_000 })
    expect(stderr).toBe('')
    expect(status).toBe(0)
  })
