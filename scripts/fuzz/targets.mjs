// The parsers under test. Each target has valid samples to mutate, tokens to insert, and inputs of the form
// [prefix, repeated part, suffix] that are known to be expensive for parsers of its kind.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { deflateSync, inflateSync } from 'node:zlib'
import { crc32 } from '../../dist/base/crc.js'
import { RingspunError } from '../../dist/base/errors.js'
import { linesOf } from '../../dist/cli/data/export.js'
import { checkBackup, framesIn } from '../../dist/cli/recovery/backup-file.js'
import { hashOf } from '../../dist/core/ring/ring.js'
import { entryOf } from '../../dist/import-export/entries.js'
import { FileSource } from '../../dist/import-export/file-source.js'
import { ReplyError, ReplyReader } from '../../dist/redis-client/reply-reader.js'
import { ProtocolError, RequestParser } from '../../dist/server/resp/parser.js'
import { headOf, rowsIn } from '../../dist/storage/backup/contents.js'
import { FrameReader, FrameWriter, jsonOf } from '../../dist/storage/backup/frames.js'

const MiB = 1024 * 1024
const rules = { valueBytesMax: MiB, objectBytesMax: 32 * MiB, conflicts: 'siblings', allowsDataTypes: true }

function* chunksOf(bytes, chunkBytes) {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
}

/** Does everything that an import does before it writes. */
async function validate(bytes, chunkBytes, options) {
  async function* stream() {
    yield* chunksOf(bytes, chunkBytes)
  }
  for await (const line of new FileSource(stream(), options).lines(rules)) {
    try {
      if ('entry' in line) entryOf(line.entry, rules)
    } catch (error) {
      if (!(error instanceof RingspunError)) throw error
    }
  }
}

const csv = {
  error: RingspunError,
  samples: [
    'id,name,note\r\n0017,"Berg, ""Ann""",x\r\n18,"two\nlines",\r\n',
    'Title\n\nsep=;\n;id;price\n0;1001;12,50\n;id;price\n',
    'id\tvalue\ra\t b \r',
  ],
  tokens: [
    ',',
    ';',
    '\t',
    '|',
    '"',
    '""',
    '\r',
    '\n',
    '\r\r\n',
    ' ',
    'id',
    'value',
    '\xef\xbb\xbf',
    '\xff\xfe',
  ],
  expensive: [
    ['id,doc\n1,"', '  ""field"": ""some text"",\n', '"\n'],
    ['id,doc\n1,"', '\n', ''],
    ['id,doc\n1,', 'x', ''],
    ['id,doc\n1,', '"",', '\n'],
    ['id,doc\n1,', ' ', 'x\n'],
    ['id,doc\n', '\r', ''],
    ['id', ',', '\n1\n'],
  ],
  async run(bytes, chunkBytes, choice) {
    await validate(bytes, chunkBytes, { key: 'id', columns: choice % 4 === 3 ? ['id', 'value'] : undefined })
  },
}

const json = {
  error: RingspunError,
  samples: [
    '{"key":"a","value":{"d":{"$date":"2026-01-31T12:00:00Z"},"n":[1e+16,-0.0,9007199254740993,{"$hole":true}]}}\n',
    '{"key":{"$bytes":"/wAK"},"siblings":[{"value":"x","type":"bytes"},{"value":1,"expiresAt":4070908800000}]}\n',
    '{"key":"m","type":"map","value":{"c":{"$counter":1},"s":{"$set":["a"]},"o":{"$object":{"$bigint":"1"}}}}\n',
    '[\n  {"key": "s", "type": "set", "value": ["a\\"", "\\u00e9"]},\n  {"key": "c", "type": "counter", "value": 3}\n]',
  ],
  tokens: [
    ...[
      '{',
      '}',
      '[',
      ']',
      ',',
      ':',
      '"',
      '\\',
      '\n',
      '\r',
      'null',
      '{}',
      '[]',
      '1e999',
      '12345678901234567890',
    ],
    ...[
      '"__proto__":',
      '"constructor":',
      '"toJSON":',
      '"toString":',
      '\\ud800',
      '{"$number":',
      '"siblings":[',
    ],
  ],
  expensive: [
    ['{"key":"a","value":[', '[1,2],', '0]}'],
    ['{"key":"a","value":[', '{},        ', '0]}'],
    ['{"key":"a","value":[', '{"$hole":true},', '0]}'],
    ['{"key":"a","value":[', '1e99,', '0]}'],
    ['{"key":"a","value":[', '12345678901234567890,', '0]}'],
    ['{"key":"a","type":"set","value":[', '"a",', '"b"]}'],
    ['{"key":"a","siblings":[', `{"value":[${'{},'.repeat(300_000)}0]},`, '{"value":0}]}'],
    ['{"key":"1234567890123456', '\\"', ''],
    ['{"key":"a","value":', '[', ''],
    ['{"key":"a","value":', '1', '}'],
    ['{\n', ' "a": 1,\n', ''],
  ],
  async run(bytes, chunkBytes, choice) {
    await validate(bytes, chunkBytes, { key: choice % 2 === 1 ? 'key' : undefined })
    // A server also receives lines that the command line has not validated.
    if (choice % 2 === 0) entryOf(bytes, rules)
  },
}

