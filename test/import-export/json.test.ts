// Tests JSON input. Values keep their types, and an invalid record is reported with its line and the cause.

import { gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { encodeValue } from '../../dist/client/values/codec.js'
import { type BucketRules, entryOf } from '../../dist/import-export/entries.js'
import { splitLines } from '../../dist/import-export/import-lines.js'
import { JsonSplitter } from '../../dist/import-export/json-records.js'
import { checkJsonSize } from '../../dist/import-export/json-text.js'
import { fromJson, type Json, parseJson, toJson } from '../../dist/import-export/json-values.js'
import { SeenKeys } from '../../dist/import-export/seen-keys.js'
import { runs } from '../support/runs.js'
import { read, readAll, rules, sourceOf, storableValue } from './helpers.js'

const entry = (line: string, more: Partial<BucketRules> = {}) =>
  entryOf(Buffer.from(line), { ...rules, ...more })

describe('a value as JSON', () => {
  it('round-trips, even through a program that reads all numbers as floats', () => {
    fc.assert(
      fc.property(storableValue, (given) => {
        const text = JSON.stringify(toJson(given))
        expect(fromJson(parseJson(text))).toStrictEqual(given)
        expect(fromJson(parseJson(JSON.stringify(JSON.parse(text))))).toStrictEqual(given)
      }),
      { seed: 7, numRuns: Math.max(400, runs(4_000)) },
    )
  })

  it('keeps the 64-bit integers and the markers of other programs', () => {
    const text = String.raw`{"id":1152921504606846977,"text":"\"1152921504606846977","near":[0.1234567890123456,-9007199254740993]}`
    expect(fromJson(parseJson(text))).toEqual({
      id: 1152921504606846977n,
      text: '"1152921504606846977',
      near: [0.1234567890123456, -9007199254740993n],
    })
    expect(fromJson({ $ref: '#/a' })).toEqual({ $ref: '#/a' })
    expect(fromJson({ $date: 1565546054692 })).toEqual(new Date('2019-08-11T17:54:14.692Z'))
  })

  it('is never refused by the size estimate if it fits the limit', () => {
    fc.assert(
      fc.property(storableValue, (item) => {
        const copies = Math.ceil(80_000 / encodeValue([item], 'auto', 2 ** 30).bytes.length)
        const value = Array.from({ length: 3 * copies }, () => item)
        const { length } = encodeValue(value, 'auto', 2 ** 30).bytes
        checkJsonSize(Buffer.from(JSON.stringify({ key: 'k', value: toJson(value) })), length)
      }),
      { seed: 8, numRuns: runs(100) },
    )
  })
})

describe('an invalid entry is refused with its cause', () => {
  it.each([
    ['{"key":"a","value":1', /^invalid JSON/],
    ['[1]', /expected an object such as .* got an array/],
    ['{"value":1}', /has no "key": .* --key id/],
    ['{"key":"a"}', 'the object has no "value"'],
    ['{"key":"a","value":1,"ttl":5}', 'unexpected property "ttl": move it into "value"'],
    ['{"key":"a","siblings":[{"value":1}],"expiresAt":"2099-01-01"}', 'unexpected property "expiresAt"'],
    ['{"key":"a","siblings":[{"value":1,"ttl":5}]}', 'unexpected property "ttl"'],
    ['{"key":"","value":1}', 'the key is empty'],
    ['{"key":7,"value":1}', 'the key must be a string, got a number'],
    ['{"key":"\\ud800","value":1}', 'the key contains a lone surrogate'],
    ['{"key":"a","value":"\\ud800"}', /surrogate/],
    ['{"key":"a","value":{"__proto__":1}}', /__proto__/],
    ['{"key":"a","value":25000000000000000000}', 'does not fit in 64 bits'],
    ['{"key":"a","value":{"$bytes":"?"}}', '$bytes must be base64, got "?"'],
    ['{"key":"a","value":{"$undefined":"x"}}', '$undefined must be true'],
    ['{"key":"a","value":{"$date":"soon"}}', /\$date must be a time such as .* got "soon"/],
    ['{"key":"a","value":{"$date":"2100-02-29"}}', 'a date that does not exist'],
    ['{"key":"a","value":1,"expiresAt":"soon"}', /"expiresAt" must be a time/],
    ['{"key":"a","value":1,"expiresAt":"2099-02-30T00:00:00Z"}', 'a date that does not exist'],
    ['{"key":"a","value":1,"expiresAt":4070908800}', 'looks like seconds'],
    ['{"key":"a","value":1,"expiresAt":4070908800000000}', 'after the year 9999'],
    ['{"key":"a","value":1.5,"type":"counter"}', 'a counter must be a signed 64-bit integer, got 1.5'],
    ['{"key":"a","value":[],"type":"set"}', 'a set must be a non-empty array'],
    ['{"key":"a","value":{"age":3},"type":"hash"}', 'a hash field must be a string'],
    ['{"key":"a","value":1,"type":"list"}', '"type" must be bytes, counter, map, hash or set, got "list"'],
    ['{"key":"a","siblings":[]}', '"siblings" must be an array of objects such as {"value":1}'],
    [`{"key":"a","value":${'['.repeat(33)}${']'.repeat(33)}}`, /32 levels/],
    [`{"key":"a","value":${'['.repeat(99)}${']'.repeat(99)}}`, 'the value is nested deeper than 32'],
  ])('%s', (line, reason) => {
    expect(() => entry(line)).toThrow(reason)
  })

  it('if it breaks the limits of its bucket', () => {
    const siblings = (count: number, value: string) =>
      JSON.stringify({ key: 'a', siblings: Array.from({ length: count }, () => ({ value })) })
    expect(() => entry(siblings(101, 'x'))).toThrow('101 siblings')
    expect(entry(siblings(101, 'x'), { conflicts: 'last-write-wins' }).versions).toHaveLength(101)
    const large = siblings(5, '],"'.repeat(30_000))
    expect(entry(large, { valueBytesMax: 90_000 }).versions).toHaveLength(5)
    expect(() => entry(large, { valueBytesMax: 89_999 })).toThrow(/limit/)
    expect(() => entry(large, { objectBytesMax: 400_000 })).toThrow('the list of siblings is too large')
    expect(() => entry('{"key":"a","value":1,"type":"counter"}', { allowsDataTypes: false })).toThrow(
      'a home',
    )
  })

  it('before it is parsed, if it is far too large', () => {
    // The text is not valid JSON, so only the size check can produce this error.
    const endless = `{"key":"a","value":[${'[1,2],'.repeat(400_000)}`
    expect(() => entry(endless)).toThrow(expect.objectContaining({ code: 'value-too-large' }))
    expect(() => splitLines(Buffer.alloc(200_000, '\n'))).toThrow('at most 100000 lines')
  })

  it('but the start of 1970 is an expiry in the past, and a leap day exists', () => {
    const expiry = (time: string) =>
      entry(`{"key":"a","value":1,"expiresAt":"${time}"}`).versions[0]?.expiresAt
    expect(expiry('1970-01-01T00:00:00Z')).toBe(1)
    expect(expiry('2096-02-29')).toBe(Date.UTC(2096, 1, 29))
  })
})

describe('JSON input', () => {
  const lines = ['{"key":"zoë","value":1}', '{"key":"bob","value":{"a":[2,"]}\\""]}}']
  const entries = lines.map((line) => JSON.parse(line) as Json)

  it('is read as Windows, jq and gzip write it', async () => {
    expect(await read(`\ufeff${lines.join('\r\n')}\r\n\r\n`)).toEqual(entries)
    expect(await read(`\ufeff${lines.join('\r\ufeff')}`)).toEqual(entries)
    expect(await read(Buffer.from(`\ufeff${lines.join('\n')}`, 'utf16le'))).toEqual(entries)
    expect(await read(gzipSync(lines.join('\n')))).toEqual(entries)
    expect(await read(entries.map((each) => JSON.stringify(each, null, 2)).join('\n'))).toEqual(entries)
    expect(await read(Buffer.from(lines.join('\n'), 'latin1'), { encoding: 'windows-1252' })).toEqual(entries)
  })

  it('is split into the same records in every layout and with every chunk size', () => {
    const layout = fc.record({ isArray: fc.boolean(), indent: fc.constantFrom(0, 2, '\t'), step: fc.nat(40) })
    const objects = fc.array(fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 3 })), { maxLength: 5 })
    fc.assert(
      fc.property(
        objects,
        layout,
        fc.constantFrom('\n', '\r\n', '\r'),
        (all, { isArray, indent, step }, end) => {
          const text = (isArray ? [all] : all).map((each) => JSON.stringify(each, null, indent)).join('\n')
          const bytes = Buffer.from(text.replaceAll('\n', end))
          const splitter = new JsonSplitter(isArray ? 'array' : 'lines')
          const records = []
          for (let at = 0; at < bytes.length; at += step + 1)
            records.push(...splitter.push(bytes.subarray(at, at + step + 1)))
          const texts = [...records, ...splitter.end()].map((each) =>
            'json' in each ? String(each.json) : '',
          )
          expect(texts.map((each) => JSON.parse(each))).toEqual(JSON.parse(JSON.stringify(all)))
        },
      ),
      { seed: 9, numRuns: runs(3_000) },
    )
  })

  it('with --key has no type markers, and keeps its numbers', async () => {
    const fields = '"at":{"$date":"soon"},"n":{"$bigint":"5"},"floats":[1e+16,-0.0,1e400,9007199254740993.0]'
    const [found] = (await read(`{"id":18446744073709551615,${fields}}`, { key: 'id' })) as [Json]
    expect(fromJson(found)).toStrictEqual({
      key: '18446744073709551615',
      value: {
        id: 2n ** 64n - 1n,
        at: { $date: 'soon' },
        n: { $bigint: '5' },
        floats: [1e16, -0, Number.POSITIVE_INFINITY, 2 ** 53],
      },
    })
    expect(await read('[{"id":17,"city":"Oslo"},\n{"city":"Rome"}, 3, {"id":1.5}]', { key: 'id' })).toEqual([
      { key: '17', value: { id: 17, city: 'Oslo' } },
      'line 2, element 2: the object has no property "id"',
      'line 2, element 3: expected an object, got 3',
      'line 2, element 4: the key "id" must be a string or an integer, got 1.5',
    ])
  })

  it('reports each broken record and continues after it', async () => {
    expect(
      await read(`{"key":"a","value":\n${lines[0]}\n{"key":"cut\n${lines[1]}\n{\n  "key": "a",`),
    ).toEqual([
      'line 1: invalid JSON: the object that starts here is never closed',
      entries[0],
      'line 3: invalid JSON: a string is not closed on its line',
      entries[1],
      'line 5: invalid JSON: the object that starts here is never closed',
    ])
    expect(await read(`[${lines[0]},`)).toEqual([entries[0], expect.stringMatching(/^line 1: .* truncated$/)])
    expect(await read(`[${lines[0]}]\n${lines[1]}`)).toEqual([entries[0], expect.stringMatching(/^line 2: /)])
    const latin1 = Buffer.from(lines[0] as string, 'latin1')
    expect(() => entryOf(latin1, rules)).toThrow(/not valid UTF-8: .* --encoding windows-1252$/)
    expect(await read(latin1, { key: 'key' })).toEqual([expect.stringMatching(/^line 1: .* not valid UTF-8/)])
  })

  it('fails if its compression or encoding is broken', async () => {
    await expect(read(gzipSync(lines.join('\n')).subarray(0, -9))).rejects.toThrow('cannot be read')
    const lone = Buffer.from('\ufeff{"key":"\ud800","value":1}', 'utf16le')
    await expect(readAll(sourceOf(lone))).rejects.toThrow('cannot be read')
  })
})

