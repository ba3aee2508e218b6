// The shapes of the objects that this thread often decodes. A shape is a sequence of property names. The
// shapes of each size form a trie, in which the decoder recognizes names by their bytes without creating
// strings. Each shape has its own constructor, in which V8 sees one name per assignment and can optimize it.
//
// Invariants: generated code contains no user text, because the names reach it as arguments. The table holds
// at most `limits.shapeNamesMax` names.

import { limits } from '../../base/limits.js'
import { packTransient } from './pack.js'

export type Fields = Record<string, unknown>
type Constructor = new (values: readonly unknown[]) => Fields
type Spread = (object: Fields) => Fields

/** An object with more properties, or with longer names, is treated as a dictionary. */
export const shapeSizeMax = 250
const nameLengthMax = 64
/** `JSON.parse` puts a larger object into dictionary mode, which is slow to spread. */
export const templateSizeMax = 127
/** The most names that can follow the same prefix. The decoder tries them one by one. */
const alternativesMax = 64
/**
 * After refusing this many names, the table is emptied, so that it follows a changing workload. Each refusal
 * stands for many slowly built objects, which together cost far more than refilling the table.
 */
export const refusedNamesMax = 64 * limits.shapeNamesMax

const spreadAny: Spread = (object) => ({ ...object })

export class Shape {
  /** True once the shape has left the table. It still creates objects, but slowly. */
  isRetired = false
  private construct: Constructor | undefined
  private spread: Spread | undefined
  private nullsJson: string | undefined
  /** Without a constructor, this keeps alive the hidden classes that spare large objects dictionary mode. */
  example: Fields | undefined

  constructor(readonly names: readonly string[]) {
    this.construct = generateConstructor(names)
    if (this.construct === undefined) this.example = Object.fromEntries(names.map((name) => [name, null]))
  }

  /** Returns a new object with one value for each name. */
  create(values: readonly unknown[]): Fields {
    return this.construct === undefined ? objectOf(this.names, values) : new this.construct(values)
  }

  /**
   * Like `create`, for `clone`. V8's fast spread needs an object that is laid out like a literal, which
   * `JSON.parse` gives. Starting from nulls makes its hidden class independent of the values.
   */
  createTemplate(values: readonly unknown[]): Fields {
    this.nullsJson ??= `{${this.names.map((name) => `${JSON.stringify(name)}:null`).join()}}`
    return objectOf(this.names, values, JSON.parse(this.nullsJson))
  }

  /** Returns a shallow copy of a template. A spread is fast while it sees only one shape. */
  clone(object: Fields): Fields {
    this.spread ??= generate<Spread>(['o'], 'return {...o}') ?? spreadAny
    return this.spread(object)
  }

  retire(): void {
    this.isRetired = true
    this.construct = undefined
    this.spread = undefined
    this.nullsJson = undefined
    this.example = undefined
  }
}

/** Assigns the properties one by one. No name may be `__proto__`. */
export function objectOf(names: readonly string[], values: readonly unknown[], object: Fields = {}): Fields {
  for (let i = 0; i < names.length; i++) object[names[i] as string] = values[i]
  return object
}

let mayGenerate = true
let generated = 0

/** Returns undefined if the runtime forbids code generation. */
function generate<F>(parameters: readonly string[], body: string): F | undefined {
  if (!mayGenerate) return undefined
  try {
    // Equal sources would share their type feedback, so each has a number.
    return new Function(...parameters, `'use strict';${body} // ${generated++}`) as F
  } catch {
    mayGenerate = false
    return undefined
  }
}

function generateConstructor(names: readonly string[]): Constructor | undefined {
  const parameters = names.map((_, i) => `n${i}`)
  const assignments = parameters.map((parameter, i) => `this[${parameter}]=v[${i}]`).join(';')
  // Debuggers label an object with the name of the function that created it.
  const body = `return function Object(v){${assignments}}`
  const construct = generate<(...names: string[]) => Constructor>(parameters, body)?.(...names)
  if (construct === undefined) return undefined
  construct.prototype = Object.prototype
  // A field that has held both types accepts any value, so no later object changes the hidden class.
  const values = new Array<unknown>(names.length)
  new construct(values.fill(null))
  new construct(values.fill(0))
  return construct
}

