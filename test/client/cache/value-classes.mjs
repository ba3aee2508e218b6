// Prints the keys that one process derives from instances of common value classes.

import timers from '@sinonjs/fake-timers'
import { Decimal128, Long, ObjectId, UUID } from 'bson'
import dayjs from 'dayjs'
import Decimal from 'decimal.js'
import { DateTime, Duration } from 'luxon'
import { keyOfArguments } from '../../../dist/client/cache/memoize/argument-key.js'

const seed = Number(process.argv[2])

class Ticket {
  static issued = seed
  constructor(id) {
    this.id = id
    Ticket.issued++
  }
}

const versioned = (version) =>
  class Query {
    static version = version
    constructor(id) {
      this.id = id
    }
  }
const Versioned = versioned(seed)

const day = (at) => `2026-03-0${at}T00:00:00Z`
const factories = {
  ObjectId: (at) => new ObjectId(String(at).padStart(24, '0')),
  UUID: (at) => new UUID(`00000000-0000-4000-8000-00000000000${at}`),
  Long: (at) => Long.fromNumber(at),
  Decimal128: (at) => Decimal128.fromString(`${at}.5`),
  Decimal: (at) => new Decimal(`${at}.5`),
  DateTime: (at) => DateTime.fromISO(day(at), { zone: 'utc' }),
  Duration: (at) => Duration.fromObject({ days: at }),
  dayjs: (at) => dayjs(day(at)),
  Ticket: (at) => new Ticket(at),
  Versioned: (at) => new Versioned(at),
  fakeDate: (at) => new Date(day(at)),
}

// Each process has created another number of ids, and has another fake time.
for (let at = 0; at < seed; at++) new ObjectId()
const keys = {}
for (const [name, create] of Object.entries(factories)) {
  if (name === 'fakeDate') timers.install({ now: seed, toFake: ['Date'] })
  keys[name] = [1, 1, 2].map((at) => Object.values(keyOfArguments([create(at)])).join('#'))
}
process.stdout.write(JSON.stringify(keys))
