// What memoized functions know about the value classes of common libraries. The `toJSON` of a date or a
// decimal omits settings that affect results. Their fields cannot serve as the key instead, because some are
// filled lazily, which would make equal values differ. A field that is not listed here becomes part of the
// key (argument-key.ts).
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
const temporalUnits = ['seconds', 'milliseconds', 'microseconds', 'nanoseconds', 'epochNanoseconds']
const decimalSettings = ['precision', 'rounding', 'modulo', 'toExpNeg', 'toExpPos', 'minE', 'maxE']
const bigSettings = ['DP', 'RM', 'NE', 'PE', 'strict']

/** What is known about an instance of a value class. */
export interface ValueClass {
  /** The fields whose state `toJSON` and `settings` cover. */
  readonly fields: ReadonlySet<string | symbol>
  /** The settings that `toJSON` omits. */
  readonly settings?: unknown
}

const namesIn = (list: string): ReadonlySet<string | symbol> => new Set(list.split(' '))
const fieldsOf = {
  dayjs: namesIn('$L $u $d $x $y $M $D $W $H $m $s $ms $offset $isDayjsObject'),
  dayjsDuration: namesIn('$l $ms $d'),
  moment: namesIn(
    '_isAMomentObject _i _f _l _a _d _w _z _pf _tzm _strict _isUTC _useUTC _offset _locale _isValid _meridiem _nextDay _dayOfYear _changeInProgress',
  ),
  momentDuration: namesIn('_isValid _milliseconds _days _months _data _locale'),
  dateTime: namesIn('isLuxonDateTime ts _zone loc invalid weekData localWeekData c o'),
  duration: namesIn('isLuxonDuration values loc conversionAccuracy invalid matrix'),
  decimal: namesIn('constructor s e d c _isBigNumber'),
  none: new Set<string>(),
}

/** Returns undefined if the object's class is unknown. */
export function valueClassOf(value: object): ValueClass | undefined {
  if ('$L' in value && '$d' in value)
    return { fields: fieldsOf.dayjs, settings: dayjsSettings(value as never) }
  if ('$l' in value && '$ms' in value && '$d' in value)
    return { fields: fieldsOf.dayjsDuration, settings: [value.$l, value.$ms, sortedEntries(value.$d)] }
  if ('_isAMomentObject' in value)
    return { fields: fieldsOf.moment, settings: momentSettings(value as never) }
  if ('_milliseconds' in value && 'humanize' in value && 'locale' in value)
    return { fields: fieldsOf.momentDuration, settings: momentDurationSettings(value as never) }
  if ('isLuxonDateTime' in value)
    return { fields: fieldsOf.dateTime, settings: dateTimeSettings(value as never) }
  if ('isLuxonDuration' in value)
    return { fields: fieldsOf.duration, settings: durationSettings(value as never) }
  if (isObjectId(value)) return { fields: objectIdFieldsOf(value) }
  const tag = Object.prototype.toString.call(value)
  if (tag.startsWith('[object Temporal.'))
    return { fields: fieldsOf.none, settings: temporalSettings(value as never) }
  if (tag === '[object URL]') return { fields: fieldsOf.none }
  const settings = decimalSettingsOf(value)
  return settings === undefined ? undefined : { fields: fieldsOf.decimal, settings }
}

function decimalSettingsOf(value: object): unknown {
  const owner = value.constructor as unknown as Fields
  if (typeof owner !== 'function' || !('s' in value && 'e' in value)) return undefined
  // The clones of decimal.js and big.js share one prototype, and each instance names its own constructor.
  if (Object.hasOwn(value, 'constructor')) return pick(owner, 'DP' in owner ? bigSettings : decimalSettings)
  return '_isBigNumber' in value ? (owner as { config?(): unknown }).config?.() : undefined
}

function isObjectId(value: object): boolean {
  return '_bsontype' in value && /^ObjectId$/i.test(String(value._bsontype))
}

/** Versions 4 and 5 of bson keep the bytes under a symbol. `__id` caches the string. */
function objectIdFieldsOf(id: object): ReadonlySet<string | symbol> {
  return new Set([
    'buffer',
    '__id',
    ...Object.getOwnPropertySymbols(id).filter((key) => key.description === 'id'),
  ])
}

/** Whether a static field is the counter of bson's `ObjectId`, which starts at random in each process. */
export function isObjectIdCounter(prototype: object, key: string | symbol): boolean {
  return key === 'index' && isObjectId(prototype)
}

function dayjsSettings(date: Dayjs): unknown {
  const isLocal = !date.$u && date.$offset === undefined
  return [
    Number(date),
    date.locale(),
    date.utcOffset(),
    date.$u === true,
    date.$x?.$timezone,
    isLocal && systemZone(),
  ]
}

/** The time is included, because applications replace `toJSON` with a format that omits part of it. */
function momentSettings(date: Moment): unknown {
  return [Number(date), date.locale(), date.utcOffset(), date.tz?.(), date.isLocal() && systemZone()]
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

/** `toJSON` merges a duration's small units, rounds offsets to minutes, and omits reference dates. */
function temporalSettings(value: Fields & { toString(options: object): string }): unknown {
  return [value.toString({ calendarName: 'always' }), pick(value, temporalUnits).map(String)]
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
