// `ringspun export`: writes a bucket as lines of JSON, for people and other programs.

import { type BackupHead, headOf, rowsIn } from '../backup/contents.js'
import { type Frame, FrameReader } from '../backup/frames.js'
import { RingspunError } from '../base/errors.js'
import { lineOf } from '../exchange/entries.js'
import { checkStoredBucket } from '../exchange/import-lines.js'
import { hashOf } from '../ring/ring.js'
import { decodeObject } from '../versions/object-codec.js'
import { liveSiblings } from '../versions/read.js'
import { type Option, optionLines, readWithWord, UsageError } from './arguments.js'
import { checkBackup, framesIn, refusePipe, unpacked, writeToOutput, writeWhole } from './backup-file.js'
import { print, printError } from './output.js'
import { duration } from './table.js'
import { openWayIn, wayOptions } from './ways-in.js'

const options: readonly Option[] = [
  {
    name: 'bucket',
    value: 'NAME',
    help: 'the bucket; @1 to @15 are the databases of SELECT, and default is 0',
  },
  { name: 'backup', value: 'FILE', help: 'read this backup, and not a server' },
  ...wayOptions,
]

const help = `Usage: ringspun export --bucket NAME [FILE] [OPTIONS]

Writes each key of a bucket as a line of JSON, to FILE or to standard output. ringspun import reads them. Requests go on.
FILE gets its name when it is whole, and only its owner can read it.

Options:
${optionLines(options)}

Examples:
  ringspun export --bucket users | jq .key
  ringspun export --bucket users users.jsonl --dir ./data
  ringspun export --bucket users --backup shop.rsb | grep '"key":"ann"' | ringspun import --bucket users`

async function exportBucket(args: readonly string[]): Promise<number> {
  const { given, word: file = '-' } = readWithWord(args, options)
  if (given['bucket'] === undefined) throw new UsageError('name the bucket, such as: export --bucket users')
  const bucket = checkStoredBucket(String(given['bucket']))
  const begunAt = performance.now()
  const counted = { keys: 0 }
  const write = async (frames: AsyncIterable<Frame>) => {
    const lines = linesOf(frames, bucket, counted)
    await (file === '-' ? writeToOutput(lines) : writeWhole(file, lines))
  }
  try {
    if (given['backup'] !== undefined) await write(framesOfBackup(String(given['backup']), bucket))
    else {
      const way = await openWayIn(given)
      await write(framesOf(way.frames(bucket))).finally(() => way.close())
    }
  } catch (error) {
    // The reader has seen enough, as in `| head`.
    if (((error as Error).cause as NodeJS.ErrnoException | undefined)?.code === 'EPIPE') return 0
    throw error
  }
  const ms = Math.round(performance.now() - begunAt)
  const keys = `${counted.keys.toLocaleString('en')} ${counted.keys === 1 ? 'key' : 'keys'}`
  const text =
    given['json'] === true
      ? JSON.stringify({ ...counted, ms })
      : `${keys} of bucket ${bucket}, ${duration(ms)}`
  // Standard output may be the export.
  ;(file === '-' ? printError : print)(text.split('\n'))
  return 0
}

export async function* framesOf(pieces: AsyncIterable<Buffer>): AsyncGenerator<Frame> {
  const reader = new FrameReader()
  for await (const piece of pieces) yield* reader.push(piece)
  reader.end()
}

/** The head, and what belongs to the bucket since it was cleared last. */
export async function* framesOfBackup(file: string, bucket: string): AsyncGenerator<Frame> {
  refusePipe(file)
  const { begins } = await checkBackup(file)
  const beginning = begins.get(bucket)
  if (beginning === undefined) {
    const reason = `${file} has no bucket ${bucket}; it has: ${[...begins.keys()].join(', ') || 'none'}`
    throw new RingspunError('option-invalid', reason, { bucket })
  }
  let number = 0
  for await (const frame of framesIn(file)) {
    if (number > beginning && frame.kind !== 'objects') return
    if (number === 0 || number >= beginning) yield frame
    number++
  }
}

export async function* linesOf(
  frames: AsyncIterable<Frame>,
  bucket: string,
  counted: { keys: number },
): AsyncGenerator<Buffer> {
  let head: BackupHead | undefined
  let beginnings = 0
  for await (const frame of frames) {
    if (frame.kind === 'head') head = headOf(frame)
    else if (frame.kind === 'bucket' && ++beginnings > 1) {
      const reason = `bucket ${bucket} was cleared, or its nodes were replaced, while it was read: export it again`
      throw new RingspunError('unavailable', reason, { bucket })
    } else if (frame.kind === 'objects') {
      const lines = linesIn(frame, bucket, head as BackupHead)
      counted.keys += lines.length
      if (lines.length > 0) yield Buffer.from(`${lines.join('\n')}\n`)
    }
  }
}

function linesIn(frame: Frame, bucket: string, head: BackupHead): string[] {
  return rowsIn(unpacked(frame)).flatMap(({ key, object }) => {
    const live = liveSiblings(decodeObject(object, hashOf(head, `${bucket}\0${key}`)), Date.now())
    return live.length === 0 ? [] : lineOf(key, live)
  })
}

export const exportCommand = { run: exportBucket, help }