it('duplicate keys are recognized while the table of seen keys grows', () => {
  const seen = new SeenKeys()
  const keys = Array.from({ length: 20_000 }, (_, at) => Buffer.from(`user:${at}`))
  expect(keys.filter((key) => seen.add(key))).toHaveLength(keys.length)
  expect(keys.filter((key) => seen.add(key))).toEqual([])
  expect([keys.every((key) => seen.has(key)), seen.has(Buffer.from('other'))]).toEqual([true, false])
})

it('a comment above JSON is refused as such, but a comment above CSV is a title', async () => {
  for (const comment of ['// dump', '# one\r\n\r\n# two', '-- dump', '/* one\ntwo */'])
    for (const json of ['{"id":1,"a":2}\n', '[\n{ "id": 1 }]'])
      await expect(read(`${comment}\n${json}`)).rejects.toThrow('has a comment above its JSON')
  expect(await read('# dump\nkey,value\na,1\nb,2\n')).toHaveLength(2)
})

it('JSON in a Markdown code fence is refused as such, but a fence in a CSV cell is data', async () => {
  for (const opening of ['```', '```jsonl', '~~~json', 'Here is the data, as JSON:\r\n\r\n```json'])
    for (const json of ['{"id":1,"a":2}\n{"id":2,"a":3}', '[\n{ "id": 1 }]'])
      await expect(read(`${opening}\n${json}\n\`\`\`\n`)).rejects.toThrow('inside a Markdown code fence')
  expect(await read('key,value\na,"see\n```json\n{""id"":1}\n```"\nb,2\n')).toHaveLength(2)
})

