// Do the home, the memory and the start of a pod level off while visitors come and go? Each visitor leaves a
// session and a rate limiter's window, which live for 10 seconds. After each round, a new pod replaces the
// oldest one, and every second one is killed. The home has default settings, and `reapAfterMs` is one round.
// The options are `--rounds 20`, `--seconds 60` per round, `--visitors 100` per second and `--pods 2`.
// With `--lasting 1`, one of the pods is never replaced. `--servers 3` runs a NATS cluster, and
// `--keys 100000` adds permanent keys, which every new pod must download. A visit's latency counts from the
// moment at which it was due.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { startNats } from '../../scripts/servers/nats.mjs'
import { until } from '../../scripts/servers/program.mjs'
import { checkOptions, UsageError, wholeNumber } from '../arguments.mjs'
import { diskDirectory, table } from '../tools.mjs'

const defaults = { rounds: 20, seconds: 60, visitors: 100, pods: 2, servers: 1 }

export async function run({ options }) {
  checkOptions(options, [...Object.keys(defaults), 'lasting', 'keys', 'dir'])
  const [rounds, seconds, visitors, count, servers] = Object.entries(defaults).map(([name, value]) =>
    wholeNumber(name, options[name] ?? value, 1),
  )
  const lasting = wholeNumber('lasting', options.lasting ?? 0, 0)
  const keys = wholeNumber('keys', options.keys ?? 0, 0)
  if (lasting >= count) throw new UsageError('--lasting must be less than --pods')
  const { dir, remove } = diskDirectory(options.dir)
  const nats = await startNats(dir, servers)
  if (nats === undefined) return []
  const task = { servers: nats.connection.getServer(), reapAfterMs: 1000 * seconds, rate: visitors / count }
  const [pods, rows, allBetween, allDuring] = [[], [], [], []]
  const report = () => Promise.all(pods.map((pod) => pod.ask('report')))
  const start = (name, more) => {
    pods.push(startPod({ ...task, ...more, dir: `${dir}/${name}` }))
    return pods.at(-1).ready
  }
  try {
    const { streams } = await nats.jetstream.jetstreamManager(nats.connection, { checkAPI: false })
    await until('JetStream', () => streams.add({ name: 'probe', num_replicas: servers }))
    await streams.delete('probe')
    for (let at = 0; at < count; at++) await start(`first-${at}`, at === 0 && { keys })
    await Promise.all(pods.map((pod) => pod.ask('serve')))
    const startedAt = performance.now()
    for (let round = 1; round <= rounds; round++) {
      await sleep(Math.max(0, startedAt + 1000 * seconds * round - performance.now()))
      const { state } = await streams.info('shop-0')
      const between = await report()
      const readyMs = await start(`pod-${round}`)
      const during = await report()
      await pods.at(-1).ask('serve')
      await pods.splice(lasting, 1)[0].stop(round % 2 === 1 ? 'SIGKILL' : 'SIGTERM')
      allBetween.push(...between)
      allDuring.push(...during)
      rows.push({
        round: String(round),
        ...summaryOf([...between, ...during]),
        messages: state.messages,
        'stream MiB': state.bytes / 2 ** 20,
        'largest RSS MiB': Math.max(...during.map(({ rss }) => rss)) / 2 ** 20,
        'ready after ms': readyMs,
      })
      console.log(`round ${round}: ${state.messages} messages`)
    }
    table(rows)
    table([
      { downloads: 'between', ...summaryOf(allBetween) },
      { downloads: 'during', ...summaryOf(allDuring) },
    ])
    return rows
  } finally {
    await Promise.all(pods.map((pod) => pod.stop('SIGKILL')))
    await nats.close()
    remove()
  }
}

function summaryOf(reports) {
  const sorted = reports.flatMap(({ latencies }) => latencies).sort((a, b) => a - b)
  return {
    visitors: String(sorted.length),
    failed: String(reports.reduce((total, { failed }) => total + failed, 0)),
    'p99 ms': sorted[Math.ceil(0.99 * sorted.length) - 1] ?? 0,
    'slowest ms': sorted.at(-1) ?? 0,
  }
}

function startPod(task) {
  const child = fork(new URL('shop-worker.mjs', import.meta.url), [JSON.stringify(task)])
  const exited = once(child, 'exit')
  const died = ([code, signal]) => Promise.reject(new Error(`a pod exited with ${signal ?? code}`))
  const reply = async () => (await Promise.race([once(child, 'message'), exited.then(died)]))[0]
  return {
    ready: reply(),
    ask(command) {
      child.send(command)
      return reply()
    },
    stop(signal) {
      child.kill(signal)
      return exited
    },
  }
}
