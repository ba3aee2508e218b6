// Schedules the requests of an open loop, in which a request does not wait for earlier responses. Requests
// arrive at random (a Poisson process) or at even intervals, and the rate may change during the run. The same
// seed produces the same arrival times.

import type { Random } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import { parseDuration } from './events.js'
import { optionError } from './option-error.js'

/** Requests per second, summed over all client threads. */
export type Rate =
  | number
  /** The rate changes linearly from the start of the run to its end. */
  | { readonly type: 'ramp'; readonly from: number; readonly to: number }
  /** Each rate applies for an equal part of the run. */
  | { readonly type: 'steps'; readonly rates: readonly number[] }
  /** The rate follows a sine wave that starts at `low`. Without `periodMs`, the whole run is one period. */
  | { readonly type: 'sine'; readonly low: number; readonly high: number; readonly periodMs?: Millis }

export interface Arrivals {
  readonly rate: Rate
  /** The default, 'random', models independent users, so the intervals are exponentially distributed. */
  readonly spacing?: 'random' | 'even'
}

/** A rate as a piecewise linear function of time. All pieces have the same length. */
interface Curve {
  readonly pieceMs: Millis
  piece(index: number): readonly [begin: number, end: number]
}

/** Approximating a sine with 64 linear pieces gives an error of at most 0.12% of its amplitude. */
const piecesOfSine = 64

function curveOf(rate: Rate, durationMs: Millis): Curve {
  if (typeof rate === 'number') return { pieceMs: durationMs, piece: () => [rate, rate] }
  if (rate.type === 'ramp') return { pieceMs: durationMs, piece: () => [rate.from, rate.to] }
  if (rate.type === 'steps') {
    const { rates } = rate
    const at = (index: number) => rates[Math.min(index, rates.length - 1)] as number
    return { pieceMs: durationMs / rates.length, piece: (index) => [at(index), at(index)] }
  }
  const { low, high, periodMs = durationMs } = rate
  const at = (index: number) =>
    (high + low - (high - low) * Math.cos((2 * Math.PI * index) / piecesOfSine)) / 2
  return { pieceMs: periodMs / piecesOfSine, piece: (index) => [at(index), at(index + 1)] }
}

interface ScheduleSettings {
  readonly arrivals: Arrivals
  readonly durationMs: Millis
  /** The length of the warm-up, during which requests arrive at the run's initial rate. */
  readonly warmUpMs: Millis
  readonly client: number
  readonly clients: number
  readonly random: Random
}

/** Generates the arrival times of one client thread, in order. */
export class Schedule {
  /** The next arrival time, in milliseconds since the run started. It is Infinity after the last arrival. */
  next: Millis
  private readonly curve: Curve
  private index = -1
  private pieceEnd: Millis = 0
  /** This client's current rate in arrivals per millisecond. `slope` is its change per millisecond. */
  private rate: number
  private slope = 0

  constructor(private readonly settings: ScheduleSettings) {
    const { arrivals, durationMs, warmUpMs, client, clients } = settings
    this.curve = curveOf(arrivals.rate, durationMs)
    this.next = -warmUpMs
    this.rate = this.curve.piece(0)[0] / 1000 / clients
    // Evenly spaced arrivals are staggered, so that the clients take turns.
    this.pass(this.isEven ? (client + 1) / clients : this.gap())
  }

  advance(): void {
    this.pass(this.isEven ? 1 : this.gap())
  }

  private get isEven(): boolean {
    return this.settings.arrivals.spacing === 'even'
  }

  private gap(): number {
    return -Math.log(1 - this.settings.random())
  }

  /** Advances `next` to the time by which `count` more arrivals are expected. */
  private pass(count: number): void {
    let left = count
    for (;;) {
      const length = this.pieceEnd - this.next
      const expected = (this.rate + (this.slope * length) / 2) * length
      if (left <= expected) {
        const root = Math.sqrt(Math.max(0, this.rate * this.rate + 2 * this.slope * left))
        const ms = Math.min(length, (2 * left) / (this.rate + root))
        this.next += ms
        this.rate += this.slope * ms
        return
      }
      left -= expected
      if (!this.enterNextPiece()) return
    }
  }

