// Makes all memory that threads share. Each piece begins at a page of its own, and its pages go back to the system as soon as
// no thread refers to it. The process that holds the nodes for others offers its memory to them: then the pages are those of files
// (shared-pages.ts), and other processes open the same pages by a name.
//
// V8 takes "growable" memory page by page; it never grows here. A plain SharedArrayBuffer comes from malloc, which fills
// reused memory with zeros and so makes pages resident that are never used.
// Every view needs an explicit length: a view without one tracks the length, and its reads take twice as long.

import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  unlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { version } from '../../version.js'
import { createLivesFile, type LivesFile, removeLivesFile } from './lives-file.js'
import { nodeProcess, runtime } from './node-process.js'
import { MemoryFile, type MemoryName, nameOf, replacePages, tryPages } from './shared-pages.js'

/** What a piece of shared memory is for. */
export type SharedMemoryName =
  | 'status table'
  | 'counters'
  | 'serving table'
  | 'decider table'
  | 'decisions'
  | 'bucket generations'
  | 'buckets with a home'
  | 'bells'
  | 'links'
  | 'clock'
  | 'leases'
  | 'invalidations'
  | 'options of caches'
  | 'mailbox'
  | 'object buffer'
  | 'native gate'
  | 'put times'
  | 'acknowledged writes'
  | 'word of one thread'

/** Memory that is never offered: only the process that makes it uses it. */
const ownNames: ReadonlySet<SharedMemoryName> = new Set([
  'native gate',
  'put times',
  'acknowledged writes',
  'word of one thread',
])

/** `bytes` of zeros. */
export function createSharedMemory(name: SharedMemoryName, bytes: number): SharedArrayBuffer {
  try {
    const memory = allocate(bytes)
    if (offer !== undefined && !ownNames.has(name)) names.set(memory, share(name, memory, offer))
    return memory
  } catch (cause) {
    throw new RangeError(`cannot allocate ${bytes} bytes of shared memory for the ${name}`, { cause })
  }
}

function allocate(bytes: number): SharedArrayBuffer {
  return new SharedArrayBuffer(bytes, { maxByteLength: bytes })
}

interface Offer {
  /** Holds all pieces but the largest, so that a process with many clients needs few descriptors. */
  readonly common: MemoryFile
  /** For the status table, which takes it. */
  lives: LivesFile | undefined
  readonly directory: string
  readonly since: number
  /** What the last holder has left. */
  readonly kept: readonly KeptMemory[]
}

let offer: Offer | undefined

/** Why this process cannot share memory with others; undefined when it can. */
export function canMapMemory(): string | undefined {
  if (process.platform !== 'linux') return 'only Linux can put shared pages under the memory of V8'
  if (runtime !== 'node') return 'only Node.js can share memory between processes'
  try {
    const file = new MemoryFile()
    try {
      file.add(8)
      tryPages(() => allocate(8), file.descriptor)
    } finally {
      file.close()
    }
  } catch (error) {
    return (error as Error).message
  }
  return undefined
}

/**
 * From now on, other processes of the same user can open the memory that this thread makes, until the function that it returns is called.
 * `directory` belongs to these processes, in the data directory. Throws the reason where memory cannot be shared: also a disk that has no
 * room for the status table, which has `statusBytes`.
 */
export function offerMemory(directory: string, statusBytes: number): () => void {
  const obstacle = canMapMemory()
  if (obstacle !== undefined) throw new Error(obstacle)
  const lives = createLivesFile(directory, statusBytes)
  try {
    tryPages(() => allocate(8), lives.descriptor)
    writeSync(lives.descriptor, new Uint8Array(8), 0, 8, 0)
  } catch (error) {
    removeLivesFile(lives)
    throw error
  }
  const kept = findKeptMemory(directory)
  const made: Offer = { common: new MemoryFile(), lives, directory, since: Date.now(), kept }
  offer = made
  return () => {
    if (offer === made) offer = undefined
    made.common.close()
    if (made.lives !== undefined) removeLivesFile(made.lives)
  }
}

/** Closes the files of memory that this process has dropped. Other processes keep their pages. */
const dropped = new FinalizationRegistry((close: () => void) => close())