/** A node of the trie: one name, after the names on the path to it. */
export class NameNode {
  /** The length of the name in MessagePack, including its header. */
  readonly length: number
  /**
   * Those bytes as little-endian words, of which the last overlaps its predecessor. A name of under four
   * bytes has one item per byte instead.
   */
  readonly words: readonly number[]
  readonly parent: NameNode | undefined
  /** The name that followed most recently. The other candidates are linked through `alternative`. */
  next: NameNode | undefined
  alternative: NameNode | undefined
  /** Set on the last name of a shape. */
  shape: Shape | undefined

  constructor(
    readonly name: string,
    parent?: NameNode,
  ) {
    const bytes = packTransient(name, Number.POSITIVE_INFINITY)
    const { length } = bytes
    const wordAt = (_: unknown, i: number) => bytes.readInt32LE(Math.min(4 * i, length - 4))
    this.length = length
    this.words =
      length < 4
        ? Array.from({ length }, (_, i) => bytes[i] as number)
        : Array.from({ length: Math.ceil(length / 4) }, wordAt)
    this.parent = parent
  }

  /** Returns the successor whose name is encoded at `at`, and predicts it for the next time. */
  match(view: DataView, at: number, end: number): NameNode | undefined {
    let before: NameNode | undefined
    for (let node = this.next; node !== undefined; node = node.alternative) {
      if (node.length <= end - at && node.isAt(view, at)) {
        if (before !== undefined) {
          before.alternative = node.alternative
          node.alternative = this.next
          this.next = node
        }
        return node
      }
      before = node
    }
    return undefined
  }

  private isAt(view: DataView, at: number): boolean {
    const { words, length } = this
    if (length < 4) {
      for (let i = 0; i < length; i++) if (view.getUint8(at + i) !== words[i]) return false
      return true
    }
    const last = words.length - 1
    for (let i = 0; i < last; i++) if (view.getInt32(at + 4 * i, true) !== words[i]) return false
    return view.getInt32(at + length - 4, true) === words[last]
  }

  successor(name: string): NameNode | undefined {
    let node = this.next
    while (node !== undefined && node.name !== name) node = node.alternative
    return node
  }

  /** Returns undefined if this node has too many successors. */
  addSuccessor(name: string): NameNode | undefined {
    let count = 0
    for (let node = this.next; node !== undefined; node = node.alternative) count++
    if (count === alternativesMax) return undefined
    const added = new NameNode(name, this)
    added.alternative = this.next
    this.next = added
    return added
  }
}

/** Indexed by the number of properties. */
const roots = new Array<NameNode | undefined>(shapeSizeMax + 1).fill(undefined)
const shapes: Shape[] = []
let heldNames = 0
let refusedNames = 0

/** Returns the root of the trie for objects of this size. */
export function rootOf(size: number): NameNode | undefined {
  return size <= shapeSizeMax ? roots[size] : undefined
}

export function findShape(names: readonly string[]): Shape | undefined {
  let node = rootOf(names.length)
  for (let i = 0; i < names.length && node !== undefined; i++) node = node.successor(names[i] as string)
  return node?.shape
}

/** Returns the shape for the keys of a decoded object, and adds it to the table if there is room. */
export function learnShape(names: readonly string[]): Shape | undefined {
  const known = findShape(names)
  if (known !== undefined || names.length > shapeSizeMax || !names.every(isFieldName)) return known
  if (heldNames + names.length > limits.shapeNamesMax) return refuse(names)
  roots[names.length] ??= new NameNode('')
  let node = roots[names.length]
  for (const name of names) node = node?.successor(name) ?? node?.addSuccessor(name)
  if (node === undefined) return refuse(names)
  node.shape = new Shape(names)
  shapes.push(node.shape)
  heldNames += names.length
  return node.shape
}

/** V8 stores integer keys as elements, which a constructor does not speed up. */
function isFieldName(name: string): boolean {
  return name.length <= nameLengthMax && !/^\d+$/.test(name)
}

function refuse(names: readonly string[]): undefined {
  refusedNames += names.length
  if (refusedNames >= refusedNamesMax) clearShapes()
  return undefined
}

export function clearShapes(): void {
  for (const shape of shapes.splice(0)) shape.retire()
  roots.fill(undefined)
  heldNames = 0
  refusedNames = 0
}
