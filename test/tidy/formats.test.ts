// What processes of different releases share cannot change without a decision about its version number.

import { expect, it } from 'vitest'
import {
  formatsOf,
  readSources,
  recordedFormats,
  unannouncedChanges,
} from '../../scripts/upgrades/formats.mjs'

const sources = readSources()
const current = formatsOf(sources)

it('the messages, the memory layout and the client protocols match their version numbers', () => {
  expect(current, 'see "Changing a format" in docs/internals/releases.md').toEqual(recordedFormats())
})

it.each([
  ['core/protocol/read.ts', 'readonly pr:', 'readonly primaries:', ['messageVersion']],
  ['core/protocol/codec.ts', 'putCode = 1', 'putCode = 9', ['memoryFormat']],
  ['runtime/threads/leases.ts', 'const arrivalWord = ', 'const arrivalWord = 1 + ', ['memoryFormat']],
  ['transactions/snapshot-keys.ts', "imageTag = 'i'", "imageTag = 'j'", ['clientProtocol']],
  ['client/internal-buckets.ts', 'ringspun.locks', 'locks', ['clientProtocol']],
  ['adapters/bullmq-queue/records.ts', 'readonly lockMs?', 'readonly leaseMs?', ['clientProtocol']],
  ['transactions/records.ts', '// ', '// A comment. ', []],
])('in %s, replacing "%s" with "%s" requires a new %j', (path, before, after, names) => {
  const changed = formatsOf(new Map(sources).set(path, sources.get(path).replace(before, after)))
  expect(unannouncedChanges(changed, current)).toEqual(names.map((name) => ({ name, path })))
})
