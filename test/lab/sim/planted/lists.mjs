// Planted bugs: the sorted lists that ranges read (see bugs.mjs).

const found = ['a list is wrong', 'a range is wrong']
const focus = { style: 'ranging' }

export const listBugs = [
  {
    name: 'a flush leaves the old entry of a key in the store',
    file: 'runtime/lists/list.js',
    of: 'List.writeRow',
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
    file: 'runtime/restart/restore-lists.js',
    of: 'restoreChanges',
    plant: () => (_sources, lists, done) => done(lists),
    found,
    focus: { ...focus, kinds: ['process', 'process', 'kill'] },
  },
  {
    name: 'a load takes the rows of keys that have changed since',
    file: 'runtime/lists/list.js',
    of: 'List.endLoad',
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
    file: 'runtime/lists/list-maker.js',
    of: 'ListMaker.visitMemory',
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
        const { lists } = this.derivedData
        this.derivedData.lists = { update() {}, replacesCorrupt() {} }
        putEncoded.apply(this, args)
        this.derivedData.lists = lists
      },
    found,
    focus,
  },
  {
    name: 'a clear leaves the lists as they are',
    file: 'runtime/lists/lists.js',
    of: 'Lists',
    plant: (Lists) =>
      class extends Lists {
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
    near: 11,
    file: 'runtime/lists/list-maker.js',
    of: 'ListMaker.readPage',
    plant: () =>
      function (pass) {
        this.complete(pass)
      },
    found,
    focus: { ...focus, kinds: ['process', 'process', 'kill'] },
  },
  {
    name: 'a replica that lacks writes counts for a range',
    near: 33,
    file: 'actors/gateway/range.js',
    of: 'isComplete',
    plant: () => (response) => typeof response !== 'string',
    found,
    focus: { ...focus, kinds: ['wipe'], bucket: { r: 1, w: 3 } },
  },
]
