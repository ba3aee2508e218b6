// Two threads that ring each other's doorbell must lose no wake-up, whenever they sleep or die. A lost
// wake-up makes the test hang.

import { once } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import { MessageChannel, Worker } from 'node:worker_threads'
import { describe, expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { createMailbox } from '../../../dist/runtime/shared/mailbox.js'
import { MailboxReader } from '../../../dist/runtime/shared/mailbox-reader.js'
import { MailboxWriter } from '../../../dist/runtime/shared/mailbox-writer.js'
import { createDoorbells, Doorbell, Ringer } from '../../../dist/runtime/threads/doorbell.js'
import { Switchboard } from '../../../dist/runtime/threads/port-router.js'

describe('between threads', () => {
  const urls = {
    mailboxReader: new URL('../../../dist/runtime/shared/mailbox-reader.js', import.meta.url).href,
    mailboxWriter: new URL('../../../dist/runtime/shared/mailbox-writer.js', import.meta.url).href,
    doorbell: new URL('../../../dist/runtime/threads/doorbell.js', import.meta.url).href,
    exchange: new URL('../../../dist/runtime/threads/port-router.js', import.meta.url).href,
    random: new URL('../../../dist/base/random.js', import.meta.url).href,
  }

  /** This thread (0) and another (1), with a mailbox each way. */
  class Pair {
    readonly bells = createDoorbells()
    readonly there = createMailbox(4096)
    readonly back = createMailbox(4096)
    readonly writer = new MailboxWriter(this.there, 1024)
    readonly reader = new MailboxReader(this.back, 1024)
    private woken: () => void = () => {}
    private readonly bell = new Doorbell(this.bells, 0, 1, () => this.woken())
    private readonly switchboard = new Switchboard(0)
    private readonly ringer: Ringer
    private readonly hasLines: boolean

    constructor(hasLines: boolean) {
      this.hasLines = hasLines
      this.ringer = new Ringer(this.bells, hasLines ? this.switchboard : undefined)
      this.switchboard.onPort((line) => this.bell.listen(line))
    }

    startEcho(life: number): Worker {
      const { port1, port2 } = new MessageChannel()
      if (this.hasLines) this.switchboard.join(1, port1)
      const channel = this.hasLines ? port2 : undefined
      const { there: into, back: out, bells } = this
      return new Worker(new URL('./doorbell-echo.mjs', import.meta.url), {
        workerData: { into, out, bells, self: 1, partner: 0, life, channel, urls },
        transferList: this.hasLines ? [port2] : [],
      })
    }

    send(life: number): void {
      this.writer.push(1, life, Buffer.from('ping'), 0, 4)
      this.writer.publish()
      this.ring()
    }

    ring(): void {
      this.ringer.ring(1)
    }

    /** Sleeps until messages arrive, and returns how many came from the given incarnation. */
    async receive(life: number): Promise<number> {
      while (this.reader.isEmpty()) {
        await new Promise<void>((resolve) => {
          this.woken = resolve
          this.bell.sleep(() => !this.reader.isEmpty())
        })
      }
      return this.reader.drain(100, 1e6, 1, life, () => {})
    }

    close(): void {
      this.bell.close()
      this.ringer.close()
    }
  }

  test.each([
    ['without message ports', false],
    ['with message ports', true],
  ])(
    'no wake-up is lost in 10^5 sleeps of two threads that fall asleep at random moments, %s',
    async (_, hasLines) => {
      const pair = new Pair(hasLines)
      const echo = pair.startEcho(1)
      const random = seededRandom(2)
      let received = 0
      for (let sent = 0; sent < 50_000;) {
        // Usually send one message, so that both threads sleep between messages. Sometimes send several, to
        // race with a thread that is falling asleep.
        for (let i = randomBelow(random, 20) === 0 ? 3 : 1; i > 0; i--, sent++) {
          pair.send(1)
          for (let wait = randomBelow(random, 100); wait > 0; wait--) pair.reader.isEmpty()
        }
        while (received < sent) received += await pair.receive(1)
      }
      expect(pair.reader.isEmpty()).toBe(true)
      pair.close()
      await echo.terminate()
    },
  )

  test('no wake-up is lost when the doorbell rings just as the other thread falls asleep', async () => {
    const pair = new Pair(false)
    const rounds = new SharedArrayBuffer(256)
    const words = new Int32Array(rounds)
    const [ready, found, pause] = [0, 16, 48]
    const data = { into: pair.there, bells: pair.bells, self: 1, rounds, urls }
    const racer = new Worker(new URL('./doorbell-racer.mjs', import.meta.url), { workerData: data })
    // Spin to react within nanoseconds, but only briefly: on a busy machine, the other thread needs the CPU.
    const awaitRound = (round: number): boolean => {
      for (let looks = 0; looks < 30_000; looks++) if (Atomics.load(words, ready) >= round) return true
      Atomics.wait(words, pause, 0, 0.1)
      return false
    }
    // Each side must win sometimes, or there was no race. On a busy machine, a round takes a thousand times
    // as long.
    const wins = () => Atomics.load(words, found)
    const end = performance.now() + 10_000
    let round = 0
    const isOver = () => round >= 20_000 || (performance.now() > end && wins() > 0 && wins() < round - 1)
    while (!isOver()) {
      round++
      pair.writer.push(1, 1, Buffer.from('wake'), 0, 4)
      for (let tries = 1; !awaitRound(round); tries++) if (tries % 100 === 0) await turn()
      pair.writer.publish()
      new Ringer(pair.bells).ring(1)
    }
    expect(wins()).toBeGreaterThan(0)
    expect(wins()).toBeLessThan(round)
    pair.close()
    await racer.terminate()
  })

  test.each([
    ['without message ports', false, 3],
    ['with message ports', true, 100],
  ])(
    'the doorbell wakes the next incarnation of a thread that was terminated in its sleep, %s',
    async (_, hasLines, rings) => {
      const pair = new Pair(hasLines)
      for (let life = 1; life <= 20; life++) {
        const echo = pair.startEcho(life)
        const exit = once(echo, 'exit')
        for (let i = 0; i < rings; i++) {
          pair.send(life)
          expect(await pair.receive(life)).toBe(1)
        }
        const termination = echo.terminate()
        // Ring while the thread is terminating, and again once it is dead.
        for (let i = 0; i < 5; i++) pair.ring()
        await termination
        await exit
        pair.ring()
        pair.reader.isEmpty()
        pair.reader.drain(100, 1e6, 1, -1, () => {})
      }
      expect(pair.reader.dropped).toBe(0)
      pair.close()
    },
  )
})
