// Tests that memoized keys include the settings that `toJSON` omits, and the static fields of classes.

import { runInNewContext } from 'node:vm'
import { Binary, Decimal128, ObjectId, UUID } from 'bson'
import dayjs from 'dayjs'
import 'dayjs/locale/de.js'
import duration from 'dayjs/plugin/duration.js'
import timezone from 'dayjs/plugin/timezone.js'
import utc from 'dayjs/plugin/utc.js'
import Decimal from 'decimal.js'
import { DateTime, Duration } from 'luxon'
import { expect, test } from 'vitest'
import { keyOfArguments } from '../../../dist/client/cache/memoize/argument-key.js'

for (const plugin of [utc, timezone, duration]) dayjs.extend(plugin)
const time = '2026-03-01T20:00:00Z'
const zones = ['America/Denver', 'America/Phoenix']
const luxonDate = (options: object = {}) =>
  DateTime.fromISO(time, { zone: zones[0], locale: 'en', ...options })
/** Has the fields and methods of a duration of Moment, whose `toJSON` omits the locale and rounds. */
class MomentDuration {
  _days = 0
  _months = 0
  constructor(
    readonly _locale: string,
    readonly _milliseconds: number,
  ) {}
  locale() {
    return this._locale
  }
  humanize() {}
  toJSON() {
    return `PT${Math.round(this._milliseconds) / 1000}S`
  }
}
const momentDuration = (locale: string, fraction = 0) => new MomentDuration(locale, 5_000 + fraction)
const variantOf = (...args: unknown[]) => keyOfArguments(args).variant

test.each(
  Object.entries({
    'Day.js dates': () => [
      dayjs(time),
      dayjs.utc(time),
      dayjs(time).locale('de'),
      ...[60, 120].map((offset) => dayjs(time).utcOffset(offset)),
      ...zones.map((zone) => dayjs(time).tz(zone)),
    ],
    'Day.js durations': () => [dayjs.duration(5), dayjs.duration(5).locale('de')],
    'Luxon dates': () =>
      [
        {},
        { zone: zones[1] },
        { zone: 'UTC-7' },
        { locale: 'de' },
        { locale: 'en-US' },
        { locale: undefined },
        { numberingSystem: 'arab' },
        { outputCalendar: 'hebrew' },
        { weekSettings: { firstDay: 3, minimalDays: 1, weekend: [1] } },
      ].map(luxonDate),
    'Luxon durations': () => [
      Duration.fromMillis(1_000),
      ...[{}, { locale: 'fi' }, { conversionAccuracy: 'longterm' }].map((options) =>
        Duration.fromObject({ seconds: 1 }, options),
      ),
    ],
    'Temporal durations': () =>
      [{ seconds: 1 }, { milliseconds: 1e3 }, { microseconds: 1e6 }, { nanoseconds: 1e9 }].map((units) =>
        Temporal.Duration.from(units),
      ),
    'Temporal times whose offsets differ by seconds': () =>
      [-543_069_621n, -543_069_601n].map((at) => new Temporal.ZonedDateTime(at * 10n ** 9n, 'Pacific/Niue')),
    'Temporal months': () => [1, 15].map((day) => new Temporal.PlainYearMonth(2020, 1, 'iso8601', day)),
    'Temporal birthdays': () => [1972, 2020].map((year) => new Temporal.PlainMonthDay(1, 1, 'iso8601', year)),
    'Moment durations': () => [momentDuration('en'), momentDuration('de'), momentDuration('en', 0.0001)],
    decimals: () =>
      [{}, { rounding: 1 }, { precision: 3 }, { modulo: 9 }].map(
        (options) => new (Decimal.clone(options))('2.5'),
      ),
  }),
)('%s with different settings have equal data, but their own results', (_, create) => {
  const keys = () => create().map((value) => keyOfArguments([{ nested: [value] }]))
  expect(new Set(keys().map(({ data }) => data)).size).toBe(1)
  expect([...new Set(keys().map(({ variant }) => variant))]).toEqual(keys().map(({ variant }) => variant))
})

test('equal values have one key, however they were created and used', () => {
  const used = luxonDate()
  used.toFormat('MMMM cccc WW')
  for (const [one, other] of [
    [used, DateTime.fromMillis(Date.parse(time)).setZone(zones[0]).setLocale('en')],
    [dayjs(time).tz(zones[0]), dayjs.tz('2026-03-01 13:00', zones[0])],
    [dayjs.utc(time), dayjs(time).add(1, 'hour').utc().subtract(1, 'hour')],
    [Duration.fromObject({ days: 1, hours: 2 }), Duration.fromObject({ hours: 2, days: 1 })],
    [new Decimal('2.50'), new (Decimal.clone())(5).div(2)],
  ])
    expect(keyOfArguments([one])).toEqual(keyOfArguments([other]))
})

/** Two classes with one fingerprint lose it, which changes the key of the first. */
function haveOneFingerprint(members: string): boolean {
  const [one, other] = [1, 2].map((index) =>
    runInNewContext(`new (class Query { static index = index; id = 1; ${members} })`, { index }),
  )
  const before = variantOf(one)
  variantOf(other)
  return variantOf(one) !== before
}

test.each([
  'run() { const index = Query.index\n++this.id }',
  '/* Query.index++ */',
  'next() { Query.index++ }',
])('a static field is part of the fingerprint of a class with the member %j', (members) =>
  expect(haveOneFingerprint(members)).toBe(false),
)

test.each(['ObjectId', 'ObjectID'])("the counter of bson's %s is not part of its fingerprint", (type) => {
  expect(haveOneFingerprint(`get _bsontype() { return '${type}' }`)).toBe(true)
})

test('the fields that a subclass or a plugin adds to a value class are part of the key', () => {
  class Price extends Decimal {}
  class Link extends URL {}
  for (const create of [() => new Price(5), () => new Link('a:1'), () => dayjs(time), () => luxonDate()]) {
    const keys = ['a', 'a', 'b'].map((unit) => keyOfArguments([Object.assign(create(), { unit })]))
    expect(keys.map(({ failure }) => failure)).toEqual([undefined, undefined, undefined])
    expect(keys.map(({ variant }) => variant === keys[0]?.variant)).toEqual([true, true, false])
  }
})

test('a subclass whose toJSON rounds has a result for each exact value', () => {
  class Rounded extends Decimal {
    override toJSON(): string {
      return this.toFixed(0)
    }
  }
  expect(variantOf(new Rounded('1.1'))).not.toBe(variantOf(new Rounded('1.2')))
})

test('the values of bson and URL can be cached', () => {
  const values = [
    new ObjectId(),
    new UUID(),
    new Binary(Buffer.of(1)),
    Decimal128.fromString('1.5'),
    new URL('a:1'),
  ]
  for (const value of values) expect(keyOfArguments([value]).failure).toBeUndefined()
})
