// One thread of bench/scale/rows.mjs: opens the store of a node as nodes do, and reads all its objects on request, as pages.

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
  for (let after = 'o'; after !== undefined; ) {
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
