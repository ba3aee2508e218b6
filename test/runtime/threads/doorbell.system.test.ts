// The doorbell wakes a sleeping thread, and has no effect otherwise. doorbell.long.test.ts tests it between
// two threads.

import { setImmediate as turn } from 'node:timers/promises'
import { MessageChannel } from 'node:worker_threads'
import { describe, expect, test, vi } from 'vitest'
import { createDoorbells, Doorbell, Ringer } from '../../../dist/runtime/threads/doorbell.js'
import { portRouterOver, Switchboard } from '../../../dist/runtime/threads/port-router.js'

const idle = () => false

/** Returns whether no thread is sleeping. */
function areQuiet(bells: SharedArrayBuffer): boolean {
  return new Int32Array(bells).every((word, at) => at % 16 !== 0 || word === 0)
}

/** Rings through the shared word alone, without a message port. */
function ring(bells: SharedArrayBuffer, thread: number): void {
  new Ringer(bells).ring(thread)
}

describe('a doorbell within one thread', () => {
  test('a ring wakes a sleeping thread', async () => {
    const bells = createDoorbells()
    await new Promise<void>((resolve) => {
      new Doorbell(bells, 3, 1, resolve).sleep(idle)
      ring(bells, 3)
    })
    expect(areQuiet(bells)).toBe(true)
  })

  test('only the first ring wakes a sleeping thread, and rings are ignored while it is awake', async () => {
    const bells = createDoorbells()
    let heard = 0
    const bell = new Doorbell(bells, 1, 1, () => heard++)
    ring(bells, 1)
    bell.sleep(idle)
    ring(bells, 1)
    ring(bells, 1)
    ring(bells, 2)
    await onceAnotherWasWoken(bells)
    expect(heard).toBe(1)
    bell.close()
  })

  test('a thread that has work does not fall asleep', () => {
    const bells = createDoorbells()
    let heard = 0
    const bell = new Doorbell(bells, 1, 1, () => heard++)
    bell.sleep(() => true)
    expect(heard).toBe(1)
    expect(areQuiet(bells)).toBe(true)
  })

  test('a ring between the last check and the sleep is not lost', () => {
    const bells = createDoorbells()
    let heard = 0
    const bell = new Doorbell(bells, 1, 1, () => heard++)
    bell.sleep(() => {
      ring(bells, 1)
      return false
    })
    expect(heard).toBe(1)
  })

  test('a thread that was woken by something else can sleep again and be woken by the doorbell', async () => {
    const bells = createDoorbells()
    await new Promise<void>((resolve) => {
      const bell = new Doorbell(bells, 1, 1, resolve)
      bell.sleep(idle)
      bell.sleep(idle)
      bell.sleep(idle)
      ring(bells, 1)
    })
    expect(Atomics.load(new Int32Array(bells), 16)).toBe(0)
  })

  test('a thread that was woken by something else ignores rings until it sleeps again', async () => {
    const bells = createDoorbells()
    let heard = 0
    const bell = new Doorbell(bells, 1, 1, () => heard++)
    bell.sleep(idle)
    bell.awaken()
    ring(bells, 1)
    await onceAnotherWasWoken(bells)
    expect(heard).toBe(0)
    bell.sleep(idle)
    ring(bells, 1)
    await onceAnotherWasWoken(bells)
    expect(heard).toBe(1)
    bell.close()
  })

  test('a closed doorbell never calls back', async () => {
    const bells = createDoorbells()
    let heard = 0
    const bell = new Doorbell(bells, 1, 1, () => heard++)
    bell.sleep(idle)
    bell.close()
    ring(bells, 1)
    bell.sleep(() => true)
    await onceAnotherWasWoken(bells)
    expect(heard).toBe(0)
  })

  test('a doorbell does not keep the process alive', () => {
    const timers = () => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length
    const before = timers()
    const bell = new Doorbell(createDoorbells(), 1, 1, () => {})
    bell.sleep(idle)
    expect(timers()).toBe(before)
    bell.close()
    expect(timers()).toBe(before)
  })

  test('a thread that is rung often is switched to a message port, but only once it listens for one', async () => {
    const bells = createDoorbells()
    const { port1, port2 } = new MessageChannel()
    const switchboard = new Switchboard(0)
    switchboard.join(1, port1)
    const exchange = portRouterOver(port2)
    const ringer = new Ringer(bells, switchboard)
    const notify = vi.spyOn(Atomics, 'notify')
    let heard = () => {}
    const bell = new Doorbell(bells, 1, 7, () => heard())
    const ringOften = async () => {
      for (let i = 0; i < 40; i++) {
        await new Promise<void>((resolve) => {
          heard = resolve
          bell.sleep(idle)
          ringer.ring(1)
        })
      }
      // Let the messages in flight arrive.
      for (let i = 0; i < 10; i++) await turn()
      return notify.mock.calls.length
    }
    expect(await ringOften()).toBe(40)
    exchange.onPort((line) => bell.listen(line))
    const before = await ringOften()
    expect(before).toBeLessThanOrEqual(80)
    expect(await ringOften()).toBe(before)
    notify.mockRestore()
    bell.close()
    ringer.close()
    port1.close()
  })

  /** Rings one more thread and waits until it wakes; earlier rings have arrived by then. */
  async function onceAnotherWasWoken(bells: SharedArrayBuffer): Promise<void> {
    await new Promise<void>((resolve) => {
      new Doorbell(bells, 9, 1, resolve).sleep(idle)
      ring(bells, 9)
    })
    await turn()
  }
})