  private enterNextPiece(): boolean {
    const { durationMs, clients } = this.settings
    this.next = this.pieceEnd
    if (this.next >= durationMs * (1 - 1e-9)) {
      this.next = Number.POSITIVE_INFINITY
      this.pieceEnd = Number.POSITIVE_INFINITY
      return false
    }
    this.index++
    const [begin, end] = this.curve.piece(this.index)
    this.pieceEnd = (this.index + 1) * this.curve.pieceMs
    this.rate = begin / 1000 / clients
    this.slope = (end - begin) / 1000 / clients / this.curve.pieceMs
    return true
  }
}

// The following functions parse and validate arrival rates: "5000", "1000..8000" (ramp), "1000,2000,4000"
// (steps), "sine:1000..8000" and "sine:1000..8000/60s". The prefix "fixed:" selects even intervals.

export const perSecondMax = 10_000_000
const form =
  '5000, 1000..8000 (ramp), 1000,2000,4000 (steps), sine:1000..8000 or sine:1000..8000/60s, with the prefix fixed: for even intervals'

function refuse(reason: string): never {
  throw optionError('arrivals', `${reason}; rates are ${form}`)
}

function parseArrivals(text: string): Arrivals {
  const [, fixed, rest = ''] = /^(fixed:)?(.*)$/.exec(text.trim().replaceAll(/\/s$/g, '')) ?? []
  const rate = parseRate(rest) ?? refuse(`invalid rate ${JSON.stringify(text)}`)
  return { rate, spacing: fixed === undefined ? 'random' : 'even' }
}

function parseRate(text: string): Rate | undefined {
  const number = /^\d+(\.\d+)?$/
  if (number.test(text)) return Number(text)
  const [, sine, low, high, period] = /^(sine:)?([\d.]+)\.\.([\d.]+?)(?:\/(\w+))?$/.exec(text) ?? []
  if (low !== undefined && high !== undefined && number.test(low) && number.test(high)) {
    if (sine === undefined) {
      return period === undefined ? { type: 'ramp', from: Number(low), to: Number(high) } : undefined
    }
    const periodMs = period === undefined ? undefined : parseDuration(period)
    if (period !== undefined && periodMs === undefined) return undefined
    return { type: 'sine', low: Number(low), high: Number(high), ...(periodMs !== undefined && { periodMs }) }
  }
  const steps = text.split(',')
  return steps.length > 1 && steps.every((step) => number.test(step))
    ? { type: 'steps', rates: steps.map(Number) }
    : undefined
}

export function checkArrivals(given: number | string | Arrivals): Arrivals {
  if (typeof given === 'string') return checkArrivals(parseArrivals(given))
  if (typeof given === 'number') return checkArrivals({ rate: given })
  const rates = ratesOf(given.rate)
  if (rates.length === 0 || !rates.every((each) => each >= 0 && each <= perSecondMax)) {
    refuse(`a rate must be a number from 0 to ${perSecondMax} per second`)
  }
  if (Math.max(...rates) === 0) refuse('the rate must be above 0 for part of the run')
  const { rate } = given
  if (
    typeof rate === 'object' &&
    rate.type === 'sine' &&
    rate.periodMs !== undefined &&
    !(rate.periodMs >= 100)
  ) {
    refuse('the period of a sine must be 100 ms or more')
  }
  return given
}

/** Formats a rate in the syntax of `--rate`. */
export function formatArrivals({ rate, spacing }: Arrivals): string {
  const prefix = spacing === 'even' ? 'fixed:' : ''
  if (typeof rate === 'number' || rate.type === 'steps') return prefix + ratesOf(rate).join(',')
  const range = ratesOf(rate).join('..')
  if (rate.type === 'ramp') return prefix + range
  return `${prefix}sine:${range}${rate.periodMs === undefined ? '' : `/${rate.periodMs / 1000}s`}`
}

function ratesOf(rate: Rate): readonly number[] {
  if (typeof rate === 'number') return [rate]
  if (rate?.type === 'ramp') return [rate.from, rate.to]
  if (rate?.type === 'steps') return rate.rates
  if (rate?.type === 'sine') return [rate.low, rate.high]
  return []
}
