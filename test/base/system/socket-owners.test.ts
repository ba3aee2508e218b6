// Finding the user at the other end of a local TCP connection.

import { endianness } from 'node:os'
import { describe, expect, test } from 'vitest'
import { SocketOwners } from '../../../dist/base/system/socket-owners.js'
import { socketsIn } from '../../../dist/base/system/socket-table.js'

const ends = { localAddress: '127.0.0.1', localPort: 0x1cd3, remoteAddress: '127.0.0.1', remotePort: 0xa000 }
const row = (peer: string, own: string, user: number, inode: number) =>
  `   7: ${peer}:A000 ${own}:1CD3 01 00000000:00000000 00:00000000 00000000  ${user}        0 ${inode} 1 0\n`
const withTables = (tcp: string, tcp6 = '') =>
  new SocketOwners(async (path) => (path.endsWith('6') ? tcp6 : tcp))
const [four, mapped, six] = [
  '0100007F',
  '0000000000000000FFFF00000100007F',
  '00000000000000000000000001000000',
]

test('each row of a table gives the ports, the queues and the user of its socket', () => {
  const busy = row(four, four, 1000, 5).replace('00000000:00000000', '00010000:0000002A')
  expect(socketsIn(`  sl  local_address rem_address\n${busy}${row(six, six, 0, 0)}`)).toEqual([
    { ports: '40960 7379', sending: 65_536, received: 42, user: 1000 },
    { ports: '40960 7379', sending: 0, received: 0, user: undefined },
  ])
})

describe.skipIf(endianness() !== 'LE')('the owner of a peer', () => {
  test('is found for IPv4, IPv6 and mapped addresses', async () => {
    const dual = { ...ends, localAddress: '::ffff:127.0.0.1', remoteAddress: '::ffff:127.0.0.1' }
    expect(await withTables(row(four, four, 1000, 5)).peerOf(ends)).toBe(1000)
    expect(await withTables(row(four, four, 0, 5)).peerOf(dual)).toBe(0)
    expect(await withTables('', row(mapped, mapped, 33, 5)).peerOf(ends)).toBe(33)
    const onSix = { ...ends, localAddress: '::1', remoteAddress: '::1' }
    expect(await withTables(row(four, four, 0, 5), row(six, six, 34, 5)).peerOf(onSix)).toBe(34)
  })

  test('is not the owner of the same ports on another address', async () => {
    expect(await withTables(row('0200007F', four, 0, 5) + row(four, four, 33, 6)).peerOf(ends)).toBe(33)
  })

  test('is unknown once the peer has closed its socket, or if the table cannot be read', async () => {
    expect(await withTables(row(four, four, 0, 0)).peerOf(ends)).toBeUndefined()
    expect(await new SocketOwners(() => Promise.reject(new Error('EMFILE'))).peerOf(ends)).toBeUndefined()
  })

  test('comes from a read that started after the question, which waiting questions share', async () => {
    let reads = 0
    let later: Promise<(number | undefined)[]> | undefined
    const owners = new SocketOwners(async () => {
      const user = ++reads
      await Promise.resolve()
      later ??= Promise.all([owners.peerOf(ends), owners.peerOf(ends)])
      return row(four, four, user, 5)
    })
    expect([await owners.peerOf(ends), await later, reads]).toEqual([1, [2, 2], 2])
  })
})