/** Puts pages that other processes can open under new memory. */
function share(name: SharedMemoryName, memory: SharedArrayBuffer, made: Offer): MemoryName {
  const { common, directory, since } = made
  const bytes = memory.byteLength
  if (name === 'status table') {
    const { descriptor } = made.lives ?? createLivesFile(directory, bytes)
    made.lives = undefined
    dropped.register(memory, () => closeSync(descriptor))
    replacePages(memory, descriptor, 0)
    return nameOf(descriptor, 0, bytes)
  }
  // A wiped node gets a new object buffer. The pages of the old one are free once its own file is closed.
  const hasOwnFile = keptNames.has(name)
  const file = hasOwnFile ? new MemoryFile() : common
  if (hasOwnFile) dropped.register(memory, () => file.close())
  const from = file.add(bytes)
  replacePages(memory, file.descriptor, from)
  const place = nameOf(file.descriptor, from, bytes)
  return hasOwnFile ? { ...place, keeping: { kind: name, directory, since } } : place
}

/** Memory that the next holder may take over. */
const keptNames: ReadonlySet<SharedMemoryName> = new Set(['object buffer', 'invalidations'])

/**
 * Memory that the last holder has made for this purpose, and that another process still has. Undefined when there is none, or none that
 * `isWanted`.
 */
export function takeOverMemory(
  kind: SharedMemoryName,
  bytes: number,
  isWanted: (memory: SharedArrayBuffer) => boolean = () => true,
): SharedArrayBuffer | undefined {
  if (offer === undefined) return undefined
  const { kept, directory, since } = offer
  for (const name of kept) {
    if (name.keeping.kind !== kind || name.bytes !== bytes) continue
    try {
      const { memory, descriptor } = mapFile(name)
      dropped.register(memory, () => closeSync(descriptor))
      if (!isWanted(memory)) continue
      const place = nameOf(descriptor, name.from, bytes)
      names.set(memory, { ...place, keeping: { kind, directory, since } })
      return memory
    } catch {
      // The process that had it has ended since.
    }
  }
  return undefined
}

const names = new WeakMap<SharedArrayBuffer, MemoryName>()

/** Where other processes find this memory. Undefined when it was made before memory was offered. */
export function describeMemory(memory: SharedArrayBuffer): MemoryName | undefined {
  return names.get(memory)
}

/** Memory of other processes, by the text of its name. */
const opened = new Map<string, WeakRef<SharedArrayBuffer>>()
const openedMemory = new WeakSet<SharedArrayBuffer>()
const forgotten = new FinalizationRegistry((key: string) => {
  if (opened.get(key)?.deref() === undefined) opened.delete(key)
})

/**
 * The memory that another process has described: the same object for the same name. Throws the reason when that process has ended, belongs
 * to another user, or is not visible from here, as in another container.
 */
export function openMemory(name: MemoryName): SharedArrayBuffer {
  const { path, file, from, bytes, keeping } = name
  const key = `${path} ${file} ${from} ${bytes}`
  const known = opened.get(key)?.deref()
  if (known !== undefined) return known
  const { memory, descriptor } = mapFile(name)
  if (keeping === undefined) closeSync(descriptor)
  else {
    const forget = noteMemory(descriptor, name, keeping)
    dropped.register(memory, () => {
      forget()
      closeSync(descriptor)
    })
  }
  names.set(memory, name)
  openedMemory.add(memory)
  opened.set(key, new WeakRef(memory))
  forgotten.register(memory, key)
  return memory
}

/** Uses the pages of a file that another process has open. */
function mapFile({ path, file, from, bytes }: MemoryName): { memory: SharedArrayBuffer; descriptor: number } {
  const gone = `the process that made ${path} has ended, or is not visible from here`
  // Looked at before it is opened, since opening a device or a pipe of a stranger may have an effect.
  if (statSync(path, { throwIfNoEntry: false })?.ino !== file) throw new Error(gone)
  const descriptor = openSync(path, 'r+')
  try {
    const { ino, size } = fstatSync(descriptor)
    if (ino !== file || size < from + bytes) throw new Error(gone)
    const memory = allocate(bytes)
    replacePages(memory, descriptor, from)
    return { memory, descriptor }
  } catch (error) {
    closeSync(descriptor)
    throw error
  }
}

