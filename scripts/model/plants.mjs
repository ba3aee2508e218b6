// The bugs that the model test must find. scripts/copy-build.mjs plants each one in a copy of the build.

import { isTombstone } from '../../dist/core/versions/encoded-object.js'

const storageBugs = {
  'the generation of a cleared bucket is not stored': {
    'client/catalog/buckets-file.js': {
      jsonOf: (jsonOf) => (catalog) => jsonOf({ ...catalog, generations: new Map() }),
    },
  },
  "a cache's invalidations are not stored": {
    'client/cache/store/persisted-invalidations.js': { 'PersistedInvalidations.keep': () => async () => {} },
  },
  'the redo log leaves out tombstones': {
    'runtime/commit/journal.js': {
      'Journal.write': (write) =>
        function (key, hash, value, level) {
          if (!isTombstone(value)) write.call(this, key, hash, value, level)
        },
    },
  },
}

const memoryBugs = {
  'a bucket that becomes durable leaves its values in memory': {
    'runtime/node-objects.js': { 'NodeObjects.promote': () => () => {} },
  },
}

const siblingBugs = {
  'a put discards a live sibling': {
    'core/versions/dead-siblings.js': { discardedSiblings: () => (local) => local.siblings },
  },
  'a watch reports a delete as a put': {
    'core/protocol/changes-codec.js': {
      writeChange: (writeChange) => (writer, change) =>
        writeChange(writer, change.kind === 'delete' ? { ...change, kind: 'put' } : change),
    },
  },
}

/** These steps take long, and do not help to find a bug that shows only after a restart. */
const without = ['watch', 'reuseKey']

/** Each group of bugs, with the kind of history that must find them. */
export const searches = [
  { bugs: siblingBugs, isShort: true },
  { bugs: storageBugs, without },
  { bugs: memoryBugs, without, isInMemory: true },
]

export const plants = (name) => searches.find(({ bugs }) => name in bugs).bugs[name]
