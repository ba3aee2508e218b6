// Generators for every envelope that can travel between threads, one per message type. codec.test.ts reports
// any that are missing.

import fc from 'fast-check'
import { type ErrorCode, errorTable } from '../../../dist/base/errors.js'
import type { Key } from '../../../dist/base/units.js'
import { type Address, singleAddress, vnodeAddress } from '../../../dist/core/protocol/address.js'
import type { Envelope, Message } from '../../../dist/core/protocol/envelope.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import { generatedHistory, plan } from '../membership/histories.js'
import { clock } from '../versions/arbitrary.js'

const u32 = fc.integer({ min: 0, max: 0xffff_ffff })
const small = fc.integer({ min: 0, max: 255 })
const whole = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const millis = fc.double({ min: 0, max: 1e15, noNaN: true, noDefaultInfinity: true }).map((x) => x + 0)
const bytes = fc.uint8Array({ maxLength: 300 }).map((each) => Buffer.from(each))
const binary = (maxLength: number) =>
  fc.uint8Array({ maxLength }).map((each) => Buffer.from(each).toString('latin1'))
const key = binary(80) as fc.Arbitrary<Key>
const text = fc.string({ maxLength: 30 })
const level = fc.constantFrom('memory', 'os', 'disk')
const conflicts = fc.constantFrom('siblings', 'last-write-wins')
const code = fc.constantFrom(...(Object.keys(errorTable) as ErrorCode[]))
/** The names of details are identifiers. */
const detail = fc.stringMatching(/^[a-z]{1,12}$/)
const details = fc.dictionary(detail, fc.oneof(fc.integer(), text, fc.boolean()), { maxKeys: 4 })
const entry = fc.record({ actor: whole, counter: whole, time: u32 })
const context = fc.record({ stamp: whole, clock })
const actor = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
const attempt = fc.record({ number: actor, aloneUntil: millis, stamp: whole, directStamp: whole })
const optional = <T>(of: fc.Arbitrary<T>) => fc.option(of, { nil: undefined })
const plain = (record: unknown) => Object.assign({}, record)

const version = fc.record({
  writtenAt: millis,
  id: text,
  isDeleted: fc.boolean(),
  expiresAt: millis,
  bytes: u32,
})
const step = fc.record({
  at: millis,
  by: small,
  from: small,
  to: small,
  exchange: text,
  isAnswer: fc.boolean(),
  text,
  versions: fc.array(version, { maxLength: 2 }),
})

const sibling = fc.record({
  dot: fc.record({ actor: whole, counter: whole }),
  stamp: whole,
  expires: millis,
  deleted: fc.boolean(),
  encoding: small,
  value: bytes,
})
const object = fc.record({
  clock: fc.array(entry, { maxLength: 3 }),
  siblings: fc.array(sibling, { maxLength: 3 }),
})
const next = optional(binary(20))

const ring = fc.integer({ min: 1, max: 8 }).map((nodes) =>
  createRing({
    epoch: nodes,
    partitions: 16,
    copies: 1,
    nodes: Array.from({ length: nodes }, (_, index) => index + 1),
    hash: 'halfsip',
    seed: [nodes, 7],
  }),
)

const failed = <T extends string>(type: T) => fc.record({ type: fc.constant(type), code, details })
const bare = <T extends string>(type: T) => fc.record({ type: fc.constant(type) })
const ofNode = <T extends string>(type: T) => fc.record({ type: fc.constant(type), node: small })

const numbers = fc.array(u32, { maxLength: 8 })
const listing = {
  keys: fc.array(key, { maxLength: 4 }),
  copies: numbers,
  signatures: numbers,
  damaged: numbers,
  next,
}
const entriesWanted = {
  prefix: binary(10),
  fields: fc.array(text, { maxLength: 3 }),
  from: binary(20),
  to: binary(20),
  limit: u32,
  isReverse: fc.boolean(),
  n: small,
}
const transfer = { partition: small, place: small, objects: u32, bytes: whole }
const report = fc.record({
  messages: u32,
  listed: u32,
  differing: u32,
  pulled: u32,
  pushed: u32,
  bytes: whole,
  damaged: u32,
  unread: u32,
  corrected: u32,
  keys: fc.array(key, { maxLength: 3 }),
})

