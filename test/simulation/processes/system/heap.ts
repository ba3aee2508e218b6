// Walks the objects that the library can reach in one thread. Garbage collection is not deterministic, so the
// walk follows properties and collections instead. It cannot see the variables of a closure.
//
// Invariant: the walk runs no code of the library, and so changes nothing in a run.

import { isProxy } from 'node:util/types'
import type { Thread } from './thread.js'

export interface Reached {
  readonly object: object
  /** The last property through which it was reached, with its class if any, such as `Backlog.items`. */
  readonly field: string
  readonly parent: Reached | undefined
}

/** Returns every object that a cluster or the thread's module variables lead to, the nearest ones first. */
export function reachableObjects(thread: Thread, cluster: object): Reached[] {
  const { program } = thread.process
  const reached: Reached[] = []
  const seen = new Set<object>()
  const weakMaps: WeakMap<WeakKey, unknown>[] = []
  const add = (object: unknown, parent?: Reached, field = parent?.field ?? 'the cluster') => {
    if (typeof object !== 'object' || object === null || seen.has(object) || isProxy(object)) return
    seen.add(object)
    reached.push({ object, field, parent })
    if (object instanceof WeakMap) weakMaps.push(object)
  }
  add(cluster)
  for (const [at, variable] of thread.moduleVariables().entries()) add(variable, undefined, `variable ${at}`)
  for (const parent of reached) {
    const { object } = parent
    const type: unknown = Object.getPrototypeOf(object)?.constructor
    for (const map of weakMaps) add(map.get(object), parent)
    if (Array.isArray(object) || object instanceof Set) for (const item of object) add(item, parent)
    else if (object instanceof Map) for (const item of [...object].flat()) add(item, parent)
    else if (type === Object || type === undefined || program.defines(type)) {
      const owner = type === Object ? undefined : (type as { name: string } | undefined)?.name
      for (const name of Object.keys(object))
        add(Object.getOwnPropertyDescriptor(object, name)?.value, parent, owner ? `${owner}.${name}` : name)
    }
  }
  return reached
}
