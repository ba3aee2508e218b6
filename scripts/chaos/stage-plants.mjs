// The stages at which the chaos round `stages` kills a node's thread. Each is the start or the end of a named
// function, where scripts/copy-build.mjs injects the exit. Every node thread loads this module, and receives
// its orders here.

/** The current order for this thread: `{ node, stage, passes, startCount }`. */
let order = {}

/** `process.exit` stops the thread immediately, as if it were terminated at this point. */
function pass(stage) {
  if (order.stage === stage && --order.passes < 0) process.exit(9)
}

/** Places the stage before the function runs. */
const next = (stage) => (original) =>
  function (...all) {
    pass(stage)
    return original.apply(this, all)
  }

/** Places the stage after the function has returned. */
const done = (stage) => (original) =>
  function (...all) {
    const result = original.apply(this, all)
    pass(stage)
    return result
  }

/** Places the stage just before the function invokes its callback, which is its last argument. */
const answered = (stage) => (original) =>
  function (...all) {
    const answer = all.pop()
    return original.call(this, ...all, (...results) => {
      pass(stage)
      answer(...results)
    })
  }

/** Places the stage at the method `note` of the object that the function returns. */
const ofNote = (when) => (stage) => (open) => (path) => {
  const file = open(path)
  return { ...file, note: when(stage)(file.note) }
}

/** The thread passes the stage a random number of times below `passes`, and then exits. */
const at = (stage, file, of, when, passes = 200) => ({ stage, file, of, when, passes })

const loop = 'runtime/threads/loop.js'
const transport = 'runtime/threads/transport.js'
const router = 'runtime/router.js'
const journal = 'runtime/commit/journal.js'
const mailboxReader = 'runtime/shared/mailbox-reader.js'
const mailboxWriter = 'runtime/shared/mailbox-writer.js'
const buffer = 'storage/buffer/object-buffer.js'
const store = 'storage/redo-log/logged-store.js'
const log = 'storage/redo-log/entry-log.js'
const highWater = 'storage/high-water.js'
const thread = 'runtime/threads/node-thread.js'
const nodeStore = 'runtime/threads/open-store.js'

export const stages = [
  at('messages are taken from the mailbox, none is decoded', mailboxReader, 'MailboxReader.release', done),
  at('gathered', transport, 'Transport.gather', done),
  at('before a message is handled', 'runtime/node-dispatcher.js', 'NodeDispatcher.deliver', next),
  at('after a message is handled', 'runtime/shared/serving-table.js', 'ServingEntries.serve', next),
  at('an object is half written to memory', buffer, 'ObjectBuffer.writeKeyAndValue', next),
  at('an object is in memory, not yet acknowledged', buffer, 'ObjectBuffer.writeKeyAndValue', done),
  at(
    'a replication batch is stored, not yet acknowledged',
    'runtime/batches/batch-receiver.js',
    'BatchReceiver.acknowledge',
    next,
  ),
  at('all messages are handled, none is sent', router, 'Router.releaseAll', next),
  at('some messages are sent', router, 'Router.release', next),
  at('all messages are sent, none is visible', router, 'Router.releaseAll', done),
  at('a frame is half written to the mailbox', mailboxWriter, 'MailboxWriter.copyIn', next),
  at('a batch is gathered', 'runtime/commit/record-encoder.js', 'RecordEncoder.take', next, 20),
  at('before a batch goes to the store', store, 'LoggedStore.commit', next, 20),
  at('a batch is with the store', store, 'LoggedStore.commit', done, 20),
  at('before an entry of the log is written', log, 'EntryLog.append', next, 20),
  at('after an entry of the log is written', log, 'EntryLog.append', answered, 20),
  at('a batch is stored', journal, 'Journal.committed', next, 20),
  at(
    'before a batch is marked as flushed',
    'storage/buffer/unflushed-entries.js',
    'UnflushedEntries.markFlushed',
    next,
  ),
  at('before the high-water mark is written', highWater, 'openHighWater', ofNote(next), 20),
  at('after the high-water mark is written', highWater, 'openHighWater', ofNote(done), 20),
  at('before old log entries are deleted', store, 'LoggedStore.deleteRange', next, 1),
  at('before the turn’s messages are visible', transport, 'Transport.publish', next),
  at('before the messages in one mailbox are visible', mailboxWriter, 'MailboxWriter.publish', next),
  at('after the messages in one mailbox are visible', mailboxWriter, 'MailboxWriter.publish', done),
  at('after the turn’s messages are visible', loop, 'Loop.scheduleNext', next),
]

/** The stages during the start of the next incarnation. */
export const births = [
  at('the store is open', nodeStore, 'readMeta', next, 1),
  at('before memory is taken over', 'runtime/restart/recover.js', 'adoptMemory', next, 1),
  at('memory is half taken over', 'storage/buffer/adopt.js', 'recount', next, 1),
  at('before the log is read', 'runtime/restart/replay-log.js', 'restoreRedo', next, 1),
  at('after memory is taken over', 'runtime/restart/recover.js', 'lossesOf', next, 1),
  at('the new incarnation is on disk', 'runtime/restart/recover.js', 'summariesOf', next, 1),
  at('before the first turn', thread, 'NodeThread.run', next, 1),
]

export function plants() {
  const all = { [thread]: { live: hearing } }
  for (const { stage, file, of, when } of [...stages, ...births]) {
    all[file] ??= {}
    const before = all[file][of] ?? ((original) => original)
    all[file][of] = (original) => when(stage)(before(original))
  }
  return all
}

/** A starting thread gets its order from the environment, since it receives no messages yet. */
const hearing = (live) => (task) => {
  const { node, startCount } = task
  const born = JSON.parse(process.env[`RINGSPUN_CHAOS_${node}`] ?? '{}')
  order = born.startCount === startCount ? born : {}
  const channel = new BroadcastChannel('chaos')
  channel.onmessage = ({ data }) => {
    if (data.node === node) order = data
  }
  channel.unref()
  return live(task)
}
