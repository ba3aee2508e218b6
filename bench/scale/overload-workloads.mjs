// The kinds of writes in overload.mjs, and the ways in which a process reaches its cluster.

const keys = 200_000
const users = (cluster) => cluster.bucket('users', { conflicts: 'last-write-wins' })

/** Each kind opens its bucket or cache, and makes the write with the given number. */
export const kinds = {
  put: { open: users, write: (bucket, id) => bucket.put(`user-${id % keys}`, { id }) },
  sibling: {
    open: (cluster) => cluster.bucket('carts'),
    write: (bucket, id) => bucket.put(`cart-${id}`, { id }),
  },
  counter: { open: users, write: (bucket, id) => bucket.counter(`page-${id % keys}`).add() },
  update: { open: users, write: (bucket, id) => bucket.update(`user-${id % keys}`, (sum = 0) => sum + 1) },
  transaction: {
    open: (cluster) => ({ cluster, stock: cluster.bucket('stock', { exact: true }) }),
    write({ cluster, stock }, id) {
      const pair = [`item-${id % keys}`, `order-${id % keys}`].map((key) => [stock, key])
      return cluster.update(pair, ([sold = 0]) => [sold + 1, id])
    },
  },
  delete: { open: (cluster) => cluster.bucket('carts'), write: (bucket, id) => bucket.delete(`cart-${id}`) },
  set: {
    open: (cluster) => cluster.cache('pages'),
    write: (cache, id) => cache.set(`page-${id % keys}`, { id }),
  },
}

export const transports = {
  threads: {},
  shared: { shared: { lingerMs: 0 } },
  socket: { shared: { lingerMs: 0, memory: 'socket' } },
}
