// The application in a pod. It opens a cluster, and executes the test's calls without waiting for readiness.

import { fileURLToPath, pathToFileURL } from 'node:url'

const { build, dir, shared } = JSON.parse(process.env.POD)
const { Cluster } = await import(pathToFileURL(`${build}/dist/ringspun.js`).href)
process.once('disconnect', () => process.exit())

const logged = []
const cluster = await Cluster.open({
  ...{ dir, shared, nodes: 1, threads: 0, partitions: 4, reapAfterMs: 2_000, timeout: 60_000 },
  home: fileURLToPath(new URL('./home.mjs', import.meta.url)),
  log: (_level, text) => logged.push(text),
})
const bucket = cluster.bucket('shop', { home: 'all', conflicts: 'last-write-wins' })

const calls = {
  put: async (key, home) => void (await bucket.put(key, [key], { home })),
  delete: async (key, home) => void (await bucket.delete(key, { home })),
  append: async (key, item) =>
    void (await bucket.update(key, (items = []) => [...items, item], { home: true })),
  read: async (keys, home) => (await bucket.getMany(keys, { home })).map(({ value }) => value ?? []),
  clear: () => bucket.clear(),
  count: () => bucket.count(),
  close: () => cluster.close().then(() => logged),
}

process.on('message', ({ id, call, args }) =>
  calls[call](...args).then(
    (result) => process.send({ id, result }),
    (error) => process.send({ id, error: error.message }),
  ),
)
process.send({ id: 0 })