export const generators = {
  put: fc
    .record({
      type: fc.constant('put'),
      key,
      hash: u32,
      change: fc.constantFrom('value', 'delete', 'touch', 'operation', 'merge'),
      value: bytes,
      encoding: small,
      checksum: u32,
      context: optional(context),
      coordinator: small,
      expires: millis,
      keepExpiry: fc.boolean(),
      condition: fc.constantFrom('none', 'absent', 'present', 'unchanged'),
      returnPrevious: fc.boolean(),
      exact: fc.boolean(),
      conflicts,
      n: small,
      w: small,
      dw: small,
      level,
      pw: small,
      fallbackFor: small,
      priorRead: optional(
        fc.record({
          object: optional(bytes),
          travelEnd: millis,
          term: whole,
          isAgreed: fc.boolean(),
          isSyncedOnAll: fc.boolean(),
        }),
      ),
      clockEntriesMax: small,
      attempt: optional(attempt),
      asOf: optional(millis),
      followsClear: fc.boolean(),
    })
    .map(({ attempt: ofPut, priorRead, asOf, followsClear, ...put }) => ({
      ...put,
      ...(followsClear && { followsClear }),
      ...(asOf !== undefined && { asOf }),
      ...(ofPut !== undefined && { attempt: ofPut }),
      ...(priorRead !== undefined && { priorRead }),
    })),
  'put-answered': fc.record({
    type: fc.constant('put-answered'),
    context,
    stored: small,
    durable: small,
    level,
    existed: fc.boolean(),
    previous: optional(bytes),
    result: optional(bytes),
  }),
  'put-failed': failed('put-failed'),
  hurry: fc.record({ type: fc.constant('hurry'), requests: fc.array(small) }),
  replicate: fc
    .record({ type: fc.constant('replicate'), key, hash: u32, object: bytes, level, asOf: optional(millis) })
    .map(({ asOf, ...copy }) => ({ ...copy, ...(asOf !== undefined && { asOf }) })),
  replicated: fc
    .record({ type: fc.constant('replicated'), level, before: optional(whole) })
    .map(({ before, ...replicated }) => ({ ...replicated, ...(before !== undefined && { before }) })),
  'replicate-run': fc.record({ type: fc.constant('replicate-run'), levels: bytes, copies: bytes }),
  'run-stored': fc.record({ type: fc.constant('run-stored'), level, acknowledgements: bytes }),
  'run-failed': fc.record({ type: fc.constant('run-failed'), code, acknowledgements: bytes }),
  'replicate-failed': fc.record({ type: fc.constant('replicate-failed'), code }),
  get: fc.record({ type: fc.constant('get'), key, hash: u32, conflicts, n: small, r: small, pr: small }),
  'get-answered': fc.record({ type: fc.constant('get-answered'), object: optional(object), fastest: small }),
  'get-failed': failed('get-failed'),
  fetch: fc.record({ type: fc.constant('fetch'), key, hash: u32, n: fc.nat(8) }),
  fetched: fc.record({
    type: fc.constant('fetched'),
    object: optional(bytes),
    complete: fc.boolean(),
    intact: fc.boolean(),
    wasCold: fc.boolean(),
  }),
  'fetch-failed': fc.record({ type: fc.constant('fetch-failed'), code }),
  'fetch-logged': fc.record({ type: fc.constant('fetch-logged'), key, hash: u32, n: small, epoch: whole }),
  'logged-fetched': fc.record({
    type: fc.constant('logged-fetched'),
    logged: optional(bytes),
    latest: whole,
    intact: fc.boolean(),
  }),
  pin: fc.record({ type: fc.constant('pin'), key, hash: u32, object: bytes }),
  'fetch-hint-page': fc.record({
    type: fc.constant('fetch-hint-page'),
    owner: small,
    partition: small,
    prefix: binary(10),
    after: binary(10),
    begunAt: millis,
  }),
  'fetch-hint-entries': fc.record({
    type: fc.constant('fetch-hint-entries'),
    owner: small,
    ...entriesWanted,
  }),
  scan: fc.record({
    type: fc.constant('scan'),
    partition: small,
    prefix: binary(10),
    after: binary(10),
    limit: u32,
    begunAt: millis,
    form: fc.constantFrom('objects', 'keys', 'count'),
    conflicts,
    n: small,
    r: small,
    since: optional(whole),
  }),
  'scan-answered': fc.record({
    type: fc.constant('scan-answered'),
    rows: fc.array(fc.record({ key, object }), { maxLength: 3 }),
    keys: bytes,
    count: u32,
    next,
  }),
  'scan-failed': failed('scan-failed'),
  'fetch-page': fc.record({
    type: fc.constant('fetch-page'),
    prefix: binary(10),
    after: binary(10),
    limit: u32,
    begunAt: millis,
    since: whole,
    form: fc.constantFrom('objects', 'keys', 'count', 'versions', 'sum'),
    n: small,
    asOf: millis,
  }),
  'page-fetched': fc.record({
    type: fc.constant('page-fetched'),
    rows: fc.array(fc.record({ key, object: bytes }), { maxLength: 4 }),
    keys: bytes,
    count: u32,
    sum: fc.record({ live: fc.array(u32, { maxLength: 2 }), all: fc.array(u32, { maxLength: 2 }) }),
    next,
    complete: fc.boolean(),
  }),
  tally: fc.record({
    type: fc.constant('tally'),
    prefix: binary(10),
    partitions: numbers,
    n: small,
    r: small,
  }),
  'tally-answered': fc.record({
    type: fc.constant('tally-answered'),
    keys: whole,
    expires: whole,
    expirySum: whole,
    live: numbers,
    unknown: numbers,
  }),
  'tally-failed': failed('tally-failed'),
  'fetch-accounts': fc.record({
    type: fc.constant('fetch-accounts'),
    prefix: binary(10),
    runs: numbers,
    n: small,
    asOf: millis,
  }),
  'accounts-fetched': fc.record({ type: fc.constant('accounts-fetched'), accounts: bytes }),
  'accounts-failed': fc.record({ type: fc.constant('accounts-failed'), code }),
  range: fc.record({ type: fc.constant('range'), ...entriesWanted, r: small }),
  'try-range': fc.record({
    type: fc.constant('try-range'),
    ...entriesWanted,
    r: small,
    ifMissing: fc.constantFrom('build', 'decline'),
  }),
  'range-answered': fc.record({
    type: fc.constant('range-answered'),
    entries: bytes,
    isCut: fc.boolean(),
    count: u32,
  }),
  'range-failed': failed('range-failed'),
  'fetch-entries': fc.record({ type: fc.constant('fetch-entries'), ...entriesWanted }),
  'entries-fetched': fc.record({
    type: fc.constant('entries-fetched'),
    entries: bytes,
    isCut: fc.boolean(),
    tally: numbers,
    epoch: whole,
    lacking: numbers,
  }),
  'entries-failed': fc.record({ type: fc.constant('entries-failed'), code, percent: fc.nat(100) }),
  'page-failed': fc.record({ type: fc.constant('page-failed'), code }),
  sync: fc.record({
    type: fc.constant('sync'),
    peer: small,
    repairs: fc.boolean(),
    deep: fc.boolean(),
    isRoutine: fc.boolean(),
    replicasMin: small,
  }),
  synced: fc.record({ type: fc.constant('synced'), peer: small, report, failure: optional(code) }),
  'comparison-failed': fc.record({ type: fc.constant('comparison-failed'), code }),
  'push-object': fc.record({ type: fc.constant('push-object'), key, hash: u32, high: u32, low: u32 }),
  'fetch-hashes': fc.record({
    type: fc.constant('fetch-hashes'),
    replicasMin: small,
    level: small,
    parents: numbers,
  }),
  'hashes-fetched': fc.record({
    type: fc.constant('hashes-fetched'),
    level: small,
    parents: numbers,
    hashes: numbers,
  }),
  'fetch-listing': fc.record({
    type: fc.constant('fetch-listing'),
    replicasMin: small,
    leaves: numbers,
    after: binary(10),
    deep: fc.boolean(),
    keys: listing.keys,
  }),
  'listing-fetched': fc.record({ type: fc.constant('listing-fetched'), ...listing, remainders: numbers }),
  audit: fc.record({
    type: fc.constant('audit'),
    partition: small,
    n: small,
    repairs: fc.boolean(),
    deep: fc.boolean(),
  }),
  'audit-answered': fc.record({ type: fc.constant('audit-answered'), report, missing: numbers }),
  'audit-failed': fc.record({ type: fc.constant('audit-failed'), code }),
  'start-transfer': fc.record({
    type: fc.constant('start-transfer'),
    place: small,
    until: small,
    giver: small,
  }),
  'transfer-done': fc.record({ type: fc.constant('transfer-done'), until: small, ...transfer }),
  'transfer-failed': fc.record({
    type: fc.constant('transfer-failed'),
    partition: small,
    place: small,
    code,
  }),
  'transfer-progress': fc.record({ type: fc.constant('transfer-progress'), ...transfer }),
  'forward-writes': fc.record({ type: fc.constant('forward-writes'), place: small, until: small }),
  'forwarding-started': bare('forwarding-started'),
  'take-over': bare('take-over'),
  'taken-over': fc.record({ type: fc.constant('taken-over'), intact: fc.boolean() }),
  'take-over-refused': bare('take-over-refused'),
  'drop-partition': bare('drop-partition'),
  'change-owners': fc.record({ type: fc.constant('change-owners'), owners: numbers, copies: small }),
  'persist-ring': fc.record({ type: fc.constant('persist-ring'), ring: ring.map(plain) }),
  'ring-persisted': fc.record({ type: fc.constant('ring-persisted'), epoch: u32, copies: small }),
  'writes-missed': fc.record({ type: fc.constant('writes-missed'), owner: small }),
  'store-hint': fc.record({
    type: fc.constant('store-hint'),
    owner: small,
    key,
    hash: u32,
    object: bytes,
    level,
    neededForQuorum: fc.boolean(),
  }),
  'fetch-hint': fc.record({ type: fc.constant('fetch-hint'), owner: small, key, hash: u32 }),
  'hint-fetched': fc.record({ type: fc.constant('hint-fetched'), owner: small, object: optional(bytes) }),
  'pause-hints': fc.record({ type: fc.constant('pause-hints'), owner: small, paused: fc.boolean() }),
  'drop-hints': fc.record({ type: fc.constant('drop-hints'), owner: small }),
  gossip: fc.record({ type: fc.constant('gossip'), digest: text, count: u32, epoch: u32 }),
  'gossip-history': fc.record({ type: fc.constant('gossip-history'), history: generatedHistory }),
  'change-membership': fc.record({ type: fc.constant('change-membership'), changes: plan }),
  'membership-changed': fc.record({ type: fc.constant('membership-changed'), epoch: u32 }),
  'membership-refused': failed('membership-refused'),
  'persist-membership': fc.record({
    type: fc.constant('persist-membership'),
    version: u32,
    history: generatedHistory,
  }),
  'membership-persisted': fc.record({ type: fc.constant('membership-persisted'), version: u32 }),
  'node-removed': fc.record({ type: fc.constant('node-removed'), node: small }),
  'return-leftovers': bare('return-leftovers'),
  'copies-changed': fc.record({
    type: fc.constant('copies-changed'),
    defaultN: small,
    nByBucket: fc.array(fc.tuple(text, small), { maxLength: 4 }),
  }),
  'raise-copies': fc.record({ type: fc.constant('raise-copies'), key, hash: u32, copies: small }),
  'request-reap-vote': fc.record({
    type: fc.constant('request-reap-vote'),
    key,
    hash: u32,
    high: u32,
    low: u32,
    stamp: whole,
    epoch: u32,
  }),
  'reap-voted': fc.record({
    type: fc.constant('reap-voted'),
    verdict: fc.constantFrom('held', 'absent', 'other'),
  }),
  reap: fc.record({ type: fc.constant('reap'), key, hash: u32, high: u32, low: u32 }),
  'check-hints': bare('check-hints'),
  'hints-checked': fc.record({ type: fc.constant('hints-checked'), noHints: fc.boolean() }),
  follow: fc.record({
    type: fc.constant('follow'),
    number: u32,
    isWhole: fc.boolean(),
    watched: fc.array(fc.tuple(text, binary(10), fc.constantFrom('events', 'copies')), { maxLength: 3 }),
    subscribers: fc.array(fc.tuple(fc.constantFrom('channel', 'pattern'), binary(10), u32), { maxLength: 3 }),
  }),
  following: fc.record({ type: fc.constant('following'), number: u32 }),
  changes: fc.record({ type: fc.constant('changes'), changes: bytes, areSomeLost: fc.boolean() }),
  'changes-refused': fc.record({ type: fc.constant('changes-refused'), code }),
  publish: fc.record({ type: fc.constant('publish'), channel: binary(10), message: bytes }),
  published: fc.record({ type: fc.constant('published'), receivers: u32 }),
  'channel-message': fc.record({ type: fc.constant('channel-message'), channel: binary(10), message: bytes }),
  'channel-message-refused': fc.record({ type: fc.constant('channel-message-refused'), code }),
  'count-subscribers': fc.record({
    type: fc.constant('count-subscribers'),
    channels: optional(fc.array(binary(10), { maxLength: 3 })),
  }),
  'subscribers-counted': fc.record({
    type: fc.constant('subscribers-counted'),
    channels: fc.array(fc.tuple(binary(10), u32), { maxLength: 3 }),
    patterns: u32,
  }),
  'channel-failed': failed('channel-failed'),
  explain: fc.record({ type: fc.constant('explain'), recording: u32, key, hash: u32, until: millis }),
  explained: fc.record({ type: fc.constant('explained'), steps: fc.array(step, { maxLength: 3 }) }),
  'explain-failed': fc.record({ type: fc.constant('explain-failed'), code }),
  probe: bare('probe'),
  probed: bare('probed'),
  'nodes-changed': fc.record({
    type: fc.constant('nodes-changed'),
    version: u32,
    nodes: fc.array(
      fc.record({ node: small, state: fc.constantFrom('up', 'slow', 'down', 'failed'), generation: u32 }),
      { maxLength: 6 },
    ),
  }),
  'ring-changed': fc.record({ type: fc.constant('ring-changed'), ring: ring.map(plain) }),
  spawn: ofNode('spawn'),
  'node-ready': fc.record({ type: fc.constant('node-ready'), node: small, generation: u32 }),
  'node-exited': fc.record({
    type: fc.constant('node-exited'),
    node: small,
    generation: u32,
    reason: text,
    failure: fc.boolean(),
  }),
  'disk-hung': fc.record({ type: fc.constant('disk-hung'), node: small }),
  'node-slow': fc.record({ type: fc.constant('node-slow'), node: small, silentMs: millis }),
  'node-responsive': ofNode('node-responsive'),
  'node-full': ofNode('node-full'),
  'mark-failed': ofNode('mark-failed'),
}

export const messageTypes = Object.keys(generators) as Message['type'][]

const singles = ['gateway', 'supervisor', 'machine', 'client', 'host', 'hinted-handoff', 'gossip'] as const

const address: fc.Arbitrary<Address> = fc.oneof(
  fc
    .tuple(small, fc.integer({ min: 0, max: 0xffff }))
    .map(([node, partition]) => vnodeAddress(node, partition)),
  fc.tuple(fc.constantFrom(...singles), small).map(([kind, node]) => singleAddress(kind, node)),
)

export function envelopeOf(type: Message['type']): fc.Arbitrary<Envelope> {
  const message = generators[type as keyof typeof generators] as unknown as fc.Arbitrary<Message>
  return fc.record({
    to: address,
    from: address,
    request: u32,
    deadline: millis,
    message,
  }) as fc.Arbitrary<Envelope>
}

export const anyEnvelope: fc.Arbitrary<Envelope> = fc.constantFrom(...messageTypes).chain(envelopeOf)
