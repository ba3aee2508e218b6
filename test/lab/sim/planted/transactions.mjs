// Planted bugs for transactions: each one breaks a rule of docs/internals/transactions.md. `faults` are the
// faults of clients that expose the bug. The search for a seed that detects it starts at `near`.

const resolver = 'transactions/resolver.js'
const attempt = 'transactions/attempt.js'
const snapshots = 'transactions/snapshots.js'
const reader = 'transactions/snapshot.js'
const transaction = 'transactions/transaction.js'

const atomicity = [
  'a transaction is torn',
  'an acknowledged transaction is lost',
  'a refused transaction is seen',
  'a transaction took effect twice',
  'the history is not serializable',
  'the total is wrong',
]
const snapshot = ['a snapshot is wrong']
const range = ['a range is wrong']
const slow = (slowMsMax, ...slowSteps) => ({ slowMsMax, slowSteps })
const recordKey = (id) => `@commits\0${id}`

export const transactionBugs = [
  {
    name: 'a transaction commits without a record',
    near: 6,
    faults: slow(5_000, 'write'),
    file: attempt,
    of: 'Attempt.decide',
    plant: () => async (wanted) => wanted,
  },
  {
    name: 'the record is written although a lock was not acknowledged',
    near: 19,
    faults: { lostResponse: 0.2 },
    file: attempt,
    of: 'Attempt.lockAll',
    plant: (lockAll) =>
      function (...all) {
        return lockAll.apply(this, all).catch(() => true)
      },
  },
  {
    name: 'a record overwrites an earlier one',
    near: 6,
    faults: slow(4_000, 'write-record'),
    file: 'transactions/exact-keys.js',
    of: 'ExactKeys.write',
    plant: (write) =>
      function (key, value, condition, ...rest) {
        return write.call(this, key, value, key.startsWith(recordKey('')) ? 'none' : condition, ...rest)
      },
  },
  {
    name: 'a waiter restores the old value without writing an abort record',
    near: 6,
    faults: slow(4_000, 'write-record'),
    file: resolver,
    of: 'Resolver.abort',
    plant: () => async () => ({ isCommitted: false, writes: new Map() }),
  },
  {
    name: 'a reader returns the old value without reading the key again',
    near: 6,
    faults: slow(200, 'read-record'),
    file: resolver,
    of: 'Resolver.readPast',
    plant: (readPast) =>
      async function (key, object, pending, deadline) {
        const record = await this.keys.read(recordKey(pending.transaction), deadline)
        if (record === undefined || record.siblings[0].deleted) return pending.before
        return readPast.call(this, key, object, pending, deadline)
      },
  },
  {
    name: 'the commit record is deleted while a key is pending',
    near: 6,
    faults: slow(5_000, 'write'),
    file: attempt,
    of: 'Attempt.finish',
    plant: (finish) =>
      async function () {
        const deadline = this.keys.ports.now() + 5_000
        if (this.record.isCommitted)
          await this.keys.write(recordKey(this.id), undefined, 'none', undefined, deadline).catch(() => {})
        return finish.call(this)
      },
  },
  {
    name: 'an abort record is deleted within the commit window',
    near: 19,
    faults: slow(15_000, 'write-record'),
    file: 'transactions/sweeper.js',
    of: 'Sweeper.isOld',
    plant: () => () => true,
  },
  {
    name: 'the decider lets a write replace a lock version unseen',
    near: 22,
    faults: slow(1_000, 'write-record'),
    file: 'actors/vnode/conditional-puts.js',
    of: 'isLockedOut',
    plant: () => () => false,
  },
  {
    name: 'a commit without a response counts as failed',
    near: 34,
    faults: { lostResponse: 0.2, ...slow(1_000, 'write') },
    file: attempt,
    of: 'Attempt.decide',
    plant: (decide) =>
      function (wanted) {
        return decide.call(this, wanted).catch(() => {
          this.isInDoubt = false
          return { isCommitted: false, writes: new Map() }
        })
      },
  },
  {
    name: 'the function sees keys that were read at different moments',
    faults: slow(300, 'read'),
    file: transaction,
    of: 'Transaction.readTogether',
    plant: () =>
      function (keys) {
        return this.readAll(keys, (key) => this.readUnlocked(key))
      },
  },
  {
    name: 'a transaction that locks first does not check that it still holds its locks',
    near: 134,
    faults: slow(4_000, 'lock'),
    file: attempt,
    of: 'Attempt.holdsAll',
    found: [...atomicity, ...snapshot],
    plant: () => async () => true,
  },
  {
    name: 'the receipt of an ID is ignored',
    faults: {},
    file: transaction,
    of: 'Transaction.decide',
    plant: (decide) =>
      function (keys, versions) {
        return decide.call(this, keys, versions, undefined)
      },
  },
  {
    name: 'a transaction saves no image for an open snapshot',
    faults: slow(1_000, 'listing'),
    file: snapshots,
    of: 'Snapshots.preserve',
    found: snapshot,
    plant: () => async () => true,
  },
  {
    name: 'a later image replaces the first one',
    faults: slow(1_000, 'listing'),
    file: snapshots,
    of: 'Snapshots.save',
    found: snapshot,
    plant: () =>
      function (key, bytes, deadline) {
        return this.keys.write(key, { encoding: 0, bytes, expires: 0 }, 'none', undefined, deadline)
      },
  },
  {
    name: 'a snapshot does not wait for a transaction that has locked a key',
    near: 43,
    faults: slow(1_000, 'write-record'),
    file: reader,
    of: 'Snapshot.decided',
    found: snapshot,
    plant: () =>
      function (key) {
        return this.resolver.read(key, this.deadline())
      },
  },
  {
    name: 'a snapshot omits the keys that were deleted after it was opened',
    near: 5,
    faults: slow(1_000, 'listing'),
    file: reader,
    of: 'Snapshot.deletedKeys',
    found: snapshot,
    plant: () => () => [],
  },
  {
    name: 'a batch read accepts keys that changed between its passes',
    near: 36,
    faults: slow(300, 'read'),
    file: 'transactions/batch-read.js',
    of: 'areUnchanged',
    found: ['a batch is wrong'],
    plant: () => () => true,
  },
  {
    name: 'a batch read from a snapshot ignores the images',
    near: 12,
    faults: slow(300, 'read'),
    file: reader,
    of: 'Snapshot.imageOr',
    found: ['a batch is wrong'],
    plant: () => async (_, stored) => stored,
  },
  {
    name: 'a range keeps its result although a key was unlocked',
    near: 6,
    faults: slow(300, 'listing'),
    file: 'transactions/view.js',
    of: 'currentView',
    found: range,
    plant:
      (currentView) =>
      (...given) => ({ ...currentView(...given), mayHaveLocks: true, isOutdated: () => false }),
  },
  {
    name: 'an index is read before the committed transactions are completed',
    near: 15,
    faults: slow(2_000, 'write'),
    file: resolver,
    of: 'Resolver.completeCommitted',
    found: range,
    plant: () => async () => [],
  },
  {
    name: 'a snapshot of an index does not wait for the transactions in flight',
    near: 23,
    faults: slow(1_000, 'write-record'),
    file: reader,
    of: 'Snapshot.outwaitMarkers',
    found: range,
    plant: () => async () => {},
  },
  {
    name: 'a range omits the keys that have moved since its snapshot was opened',
    near: 12,
    faults: slow(300, 'listing'),
    file: 'transactions/snapshot-range.js',
    of: 'SnapshotRange.readImages',
    found: range,
    plant: () => async () => {},
  },
  {
    name: 'a reader joins a snapshot that is already registered',
    near: 3,
    faults: slow(1_000, 'listing'),
    file: 'transactions/snapshot-registration.js',
    of: 'Registration.admits',
    found: snapshot,
    plant: () =>
      function () {
        return !this.isClosed
      },
  },
  {
    name: 'a transaction commits under a new holder without an image for a reader that is not back yet',
    near: 23,
    faults: { holderChanges: 3, ...slow(1_000, 'listing') },
    file: 'runtime/snapshot-keeper.js',
    of: 'SnapshotKeeper.openBridge',
    found: [...snapshot, ...range],
    plant: () =>
      function (id) {
        return this.table.add(0, { id, scope: 0 })
      },
  },
  {
    name: 'the sweeper of a new holder deletes the images of a reader that is not back yet',
    near: 15,
    faults: { holderChanges: 3, ...slow(1_000, 'listing') },
    file: snapshots,
    of: 'Snapshots.unused',
    found: [...snapshot, ...range],
    plant: () =>
      function (images) {
        const open = this.keys.ports.activity.tables.snapshots()
        return images.filter((name) => !open.some(({ id }) => name.startsWith(id, 1)))
      },
  },
  {
    name: 'a reader continues before it knows the bridges that it has missed',
    near: 18,
    faults: { holderChanges: 3, stall: 0.1 },
    file: 'transactions/activity.js',
    of: 'Activity.checkResumed',
    found: [...snapshot, ...range],
    plant: () => () => {},
  },
  {
    name: 'a snapshot reads the current objects although a transaction has started',
    near: 33,
    faults: slow(1_000, 'listing'),
    file: reader,
    of: 'Snapshot.step',
    found: range,
    plant: (step) =>
      function (bucket, read) {
        const view = this.registration.viewOf(bucket)
        return view.mayHaveLocks ? step.call(this, bucket, read) : read(view)
      },
  },
  {
    name: 'the locks of a dead client are forgotten',
    near: 3,
    faults: { death: 0.02 },
    file: 'runtime/shared/lock-table.js',
    of: 'LockTable.abandonAllOf',
    found: ['a quiet bucket has a lock'],
    plant: (abandonAllOf) =>
      function (thread) {
        abandonAllOf.call(this, thread)
        for (const name of this.names()) this.clearAbandoned(name, this.abandonedIn(name))
      },
  },
  {
    name: 'a reader that cannot unlock a committed key returns its old value',
    near: 15,
    faults: { fullDisks: 2, ...slow(1_000, 'write') },
    file: resolver,
    of: 'withOutcome',
    found: [...atomicity, ...snapshot, ...range],
    plant: (withOutcome) => (key, locked) => withOutcome(key, locked, undefined),
  },
  {
    name: 'a range omits the committed keys that cannot be unlocked',
    near: 121,
    faults: { fullDisks: 2, ...slow(1_000, 'write') },
    file: 'transactions/snapshot-range.js',
    of: 'SnapshotRange.addEntriesOf',
    found: range,
    plant: () => async () => {},
  },
].map((bug) => ({ found: atomicity, near: 1, ...bug }))

let active

/** Activates one bug, or none for an unknown name. */
export function switchTo(name) {
  active = transactionBugs.find((bug) => bug.name === name)
}

/** The replacements for scripts/copy-build.mjs. Each calls the original unless its bug is active. */
export function plants() {
  const all = {}
  for (const { file, of } of transactionBugs) {
    all[file] ??= {}
    all[file][of] = (original) =>
      function (...given) {
        const isActive = active?.file === file && active.of === of
        return (isActive ? active.plant(original) : original).apply(this, given)
      }
  }
  return all
}
