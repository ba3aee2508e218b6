// Patches for a copy of the build. The disk counts as full while the file `flag` exists, so tests need not
// mount a small disk.

import { existsSync } from 'node:fs'

const noRoom = () => Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' })

export function plants(flag) {
  return {
    'storage/redo-log/log-files.js': {
      'NodeLogFile.write': (write) =>
        function (bytes, at, through, done) {
          if (existsSync(flag)) queueMicrotask(() => done(noRoom()))
          else write.call(this, bytes, at, through, done)
        },
    },
    'storage/rocksdb/rocksdb-store.js': {
      // RocksDB writes to disk whenever it is opened, except in read-only mode.
      open: (open) => (dir, options) => (existsSync(flag) ? Promise.reject(noRoom()) : open(dir, options)),
      'RocksRows.write': (write) =>
        function (...batch) {
          return existsSync(flag) ? Promise.reject(noRoom()) : write.apply(this, batch)
        },
    },
    'storage/sqlite/sqlite-store.js': {
      'SqliteRows.execute': (execute) =>
        function (sql) {
          if (existsSync(flag) && sql.endsWith('COMMIT')) throw new Error('database or disk is full')
          execute.call(this, sql)
        },
    },
    'storage/free-space.js': {
      hasDiskSpace: (hasDiskSpace) => async (dir, bytes) => !existsSync(flag) && hasDiskSpace(dir, bytes),
    },
  }
}
