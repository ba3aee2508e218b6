// `ringspun backup`: writes a backup of a running server or of a data directory, and checks one.

import { type BackupHead, headOf } from '../backup/contents.js'
import { FrameReader, type Summary } from '../backup/frames.js'
import { type Option, optionLines, readWithWord, UsageError } from './arguments.js'
import { checkBackup, describeKeys, writeToOutput, writeWhole } from './backup-file.js'
import { clearProgress, print, printError, printJson, showProgress } from './output.js'
import { bytes, duration } from './table.js'
import { openWayIn, wayOptions } from './ways-in.js'

const options: readonly Option[] = [
  { name: 'check', help: 'read FILE instead, and say whether it is whole; exit code 1 when it is not' },
  ...wayOptions,
]

const help = `Usage: ringspun backup FILE [OPTIONS]
       ringspun backup --check FILE

Writes a backup of a running server to FILE, or to standard output when FILE is -. Requests go on. Every write that was
acknowledged before the beginning is in it, and each key is as it was at some moment until the end.
With --dir it is that of a data directory, whether an application has it open or not.

FILE is as secret as the data, and only its owner can read it. ringspun restore makes a directory of it.

Options:
${optionLines(options)}

Examples:
  ringspun backup shop.rsb
  ringspun backup shop.rsb --dir ./data
  ringspun backup - | ssh store 'cat > shop.rsb'
  ringspun backup --check shop.rsb
  ssh store cat shop.rsb | ringspun backup --check -`

async function backUp(args: readonly string[]): Promise<number> {
  const { given, word: file } = readWithWord(args, options)
  if (file === undefined) throw new UsageError('name the file of the backup, such as: backup shop.rsb')
  const isJson = given['json'] === true
  if (given['check'] === true) {
    const { head, keys, buckets } = await checkBackup(file)
    if (isJson) printJson({ keys, buckets, begun: head.begun })
    else print([`${file} is whole: ${describeKeys({ keys, buckets })}, of ${head.begun}`])
    return 0
  }
  if (file === '-' && process.stdout.isTTY)
    throw new UsageError('a backup is no text: write it to a file or to another program')
  const way = await openWayIn(given)
  const progress = new BackupProgress()
  try {
    const pieces = progress.follow(way.frames())
    await (file === '-' ? writeToOutput(pieces) : writeWhole(file, pieces))
  } finally {
    await way.close()
  }
  const { report } = progress
  // Standard output may be the backup.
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
  return `${describeKeys(summary)}, ${bytes(size)}, ${duration(ms)}. Has every write acknowledged before ${begun}`
}

const showEveryMs = 500

/** Reads along what is written, so a backup that did not arrive whole is none. */
class BackupProgress {
  private readonly begunAt = performance.now()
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
    return performance.now() - this.begunAt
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
    const text = `${keys.toLocaleString('en')} keys, ${rate}, about ${duration((ms * left) / keys)} left`
    showProgress(text)
  }
}

export const backup = { run: backUp, help }
