// A store is replaced when its node exits with a corruption error, so no other error may be mistaken for one.

import { expect, test } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { errorFromWire, errorToWire } from '../../dist/runtime/threads/control.js'
import { classify } from '../../dist/storage/rocksdb/errors.js'
import { isCorruption, StoreCorruption } from '../../dist/storage/store.js'

test.each([
  ['Corruption: block checksum mismatch in /data/node-1/000012.sst', true],
  ['IO error: /home/corrupt/data/LOCK: Permission denied', false],
  ['While appending to file: /home/corrupt/000004.log: No space left on device', false],
  ['/data/000008.sst: No such file or directory  The file /data/MANIFEST-000005 may be corrupted.', true],
  ['/data/000008.sst: Too many open files  The file /data/MANIFEST-000005 may be corrupted.', false],
])('the RocksDB error %j is classified as corruption: %s', (message, expected) => {
  expect(isCorruption(classify(new Error(message)))).toBe(expected)
})

test.each([
  [new StoreCorruption('a page is unreadable'), true],
  [new Error('corrupt: checksum mismatch'), false],
])(
  'the type of "%s" decides whether it is corruption, also as a cause and in another thread',
  (cause, expected) => {
    for (const error of [cause, new RingspunError('storage-failed', cause.message, {}, cause)]) {
      expect(isCorruption(error)).toBe(expected)
      expect(isCorruption(errorFromWire(structuredClone(errorToWire(error))))).toBe(expected)
    }
  },
)

test('corruption is recognized by another copy of the module', async () => {
  const other = await import('../../dist/storage/store.js?copy')
  expect(other.StoreCorruption).not.toBe(StoreCorruption)
  expect(isCorruption(new other.StoreCorruption('a page is unreadable'))).toBe(true)
})
