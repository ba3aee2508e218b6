// The bugs that the model test must find. scripts/copy-build.mjs plants each one in a copy of the build.

import { isTombstone } from '../../dist/core/versions/encoded-object.js'

export const bugs = {
  'the generation of a cleared bucket is not stored': {
    'client/catalog/buckets-file.js': {
      jsonOf: (jsonOf) => (catalog) => jsonOf({ ...catalog, generations: new Map() }),
    },
  },
  "a cache's invalidations are not stored": {
    'client/cache/entries.js': { 'PersistedInvalidations.keep': () => async () => {} },
  },
  'the redo log leaves out tombstones': {
    'runtime/commit/journal.js': {
      'Journal.write': (write) =>
        function (key, hash, value, level) {
          if (!isTombstone(value)) write.call(this, key, hash, value, level)
        },
    },
  },
  'a bucket that becomes durable leaves its values in memory': {
    'runtime/node-objects.js': { 'NodeObjects.promote': () => () => {} },
  },
}

export const plants = (name) => bugs[name]
