// Runs the programs in examples/ unmodified, and checks their output.

import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { hasNats } from '../adapters/nats-servers.js'

const root = fileURLToPath(new URL('../..', import.meta.url))

const outputs: Readonly<Record<string, string>> = {
  'cart.mjs': `
Ann adds milk on her phone and tea on her laptop, at the same time.
Look: the cart has # versions, and no item is lost: [ 'milk', 'tea' ]
After writing the merged cart with its context, it has 1 version.

Five robots put 40 items each into one cart, concurrently, while a node is killed.
Look: # of # reads saw more than one version.
The cart has 200 of 200 items.
The node restarted automatically.
`,
  'session.mjs': `
Ann logs in, and then changes the language in two tabs at the same time.
Look: # version is left, from the later click: { language: 'it' }
It expires in 30 minutes, unless a click renews it.

A thousand visitors arrive, with sessions that expire after 5 seconds. One of them logs in.
Look: # seconds later, two sessions are left:
[ 'ann', 'visitor 7' ]
`,
  'catalogue.mjs': `
20000 products cost 10 each. While customers read, all of them get a new price.
Look: the refresh took # s, during # reads, of which 0 found nothing.
After it, 0 products have an old price.

The trade-off: while one node is isolated, reads continue, but no write is acknowledged.
Read: { price: 12 }
Write: indeterminate, because one replica did not respond.
The node is back, and the retried write succeeds: { price: 15 }
`,
  'cache.mjs': `
In each of four threads, a thousand visitors request a page that takes 200 ms to render.
4000 visitors got the page. It was rendered 1 time.

The page is invalidated, and now the origin is down.
Visitors still get: <h1>News</h1>
`,
  'workers.mjs': `
Three workers serve one shop. Ann puts 60 items into her cart, all at once.
The cart has 60 of 60 items.
30 visitors read the news page, which was rendered 1 time.

A deploy replaces all workers, while Ann keeps shopping.
Look: she added # items during the deploy.
The cart has all of them.
The news page is still the one that the old workers rendered.
`,
  'stock.mjs': `
60 customers want one of 50 lamps each, and all click twice at once, while two nodes are killed.
50 customers have a lamp, there are 50 orders, and 0 lamps are left.
`,
  'common.mjs': `
Look: # replicas were stored when put returned; the third follows.
get: { city: 'Oslo' }
get of a missing key: undefined
put, if absent: written, then condition-failed
delete: bob existed: true. Now: undefined
scan: 1001 entries, in pages of about 100.

Now a node is killed, while all users are read and written.
Look: every request succeeded, because two replicas are enough.
The node restarted automatically.
`,
  'hosts.mjs': `
Ann adds milk in Oslo. Rome has: [ 'milk' ]

The server is down. Ann adds tea in Oslo, and jam in Rome.
Each host sees only its own new item: [ [ 'milk', 'tea' ], [ 'jam', 'milk' ] ]

The server is back, and both hosts have everything: [ [ 'jam', 'milk', 'tea' ], [ 'jam', 'milk', 'tea' ] ]
`,
}

/** Masks the numbers on lines that start with "Look:", because they vary between runs. A 0 is kept. */
function comparable(output: string): string {
  return output.replace(/^Look:.*$/gm, (line) =>
    line.replace(/\d+(\.\d+)?/g, (number) => (number === '0' ? number : '#')),
  )
}

it('every example has an expected output', () => {
  const programs = readdirSync(`${root}/examples`).filter((name) => name.endsWith('.mjs'))
  expect(programs.sort()).toEqual(Object.keys(outputs).sort())
})

/** Runs an example, and returns its output. */
async function run(name: string, variables: NodeJS.ProcessEnv = {}): Promise<string> {
  // Some examples leave a data directory behind, whose nodes stop shortly after the program exits.
  const home = mkdtempSync(join(tmpdir(), 'ringspun-examples-'))
  onTestFinished(() => rmSync(home, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 }))
  const env = { ...process.env, TMPDIR: home, ...variables }
  const { stdout } = await promisify(execFile)(process.execPath, [`examples/${name}`], { cwd: root, env })
  return stdout
}

const needingNats = ['hosts.mjs']
const runnable = Object.keys(outputs).filter((name) => hasNats || !needingNats.includes(name))

it.each(runnable)(
  '%s prints the expected output',
  async (name) => {
    expect(comparable(`\n${await run(name)}`)).toBe(outputs[name])
  },
  120_000,
)

it('hosts.mjs explains that it needs nats-server if that is not installed', async () => {
  expect(await run('hosts.mjs', { PATH: '' })).toMatch(/^Install nats-server, .+ENOENT\n$/)
})
