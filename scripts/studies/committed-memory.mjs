// How much memory does an empty cluster commit on Windows, which also charges untouched pages? Sums the
// committed private regions of this process. Run it on 64-bit Windows, or under Wine.
//
//     npm run build && node scripts/studies/committed-memory.mjs NODES

import koffi from 'koffi'
import { Cluster } from '../../dist/ringspun.js'

const virtualQuery = koffi.load('kernel32.dll').func('size_t VirtualQuery(uintptr_t, void *, size_t)')
/** The size of MEMORY_BASIC_INFORMATION, and the offsets of its fields. */
const layout = { bytes: 48, regionSize: 24, state: 32, type: 40 }
const memCommit = 0x1000
const memPrivate = 0x20000

function committedMiB() {
  const region = Buffer.alloc(layout.bytes)
  let address = 0n
  let committed = 0n
  while (virtualQuery(address, region, region.length) > 0) {
    const size = region.readBigUInt64LE(layout.regionSize)
    if (region.readUInt32LE(layout.state) === memCommit && region.readUInt32LE(layout.type) === memPrivate)
      committed += size
    address += size
  }
  return Number(committed >> 20n)
}

const nodes = Number(process.argv[2] ?? 3)
const beforeMiB = committedMiB()
const cluster = await Cluster.open({ nodes })
console.log(JSON.stringify({ nodes, beforeMiB, committedMiB: committedMiB() }))
await cluster.close()
