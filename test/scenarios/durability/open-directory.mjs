// The second process in tests of the directory lock. It opens the given directory and prints the outcome.

import { Cluster } from '../../../dist/ringspun.js'

try {
  const cluster = await Cluster.open({ dir: process.argv[2], log: () => {} })
  await cluster.close()
  process.stdout.write('opened\n')
} catch (error) {
  process.stdout.write(`${error.code} ${error.outcome}\n`)
}
