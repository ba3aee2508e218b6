// Does more load complete fewer writes? Each row uses a new process and cluster, with siblings by default.
// A burst starts all its writes at once. A sustained run measures the capacity with 256 callers, offers a
// multiple of it for 12 seconds, and then a fifth of it. Its share is the writes stored per second in the
// last six seconds, divided by the capacity, and it has recovered when a write takes under 200 ms again.
//
//     --only REGEXP     selects among burst, sustained and fairness
//     --kinds REGEXP    selects among put, sibling, counter, update, transaction, delete and set
//     --count N         the size of a burst, default 20000
//     --times N         the multiple of the capacity, default 2
//     --transport NAME  threads (default), shared or socket
//     --senders N       the processes that flood in `fairness`, default 4, beside one that writes every 50 ms
//     --earlier COMMIT  also runs that commit or built checkout

import { stopHolder } from '../../dist/processes/reach-holder.js'
import { checkOptions, selectNames, UsageError, wholeNumber } from '../arguments.mjs'
import { buildsToCompare } from '../builds.mjs'
import { diskDirectory, table, temporaryDirectory } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'
import { kinds, transports } from './overload-workloads.mjs'

const script = new URL('overload-worker.mjs', import.meta.url)

export async function run({ options }) {
  checkOptions(options, ['only', 'kinds', 'count', 'times', 'transport', 'senders', 'earlier', 'dir'])
  const { transport = 'threads' } = options
  if (!Object.hasOwn(transports, transport))
    throw new UsageError(`--transport must be one of ${Object.keys(transports).join(', ')}`)
  const settings = {
    transport,
    count: wholeNumber('count', options.count ?? 20_000, 1),
    times: wholeNumber('times', options.times ?? 2, 1),
    senders: wholeNumber('senders', options.senders ?? 4, 1),
  }
  const { dir, remove } = diskDirectory(options.dir)
  const results = {}
  try {
    const builds = buildsToCompare(options.earlier, dir)
    for (const mode of selectNames(Object.keys(modes), options.only)) {
      results[mode] = []
      for (const kind of selectNames(Object.keys(kinds), options.kinds))
        for (const [name, build] of builds)
          results[mode].push({
            kind,
            build: name,
            ...(await runRow(mode, dir, { ...settings, kind, build })),
          })
      console.log(`\n${mode}`)
      table(results[mode])
    }
  } finally {
    remove()
  }
  return results
}

async function runRow(mode, parent, settings) {
  const { dir, remove } = temporaryDirectory(parent)
  const workers = []
  const open = async (more) => {
    const worker = startWorker(script)
    workers.push(worker)
    await worker.call('open', { ...settings, dir, sender: workers.length, ...more })
    return worker
  }
  try {
    return await modes[mode](open, settings)
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()))
    await stopHolder(`${dir}/data`)
    remove()
  }
}

const modes = {
  burst: async (open, { count }) => (await open()).call('burst', count),
  sustained: async (open, { times }) => (await open()).call('sustained', times),
  /** The flooding processes together offer `times` the capacity that they reach together. */
  async fairness(open, { senders, times, transport }) {
    const shared = { transport: transport === 'threads' ? 'shared' : transport }
    const quiet = await open(shared)
    const flooding = []
    for (let at = 0; at < senders; at++) flooding.push(await open(shared))
    const sum = (numbers) => numbers.reduce((total, each) => total + each, 0)
    const capacity = sum(await Promise.all(flooding.map((each) => each.call('capacity', 256 / senders))))
    const floods = Promise.all(flooding.map((each) => each.call('flood', (times * capacity) / senders)))
    const [rates, trickled] = await Promise.all([floods, quiet.call('trickle')])
    const total = (outcome) => sum(rates.map((rate) => rate[outcome]))
    const [stored, refused, indeterminate] = ['stored', 'refused', 'indeterminate'].map(total)
    return { capacity, stored, refused, indeterminate, share: (stored / capacity).toFixed(2), ...trickled }
  },
}
