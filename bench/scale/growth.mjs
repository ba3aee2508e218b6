// Which costs grow with the data? Runs the same steps at each size of `--keys` (default 100000,1000000), and
// compares them with lmdb, SQLite and the bare RocksDB binding. Every step is a new process
// (growth-worker.mjs), so that its CPU time, memory and I/O are its own. Byte counts come from /proc/self/io,
// so they are only reported on Linux.
//
//     --memory MIB       the memory of a node (16), or `default`
//     --crashes N        the number of crashes (10)
//     --idle SECONDS     the length of the idle measurement (60)
//     --expiring N       the keys that expire per second (5000)
//     --loaders N        the number of `putMany` calls in flight (1)
//     --index early      declare the index before the load
//     --only STEP,STEP   run only these steps (see `steps` and `fixedSteps`)
//     --dir PARENT       where to create the data directories
//     --keep PARENT      keep the filled directories there, and reuse them in later runs
//     --build DIST       measure another build
// --store sqlite measures ringspun on its SQLite store.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { diskDirectory, median, table } from '../tools.mjs'

const worker = fileURLToPath(new URL('growth-worker.mjs', import.meta.url))

/**
 * Runs one task of the worker, and returns its results. The worker is then killed, which is a crash for a
 * task that leaves requests running.
 */
async function inProcess(task, settings) {
  const child = fork(worker, [task, JSON.stringify(settings)])
  const exited = once(child, 'exit')
  const failed = exited.then(([code]) => Promise.reject(new Error(`${task} exited with code ${code}`)))
  const [figures] = await Promise.race([once(child, 'message'), failed])
  child.kill('SIGKILL')
  await exited
  return figures
}

/** Each restart runs under load, and is itself killed under load. Returns medians, maxima and failures. */
async function crashRepeatedly(task, settings, crashes) {
  await inProcess('work', settings)
  const restarts = []
  for (let crash = 0; crash < crashes; crash++) restarts.push(await inProcess(task, settings))
  const figures = {}
  for (const name of Object.keys(restarts[0])) {
    const values = restarts.map((restart) => restart[name])
    if (name.endsWith('failed')) figures[name] = values.reduce((sum, value) => sum + value, 0)
    else figures[name] = median(values)
    if (name.endsWith(', ms')) figures[`${name}, worst`] = Math.max(...values)
  }
  return figures
}

/** The steps for each size, in order. All of them use the directory that `load` has filled. */
const steps = {
  requests: (settings) => inProcess('requests', settings),
  crashes: (settings) => crashRepeatedly('recover', settings, settings.crashes),
  idle: async (settings) => {
    await inProcess('addSessions', settings)
    return inProcess('idle', settings)
  },
  ranges: async (settings) => {
    const indexed = { ...settings, isIndexed: true }
    const built = settings.isIndexed ? {} : await inProcess('buildIndex', indexed)
    const clean = await inProcess('firstRange', { ...indexed, after: 'a clean close' })
    const crashed = { ...indexed, after: 'kill -9', keepsWorking: true }
    return {
      ...built,
      ...clean,
      ...(await crashRepeatedly('firstRange', crashed, Math.min(3, settings.crashes))),
    }
  },
}

/** The steps that do not depend on the size. Each has a new directory. */
const fixedSteps = ['emptyDirectory', 'cacheStart', 'indexedPuts', 'largeValues', 'blobFiles', 'expiry']
const peers = ['lmdb', 'SQLite', 'binding']

export async function run({ seconds, options }) {
  const sizes = (options.keys ?? '100000,1000000').split(',').map(Number)
  const isWanted = (step) => options.only?.split(',').includes(step) ?? true
  const { dir: parent, remove } = diskDirectory(options.dir)
  const common = {
    dir: `${parent}/data`,
    build: resolve(options.build ?? fileURLToPath(new URL('../../dist', import.meta.url))),
    memory: options.memory === 'default' ? undefined : Number(options.memory ?? 16) * 2 ** 20,
    engine: options.store,
    crashes: Number(options.crashes ?? 10),
    idleSeconds: Number(options.idle ?? 60),
    loaders: Number(options.loaders ?? 1),
    isIndexed: options.index === 'early',
    expiring: Number(options.expiring ?? 5_000),
    seconds,
  }
  const results = {}
  const record = async (column, measure) => {
    const figures = await measure()
    results[column] = { ...results[column], ...figures }
    // A full run takes a long time, so it reports as it goes.
    console.log(
      `${column}: ${JSON.stringify(figures, (_, value) => (value?.toFixed ? +value.toFixed(2) : value))}`,
    )
  }
  const clear = () => rmSync(common.dir, { recursive: true, force: true })
  try {
    for (const keys of sizes) {
      const dir = options.keep ? resolve(options.keep, `${keys}-keys`) : common.dir
      const settings = { ...common, dir, keys, store: 'ringspun' }
      const wanted = Object.keys(steps).filter(isWanted)
      if ((wanted.length > 0 || isWanted('load')) && !existsSync(dir))
        await record(`${keys} keys`, () => inProcess('load', settings))
      for (const step of wanted) await record(`${keys} keys`, () => steps[step](settings))
      clear()
      for (const store of isWanted('peers') ? peers : []) {
        for (const task of ['load', 'requests'])
          await record(`${store}, ${keys}`, () => inProcess(task, { ...common, keys, store }))
        clear()
      }
    }
    for (const step of fixedSteps.filter(isWanted)) {
      await record('any size', () => inProcess(step, common))
      clear()
    }
  } finally {
    remove()
  }
  print(results)
  return results
}

function print(results) {
  const columns = Object.entries(results).filter(([, figures]) => Object.keys(figures).length > 0)
  const names = new Set(columns.flatMap(([, figures]) => Object.keys(figures)))
  if (names.size === 0) return
  console.log()
  table(
    [...names].map((name) => ({
      figure: name,
      ...Object.fromEntries(columns.map(([column, figures]) => [column, figures[name] ?? ''])),
    })),
  )
}
