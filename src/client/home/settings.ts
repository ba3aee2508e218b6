// Validates the settings of a home. They come from the application, or from a separate module that the
// process with the nodes loads.

import { hash } from 'node:crypto'
import { pathToFileURL } from 'node:url'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { importModule } from '../../base/system/import-module.js'
import type { Millis } from '../../base/units.js'
import type { Home } from '../../replication/home.js'
import type { HomeSettings } from '../../replication/home-settings.js'
import { describe } from '../arguments/keys.js'
import {
  checkFlag,
  checkOptions,
  integer,
  invalidOption,
  nonEmptyString,
  onUse,
  orNull,
  type Shape,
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
export const closeTimeoutMsDefault: Millis = 5_000
const time = orNull(integer(1_000, limits.reapAfterMsMax))
const shape: Shape<HomeSettings> = {
  home: onUse,
  host: nonEmptyString('a non-empty string'),
  name: onUse,
  join: checkFlag,
  create: checkFlag,
  forgetAfterMs: time,
  hostAwayMs: time,
  closeTimeoutMs: orNull(integer(0, limits.timeoutMsMax)),
}

export type CheckedHomeSettings = {
  readonly [Name in Exclude<keyof HomeSettings, 'host'>]: NonNullable<HomeSettings[Name]>
} & { readonly host: string | undefined }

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
    create = true,
    forgetAfterMs,
    hostAwayMs,
    closeTimeoutMs,
  } = given as Partial<HomeSettings>
  const missing = methods.find((method) => typeof home?.[method] !== 'function')
  if (home === undefined || missing !== undefined) {
    const reason = `the home in the home settings must have a ${missing} method, got ${describe(home)}`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }
  if (typeof name !== 'string') throw invalidOption('name', 'a string that names the home', name)
  return {
    home,
    host: host && nameInHome(host),
    name,
    join,
    create,
    forgetAfterMs: forgetAfterMs ?? forgetAfterMsDefault,
    hostAwayMs: hostAwayMs ?? hostAwayMsDefault,
    closeTimeoutMs: closeTimeoutMs ?? closeTimeoutMsDefault,
  }
}

/** Converts any name to 1 to 32 of the characters A-Z a-z 0-9 _ -, and leaves such a name unchanged. */
function nameInHome(host: string): string {
  const plain = host.replace(/[^\w-]/g, '_')
  if (plain === host && host.length <= 32) return host
  return `${plain.slice(0, 19)}-${hash('sha256', host, 'base64url').slice(0, 12)}`
}

async function load(path: string): Promise<unknown> {
  const url = path.startsWith('file:') ? path : pathToFileURL(path).href
  const found = await importModule(url).catch((cause: unknown) => {
    const reason = `the module of the home cannot be loaded: ${(cause as Error).message}`
    const error = new RingspunError('option-invalid', reason, { option: 'home' }, cause)
    throw withRemedy(error, 'check the path of the module, and add the packages it imports with npm install')
  })
  const settings = (found as { readonly home?: unknown }).home
  if (settings !== undefined) return settings
  const reason = `${path} must export the settings of the home: export const home = jetstream({ ... })`
  throw new RingspunError('option-invalid', reason, { option: 'home' })
}
