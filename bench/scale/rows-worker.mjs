// One thread of bench/scale/rows.mjs. It opens a node's store as the node would, and reads all its objects
// page by page for each request.

import { parentPort, workerData } from 'node:worker_threads'
import { openRocksStore } from '../../dist/storage/rocksdb/rocksdb-store.js'

const pageRows = 4096
const store = await new Promise((resolve, reject) => {
  openRocksStore(workerData, {}, (error, opened) => (error === undefined ? resolve(opened) : reject(error)))
})

parentPort.on('message', async (what) => {
  if (what === 'end') store.close(() => process.exit())
  else parentPort.postMessage(await readAll())
})
parentPort.postMessage('ready')

async function readAll() {
  let count = 0
  for (let after = 'o'; after !== undefined;) {
    const rows = await page(after)
    count += rows.length
    after = rows.length < pageRows ? undefined : rows.at(-1).row
  }
  return count
}

function page(after) {
  return new Promise((resolve, reject) => {
    store.walk(after, 'p', pageRows, (error, rows) => (error === undefined ? resolve(rows) : reject(error)))
  })
}
