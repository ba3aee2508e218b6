// Bytes that V8 has serialized stay readable across its formats 15 and 16.

import { Serializer } from 'node:v8'
import { expect, onTestFinished, test, vi } from 'vitest'
import { deserialize, serialize, writtenFormat } from '../../../dist/base/system/serialization.js'

const value = { text: 'é€', bytes: Buffer.from('rsc'), buffer: new ArrayBuffer(300), large: 2n ** 70n }

function imitateFormat(format: number): void {
  const { releaseBuffer } = Serializer.prototype
  const spy = vi.spyOn(Serializer.prototype, 'releaseBuffer').mockImplementation(function () {
    return releaseBuffer.call(this).fill(format, 1, 2)
  })
  onTestFinished(() => spy.mockRestore())
}

test('a V8 with format 16 writes the same bytes as one with format 15', () => {
  const before = serialize(value)
  imitateFormat(16)
  expect([serialize(value), writtenFormat()]).toEqual([before, 15])
})

test('format 16 from an earlier release is read without changing the given bytes', () => {
  const bytes = serialize(value).fill(16, 1, 2)
  expect([deserialize(bytes), bytes[1]]).toEqual([value, 16])
})

test('an unknown format keeps its number', () => {
  imitateFormat(99)
  expect(writtenFormat()).toBe(99)
  expect(() => deserialize(serialize(value))).toThrow('unsupported version')
})
