// `ringspun make-exact`: converts a bucket or a Redis database to an exact one.

import { checkBucketOrDatabase } from '../../client/arguments/keys.js'
import { connectionOptions, openDataConnection } from '../connect/data-connection.js'
import { type Option, optionLines, readWithBucket } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'

const options: readonly Option[] = [
  { name: 'keep-latest', help: "keep each key's latest write, instead of failing if a key has siblings" },
  ...connectionOptions,
]

const help = `Usage: ringspun make-exact BUCKET [--keep-latest] [OPTIONS]

Converts a bucket or a Redis database to an exact one, and keeps its data. All nodes must be up. Reads
continue, but writes to the bucket are refused until every key has been copied to all its replicas.
An exact bucket stays as it is.

Options:
${optionLines(options)}

Examples:
  ringspun make-exact orders --dir ./data
  ringspun make-exact carts --keep-latest
  ringspun make-exact @1`

async function convert(args: readonly string[]): Promise<number> {
  const { given, bucket } = readWithBucket(args, options, [])
  checkBucketOrDatabase(bucket)
  const connection = await openDataConnection(given)
  await connection.makeExact(bucket, given['keep-latest'] === true).finally(() => connection.close())
  if (given['json'] === true) printJson({ bucket, exact: true })
  else print([`bucket ${bucket} is exact`])
  return 0
}

export const makeExact = { run: convert, help }
