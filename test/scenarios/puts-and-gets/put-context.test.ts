// The context that a put returns. With it, a writer replaces the versions that it has seen, and no others.

import { describe, expect, test } from 'vitest'
import type { Context } from '../../../dist/core/versions/object.js'
import { type SimRequest, textsOf } from '../../../dist/lab/sim/client.js'
import { World } from '../../../dist/lab/sim/world.js'

const settle = (world: World, request: SimRequest) => {
  expect(world.runUntil(() => request.response !== undefined)).toBe(true)
  return request.response
}

function put(world: World, value: string, context?: Context): Context {
  const response = settle(world, world.client.put('k', value, { w: 3, ...(context && { context }) }))
  if (response?.type !== 'put-answered') throw new Error(`the put was answered ${response?.type}`)
  return response.context
}

function valuesNow(world: World): string[] {
  const response = settle(world, world.client.get('k', { r: 3 }))
  return response?.type === 'get-answered' ? textsOf(response.object) : []
}

describe('the context of a put', () => {
  test('lets a writer chain writes without creating siblings', () => {
    const world = new World({ seed: 1, nodes: 3 }).start()
    let context = put(world, 'one')
    for (const value of ['two', 'three', 'four']) context = put(world, value, context)
    expect(valuesNow(world)).toEqual(['four'])
  })

  test('does not cover a sibling that the writer has not read', () => {
    const world = new World({ seed: 2, nodes: 3 }).start()
    put(world, 'alice')
    const context = put(world, 'bob')
    put(world, 'bob again', context)
    expect(valuesNow(world)).toContain('alice')
    expect(valuesNow(world)).toContain('bob again')
  })

  test('can be used for the next write after the put has replaced all siblings', () => {
    const world = new World({ seed: 3, nodes: 3 }).start()
    put(world, 'alice')
    put(world, 'bob')
    const read = settle(world, world.client.get('k', { r: 3 }))
    if (read?.type !== 'get-answered' || read.object === undefined) throw new Error('the key is there')
    const merged = put(world, 'both', { clock: read.object.clock, stamp: 0 })
    expect(valuesNow(world)).toEqual(['both'])
    put(world, 'and more', merged)
    expect(valuesNow(world)).toEqual(['and more'])
  })
})
