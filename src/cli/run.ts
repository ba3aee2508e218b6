// Runs the command that the arguments name. An error is printed as one sentence followed by its remedy, and
// sets an exit code from sysexits.h: 64 for invalid usage, 69 for an unavailable service, 74 for a disk
// error, 75 for a directory that another process has open, and 78 for settings that do not match the data.

import { closest } from '../base/closest.js'
import { checkRuntime, type ErrorCode, RingspunError } from '../base/errors.js'
import { stackLines } from '../base/printable.js'
import { version } from '../base/version.js'
import { serveProgram } from '../program.js'
import { UsageError } from './terminal/arguments.js'
import { print, printError } from './terminal/output.js'

const help = `ringspun ${version}: a replicated, durable key-value store inside a Node.js process

Usage: ringspun COMMAND [OPTIONS]

Run a cluster:
  serve        run a cluster and serve it over the Redis protocol
  stop         shut down the server or holder process that has a data directory open

Monitor a running application or server:
  top          show a live view of requests, buckets, caches and nodes
  status       show the load on each node, replication between hosts, and job queues
  nodes        show the nodes: state, data, hints, repairs
  explain      read a key or a range, and show how each node responded

Read and write data:
  buckets      list the buckets and caches, with their properties and sizes
  keys         list the keys of a bucket or cache
  get          print the value of a key, with its expiry and siblings
  export       write a bucket as JSON Lines
  import       fill a bucket from JSON, CSV or a Redis server
  make-exact   convert a bucket or a Redis database to an exact one

Back up and recover:
  backup       write a live backup, or check a backup file
  restore      create a data directory from a backup
  check        verify the files of a closed data directory
  salvage      save all that is readable in a corrupt data directory as a backup
  accept-loss  continue with the readable data after all replicas of some keys were corrupt

Manage nodes and replicas:
  ring         show which nodes hold which partitions
  plan         plan a membership change: join, leave, replace, weight
  commit       apply the latest plan
  transfers    show the progress of a membership change
  hints        show, pause, resume or drop the writes stored for unreachable nodes
  verify       compare all replicas and report differences
  repair       show anti-entropy statistics; with --now, repair all replicas

Measure and test:
  load         measure a cluster or a server under load, and check that no acknowledged write is missing
  tune         recommend n, r, w and dw for your latency, staleness and availability targets
  sim          run a simulated cluster with random faults, and check its guarantees
  paper        repeat the experiments of the Dynamo paper, and write a page with plots

ringspun COMMAND --help shows the options of a command, and ringspun --version prints the version.
BUCKET is an operand, or --bucket BUCKET. Redis database 0 is the bucket "default", and 1 to 15 are @1 to @15.

Examples:
  ringspun serve --dir ./data --threads 3
  redis-cli -p 7379 set greeting hello
  ringspun status --dir ./data
  ringspun top --dir ./data`

interface Command {
  readonly run: (args: readonly string[]) => Promise<number>
  readonly help: string
}

const commands: Readonly<Record<string, () => Promise<Command>>> = {
  serve: async () => ((await import(serveProgram().href)) as typeof import('./serve/serve.js')).serve,
  stop: async () => (await import('./admin/stop.js')).stop,
  status: async () => (await import('./admin/status.js')).status,
  top: async () => (await import('./admin/top.js')).top,
  buckets: async () => (await import('./data/inspect.js')).buckets,
  keys: async () => (await import('./data/inspect.js')).keys,
  get: async () => (await import('./data/inspect.js')).get,
  explain: async () => (await import('./admin/explain.js')).explain,
  ring: async () => (await import('./admin/ring.js')).ring,
  nodes: async () => (await import('./admin/ring.js')).nodes,
  plan: async () => (await import('./admin/members.js')).plan,
  commit: async () => (await import('./admin/members.js')).commit,
  transfers: async () => (await import('./admin/members.js')).transfers,
  hints: async () => (await import('./admin/hints.js')).hints,
  repair: async () => (await import('./admin/compare.js')).repair,
  'accept-loss': async () => (await import('./recovery/accept-loss.js')).acceptLoss,
  backup: async () => (await import('./recovery/backup.js')).backup,
  restore: async () => (await import('./recovery/restore.js')).restore,
  export: async () => (await import('./data/export.js')).exportCommand,
  import: async () => (await import('./data/import.js')).importCommand,
  'make-exact': async () => (await import('./admin/make-exact.js')).makeExact,
  verify: async () => (await import('./admin/compare.js')).verify,
  check: async () => (await import('./recovery/salvage.js')).check,
  salvage: async () => (await import('./recovery/salvage.js')).salvage,
  load: async () => (await import('./lab/load.js')).load,
  paper: async () => (await import('./lab/paper.js')).paper,
  sim: async () => (await import('./lab/sim.js')).sim,
  tune: async () => (await import('./lab/tune.js')).tune,
}

export async function run(args: readonly string[]): Promise<void> {
  const [name, ...rest] = args
  // The reader may close the pipe early, as `| head` does.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
  try {
    process.exitCode = await dispatch(name, rest)
  } catch (error) {
    process.exitCode = report(error, name)
  }
}

async function dispatch(name: string | undefined, rest: readonly string[]): Promise<number> {
  if (name === undefined || name === '--help' || name === '-h' || name === 'help') {
    print(help.split('\n'))
    return name === undefined ? 64 : 0
  }
  if (name === '--version' || name === '-v') {
    print([version])
    return 0
  }
  const load = Object.hasOwn(commands, name) ? commands[name] : undefined
  const near = load === undefined ? closest(name, Object.keys(commands)) : undefined
  if (load === undefined)
    throw new UsageError(
      `there is no command ${JSON.stringify(name)}${near === undefined ? '' : `; did you mean ${near}?`}`,
    )
  checkRuntime()
  const command = await load()
  // Everything after `--` is an operand, such as a key.
  const flags = rest.includes('--') ? rest.slice(0, rest.indexOf('--')) : rest
  if (flags.includes('--help') || flags.includes('-h')) {
    print(command.help.split('\n'))
    return 0
  }
  return command.run(rest)
}

const exitCodes: Partial<Record<ErrorCode, number>> = {
  'option-invalid': 64,
  'option-unknown': 64,
  'quorum-invalid': 64,
  'backup-invalid': 1,
  'import-invalid': 1,
  'too-many-siblings': 1,
  'data-dir-locked': 75,
  'data-dir-format': 78,
  'data-dir-layout': 78,
  'data-dir-invalid': 78,
  'storage-unavailable': 74,
  'storage-failed': 74,
  unavailable: 69,
  'runtime-too-old': 69,
  'membership-invalid': 69,
  'server-unreachable': 69,
  'address-in-use': 69,
}

function report(error: unknown, name: string | undefined): number {
  if (error instanceof UsageError) {
    const page = name !== undefined && Object.hasOwn(commands, name) ? `${name} --help` : '--help'
    printError([`ringspun: ${error.message}`, `ringspun: see ringspun ${page}`])
    return 64
  }
  if (error instanceof RingspunError) {
    printError([`ringspun: ${error.message}`, `ringspun: ${error.remedy} (${error.code})`])
    return exitCodes[error.code] ?? 70
  }
  printError(
    stackLines(`ringspun: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`),
  )
  return 70
}
