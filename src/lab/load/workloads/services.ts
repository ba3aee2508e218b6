// The services that the Dynamo paper describes: shopping carts, sessions and a product catalog.
//
// Shopping carts follow Dynamo 4.4 and 6.3: a user reads the cart, merges its versions, adds an item and
// writes the result. A user does one thing at a time. Robots, in contrast, write to one cart concurrently and
// so create siblings.

import { limits } from '../../../base/limits.js'
import type { Random } from '../../../base/random.js'
import { type Draw, discrete, popularityDraw } from '../draws.js'
import type { Workload, WorkloadSettings } from '../workload.js'
import { getsAndPuts, keyParameters, readShare, sizeDraw, sizes, typesOf, valueDraw } from './common.js'
import { keyNames } from './key-names.js'
import { decimal, integer, type ValuesOf, workloadKind } from './parameters.js'

const parameters = {
  robots: decimal(0.0003, 0, 1, 'share of operations performed by robots'),
  writers: integer(4, 2, 1000, 'maximum number of robots that write to one cart concurrently'),
  reads: readShare(0, 'share of the operations that only view a cart'),
  ...keyParameters('zipf', 'distribution of user activity'),
  size: sizes('', 'size in bytes to which a cart is padded'),
}

/** The number of carts that the robots of one client thread write to. */
const robotCarts = 10

/** An operation that adds one item to a cart. */
class AddItem {
  readonly type = 'get-put'
  /** The item as it was last written. Undefined until the first write. */
  item: Item | undefined
  readonly change: (values: readonly Uint8Array[]) => Uint8Array

  constructor(
    readonly key: string,
    readonly cart: number,
    client: number,
    number: number,
    bytesMin: number,
  ) {
    this.change = (values) => {
      const items = mergedItems(cart, values)
      this.item = { order: (items[0]?.order ?? 0) + 1, client, number }
      return encodeCart(cart, [this.item, ...items.slice(0, itemsMax - 1)], bytesMin)
    }
  }
}

function mergedItems(cart: number, values: readonly Uint8Array[]): readonly Item[] {
  return mergeCarts(values.map((value) => decodeCart(cart, value) ?? []))
}

/** Whether the cart contains the item, or is full of later items that have displaced it. */
function containsItem(values: readonly Uint8Array[], { cart, item }: AddItem): boolean {
  if (item === undefined) return true
  const items = mergedItems(cart, values)
  if (items.some((each) => compareItems(each, item) === 0)) return true
  return items.length === itemsMax && compareItems(items[itemsMax - 1] as Item, item) < 0
}

export const cart = workloadKind(
  'cart',
  'shopping carts: read, merge, write; some robots write concurrently',
  parameters,
  makeCart,
)

function makeCart(
  run: WorkloadSettings,
  { robots, writers, reads, keys, exponent, size }: ValuesOf<typeof parameters>,
): Workload {
  const { random, client, clients } = run
  /** The number of carts per client thread. One thread owns each cart, so it knows if the user is busy. */
  const own = Math.max(1, Math.floor(run.keys / clients))
  const drawUser = popularityDraw(keys, random, own, exponent)
  const drawSize = size === '' ? () => 0 : sizeDraw(random, size)
  /** The carts whose users are waiting for a response. */
  const busy = new Set<number>()
  const nameOf = keyNames('cart', run.keys)
  const drawGroup = robotGroups(random, robots, writers)
  let items = 0
  let robotCart = 0
  let robotsLeft = 0

  const add = (number: number) => new AddItem(nameOf(number), number, client, items++, drawSize())

  /** Picks a cart whose user is idle. If requests in flight outnumber users, a busy user is picked. */
  function idleCart(): number {
    for (let user = drawUser(); ; user = (user + 1) % own) {
      const number = user * clients + client
      if (!busy.has(number) || busy.size >= own) return number
    }
  }

  return {
    bucket: { conflicts: 'siblings' },
    operationTypes: typesOf({ get: reads, 'get-put': 1 - reads }),
    draw() {
      if (reads > 0 && random() < reads) {
        const number = drawUser() * clients + client
        return { type: 'get', key: nameOf(number), cart: number }
      }
      if (robotsLeft === 0) {
        robotsLeft = drawGroup()
        if (robotsLeft === 0) {
          const number = idleCart()
          busy.add(number)
          return add(number)
        }
        robotCart = own * clients + client * robotCarts + Math.floor(random() * robotCarts)
      }
      robotsLeft--
      return add(robotCart)
    },
    ended(operation) {
      if (operation instanceof AddItem) busy.delete(operation.cart)
    },
    check(operation, values) {
      const { cart, key } = operation as AddItem
      const wrong = values.findIndex((value) => decodeCart(cart, value) === undefined)
      return wrong < 0
        ? undefined
        : `version ${wrong + 1} of ${values.length} under ${key} is not a value of this cart`
    },
    contains: (values, write) => containsItem(values, write as AddItem),
  }
}

// A shopping cart's value holds its latest items, newest first. Merging two carts keeps the latest items of
// both. The merge is commutative, associative and idempotent, and a cart's size is bounded.

export interface Item {
  /** One more than the highest order that the writer had seen in the cart. */
  readonly order: number
  /** `client` and `number` identify the item within a run. */
  readonly client: number
  readonly number: number
}

/** The maximum number of items in a cart. Older items count as bought. */
export const itemsMax = 20

