// Tests the backup format. A valid backup can be read in chunks of any size, and every invalid one is
// refused.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { deflateSync, inflateSync } from 'node:zlib'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { Rows, rowsIn } from '../../../dist/storage/backup/contents.js'
import { type Frame, FrameReader, FrameWriter, jsonOf } from '../../../dist/storage/backup/frames.js'
import { root } from '../../docs/pages.js'

const hasPython = spawnSync('python3', ['--version']).status === 0

function objects(writer: FrameWriter, rows: Readonly<Record<string, string>>): Buffer {
  const all = new Rows()
  for (const [key, object] of Object.entries(rows)) all.add(key, Buffer.from(object))
  const { count } = all
  return writer.objects(deflateSync(all.take()), count)
}

/** Builds a backup during which the bucket `carts` was cleared. */
function example(): Buffer {
  const writer = new FrameWriter()
  return Buffer.concat([
    writer.head({ begun: '2026-01-01T00:00:00.000Z' }),
    writer.bucket({ name: 'carts', properties: {} }),
    objects(writer, { ann: 'bread', bob: 'milk' }),
    writer.bucket({ name: 'carts', properties: {} }),
    objects(writer, { ann: 'tea' }),
    writer.bucket({ name: 'users', properties: { n: 2 } }),
    objects(writer, { '\xff\0': 'eve' }),
    writer.end().bytes,
  ])
}

function read(bytes: Buffer, pieceBytes = bytes.length || 1) {
  const reader = new FrameReader()
  const frames: Frame[] = []
  for (let at = 0; at < bytes.length; at += pieceBytes)
    frames.push(...reader.push(bytes.subarray(at, at + pieceBytes)))
  return { frames, summary: reader.end() }
}

describe('a backup', () => {
  it('reads the same in chunks of any size', () => {
    const bytes = example()
    for (const pieceBytes of [1, 7, 100, bytes.length]) {
      const { frames, summary } = read(bytes, pieceBytes)
      expect(summary).toEqual({ keys: 2, buckets: 2 })
      const kinds = frames.map(({ kind }) => kind)
      expect(kinds).toEqual(['head', 'bucket', 'objects', 'bucket', 'objects', 'bucket', 'objects', 'end'])
      expect(jsonOf(frames[5] as Frame)).toEqual({ name: 'users', properties: { n: 2 } })
      const rows = [...rowsIn(inflateSync((frames[6] as Frame).contents))]
      expect(rows.map(({ key, object }) => [key, object.toString()])).toEqual([['\xff\0', 'eve']])
    }
  })

  it('is refused wherever it is truncated', () => {
    const bytes = example()
    for (let length = 0; length < bytes.length; length++)
      expect(() => read(bytes.subarray(0, length)), `${length} bytes`).toThrow(/is empty|is truncated/)
  })

  it('is refused whichever bit is flipped', () => {
    const bytes = example()
    for (let at = 0; at < bytes.length; at++) {
      const flipped = Buffer.from(bytes)
      flipped[at] = (flipped[at] as number) ^ (1 << (at % 8))
      expect(() => read(flipped), `byte ${at}`).toThrow(expect.objectContaining({ code: 'backup-invalid' }))
    }
  })

  it('is refused if a frame is missing or bytes follow its end', () => {
    const bytes = example()
    const { frames } = read(bytes)
    let from = 'ringspun backup 1\n'.length
    for (const { contents } of frames) {
      const next = from + 17 + contents.length
      const without = Buffer.concat([bytes.subarray(0, from), bytes.subarray(next)])
      expect(() => read(without)).toThrow(expect.objectContaining({ code: 'backup-invalid' }))
      from = next
    }
    expect(() => read(Buffer.concat([bytes, bytes]))).toThrow('has extra bytes after its end')
  })

  it('is refused with the reason if it has a foreign or newer format', () => {
    expect(() => read(Buffer.from('PK\x03\x04 a folder of letters'))).toThrow('was not written by ringspun')
    expect(() => read(Buffer.from('no'))).toThrow('was not written by ringspun')
    expect(() => read(Buffer.from('ringspun backup 2\n'))).toThrow(/has format 2, .* reads format 1$/)
    fc.assert(fc.property(fc.uint8Array(), (bytes) => void expect(() => read(Buffer.from(bytes))).toThrow()))
  })

  it.runIf(hasPython)('can be read by the Python example', () => {
    const program = join(root, 'examples/backup-keys.py')
    const { stdout } = spawnSync('python3', [program, join(root, 'test/fixtures/backup-1.rsb')], {
      encoding: 'utf8',
    })
    expect(stdout).toContain("'carts': [b'ann', b'until 2099', b'\\xff\\x00\\n'], 'cleared': [b'new']")
  })
})
