// Plants faults in the client processes of a run against a real shared cache.

import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { runLoad } from '../../../dist/lab/load/index.js'

const workload = fileURLToPath(new URL('faulty-cache.mjs', import.meta.url))
const run = (fault: string) =>
  runLoad({
    target: 'cache:?nodes=1&threads=0',
    workload,
    parameters: { fault },
    processes: 2,
    arrivals: 200,
    requests: 200,
  })

describe.runIf(process.platform === 'linux')('a run with client processes', () => {
  it('passes while deletes race with loads', async () => {
    expect(await run('none')).toMatchObject({ problems: [], check: { staleReads: 0 } })
  })

  it('fails if one process is served a value that another has deleted', async () => {
    const { verdict, problems } = await run('stale')
    expect([verdict, problems.join()]).toEqual(['failed', expect.stringContaining('served with a removed')])
  })

  it('ends with an error if a process exits', async () => {
    await expect(run('exit')).rejects.toThrow('a client process of the load generator exited with code 3')
  })
})
