// A master is a private snapshot of a decoded value, from which each caller gets a copy. Copying creates the
// objects and arrays but shares the strings, so it costs a fraction of decoding.
//
// Invariant: a copy equals the decoded value, and shares nothing mutable with it, with the master or with
// another copy.

import { types } from 'node:util'
import { type Fields, findShape, learnShape, objectOf, type Shape, templateSizeMax } from './shapes.js'

export interface Master {
  /** The approximate memory that the master retains. */
  readonly bytes: number
  copy(): unknown
}

/** Sizes in V8's heap, on a 64-bit machine. */
const slotBytes = 8
const boxBytes = 24
const arrayBytes = 48
const masterBytes = 80
export const bufferBytes = 256
/** An object without a shape asks for one each time it has been copied this often. */
const copiesPerAttempt = 8

const { slice } = Uint8Array.prototype

/**
 * Takes a snapshot of a value that the decoder has returned. The caller may then hand the value out.
 * `isProperty` is true for the value of an object's property.
 */
export function masterOf(value: unknown, isProperty = false): Master {
  if (isPrimitive(value)) return new PrimitiveMaster(value)
  if (Array.isArray(value)) return new ArrayMaster(value)
  if (ArrayBuffer.isView(value)) return new BytesMaster(value as Uint8Array)
  const isDate = Object.getPrototypeOf(value) !== Object.prototype && types.isDate(value)
  return isDate ? new DateMaster(value) : new ObjectMaster(value as Fields, isProperty)
}

export function isPrimitive(value: unknown): boolean {
  return typeof value !== 'object' || value === null
}

/** The approximate memory that a copy of the value allocates. A copy shares the strings. */
export function copiedBytes(value: unknown): number {
  if (isPrimitive(value)) return slotBytes
  if (ArrayBuffer.isView(value)) return bufferBytes + value.byteLength
  return Object.values(value as object).reduce<number>((sum, part) => sum + copiedBytes(part), boxBytes)
}

/** The approximate memory that a value of plain objects, arrays and primitives retains without a master. */
export function retainedBytes(value: unknown): number {
  if (isPrimitive(value)) return primitiveBytes(value)
  const add = (bytes: number, part: unknown): number => bytes + retainedBytes(part)
  if (Array.isArray(value)) return value.reduce(add, arrayBytes + slotBytes * value.length)
  const names = Object.keys(value as Fields)
  const namesBytes = findShape(names) === undefined ? partsBytes(names) : 0
  return Object.values(value as Fields).reduce(add, boxBytes + slotBytes * names.length + namesBytes)
}

const wideCharacter = /[\u0100-\uffff]/

/** The approximate heap size of a primitive, without the slot that refers to it. */
function primitiveBytes(value: unknown): number {
  if (typeof value === 'string') return boxBytes + value.length * (wideCharacter.test(value) ? 2 : 1)
  return typeof value === 'bigint' || (typeof value === 'number' && (value | 0) !== value) ? boxBytes : 0
}

const noPositions: readonly number[] = []

/** Replaces the objects among `parts` with their masters, and returns their positions. */
function snapshotNested(parts: unknown[], areProperties: boolean): readonly number[] {
  let positions: number[] | undefined
  for (let i = 0; i < parts.length; i++) {
    if (isPrimitive(parts[i])) continue
    parts[i] = masterOf(parts[i], areProperties)
    positions ??= []
    positions.push(i)
  }
  // A slice has no spare capacity.
  return positions?.slice() ?? noPositions
}

/** The size of an array of primitives and masters. */
function partsBytes(parts: readonly unknown[]): number {
  let bytes = arrayBytes + slotBytes * parts.length
  for (let i = 0; i < parts.length; i++) {
    const part = parts[i]
    bytes += isPrimitive(part) ? primitiveBytes(part) : slotBytes + (part as Master).bytes
  }
  return bytes
}

class ArrayMaster implements Master {
  readonly bytes: number
  private readonly items: unknown[]
  private readonly nested: readonly number[]

  constructor(items: readonly unknown[]) {
    // Unlike a spread, `slice` preserves holes.
    this.items = items.slice()
    this.nested = snapshotNested(this.items, false)
    this.bytes = masterBytes + partsBytes(this.items)
  }

  copy(): unknown[] {
    const { nested } = this
    const items = this.items.slice()
    for (let i = 0; i < nested.length; i++) {
      const at = nested[i] as number
      items[at] = (items[at] as Master).copy()
    }
    return items
  }
}

class ObjectMaster implements Master {
  readonly bytes: number
  private readonly names: readonly string[]
  private readonly values: unknown[]
  private readonly nested: readonly number[]
  private shape: Shape | undefined
  /**
   * A spread is faster than a constructor, but V8 can be slow to add a property to its result.
   * Callers mostly add to the outermost object and to the rows of an array, so those avoid it.
   */
  private readonly usesSpread: boolean
  /** The values as an object, for the spread. */
  private template: Fields | undefined
  private slowCopies = 0

  constructor(object: Fields, isProperty: boolean) {
    const names = Object.keys(object)
    this.usesSpread = isProperty && names.length <= templateSizeMax
    this.shape = findShape(names)
    this.names = this.shape?.names ?? names
    this.values = Object.values(object)
    this.nested = snapshotNested(this.values, true)
    const namesBytes = this.shape === undefined ? partsBytes(names) : 0
    const templateBytes = this.usesSpread ? boxBytes + slotBytes * names.length : 0
    this.bytes = masterBytes + partsBytes(this.values) + namesBytes + templateBytes
  }

  copy(): Fields {
    const { names, values, nested } = this
    const object = this.shallowCopy()
    for (let i = 0; i < nested.length; i++) {
      const at = nested[i] as number
      object[names[at] as string] = (values[at] as Master).copy()
    }
    return object
  }

  private shallowCopy(): Fields {
    const { shape } = this
    if (shape === undefined || shape.isRetired) return this.copyWithoutShape()
    if (!this.usesSpread) return shape.create(this.values)
    this.template ??= shape.createTemplate(this.values)
    return shape.clone(this.template)
  }

  private copyWithoutShape(): Fields {
    this.template = undefined
    this.slowCopies = (this.slowCopies + 1) % copiesPerAttempt
    if (this.slowCopies === 0) this.shape = learnShape(this.names)
    return objectOf(this.names, this.values)
  }
}

class PrimitiveMaster implements Master {
  readonly bytes: number

  constructor(private readonly value: unknown) {
    this.bytes = primitiveBytes(value)
  }

  copy(): unknown {
    return this.value
  }
}

class DateMaster implements Master {
  readonly bytes = masterBytes
  private readonly time: number

  constructor(date: Date) {
    this.time = date.getTime()
  }

  copy(): Date {
    return new Date(this.time)
  }
}

class BytesMaster implements Master {
  readonly bytes: number
  private readonly content: Uint8Array

  constructor(content: Uint8Array) {
    this.content = slice.call(content)
    this.bytes = bufferBytes + content.length
  }

  copy(): Uint8Array {
    return slice.call(this.content)
  }
}
