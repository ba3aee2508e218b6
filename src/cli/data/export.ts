// `ringspun export`: writes a bucket as JSON Lines, for people and other programs.

import { onlyMalformed } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { printable } from '../../base/printable.js'
import { liveSiblings } from '../../core/versions/read.js'
import { lineOf } from '../../import-export/format-entry.js'
import { checkStoredBucket } from '../../import-export/import-lines.js'
import { duration } from '../../monitor/format-number.js'
import { writeAtomically } from '../../storage/atomic-file.js'
import { type BackupHead, type BackupRow, headOf, rowsIn } from '../../storage/backup/contents.js'
import { type Frame, FrameReader, jsonOf } from '../../storage/backup/frames.js'
import { connectionOptions, openDataConnection } from '../connect/data-connection.js'
import {
  checkBackup,
  corruptObjects,
  framesIn,
  objectOf,
  refusePipe,
  unpacked,
  writeToOutput,
} from '../recovery/backup-file.js'
import { type Option, optionLines, readWithBucket, UsageError } from '../terminal/arguments.js'
import { print, printError } from '../terminal/output.js'
import { plural } from '../terminal/table.js'

const options: readonly Option[] = [
  { name: 'backup', value: 'FILE', help: 'read the bucket from this backup instead of a cluster' },
  { name: 'skip-corrupt', help: 'export the readable keys, instead of failing if some may be lost' },
  ...connectionOptions,
]

const help = `Usage: ringspun export BUCKET [FILE] [OPTIONS]

Writes each key of a bucket as one line of JSON, to FILE or to standard output. ringspun import
reads this format. The cluster keeps serving requests. FILE appears only when it is complete, and
only its owner can read it.

Options:
${optionLines(options)}

Examples:
  ringspun export users | jq .key
  ringspun export users users.jsonl --dir ./data
  ringspun export users --backup shop.rsb | grep '"key":"ann"' | ringspun import users`

interface Counts {
  keys: number
  /** The number of partitions in which --skip-corrupt has left out a range, if there are any. */
  incompletePartitions?: number
}

async function exportBucket(args: readonly string[]): Promise<number> {
  const { given, bucket, words } = readWithBucket(args, options, ['[FILE]'])
  const [file = '-'] = words
  checkStoredBucket(bucket)
  const startedAt = performance.now()
  const skipsCorrupt = given['skip-corrupt'] === true
  if (skipsCorrupt && given['backup'] !== undefined)
    throw new UsageError('--skip-corrupt applies to a cluster, and cannot be combined with --backup')
  const counted: Counts = { keys: 0 }
  const write = async (frames: AsyncIterable<Frame>) => {
    // JSON leaves some control characters unescaped, and a terminal would interpret them.
    const lines = linesOf(
      frames,
      bucket,
      counted,
      file === '-' && process.stdout.isTTY ? printable : undefined,
    )
    await (file === '-' ? writeToOutput(lines) : writeAtomically(file, lines))
  }
  try {
    if (given['backup'] !== undefined) await write(framesOfBackup(String(given['backup']), bucket))
    else {
      const connection = await openDataConnection(given)
      await write(framesOf(connection.frames(bucket, skipsCorrupt))).finally(() => connection.close())
    }
  } catch (error) {
    // The reader closed the pipe early, as `head` does.
    if (((error as Error).cause as NodeJS.ErrnoException | undefined)?.code === 'EPIPE') return 0
    throw error
  }
  const ms = Math.round(performance.now() - startedAt)
  const { incompletePartitions: incomplete } = counted
  const warning = incomplete
    ? `. Keys may be missing or outdated in ${plural(incomplete, 'corrupt partition')}`
    : ''
  const text =
    given['json'] === true
      ? JSON.stringify({ ...counted, ms })
      : `${plural(counted.keys, 'key')} exported from bucket ${bucket}, ${duration(ms)}${warning}`
  // Standard output may be carrying the export.
  ;(file === '-' ? printError : print)([text])
  return 0
}

export async function* framesOf(pieces: AsyncIterable<Buffer>): AsyncGenerator<Frame> {
  const reader = new FrameReader()
  for await (const piece of pieces) yield* reader.push(piece)
  reader.end()
}

/** Yields the head, and the frames of the bucket since it was last cleared. */
export async function* framesOfBackup(file: string, bucket: string): AsyncGenerator<Frame> {
  refusePipe(file)
  const { byName } = await checkBackup(file)
  const first = byName.get(bucket)?.firstFrame
  if (first === undefined) {
    const reason = `${file} has no bucket ${bucket}; its buckets are: ${[...byName.keys()].join(', ') || 'none'}`
    throw new RingspunError('option-invalid', reason, { bucket })
  }
  let index = 0
  for await (const frame of framesIn(file)) {
    if (index > first && frame.kind !== 'objects') return
    if (index === 0 || index >= first) yield frame
    index++
  }
}

/** Lines are written in chunks of about this many characters. */
const chunkLength = 256 * 1024

export async function* linesOf(
  frames: AsyncIterable<Frame>,
  bucket: string,
  counted: Counts,
  escapeLine: (line: string) => string = (line) => line,
): AsyncGenerator<Buffer> {
  let head: BackupHead | undefined
  let starts = 0
  let chunk = ''
  for await (const frame of frames) {
    if (frame.kind === 'head') head = headOf(frame)
    else if (frame.kind === 'bucket' && ++starts > 1) {
      const reason = `bucket ${bucket} was cleared, or is kept in memory and its holder process was replaced, during the export: export it again`
      throw new RingspunError('unavailable', reason, { bucket })
    }
    const skipped = frame.kind === 'end' ? jsonOf(frame)['skipped'] : undefined
    if (typeof skipped === 'number') counted.incompletePartitions = skipped
    if (frame.kind !== 'objects' || head === undefined) continue
    for (const row of rowsIn(unpacked(frame, head))) {
      const line = liveLine(row, bucket, head)
      if (line === undefined) continue
      counted.keys++
      chunk += `${escapeLine(line)}\n`
      if (chunk.length < chunkLength) continue
      yield Buffer.from(chunk)
      chunk = ''
    }
  }
  if (chunk !== '') yield Buffer.from(chunk)
}

/** Returns undefined if the key has expired. */
function liveLine(row: BackupRow, bucket: string, head: BackupHead): string | undefined {
  const live = liveSiblings(objectOf(row, bucket, head), Date.now())
  try {
    return live.length === 0 ? undefined : lineOf(row.key, live)
  } catch (error) {
    onlyMalformed(error)
    throw corruptObjects(bucket)
  }
}

export const exportCommand = { run: exportBucket, help }
