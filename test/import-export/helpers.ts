// Shared by the import tests: bucket rules, a reader for in-memory files, and arbitrary storable values.

import fc from 'fast-check'
import type { BucketRules } from '../../dist/import-export/entries.js'
import { type FileOptions, FileSource } from '../../dist/import-export/file-source.js'
import type { Json } from '../../dist/import-export/json-values.js'

export const rules: BucketRules = {
  valueBytesMax: 2 ** 20,
  objectBytesMax: 2 ** 23,
  conflicts: 'siblings',
  allowsDataTypes: true,
}

/** A source that delivers the content in chunks of this size. */
export function sourceOf(
  content: string | Uint8Array,
  options: FileOptions = {},
  chunkBytes = 3,
): FileSource {
  const bytes = Buffer.from(content as string)
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  return new FileSource(chunks(), options)
}

/** Entries are returned as JSON, and faults as "line N: reason". */
export async function readAll(source: FileSource, limits: BucketRules = rules): Promise<Json[]> {
  const found: Json[] = []
  for await (const line of source.lines(limits))
    found.push('entry' in line ? (JSON.parse(String(line.entry)) as Json) : `${line.place}: ${line.fault}`)
  return found
}

export function read(content: string | Uint8Array, options: FileOptions = {}): Promise<Json[]> {
  return readAll(sourceOf(content, options))
}

const withHole = [1, undefined, 3]
delete withHole[1]

const markers = [
  '$date',
  '$bytes',
  '$bigint',
  '$number',
  '$undefined',
  '$hole',
  '$object',
  '$counter',
  '$set',
]
export const propertyName = fc.constantFrom('a', 'b', 'key', 'siblings', '$x', ...markers)

export const storableValue: fc.Arbitrary<unknown> = fc.letrec((tie) => ({
  value: fc.oneof(
    { depthSize: 'small' },
    { weight: 6, arbitrary: fc.oneof(fc.string({ unit: 'binary' }), fc.double(), fc.boolean()) },
    {
      weight: 3,
      arbitrary: fc.oneof(fc.maxSafeInteger(), fc.constantFrom(2 ** 53, 2 ** 60, -0, 1e16, 1e21)),
    },
    { weight: 2, arbitrary: fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n) },
    { weight: 2, arbitrary: fc.uint8Array().map((bytes) => Buffer.from(bytes)) },
    { weight: 2, arbitrary: fc.date({ noInvalidDate: true }) },
    { weight: 1, arbitrary: fc.constantFrom(null, withHole, { u: undefined }, '"12345678901234567890\\') },
    { weight: 3, arbitrary: fc.array(tie('value'), { maxLength: 5 }) },
    {
      weight: 5,
      arbitrary: fc.dictionary(propertyName, tie('value'), { noNullPrototype: true, maxKeys: 3 }),
    },
  ),
})).value
