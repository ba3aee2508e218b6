// Validates the settings of a home. They come from the application, or from a separate module that the
// process with the nodes loads.

import { pathToFileURL } from 'node:url'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { importModule } from '../../base/system/import-module.js'
import type { Millis } from '../../base/units.js'
import type { Home } from '../../replication/home.js'
import type { HomeSettings } from '../../replication/replicator.js'
import { describe } from '../arguments/keys.js'
import type { Shape } from '../arguments/option-checks.js'
import {
  checkFlag,
  checkOptions,
  integer,
  invalidOption,
  onUse,
  orNull,
  shortName,
} from '../arguments/option-checks.js'

const methods = [
  'join',
  'put',
  'get',
  'watch',
  'forget',
  'beat',
  'close',
] as const satisfies readonly (keyof Home)[]

export const forgetAfterMsDefault: Millis = 604_800_000
export const hostAwayMsDefault: Millis = 2_592_000_000
const time = orNull(integer(1_000, limits.reapAfterMsMax))
const shape: Shape<HomeSettings> = {
  home: onUse,
  host: onUse,
  name: onUse,
  join: checkFlag,
  forgetAfterMs: time,
  hostAwayMs: time,
}

export type CheckedHomeSettings = {
  readonly [Name in keyof HomeSettings]-?: NonNullable<HomeSettings[Name]>
}

/** Returns validated settings. `given` is the settings, or the path of a module exporting them as `home`. */
export async function readHomeSettings(given: HomeSettings | string): Promise<CheckedHomeSettings> {
  return checkHomeSettings(typeof given === 'string' ? await load(given) : given)
}

function checkHomeSettings(given: unknown): CheckedHomeSettings {
  if (typeof given !== 'object' || given === null)
    throw invalidOption('home', 'what jetstream(...) returns, or the path of a module that exports it', given)
  checkOptions(given, shape, 'home')
  const {
    home,
    host,
    name = 'home',
    join = false,
    forgetAfterMs,
    hostAwayMs,
  } = given as Partial<HomeSettings>
  const missing = methods.find((method) => typeof home?.[method] !== 'function')
  if (home === undefined || missing !== undefined) {
    const reason = `the home in the home settings must have a ${missing} method, got ${describe(home)}`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }
  shortName('host', host)
  if (typeof name !== 'string') throw invalidOption('name', 'a string that names the home', name)
  return {
    home,
    host: host as string,
    name,
    join,
    forgetAfterMs: forgetAfterMs ?? forgetAfterMsDefault,
    hostAwayMs: hostAwayMs ?? hostAwayMsDefault,
  }
}

async function load(path: string): Promise<unknown> {
  const url = path.startsWith('file:') ? path : pathToFileURL(path).href
  const found = await importModule(url).catch((cause: unknown) => {
    const reason = `the module of the home cannot be loaded: ${(cause as Error).message}`
    throw new RingspunError('option-invalid', reason, { option: 'home' }, cause)
  })
  const settings = (found as { readonly home?: unknown }).home
  if (settings !== undefined) return settings
  const reason = `${path} must export the settings of the home: export const home = jetstream({ ... })`
  throw new RingspunError('option-invalid', reason, { option: 'home' })
}
