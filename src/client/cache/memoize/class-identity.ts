// Identifies the classes of a memoized function's arguments (argument-key.ts). A name is not enough, because
// modules, class factories and minifiers reuse names. A class is therefore identified by a fingerprint of its
// definition, which is the same in every thread that runs the same code.
//
// Invariant: two classes of one thread never have the same identity. If the fingerprint may be ambiguous, the
// identity is random, so no other thread shares the results.

import { createHash } from 'node:crypto'
import { limits } from '../../../base/limits.js'
import { randomBytes } from '../../../base/system/entropy.js'
import { descriptorOf, hasMethods, prototypesOf, sourceOf } from '../../values/classes.js'
import { isObjectIdCounter } from './value-classes.js'

interface Identity {
  text: string
}

const identityBytes = 12
const identities = new WeakMap<object, Identity>()
/** A fingerprint stays taken after its class is garbage-collected, because its results may remain. */
const byFingerprint = new Map<string, Identity>()

/** Returns the identity of the class with this chain of prototypes, or undefined if they hold only data. */
export function classIdentityOf(prototypes: readonly object[]): string | undefined {
  const prototype = prototypes.find((each) => Object.hasOwn(each, 'constructor') || hasMethods(each))
  if (prototype === undefined) return undefined
  return identities.getOrInsertComputed(prototype, () => identify(prototype)).text
}

function identify(prototype: object): Identity {
  const definitions = JSON.stringify([prototype, ...prototypesOf(prototype)].map(definitionOf))
  const fingerprint = createHash('sha256').update(definitions).digest().toString('base64', 0, identityBytes)
  const twin = byFingerprint.get(fingerprint)
  // Another thread may have met the two classes in the opposite order, so neither keeps the fingerprint.
  if (twin?.text === fingerprint) twin.text = randomText()
  const isAnonymous = !prototype.constructor?.name
  if (twin !== undefined || isAnonymous || byFingerprint.size >= limits.sharedClassesMax)
    return { text: randomText() }
  return byFingerprint.getOrInsertComputed(fingerprint, () => ({ text: fingerprint }))
}

function randomText(): string {
  return randomBytes(identityBytes).toString('base64')
}

/** Returns the source code of a class and its methods, and its primitive static fields, such as its name. */
function definitionOf(prototype: object): unknown {
  const sources = Reflect.ownKeys(prototype).map((key) => [String(key), sourceOf(prototype, key)])
  const owner: object = Object(Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value)
  const statics = Reflect.ownKeys(owner).map((key) => {
    const { value } = descriptorOf(owner, key)
    const isIncluded = Object(value) !== value && !isObjectIdCounter(prototype, key)
    return [String(key), typeof value, isIncluded ? String(value) : '']
  })
  return [sources, statics]
}