/** True for memory of another process. The wake-ups of V8 do not reach from one to the other (wake-pipe.ts). */
export function isOpenedMemory(memory: SharedArrayBuffer): boolean {
  return openedMemory.has(memory)
}

/** The largest ArrayBuffer that V8 allocates in one piece. */
const announcedBytesMax = 1024 * 1024 * 1024

/**
 * Makes V8 collect unused shared memory soon. V8 counts only memory that is not shared, and would keep gigabytes of closed
 * clusters until the heap itself is full. These buffers count for as much, and their pages are never touched.
 */
export function collectSharedMemorySoon(bytes: number): void {
  try {
    for (let left = bytes; left > 0; left -= announcedBytesMax)
      new ArrayBuffer(Math.min(left, announcedBytesMax))
  } catch {
    // V8 collects before it refuses an allocation.
  }
}

/** These processors complete loads in program order. */
export const ordersLoads = process.arch === 'x64' || process.arch === 'ia32'

/**
 * Loads a word that other threads write, before all later loads. A plain load costs a tenth of an atomic one. Not written as one function, so
 * that V8 has room to inline it wherever a hit of a cache looks at shared memory.
 */
export const loadWord: (words: Int32Array, at: number) => number = ordersLoads
  ? (words, at) => words[at] as number
  : (words, at) => Atomics.load(words, at)

// Memory that outlives the process that made it. Each process that uses it keeps its file open, and notes where in the directory of the
// processes. So the next holder finds it as long as one of them lives, and nothing stays when the last of them has ended.
//
// Invariant: only pieces that one holder has offered together are found together. Whether their content is of use is decided elsewhere
// (src/storage/buffer/layout.ts).

/** What a holder says about memory that the next one may want. */
export interface Keeping {
  /** What the memory is for. */
  readonly kind: string
  readonly directory: string
  /** When the holder has offered its memory. */
  readonly since: number
}

export interface KeptMemory extends MemoryName {
  readonly keeping: Keeping
  readonly version: string
}

const prefix = 'kept-'

/** The notes of this thread. */
const own = new Set<string>()

/** Notes that this process has the file open. The function that it returns removes the note. */
function noteMemory(descriptor: number, { from, bytes }: MemoryName, keeping: Keeping): () => void {
  const { directory } = keeping
  const path = join(directory, `${prefix}${process.pid}-${descriptor}`)
  const note: KeptMemory = { ...nameOf(descriptor, from, bytes), keeping, version }
  if (own.size === 0) {
    nodeProcess.once('exit', removeOwn)
    // Processes that were killed have left theirs.
    readNotes(directory)
  }
  own.add(path)
  try {
    writeFileSync(path, JSON.stringify(note), { mode: 0o600 })
  } catch {
    // Without a note the memory ends with its holder.
  }
  return () => {
    if (own.delete(path) && own.size === 0) nodeProcess.off('exit', removeOwn)
    remove(path)
  }
}

function removeOwn(): void {
  for (const path of own) remove(path)
}

function remove(path: string): void {
  try {
    unlinkSync(path)
  } catch {
    // Another process has removed it.
  }
}

/** The memory of the last holder that living processes have. Removes the notes of earlier ones. */
function findKeptMemory(directory: string): KeptMemory[] {
  const notes = readNotes(directory)
  const last = Math.max(...Array.from(notes.values(), ({ keeping }) => keeping.since))
  for (const [path, { keeping }] of notes) {
    if (keeping.since === last) continue
    notes.delete(path)
    remove(path)
  }
  return [...notes.values()]
}

/** The notes of living processes, by path. Removes all others. */
function readNotes(directory: string): Map<string, KeptMemory> {
  const notes = new Map<string, KeptMemory>()
  const names = existsSync(directory) ? readdirSync(directory) : []
  for (const name of names) {
    if (!name.startsWith(prefix)) continue
    const path = join(directory, name)
    const note = readNote(path)
    if (note === undefined) remove(path)
    else notes.set(path, note)
  }
  return notes
}

/** Undefined when the process has ended, or is of another version. */
function readNote(path: string): KeptMemory | undefined {
  try {
    const note = JSON.parse(readFileSync(path, 'utf8')) as KeptMemory
    return note.version === version && statSync(note.path).ino === note.file ? note : undefined
  } catch {
    return undefined
  }
}
