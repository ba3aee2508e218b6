// Chooses the workload of the default warm-up: a second instance of the run's workload if creating one has no
// side effects, and otherwise a built-in workload that sends similar requests. A custom
// workload does not use it, because nothing else resembles its functions.
//
// Invariant: this warm-up runs no code of the user and reads no trace. It writes only if the run may write.

import { type ClientSettings, randomOf } from './client-settings.js'
import type { Connection } from './targets/connection.js'
import { throwawayKeysMax } from './throwaway-keys.js'
import type { AnyWorkload, WorkloadSettings } from './workload.js'
import { findYcsbFile, makeWorkload, workloads } from './workload-source.js'
import { makeCommands, parseTemplate, type Template } from './workloads/commands.js'

export interface WarmUpWorkload {
  readonly workload: AnyWorkload
  /** The number of initial keys. */
  readonly keys: number
  readonly writes: boolean
}

interface Run {
  /** The name or path of the run's workload. Undefined for a workload object. */
  readonly source: string | undefined
  readonly workload: AnyWorkload
  readonly connection: Connection
  readonly settings: ClientSettings
  readonly client: number
}

export async function makeWarmUpWorkload(run: Run): Promise<WarmUpWorkload> {
  const { workload, settings, client } = run
  const { clients, templates, reuse } = settings
  // The other half of the throwaway keys is for misses and inserts.
  const keys = Math.min(settings.keys, throwawayKeysMax / 2)
  const common = { random: randomOf(settings, client), keys, client, clients }
  if (templates.length > 0) return warmUpCommands({ ...common, parameters: settings.parameters }, templates)
  const onlyReads = workload.operationTypes?.every((type) => type === 'get' || type === 'scan') === true
  const [source, parameters] = substituteFor(run, onlyReads)
  const writes = !onlyReads || (!reuse && workload.initial !== undefined)
  return { workload: await makeWorkload(source, [], { ...common, parameters }), keys, writes }
}

function substituteFor(
  { source, connection, settings: { parameters } }: Run,
  onlyReads: boolean,
): readonly [source: string, parameters: WorkloadSettings['parameters']] {
  // With so few keys, `cache` would soon stop missing, and leave the code for writes cold.
  const isRepeatable =
    source !== undefined &&
    source !== 'cache' &&
    (Object.hasOwn(workloads, source) || findYcsbFile(source, parameters) !== undefined)
  if (isRepeatable) return [source, parameters]
  if (onlyReads) return ['ycsb-c', {}]
  if (source === 'cache') return [source, { reads: 0.5 }]
  return [connection.guarantees.keepsSiblings ? 'cart' : 'ycsb-a', {}]
}

/** Replaces a template with PING, unless it is known to touch only the keys that `__key__` generates. */
async function warmUpCommands(
  run: WorkloadSettings,
  templates: readonly Template[],
): Promise<WarmUpWorkload> {
  const table = (await import('../../server/commands/table.js')).commandTable()
  const { keyRange } = await import('../../server/commands/arguments.js')
  let writes = false
  const harmless = templates.map((template) => {
    const ping = { ...parseTemplate('PING'), weight: template.weight }
    const words = template.words.map((word) => Buffer.from(word))
    const command = table.get(String(words[0]))
    if (command?.keys === undefined || command.bucketAt !== undefined) return ping
    const [first, last, step] = keyRange(command, words)
    for (let at = first; at <= last; at += step) if (!words[at]?.includes('__key__')) return ping
    writes ||= !command.flags.includes('readonly')
    return template
  })
  return { workload: makeCommands(run, harmless), keys: run.keys, writes }
}
