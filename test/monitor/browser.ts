// Drives headless Chromium through its debugging pipe, which carries NUL-terminated JSON messages.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { onTestFinished } from 'vitest'

export const hasChromium = spawnSync('chromium', ['--version']).status === 0

/** These flags keep the browser from contacting its vendor. */
const offline = [
  '--no-first-run',
  '--disable-quic',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
]

type Reply = { readonly result?: Record<string, unknown>; readonly error?: { readonly message: string } }

export class Page {
  /** The page's errors and warnings: script failures, and anything that its security policy blocked. */
  readonly complaints: string[] = []
  private readonly child: ChildProcess
  private readonly calls = new Map<number, (reply: Reply) => void>()
  private last = 0
  private session: string | undefined

  private constructor(child: ChildProcess) {
    this.child = child
    let rest = ''
    const output = child.stdio[4] as Readable
    output.setEncoding('utf8').on('data', (text: string) => {
      const messages = (rest + text).split('\0')
      rest = messages.pop() as string
      for (const message of messages) this.receive(JSON.parse(message))
    })
  }

  static async open(url: string): Promise<Page> {
    const profile = mkdtempSync(join(tmpdir(), 'ringspun-page-'))
    const flags = ['--headless', '--disable-gpu', '--remote-debugging-pipe', ...offline]
    // Chromium's sandbox does not start as root.
    if (process.getuid?.() === 0) flags.push('--no-sandbox')
    const child = spawn('chromium', [...flags, `--user-data-dir=${profile}`, 'about:blank'], {
      stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'],
    })
    const page = new Page(child)
    onTestFinished(async () => {
      const exit = once(child, 'exit')
      page.session = undefined
      void page.call('Browser.close')
      await exit
      rmSync(profile, { recursive: true, force: true, maxRetries: 10, retryDelay: 200 })
    })
    const { targetId } = await page.call('Target.createTarget', { url: 'about:blank' })
    const { sessionId } = await page.call('Target.attachToTarget', { targetId, flatten: true })
    page.session = sessionId as string
    for (const domain of ['Log', 'Runtime', 'Page']) await page.call(`${domain}.enable`)
    await page.call('Page.navigate', { url })
    return page
  }

  private receive(message: Reply & { id?: number; method?: string; params?: unknown }): void {
    if (message.id !== undefined) this.calls.get(message.id)?.(message)
    else if (message.method === 'Log.entryAdded' || message.method === 'Runtime.exceptionThrown')
      this.complaints.push(JSON.stringify(message.params))
  }

  private async call(method: string, params: object = {}): Promise<Record<string, unknown>> {
    const id = ++this.last
    const session = this.session === undefined ? {} : { sessionId: this.session }
    const reply = new Promise<Reply>((resolve) => this.calls.set(id, resolve))
    const input = this.child.stdio[3] as Writable
    input.write(`${JSON.stringify({ id, method, params, ...session })}\0`)
    const { result, error } = await reply
    if (result === undefined) throw new Error(`${method}: ${error?.message}`)
    return result
  }

  /** Evaluates an expression in the page, and returns its value. */
  async evaluate(expression: string): Promise<unknown> {
    const { result } = await this.call('Runtime.evaluate', { expression, returnByValue: true })
    return (result as { readonly value?: unknown }).value
  }
}
