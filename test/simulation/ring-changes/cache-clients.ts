// The clients of a memory-only cache in the ring change simulation. They overwrite and delete a few keys,
// through the cache front where they can and by message otherwise, and read them in both ways.
//
// Invariant: a key has one change in flight, so a read must find the last acknowledged version, a later one,
// or nothing. Without crashes, it must not find nothing after a set.

import { latin1Slice } from '../../../dist/base/bytes.js'
import { cacheBucketPrefix } from '../../../dist/base/internal-key.js'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { decodeObject } from '../../../dist/core/versions/object-codec.js'
import type { Fail } from '../../../dist/lab/sim/check-name.js'
import { keyInBucket, type SimRequest, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { inFront } from '../../../dist/runtime/front/client.js'
import { absent, copied } from '../../../dist/storage/buffer/reader.js'

const bucket = `${cacheBucketPrefix}front`
const single = { bucket, n: 1, conflicts: 'last-write-wins' } as const
const keyCount = 16

interface CacheKey {
  readonly name: string
  readonly words: KeyWords
  /** The versions of the last change, of the last acknowledged one, and of the last delete. */
  latest: number
  floor: number
  deleted: number
  /** A key is abandoned when a change fails. A real cache would fence it. */
  change?: SimRequest | undefined
}

export class CacheClients {
  readonly outcomes = { frontWrites: 0, frontHits: 0 }
  private readonly keys: CacheKey[] = []
  private created = 0

  constructor(
    private readonly world: World,
    private readonly random: Random,
    private readonly mayLose: boolean,
    private readonly fail: Fail,
  ) {}

  /** Starts one random operation. */
  act(): void {
    const at = randomBelow(this.random, keyCount)
    let key = this.keys[at]
    if (key === undefined || key.change?.forgotten || key.change?.response !== undefined) key = this.newKey()
    this.keys[at] = key
    const byMessage = this.random() < 0.15
    if (key.change === undefined && this.random() < 0.3) this.write(key, this.random() < 0.3, byMessage)
    else this.read(key, byMessage)
  }

  private newKey(): CacheKey {
    const name = `k${this.created++}`
    const words = new KeyWords()
    words.pack(keyInBucket(bucket, name))
    words.hash = hashOf(this.world.ring, words.text)
    words.isMemoryOnly = true
    return { name, words, latest: 0, floor: 0, deleted: 0 }
  }

  private write(key: CacheKey, isDelete: boolean, byMessage: boolean): void {
    const { shared, client } = this.world
    const version = ++key.latest
    const value = isDelete ? undefined : Buffer.from(String(version))
    if (isDelete) key.deleted = version
    if (!byMessage && shared.front?.write(key.words, value, 0, () => true) === 'stored') {
      this.outcomes.frontWrites++
      key.floor = version
      return
    }
    const change = isDelete ? 'delete' : 'value'
    key.change = client.put(key.name, value ?? '', { ...single, change, w: 1, pw: 1, level: 'memory' })
    key.change.onResponse = ({ type }) => {
      if (type !== 'put-answered') return
      key.floor = version
      key.change = undefined
    }
  }

  private read(key: CacheKey, byMessage: boolean): void {
    const { shared, client } = this.world
    const { front } = shared
    const { floor, name, words } = key
    const check = ([text]: readonly string[]) => {
      if (text !== undefined && Number(text) < floor)
        this.fail('a value that was replaced is back', `${bucket} ${name}: version ${text} after ${floor}`)
      if (text === undefined && !this.mayLose && key.deleted < floor)
        this.fail('a read missed what it must see', `${bucket} ${name}: version ${floor}`)
    }
    const found = byMessage ? undefined : front?.read(words)
    if (found === absent) check([])
    else if (found === copied) check(textsOf(decodeObject(shared.copy.value, words.hash)))
    else if (found === inFront && front !== undefined) {
      this.outcomes.frontHits++
      check([latin1Slice(front.slots.found, 0, front.slots.foundLength)])
    } else
      client.get(name, { ...single, r: 1, pr: 1 }).onResponse = (response) => {
        if (response.type === 'get-answered') check(textsOf(response.object))
      }
  }
}
