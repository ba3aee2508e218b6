// XXH3 with 64 bits and the default secret (Yann Collet's xxHash), which is the checksum of the blocks in
// RocksDB's tables. The loop over long inputs works on 32-bit halves, because BigInt would be too slow there.

const secretBytes = Buffer.from(
  'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221' +
    'b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8' +
    'a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb' +
    '170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e',
  'hex',
)
const secret = new DataView(secretBytes.buffer, secretBytes.byteOffset, secretBytes.length)

const prime32 = 0x9e3779b1
const prime64 = 0x9e3779b185ebca87n
/** The initial values of the eight accumulators, each as its low and high half. */
const initialLanes = [
  0xc2b2ae3d, 0, 0x85ebca87, 0x9e3779b1, 0x27d4eb4f, 0xc2b2ae3d, 0x9e3779f9, 0x165667b1, 0xc2b2ae63,
  0x85ebca77, 0x85ebca77, 0, 0x165667c5, 0x27d4eb2f, 0x9e3779b1, 0,
]
const stripeBytes = 64
const stripesPerBlock = 16
/** The halves are sums without carries, which stay far below 2^53 within one block. */
const lanes = new Float64Array(16)

const wrap = (value: bigint) => BigInt.asUintN(64, value)
const word = (view: DataView, at: number) => view.getBigUint64(at, true)

/** Returns the low 32 bits of the hash. The input must have at least four bytes, as every block does. */
export function xxh3(bytes: Uint8Array): number {
  const { length } = bytes
  const hash = length > 240 ? hashLong : length > 16 ? hashMedium : length > 8 ? hashShort : hashTiny
  return Number(BigInt.asUintN(32, hash(new DataView(bytes.buffer, bytes.byteOffset, length), length)))
}

function hashTiny(input: DataView, length: number): bigint {
  const multiplier = 0x9fb21c651e98df25n
  const joined = (BigInt(input.getUint32(0, true)) << 32n) + BigInt(input.getUint32(length - 4, true))
  const keyed = joined ^ word(secret, 8) ^ word(secret, 16)
  const rotated = (bits: bigint) => wrap(keyed << bits) | (keyed >> (64n - bits))
  const first = wrap((keyed ^ rotated(49n) ^ rotated(24n)) * multiplier)
  const second = wrap((first ^ ((first >> 35n) + BigInt(length))) * multiplier)
  return second ^ (second >> 28n)
}

function hashShort(input: DataView, length: number): bigint {
  const low = word(input, 0) ^ word(secret, 24) ^ word(secret, 32)
  const swapped = input.getBigUint64(0) ^ secret.getBigUint64(24) ^ secret.getBigUint64(32)
  const high = word(input, length - 8) ^ word(secret, 40) ^ word(secret, 48)
  return avalanche(BigInt(length) + swapped + high + fold(low * high))
}

function hashMedium(input: DataView, length: number): bigint {
  const mixAt = (at: number, secretAt: number) => mix(word(input, at), word(input, at + 8), secretAt)
  let sum = BigInt(length) * prime64
  if (length <= 128) {
    for (let at = 0; 2 * at < length; at += 16)
      sum += mixAt(at, 2 * at) + mixAt(length - 16 - at, 2 * at + 16)
    return avalanche(sum)
  }
  for (let at = 0; at < 128; at += 16) sum += mixAt(at, at)
  sum = avalanche(sum)
  for (let at = 128; at + 16 <= length; at += 16) sum += mixAt(at, at - 125)
  return avalanche(sum + mixAt(length - 16, 119))
}

function hashLong(input: DataView, length: number): bigint {
  lanes.set(initialLanes)
  for (let stripe = 0; (stripe + 1) * stripeBytes < length; stripe++) {
    accumulate(input, stripe * stripeBytes, (stripe % stripesPerBlock) * 8)
    if ((stripe + 1) % stripesPerBlock === 0) scramble()
  }
  accumulate(input, length - stripeBytes, 121)
  const lane = (at: number) => wrap(BigInt(lanes[at] as number) + (BigInt(lanes[at + 1] as number) << 32n))
  let sum = BigInt(length) * prime64
  for (let at = 0; at < lanes.length; at += 4) sum += mix(lane(at), lane(at + 2), 11 + 4 * at)
  return avalanche(sum)
}

function accumulate(input: DataView, start: number, secretAt: number): void {
  for (let at = 0; at < 16; at += 2) {
    const low = input.getUint32(start + 4 * at, true)
    const high = input.getUint32(start + 4 * at + 4, true)
    add(at ^ 2, low, high)
    const keyedLow = low ^ secret.getInt32(secretAt + 4 * at, true)
    addProduct(at, keyedLow >>> 0, (high ^ secret.getInt32(secretAt + 4 * at + 4, true)) >>> 0)
  }
}

function scramble(): void {
  for (let at = 0; at < 16; at += 2) {
    const low = lanes[at] as number
    const high = (lanes[at + 1] as number) + Math.floor(low / 2 ** 32)
    lanes[at] = 0
    lanes[at + 1] = Math.imul(high ^ secret.getInt32(132 + 4 * at, true), prime32) >>> 0
    addProduct(at, (low ^ (high >>> 15) ^ secret.getInt32(128 + 4 * at, true)) >>> 0, prime32)
  }
}

function add(at: number, low: number, high: number): void {
  lanes[at] = (lanes[at] as number) + low
  lanes[at + 1] = (lanes[at + 1] as number) + high
}

/** The floating-point product is off by at most 2^11, so rounding gives the exact high half. */
function addProduct(at: number, a: number, b: number): void {
  const low = Math.imul(a, b) >>> 0
  add(at, low, Math.floor((a * b - low) / 2 ** 32 + 0.5))
}

function mix(a: bigint, b: bigint, secretAt: number): bigint {
  return fold((a ^ word(secret, secretAt)) * (b ^ word(secret, secretAt + 8)))
}

function fold(product: bigint): bigint {
  return wrap(product) ^ (product >> 64n)
}

function avalanche(sum: bigint): bigint {
  const mixed = wrap((wrap(sum) ^ (wrap(sum) >> 37n)) * 0x165667919e3779f9n)
  return mixed ^ (mixed >> 32n)
}
