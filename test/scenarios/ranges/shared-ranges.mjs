// A reader in another process. It reports what its ranges returned, and how many requests they sent.

import { Cluster } from '../../../dist/index.js'

const cluster = await Cluster.open({ dir: process.argv[2], shared: true, timeout: 60_000 })
const bucket = cluster.bucket('rows')
const { requests } = cluster.core.current
const { send } = requests
let sent = 0
requests.send = (...given) => {
  sent++
  return send.apply(requests, given)
}
process.on('message', async (wanted) => {
  sent = 0
  const { entries } = await bucket.range({ ...wanted, values: false })
  process.send({ entries: entries.length, sent })
})
process.on('disconnect', () => cluster.close())
process.send('ready')
