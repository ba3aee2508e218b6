// `ringspun backup`: writes a backup of a running server or of a data directory, or verifies a backup.

import { bytes, duration } from '../../monitor/format-number.js'
import { writeAtomically } from '../../storage/atomic-file.js'
import { type BackupHead, headOf } from '../../storage/backup/contents.js'
import { FrameReader, type Summary } from '../../storage/backup/frames.js'
import { connectionOptions, openDataConnection } from '../connect/data-connection.js'
import { type Option, optionLines, readWithPositional, UsageError } from '../terminal/arguments.js'
import { clearProgress, print, printError, printJson, showProgress } from '../terminal/output.js'
import { plural } from '../terminal/table.js'
import { checkBackup, describeKeys, writeToOutput } from './backup-file.js'

const options: readonly Option[] = [
  { name: 'check', help: 'verify FILE instead of writing it; the exit code is 1 if it is invalid' },
  ...connectionOptions,
]

const help = `Usage: ringspun backup FILE [OPTIONS]
       ringspun backup --check FILE

Writes a backup of a running server to FILE, or to standard output if FILE is -. With --dir, it
backs up a data directory, whether or not an application has it open. The cluster keeps serving
requests. The backup contains every write that was acknowledged before it started, and each key
has a value that it held at some point during the backup.

FILE is as sensitive as the data, so only its owner can read it. Use ringspun restore to create
a data directory from it.

Options:
${optionLines(options)}

Examples:
  ringspun backup shop.rsb
  ringspun backup shop.rsb --dir ./data
  ringspun backup - | ssh store 'cat > shop.rsb'
  ringspun backup --check shop.rsb
  ssh store cat shop.rsb | ringspun backup --check -`

async function backUp(args: readonly string[]): Promise<number> {
  const { given, word: file } = readWithPositional(args, options)
  if (file === undefined) throw new UsageError('missing backup file, as in: backup shop.rsb')
  const isJson = given['json'] === true
  if (given['check'] === true) {
    const { head, keys, buckets } = await checkBackup(file)
    if (isJson) printJson({ keys, buckets, begun: head.begun })
    else print([`${file} is valid: ${describeKeys({ keys, buckets })}, as of ${head.begun}`])
    return 0
  }
  if (file === '-' && process.stdout.isTTY)
    throw new UsageError('a backup is binary: write it to a file or pipe it to another program')
  const connection = await openDataConnection(given)
  const progress = new BackupProgress()
  try {
    const pieces = progress.follow(connection.frames())
    await (file === '-' ? writeToOutput(pieces) : writeAtomically(file, pieces))
  } finally {
    await connection.close()
  }
  const { report } = progress
  // Standard output may be carrying the backup.
  const text = isJson ? JSON.stringify(report, null, 2) : describeReport(report)
  ;(file === '-' ? printError : print)(text.split('\n'))
  return 0
}

interface Report extends Summary {
  readonly bytes: number
  readonly ms: number
  readonly begun: string
}

function describeReport({ bytes: size, ms, begun, ...summary }: Report): string {
  return `${describeKeys(summary)}, ${bytes(size)}, ${duration(ms)}. Contains every write acknowledged before ${begun}`
}

const showEveryMs = 500

/** Parses the backup as it passes through, so that an incomplete transfer fails the command. */
class BackupProgress {
  private readonly startedAt = performance.now()
  private readonly reader = new FrameReader()
  private head: BackupHead | undefined
  private summary: Summary = { keys: 0, buckets: 0 }
  private keys = 0
  private size = 0
  private shownAt = 0

  async *follow(pieces: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const piece of pieces) {
      for (const frame of this.reader.push(piece)) {
        if (frame.kind === 'head') this.head = headOf(frame)
        this.keys += frame.objects
      }
      this.size += piece.length
      this.show()
      yield piece
    }
    this.summary = this.reader.end()
    clearProgress()
  }

  private get ms(): number {
    return performance.now() - this.startedAt
  }

  get report(): Report {
    return { ...this.summary, bytes: this.size, ms: Math.round(this.ms), begun: this.head?.begun ?? '' }
  }

  private show(): void {
    const { ms, keys, size, head } = this
    if (ms - this.shownAt < showEveryMs || keys === 0) return
    this.shownAt = ms
    const left = Math.max(0, (head?.keys ?? 0) - keys)
    const rate = `${bytes((size * 1000) / ms)}/s`
    const text = `${plural(keys, 'key')}, ${rate}, about ${duration((ms * left) / keys)} left`
    showProgress(text)
  }
}

export const backup = { run: backUp, help }