const backupFile = readFileSync(new URL('../../test/fixtures/backup-1.rsb', import.meta.url))
const frames = new FrameReader().push(backupFile)
const head = headOf(frames[0])
const binaryTokens = [
  '\0',
  '\x01',
  '\x7f',
  '\x80',
  '\xff',
  '\xff\xff\xff\x7f',
  '\xff\xff\xff\xff\x0f',
  '\0\0\xf0\x7f',
]

/** Gives each object a valid checksum, so that mutations reach the decoders behind it. Returns the count. */
function sealObjects(rows) {
  let count = 0
  try {
    for (const { key, object } of rowsIn(rows)) {
      const end = object.length - 4
      if (end > 0) object.writeUInt32LE(crc32(object.subarray(0, end), hashOf(head, `b\0${key}`)) >>> 0, end)
      count++
    }
  } catch {
    // The check under test finds the same problem.
  }
  return count
}

function backupWith(ownHead, bucket, rows, count) {
  const writer = new FrameWriter()
  const start = [writer.head(ownHead), writer.bucket(bucket)]
  return Buffer.concat([...start, writer.objects(deflateSync(rows, { level: 1 }), count), writer.end().bytes])
}

async function checkAndExport(bytes, folder) {
  const file = join(folder, 'backup.rsb')
  writeFileSync(file, bytes)
  await checkBackup(file)
  for await (const _chunk of linesOf(framesIn(file), 'b', { keys: 0 }));
}

const backupFrames = {
  error: RingspunError,
  samples: [backupFile],
  tokens: binaryTokens,
  expensive: [],
  run(bytes, chunkBytes) {
    const reader = new FrameReader()
    for (const chunk of chunksOf(bytes, chunkBytes)) reader.push(chunk)
    reader.end()
  },
}

const plainBucket = { name: 'b', properties: {} }

const backupObjects = {
  error: RingspunError,
  samples: frames.filter(({ kind }) => kind === 'objects').map(({ contents }) => inflateSync(contents)),
  tokens: binaryTokens,
  expensive: [['', '\0\0', '']],
  run(bytes, _chunkBytes, _choice, folder) {
    const rows = Buffer.from(bytes)
    const count = sealObjects(rows)
    return checkAndExport(backupWith(head, plainBucket, rows, count), folder)
  },
}

const backupMetadata = {
  error: RingspunError,
  samples: [JSON.stringify([jsonOf(frames[0]), plainBucket])],
  tokens: ['{"toString":1}', 'null', '[]', '{}', '-1', '1e99', '"', ',', ':', '0.5'],
  expensive: [],
  async run(bytes, _chunkBytes, _choice, folder) {
    let parts
    try {
      parts = JSON.parse(bytes.toString()).map(Object)
    } catch {
      return
    }
    await checkAndExport(backupWith(parts[0] ?? {}, parts[1] ?? {}, Buffer.alloc(0), 0), folder)
  },
}

const respTokens = [
  '\r\n',
  '\r',
  '\n',
  '*',
  '$',
  '-1',
  '0',
  '999999999',
  '*1\r\n',
  '$0\r\n\r\n',
  '"',
  "'",
  '\\x',
  ' ',
]

const respRequests = {
  error: ProtocolError,
  samples: [
    '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\na\r\nb\r\n*1\r\n$4\r\nPING\r\n',
    'SET "a\\x41 b" \'c\'\r\nPING\n',
  ],
  tokens: respTokens,
  expensive: [
    ['*1000000\r\n', '$10\r\n0123456789\r\n', ''],
    ['*1000000\r\n', '$0\r\n\r\n', ''],
    ['*1\r\n$9000000\r\n', 'x', ''],
    ['', '\r\n', ''],
    ['', 'a ', ''],
  ],
  run(bytes, chunkBytes) {
    const parser = new RequestParser({ bulkBytesMax: 16 * MiB })
    for (const chunk of chunksOf(bytes, chunkBytes)) {
      parser.feed(chunk)
      while (parser.next() !== undefined);
    }
  },
}

const respReplies = {
  error: ReplyError,
  samples: [
    '+OK\r\n:-12\r\n$5\r\na\r\nbc\r\n$-1\r\n*2\r\n$1\r\n0\r\n*2\r\n$2\r\nk1\r\n:7\r\n*0\r\n-ERR deadline: no\r\n',
  ],
  tokens: respTokens,
  expensive: [
    ['*500000\r\n', '$10\r\n0123456789\r\n', ''],
    ['*9000000\r\n', '$0\r\n\r\n', ''],
    ['$9000000\r\n', 'x', ''],
    ['+', 'x', ''],
    ['', '*1\r\n', ''],
  ],
  run(bytes, chunkBytes) {
    const reader = new ReplyReader(() => {})
    for (const chunk of chunksOf(bytes, chunkBytes)) reader.push(chunk)
  },
}

export const targets = {
  csv,
  json,
  'backup-frames': backupFrames,
  'backup-objects': backupObjects,
  'backup-metadata': backupMetadata,
  'resp-requests': respRequests,
  'resp-replies': respReplies,
}
