// What memoized functions know about the value classes of common libraries. The `toJSON` of a date or a
// decimal omits settings that affect results. Their fields cannot serve as the key instead, because some are
// filled lazily, which would make equal values differ.
//
// Invariant: equal values have equal settings, however they were created and whichever methods have run.

interface Dayjs {
  readonly $u?: boolean
  readonly $offset?: number
  readonly $x?: { readonly $timezone?: string }
  locale(): string
  utcOffset(): number
}

interface Moment {
  locale(): string
  utcOffset(): number
  isLocal(): boolean
  tz?(): string | undefined
}

interface MomentDuration {
  readonly _milliseconds: number
  readonly _days: number
  readonly _months: number
  locale(): string
}

interface LuxonValue {
  readonly loc: Fields
  readonly invalidReason: string | null
}

interface LuxonDateTime extends LuxonValue {
  readonly zone: { readonly type: string; readonly name: string }
}

interface LuxonDuration extends LuxonValue {
  readonly matrix: unknown
  toObject(): Fields
}

type Fields = Readonly<Record<string, unknown>>

const luxonLocaleSettings = ['locale', 'numberingSystem', 'outputCalendar', 'weekSettings', 'specifiedLocale']
const decimalSettings = ['precision', 'rounding', 'modulo', 'toExpNeg', 'toExpPos', 'minE', 'maxE']
const bigSettings = ['DP', 'RM', 'NE', 'PE', 'strict']

/** Returns the settings that the object's `toJSON` omits, or undefined for an unknown class. */
export function omittedSettingsOf(value: object): unknown {
  if ('$L' in value && '$d' in value) return dayjsSettings(value as never)
  // A duration of Day.js.
  if ('$l' in value && '$ms' in value && '$d' in value) return [value.$l, value.$ms, sortedEntries(value.$d)]
  if ('_isAMomentObject' in value) return momentSettings(value as never)
  if ('_milliseconds' in value && 'humanize' in value && 'locale' in value)
    return momentDurationSettings(value as never)
  if ('isLuxonDateTime' in value) return dateTimeSettings(value as never)
  if ('isLuxonDuration' in value) return durationSettings(value as never)
  const owner = value.constructor as unknown as Fields
  if (typeof owner !== 'function') return undefined
  // The clones of decimal.js and big.js share one prototype, and each instance names its own constructor.
  if (Object.hasOwn(value, 'constructor')) return pick(owner, 'DP' in owner ? bigSettings : decimalSettings)
  return '_isBigNumber' in value ? (owner as { config?(): unknown }).config?.() : undefined
}

/** Whether a static field is the counter of bson's `ObjectId`, which starts at random in each process. */
export function isObjectIdCounter(prototype: object, key: string | symbol): boolean {
  return key === 'index' && '_bsontype' in prototype && /^ObjectId$/i.test(String(prototype._bsontype))
}

function dayjsSettings(date: Dayjs): unknown {
  const isLocal = !date.$u && date.$offset === undefined
  return [date.locale(), date.utcOffset(), date.$u === true, date.$x?.$timezone, isLocal && systemZone()]
}

function momentSettings(date: Moment): unknown {
  return [date.locale(), date.utcOffset(), date.tz?.(), date.isLocal() && systemZone()]
}

/** `toJSON` rounds to milliseconds, and merges some units. */
function momentDurationSettings(duration: MomentDuration): unknown {
  return [duration.locale(), duration._milliseconds, duration._days, duration._months]
}

function dateTimeSettings({ zone, loc, invalidReason }: LuxonDateTime): unknown {
  const name = zone.type === 'system' ? systemZone() : zone.name
  return [zone.type, name, pick(loc, luxonLocaleSettings), invalidReason]
}

/** `toJSON` merges some units, such as seconds and milliseconds. */
function durationSettings(duration: LuxonDuration): unknown {
  const { matrix, loc, invalidReason } = duration
  return [sortedEntries(duration.toObject()), matrix, pick(loc, luxonLocaleSettings), invalidReason]
}

function pick(fields: Fields, names: readonly string[]): unknown[] {
  return names.map((name) => fields[name])
}

function sortedEntries(fields: unknown): unknown[] {
  return Object.entries(fields ?? {}).sort()
}

let systemZoneName: string | undefined

/** Hosts may have different time zones. The name is read once, because that takes longer than a whole hit. */
function systemZone(): string {
  systemZoneName ??= new Intl.DateTimeFormat().resolvedOptions().timeZone
  return systemZoneName
}
