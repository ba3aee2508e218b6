// The home of the model test, and the step in which a second host shares a bucket through it.

import { copyFileSync, mkdtempSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { startNats } from '../servers/nats.mjs'
import { hour, MiB } from './choices.mjs'
import { fullValue } from './model.mjs'
import { checkResult, reads } from './reads.mjs'
import { eventually, until } from './waiting.mjs'

/**
 * Starts a NATS server in `dir`. Returns the `module` for the option `home`, and a function to `close` it.
 */
export async function startHome(dir, { entry }) {
  const nats = await startNats(dir, 1)
  if (nats === undefined) throw new Error('this seed needs nats-server: install it, or pass --without home')
  const module = join(dir, 'home.mjs')
  writeFileSync(
    module,
    `import { connect } from ${JSON.stringify(import.meta.resolve('@nats-io/transport-node'))}
import { jetstream } from ${JSON.stringify(new URL('adapters/jetstream.js', entry))}
export const home = jetstream({ name: 'model', connect: () => connect({ servers: '${nats.connection.getServer()}' }) })\n`,
  )
  return { module, close: nats.close }
}

/** Waits until this host has the other host's writes, and makes them durable on all replicas. */
async function receive(run, bucket, rows) {
  for (const [key, row] of rows)
    await until(`the arrival of ${key}`, async () => {
      // Unlike a get in an exact bucket, a range reads this host's copy.
      const { entries } = await bucket.range({ from: key, limit: 1, keyType: 'text' })
      return entries.find((entry) => entry.key === key)?.value.id === row?.id
    })
  await run.repair()
  await run.cluster.admin.flush()
}

export const homeSteps = {
  /** A new host downloads the bucket, which must match the model, and then replaces and deletes some keys. */
  async useOtherHost(run, model, bucket) {
    const { dir, home } = run.plan.options
    const small = { nodes: 1, threads: 0, partitions: 4, memory: 32 * MiB }
    const hostDir = mkdtempSync(join(dirname(dir), 'host-'))
    // A module is evaluated once, and a cluster closes its home, so each host needs its own copy.
    copyFileSync(home, `${hostDir}.mjs`)
    const host = await run.open({ ...small, home: `${hostDir}.mjs`, dir: hostDir })
    try {
      const { conflicts, exact } = bucket.properties
      const remote = host.bucket(model.name, { home: 'all', conflicts, exact, ttl: hour })
      await host.ready()
      await eventually(() => reads.entries(run, model, remote))
      const rows = run
        .newRows(model, 6)
        .map(([key, row]) => [key, run.choose.oneOf({ ...row, expires: true }, undefined)])
      await run.write(model, rows, async () => {
        for (const [key, row] of rows) {
          const result = await remote.get(key, { home: true })
          checkResult(model, key, result)
          const options = { context: result.context, home: true }
          await (row === undefined ? remote.delete(key, options) : remote.put(key, fullValue(row), options))
        }
        await receive(run, bucket, rows)
      })
    } finally {
      await host.close()
    }
  },
}