/** A value consists of 32-bit words: the cart number, three words per item, and any padding. */
const itemBytes = 12
const headBytes = 4
/** The last byte of a cart differs from this one, because no item number gets that high. */
const paddingByte = 0xff

export function compareItems(a: Item, b: Item): number {
  return b.order - a.order || b.client - a.client || b.number - a.number
}

export function mergeCarts(carts: readonly (readonly Item[])[]): readonly Item[] {
  const [first, ...others] = carts
  if (others.length === 0) return first ?? []
  const all = carts.flat().sort(compareItems)
  return all.filter((item, i) => i === 0 || compareItems(all[i - 1] as Item, item) !== 0).slice(0, itemsMax)
}

export function encodeCart(cart: number, items: readonly Item[], bytesMin = 0): Uint8Array {
  const bytes = Buffer.allocUnsafe(Math.max(bytesMin, headBytes + items.length * itemBytes))
  let at = bytes.writeUInt32LE(cart)
  for (const { order, client, number } of items) {
    at = bytes.writeUInt32LE(order, at)
    at = bytes.writeUInt32LE(client, at)
    at = bytes.writeUInt32LE(number, at)
  }
  return bytes.fill(paddingByte, at)
}

/** Returns undefined if the bytes are not a valid value of this cart. */
export function decodeCart(cart: number, value: Uint8Array): readonly Item[] | undefined {
  const length = value.findLastIndex((byte) => byte !== paddingByte) + 1
  const bytes = Buffer.from(value.buffer, value.byteOffset, length)
  const count = (bytes.length - headBytes) / itemBytes
  if (!Number.isInteger(count) || count < 0 || count > itemsMax || bytes.readUInt32LE() !== cart)
    return undefined
  const items: Item[] = []
  for (let at = headBytes; at < bytes.length; at += itemBytes) {
    const item = {
      order: bytes.readUInt32LE(at),
      client: bytes.readUInt32LE(at + 4),
      number: bytes.readUInt32LE(at + 8),
    }
    const last = items.at(-1)
    if (last !== undefined && compareItems(last, item) >= 0) return undefined
    items.push(item)
  }
  return items
}

// The session store of a web application (Dynamo 6). The last write wins, and a session expires unless it is
// renewed.

const sessionParameters = {
  reads: readShare(0.7),
  writes: decimal(0.3, 0, 1, 'share of the clicks that change the session, and renew it'),
  ttl: integer(1_800_000, 0, limits.reapAfterMsMax, 'milliseconds after which a session expires; 0: never'),
  size: sizes('1000', 'session size in bytes'),
  ...keyParameters('zipf', 'distribution of user activity'),
}

export const session = workloadKind(
  'session',
  'web sessions: last-write-wins, with expiry',
  sessionParameters,
  (run, { keys, exponent, ...mix }) =>
    getsAndPuts(run, 'session', mix, popularityDraw(keys, run.random, run.keys, exponent, run)),
)

// A product catalog (Dynamo 6), which reads from one replica and writes to all. Occasionally, all entries are
// rewritten while the reads continue.

const catalogueParameters = {
  reads: readShare(1, 'share of reads, apart from the refreshes'),
  refreshes: integer(1, 0, 1000, 'how often all entries are rewritten, at even intervals'),
  writes: decimal(0.5, 0.001, 1, 'share of writes during a refresh'),
  size: sizes('1000', 'entry size in bytes'),
  ...keyParameters('scrambled-zipf', 'distribution of product popularity'),
}

export const catalogue = workloadKind(
  'catalogue',
  'products: r = 1 and w = n; read-only except when all entries are refreshed',
  catalogueParameters,
  ({ random, keys: products, client, clients }, { reads, refreshes, writes, size, keys, exponent }) => {
    const nextValue = valueDraw(random, size)
    const nameOf = keyNames('product', products)
    const product = popularityDraw(keys, random, products, exponent, { client, clients })
    let begun = 0
    /** The next entry that this client rewrites. Each client rewrites its own share of the entries. */
    let next = products
    return {
      marks: true,
      bucket: { conflicts: 'last-write-wins', n: 3, r: 1, w: 3 },
      operationTypes: typesOf({ get: reads, put: 1 - reads + refreshes }),
      initial: (index) => ({ key: nameOf(index), value: nextValue() }),
      draw({ elapsedMs, durationMs }) {
        if (begun < refreshes && elapsedMs * refreshes >= (begun + 0.5) * durationMs) {
          begun++
          next = client
        }
        if (next >= products || random() >= writes) {
          const key = nameOf(product())
          return reads < 1 && random() >= reads
            ? { type: 'put', key, value: nextValue() }
            : { type: 'get', key }
        }
        const key = nameOf(next)
        next += clients
        return { type: 'put', key, value: nextValue() }
      },
    }
  },
)

// Robots arrive in groups of two or more, whereas users arrive alone. Smaller groups are more frequent, so
// reads see two versions more often than three, as in section 6.3 of the Dynamo paper.

/** Draws the size of the next robot group, or 0 for a user. `share` is the robots' share of all arrivals. */
function robotGroups(random: Random, share: number, largest: number): Draw {
  const weights = Array.from({ length: largest + 1 }, (_, size) => (size < 2 ? 0 : size ** -2))
  const sum = weights.reduce((total, weight) => total + weight, 0)
  const meanSize = weights.reduce((total, weight, size) => total + weight * size, 0) / sum
  const size = discrete(random, weights)
  const chance = share / (meanSize - share * (meanSize - 1))
  return () => (random() < chance ? size() : 0)
}