it('a file of Redis commands is refused as such, but CSV whose cells look like commands is read', async () => {
  const files = [
    'SET a 1\nSET b 2\n',
    '# seed data\r\nselect 0\r\nHSET user:1 name "Ann, B." age 3\r\nEXPIRE user:1 60\r\n',
    'SET a \'{"x":1,"y":2}\'',
    '"SET" "a" "1"\n',
    '*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n',
  ]
  for (const file of files) await expect(read(file)).rejects.toThrow('holds Redis commands')
  expect(await read('key,value\nSET a 1,x\nSET b 2,y\n')).toHaveLength(2)
  expect(await read('set of keys,key\nx,a\ny,b\n')).toHaveLength(2)
})

describe('a JSON dump of Redis', () => {
  it.each([
    '{"db":0,"key":"a","ttl":900,"type":"string","value":"ann","size":3}',
    '{"key":"a","type":"hash","value":{"city":"Oslo"},"ttl":1900000000000}',
    '{"key":"a","type":"ZSET","value":[]}',
    '{"a":{"type":"string","value":"ann","ttl":900}}',
  ])('%s is refused with advice that keeps its types and expiries', (line) => {
    expect(() => entry(line)).toThrow(/load the dump into a Redis server, and import from that server's URL$/)
  })

  it.each([
    [{ key: 'a', type: 'string', value: 'ann', ttl: 900 }, /^Warning: .* dump of Redis/],
    [{ key: 'a', value: 'ann', ttl: 900 }, /^Warning: "ttl" .* never expire/],
    [{ key: 'a', type: 'coupon', value: 5 }, /^$/],
  ])('with --key, %j is stored whole, and the notes match %s', async (value, notes) => {
    const source = sourceOf(JSON.stringify(value), { key: 'key' })
    expect(await readAll(source)).toEqual([{ key: 'a', value }])
    expect(source.notes.join()).toMatch(notes)
  })
})
