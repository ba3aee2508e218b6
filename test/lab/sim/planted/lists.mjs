// Planted bugs: the indexes that ranges read (see bugs.mjs).

const found = ['a list is wrong', 'a range is wrong']
const focus = { style: 'ranging' }

export const listBugs = [
  {
    name: 'a flush leaves the old entry of a key in the store',
    file: 'runtime/indexes/sorted-index.js',
    of: 'Index.writeRow',
    plant: (writeRow) =>
      function (key, writes) {
        const own = []
        writeRow.call(this, key, own)
        writes.push(...own.filter(({ value }) => value !== undefined))
      },
    found,
    focus,
  },
  {
    name: 'a start does not apply the redo log to the lists',
    file: 'runtime/restart/restore-indexes.js',
    of: 'restoreChanges',
    plant: () => (_sources, indexes, done) => done(indexes),
    found,
    focus: { ...focus, kinds: ['process', 'process', 'kill'] },
  },
  {
    name: 'a load takes the rows of keys that have changed since',
    file: 'runtime/indexes/sorted-index.js',
    of: 'Index.endLoad',
    plant: (endLoad) =>
      function (bounds, rows) {
        this.hasChange = () => false
        endLoad.call(this, bounds, rows)
        delete this.hasChange
      },
    found,
    focus: { ...focus, kinds: ['process', 'process', 'kill'] },
  },
  {
    name: 'a build overlooks the objects that have no rows yet',
    file: 'runtime/indexes/index-builder.js',
    of: 'IndexBuilder.visitMemory',
    plant: () => (pass) => {
      pass.cursor = undefined
    },
    found,
    focus,
  },
  {
    name: 'lists miss what comes by repair, handoff and hints',
    file: 'runtime/node-objects.js',
    of: 'NodeObjects.putEncoded',
    plant: (putEncoded) =>
      function (...args) {
        const { indexes } = this.derivedData
        this.derivedData.indexes = { update() {}, replacesCorrupt() {} }
        putEncoded.apply(this, args)
        this.derivedData.indexes = indexes
      },
    found,
    focus,
  },
  {
    name: 'a clear leaves the lists as they are',
    file: 'runtime/indexes/indexes.js',
    of: 'Indexes',
    plant: (Indexes) =>
      class extends Indexes {
        isCleared() {
          return false
        }
        open(prefix, fields) {
          return super.open(prefix.replace(/#.*\0/, '\0'), fields)
        }
      },
    found,
    focus: { ...focus, kinds: ['clear', 'clear', 'kill'] },
  },
  {
    name: 'a list is ready before all rows were read',
    near: 13,
    file: 'runtime/indexes/index-builder.js',
    of: 'IndexBuilder.readPage',
    plant: () =>
      function (pass) {
        this.complete(pass)
      },
    found,
    focus: { ...focus, kinds: ['process', 'process', 'kill'] },
  },
  {
    name: 'a replica that lacks writes counts for a range',
    near: 42,
    file: 'actors/gateway/range.js',
    of: 'isComplete',
    plant: () => (response) => typeof response !== 'string',
    found,
    focus: { ...focus, kinds: ['wipe'], bucket: { r: 1, w: 3 } },
  },
  {
    name: 'a range from shared memory reads one replica too few',
    near: 19,
    file: 'runtime/shared/shared-ranges.js',
    of: 'SharedRanges.coverOf',
    plant: (coverOf) =>
      function (replicas, failed) {
        return coverOf.call(this, { ...replicas, r: Math.max(1, replicas.r - 1) }, failed)
      },
    found,
    focus,
  },
  {
    name: 'a range from shared memory counts replicas that are incomplete, fenced or owed hints',
    near: 14,
    file: 'runtime/shared/shared-ranges.js',
    of: 'SharedRanges.readableOf',
    plant:
      (readableOf) =>
      (...args) =>
        readableOf.apply({ reads: { mayRead: () => true } }, args),
    found,
    focus: { ...focus, kinds: ['wipe', 'kill'], bucket: { r: 1, w: 3 } },
  },
  {
    name: 'a range from shared memory takes a piece that is not loaded for the end of the list',
    file: 'core/indexing/list-reader.js',
    of: 'ListReader',
    plant: (ListReader) =>
      class extends ListReader {
        page(...args) {
          const page = super.page(...args)
          return typeof page === 'number' ? { positions: [], isCut: false } : page
        }
      },
    found,
    focus: { ...focus, kinds: ['process', 'process', 'kill'] },
  },
]
