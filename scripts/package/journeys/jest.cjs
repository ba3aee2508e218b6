// An application's Jest tests, with the cluster of the testing guide and with the default one.

const { Cluster } = require('ringspun')

// Jest's own limit of 5 seconds is too short for a busy CI machine.
jest.setTimeout(30_000)

test.each([{ threads: 0 }, {}])('a cluster with the options %j', async (options) => {
  const cluster = await Cluster.open(options)
  const users = cluster.bucket('users', { conflicts: 'last-write-wins' })
  await users.put('ann', { visits: 1 })
  await users.update('ann', ({ visits }) => ({ visits: visits + 1 }))
  const listed = []
  for await (const { key, value } of users.entries({ keyType: 'text' })) listed.push([key, value])
  expect(listed).toEqual([['ann', { visits: 2 }]])
  expect(await cluster.cache('pages').getOrSet('home', () => 'page')).toBe('page')
  expect(await cluster.lock('report', () => 'done')).toBe('done')
  await users.clear()
  expect(await users.count()).toBe(0)
  await cluster.close()
})
