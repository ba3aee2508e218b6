// Tests the operator commands against a running cluster, with table output and with --json.

import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { Connection, expectRefused, ringspun, serve, temporary } from './helpers.js'

describe('the operator commands', () => {
  test('make-exact converts the buckets and databases of a server, and refuses siblings', async () => {
    const serving = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '8', '--memory', '32')
    const connection = await Connection.open(serving.port)
    const ask = (...args: string[]) => ringspun('make-exact', ...args, '--port', String(serving.port))
    await connection.say('RS.BUCKET', 'carts', 'CONFLICTS', 'siblings', 'W', '3')
    for (const item of ['milk', 'tea']) await connection.say('RS.PUT', 'carts', 'ann', item)
    await connection.say('RS.BUCKET', '@1', 'EXACT', 'no', 'DW', '0')
    await connection.say('SELECT', '1')
    await connection.say('INCRBY', 'visits', '5')
    expectRefused(ask('carts'), 1, /"ann" has unmerged siblings.*--keep-latest/s)
    expectRefused(ask('crats'), 64, /has no bucket crats/)
    expect(ask('carts', '--keep-latest')).toMatchObject({ status: 0, stdout: 'bucket carts is exact\n' })
    expect(String(await connection.say('RS.GET', 'carts', 'ann'))).not.toContain('milk')
    expect(JSON.parse(ask('@1', '--json').stdout)).toEqual({ bucket: '@1', exact: true })
    expect(String(await connection.say('RS.BUCKET', '@1', 'N', '1'))).toContain('exact')
    expect(String(await connection.say('INCR', 'visits'))).toContain('6')
  })

  test('make-exact converts a bucket of a closed directory', async () => {
    const options = { dir: temporary(), nodes: 3, threads: 0, partitions: 8, log: () => {} }
    const before = await Cluster.open(options)
    await before.bucket('carts', { conflicts: 'siblings' }).put('ann', 'milk')
    await before.close()
    expect(ringspun('make-exact', 'carts', '--dir', options.dir)).toMatchObject({ status: 0 })
    const after = await Cluster.open(options)
    onTestFinished(() => after.close())
    expect((await after.bucket('carts', { exact: true }).get('ann')).value).toBe('milk')
  })

  test('ring, nodes, hints, repair and verify print tables and JSON', async () => {
    const serving = await serve('--dir', temporary(), '--nodes', '4', '--partitions', '16', '--memory', '32')
    const connection = await Connection.open(serving.port)
    await Promise.all(Array.from({ length: 100 }, (_, i) => connection.say('SET', `k${i}`, 'v')))
    const ask = (...args: string[]) => ringspun(...args, '--port', String(serving.port))
    // A node that was slow receives its writes later, from hints.
    const report = async (command: string) => JSON.parse(String(await connection.say(command)))
    await expect.poll(() => report('RS.VERIFY')).toMatchObject({ equal: true })
    await expect.poll(() => report('RS.HINTS')).toEqual([])

    const ring = ask('ring', '--partitions')
    expect(ring).toMatchObject({ status: 0, stderr: '' })
    expect(ring.stdout).toMatch(
      /^ring epoch 1 {2}16 partitions {2}3 replicas by default {2}hash halfsip {2}balance 1\.000$/m,
    )
    expect(ring.stdout).toMatch(/^ *1 +4 +12$/m)
    expect(ring.stdout).toMatch(/^ *15( +\d)( \d){2}$/m)
    const asJson = JSON.parse(ask('ring', '--json').stdout) as { preferences: number[][] }
    expect(asJson.preferences).toHaveLength(16)
    for (const list of asJson.preferences) expect([...list].sort()).toEqual([1, 2, 3, 4])

    const nodes = ask('nodes')
    expect(nodes.stdout.trimEnd().split('\n')).toHaveLength(5)
    const states = () => JSON.parse(ask('nodes', '--json').stdout) as { node: number; state: string }[]
    await expect
      .poll(() => states().map(({ node, state }) => [node, state]))
      .toEqual([1, 2, 3, 4].map((node) => [node, 'up']))

    expect(ask('hints').stdout).toBe('there are no hints\n')
    expect(ask('hints', '--pause', '2').stdout).toMatch(/^ *1 +2 +0 +0 B +0 ms +yes$/m)
    expect(JSON.parse(ask('hints', '--resume', '2', '--json').stdout)).toEqual([])
    expect(ask('hints', '--drop', '2')).toMatchObject({ status: 0, stderr: '' })
    expectRefused(
      ask('hints', '--drop', '9'),
      64,
      /^ringspun: node must be the number of a node \(1 2 3 4\), got 9$/m,
    )
    expectRefused(
      ask('plan', 'leave', '9'),
      69,
      /^ringspun: .*9[^(]*\n.*check the cluster's current members.*\(membership-invalid\)$/m,
    )
    expectRefused(ask('hints', '--drop', '1', '--pause', '1'), 64, /cannot be combined/)

    const verify = ask('verify')
    expect(verify).toMatchObject({ status: 0, stderr: '' })
    expect(verify.stdout).toMatch(/^all replicas are equal \(16 partitions/)
    expect(JSON.parse(ask('verify', '--json').stdout)).toMatchObject({
      equal: true,
      listed: 200,
      differing: 0,
    })
    expect(JSON.parse(ask('verify', '--trees', '--json').stdout)).toMatchObject({ equal: true, listed: 0 })
    expect(ask('repair').stdout).toMatch(/^node +pairs compared +objects repaired +hints lost$/m)
    expect(ask('repair', '--now').stdout).toMatch(
      /^all replicas are equal[\s\S]*0 objects copied to repair them, 0 B$/m,
    )
    await serving.end('SIGTERM')
  })
})
