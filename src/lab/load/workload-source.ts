// Finds a built-in workload by name, or loads a workload from a YCSB file or the user's module.

import { pathToFileURL } from 'node:url'
import { closest } from '../../base/closest.js'
import { CustomRun } from './custom-run.js'
import { type AnyCustomWorkload, isCustom, operationsOf } from './custom-workload.js'
import { optionError } from './option-error.js'
import type { AnyWorkload, Workload, WorkloadKind, WorkloadSettings } from './workload.js'
import { cache, diurnal, facebook, hotKey } from './workloads/cache.js'
import { commandsWorkload, makeCommands, type Template } from './workloads/commands.js'
import { unknownParameter } from './workloads/parameters.js'
import { cart, catalogue, session } from './workloads/services.js'
import { ycsb } from './workloads/ycsb.js'
import { readYcsbFile, type YcsbFile } from './workloads/ycsb-file.js'

export const workloadDefault = 'ycsb-a'

type Parameters = Readonly<Record<string, string | number>>

/** A workload as the user gives it: a name, a path or an object. */
export type WorkloadSource = string | Workload | WorkloadKind | AnyCustomWorkload

/** Splits a string such as `cart:robots=0.1,users=50` into the workload and its parameters. */
export function parseWorkload(text: string): { workload: string; parameters: Parameters } {
  const [, workload = text, list = ''] = /^(.*?):([a-z][\w-]*(?:(?:\.\w+)?[=,].*)?)$/i.exec(text) ?? []
  const parameters: Record<string, string> = {}
  for (const pair of list === '' ? [] : list.split(',')) {
    const [, name, value] = /^([\w.-]+)=(.*)$/.exec(pair) ?? []
    if (name === undefined || value === undefined) {
      throw optionError('workload', `the workload ${text}: ${JSON.stringify(pair)} is not PARAMETER=VALUE`)
    }
    parameters[name] = value
  }
  return { workload, parameters }
}

/** Creates one client's workload. Command templates take the place of `source`. */
export async function makeWorkload(
  source: WorkloadSource,
  templates: readonly Template[],
  settings: WorkloadSettings,
): Promise<AnyWorkload> {
  if (templates.length > 0) return makeCommands(settings, templates)
  const found = typeof source === 'string' ? await findWorkload(source, settings.parameters) : source
  if (isCustom(found)) return new CustomRun(found, settings)
  return 'make' in found ? found.make(settings) : found
}

/** A built-in workload takes precedence over a file of the same name. Code can look like YCSB properties. */
export function findYcsbFile(source: string, parameters: Parameters): YcsbFile | undefined {
  return Object.hasOwn(workloads, source) || /\.[cm]?[jt]s$/.test(source)
    ? undefined
    : readYcsbFile(source, parameters)
}

/** `source` is a built-in workload's name, or the path of a YCSB file or a module that exports `workload`. */
export async function findWorkload(
  source: string,
  parameters: Parameters,
): Promise<WorkloadKind | AnyCustomWorkload> {
  const file = findYcsbFile(source, parameters)
  if (file !== undefined) return file.kind
  const kind = /[./\\]/.test(source) ? await load(source) : named(source)
  const known = Object.keys(kind.parameters ?? {})
  for (const name of Object.keys(parameters))
    if (!known.includes(name)) throw unknownParameter(source, name, known)
  return kind
}

async function load(source: string): Promise<WorkloadKind | AnyCustomWorkload> {
  const found = await import(pathToFileURL(source).href).catch((cause: Error) => {
    throw optionError('workload', `cannot load the workload ${source}: ${cause?.message}`, cause)
  })
  // The exports of a CommonJS module, as compiled TypeScript often is, may be visible only as its default.
  const workload = found.workload ?? found.default?.workload
  if (isCustom(workload) || typeof workload?.make === 'function') return workload
  throw optionError('workload', `${source} must export a workload: export const workload = { operations }`)
}

/** Whether a workload consists of the user's functions. Rejects if it is unknown or cannot be loaded. */
export async function isCustomSource(source: WorkloadSource, parameters: Parameters): Promise<boolean> {
  if (source === commandsWorkload.name) return false
  const found = typeof source === 'string' ? await findWorkload(source, parameters) : source
  return isCustom(found) && operationsOf(found).length > 0
}

function named(name: string): WorkloadKind {
  if (Object.hasOwn(workloads, name)) return workloads[name] as WorkloadKind
  const names = Object.keys(workloads)
  const near = closest(name, names)
  const remedy = near === undefined ? `there are ${names.join(', ')}` : `did you mean ${near}?`
  throw optionError('workload', `there is no workload ${JSON.stringify(name)}: ${remedy}`)
}

// The built-in workloads, by name.

export const workloads: Readonly<Record<string, WorkloadKind>> = {
  ...ycsb,
  ...facebook,
  cart,
  session,
  catalogue,
  cache,
  diurnal,
  'hot-key': hotKey,
}
