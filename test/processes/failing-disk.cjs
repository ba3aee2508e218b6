// Preloaded into every process of metadata-faults.long.test.ts. It fails the system calls that write the
// metadata files of a data directory. Two files in the FAULTS folder control it for all processes at once:
//
//     armed     the operation under test; the first call that has not yet failed for it fails next
//     fired     one line for each failure
//
// After a failure, `armed` is removed, so the next attempt gets one step further. If `armed` contains
// "alternate", every second write of each file fails instead, each time at a different step.

const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')
const { basename, join } = require('node:path')

const real = { ...fs }
const armed = join(process.env.FAULTS, 'armed')
const fired = join(process.env.FAULTS, 'fired')
const steps = ['open', 'write', 'fsync', 'rename', 'fsync-directory']
/** The number of writes that each file has started while alternating. */
const writes = new Map()
/** The write in progress. The directory's queue runs one at a time. */
let current

const read = (path) => (real.existsSync(path) ? real.readFileSync(path, 'utf8') : '')

/** `isOptional`: the operation may succeed without this call. No acknowledgement depends on options.json. */
function reach(file, step, isOptional = file === 'options.json') {
  const operation = read(armed)
  if (operation === '') return
  const site = `${operation} ${file} ${step}\n`
  if (operation === 'alternate') {
    if (step === 'open') writes.set(file, (writes.get(file) ?? 0) + 1)
    const count = writes.get(file)
    // A new node starts over after a failure.
    if (file === 'owner.json' && count > 1) return
    if (isOptional || count % 2 === 0 || step !== steps[(count >> 1) % steps.length]) return
  } else if (read(fired).includes(site)) return
  else if (!isOptional) real.unlinkSync(armed)
  real.appendFileSync(fired, site)
  // Other calls fail independently of the write in progress, which may be waiting for its fsync.
  if (steps.includes(step) && file === current?.file) current = undefined
  throw Object.assign(new Error(`EIO: i/o error, ${step} ${file}`), { code: 'EIO' })
}

const fileOf = (path) => /(\w+\.(?:json|checkpoint))\.new$/.exec(String(path))?.[1]

fs.openSync = (path, flags, ...rest) => {
  const file = flags === 'w' && rest[0] === 0o600 && !isCopying ? fileOf(path) : undefined
  if (file !== undefined) reach(file, 'open')
  const descriptor = real.openSync(path, flags, ...rest)
  if (file !== undefined) current = { file, descriptor, isRenamed: false }
  return descriptor
}

let isCopying = false
fs.writeFileSync = (target, ...rest) => {
  if (target === current?.descriptor) reach(current.file, 'write')
  else if (fileOf(target) !== undefined) reach(fileOf(target), 'copy', true)
  else if (basename(String(target)) === 'pid') reach('pid', 'write', true)
  isCopying = true
  try {
    real.writeFileSync(target, ...rest)
  } finally {
    isCopying = false
  }
}

function reachFsync() {
  const { file, isRenamed } = current ?? {}
  if (isRenamed) current = undefined
  if (file !== undefined) reach(file, isRenamed ? 'fsync-directory' : 'fsync')
}

/** The error of the background fsync in flight. A synchronous call that repeats the fsync gets it too. */
const unreported = []

fs.fsyncSync = (descriptor) => {
  if (unreported.length > 0) throw unreported.pop()
  reachFsync()
  real.fsyncSync(descriptor)
}

fs.fsync = (descriptor, done) => {
  try {
    reachFsync()
    real.fsync(descriptor, done)
  } catch (error) {
    unreported.push(error)
    setImmediate(() => {
      if (unreported[0] === error) unreported.pop()
      done(error)
    })
  }
}

fs.renameSync = (from, to) => {
  if (fileOf(from) !== undefined) {
    reach(current.file, 'rename')
    current.isRenamed = true
  } else if (String(from).endsWith('.next')) reach(basename(to), 'background-rename', true)
  real.renameSync(from, to)
}

syncBuiltinESMExports()
