// Runs the real client in several simulated processes. `npm run sim -- --processes` runs any other seeds, and
// `--seeds N --shrink` shows why one fails.

import { describe, expect, it } from 'vitest'
import { faultKinds, habits, loads, planOf, workloadNames } from '../../../build/simulation/processes/plan.js'
import { runProcesses } from '../../../build/simulation/processes/run-processes.js'

/** Cheap seeds that together have every workload, every habit, every load and every kind of fault. */
const seeds = [
  3, 4, 6, 17, 29, 63, 73, 89, 95, 110, 119, 137, 151, 160, 167, 168, 174, 175, 181, 187, 1_000_040,
  1_001_028, 1_002_249, 1_002_452,
]

/** Seeds that have found a fault. */
const pinned = [
  // A cache's superseded `delete` waited beyond its deadline.
  30,
  // A change behind a failed one got another timeout: with shared memory, and through the socket.
  177, 90_161, 90_317, 121_501,
  // A call joined a load whose key had been deleted while its write waited for a paused holder.
  101_669,
  // A socket client joined its own load after another process had set the key beside a paused holder.
  110_586,
  // The `clear` of a kept cache took two timeouts beside a paused holder.
  110_789,
  // The gets that the holder answered from memory kept a busy socket client's writes waiting for hung nodes.
  90_919, 998_666_125,
  // A socket client's `set` was reported as refused, although the previous holder had applied it.
  411_816,
  // The queue of one key's updates grows: steadily, beside calls with a long timeout, and after a burst.
  2_000_031, 5_000_670, 7_000_889,
  // A later call extended the default timeout of an earlier one.
  7_000_519,
  // Beside a clear, an earlier update beat a later delete.
  3_000_222,
  // After a lower n and a change to siblings, an overwritten value returned.
  3_000_230,
  // A socket client's contended transaction outlasted its timeout beside a paused holder.
  3_084_803,
  // A socket client kept the values of failed changes that it had sent to a hung holder.
  1_000_201,
  // The first put of a key reported `existed`, because a read had repaired a replica first.
  5_000_040,
  // A load's write to a slow tier kept a closed process alive.
  5_000_102,
  // Failed writes kept their values while a hung holder had yet to record their bucket.
  5_000_302,
  // A process that had closed during a handover kept waiting for the next holder.
  5_001_680,
  // A loader ran although its only call had been aborted while the tier was read.
  5_001_365,
  // A socket client's get that had missed the tier waited for a hung holder.
  909_657_078,
  // Two deletes that a clear had overtaken both reported the same value.
  7_400_675,
  // Updates that wrote nothing prolonged the timeout of calls for other keys.
  111_677,
  // Beside hung nodes, a change outlasted its deadline in its key's queue.
  1_011_498,
  // Combined sets behind a silent tier kept a closed thread alive, and a handover lost the tier's order.
  1_010_249, 1_010_205,
  // Probes, and a holder that resumed, gave a socket client's change a second timeout beside hung nodes.
  430_538, 431_078, 471_125,
  // A process that closed while it was starting the next holder stayed alive until it had attached.
  7_300_645,
  // The pause of a holder that had been killed counted as hanging nodes.
  7_600_155,
  // An invalidated entry hid the outcome of another thread's load, so a waiting call ran its own loader.
  7_600_251,
  // A process paused while its tier was storing a loaded value, and then removed that value.
  967_263_137,
  // A buffered value waited for its thread's earlier invalidations.
  774_247_109,
  // A set waited for another process's tier write, and the time of a paused holder counted as the tier's.
  185_815_095,
  // A watch missed the siblings that a change to last-write-wins had hidden.
  7_601_993,
  // Just after all nodes had paused, a put reported that its key had no value.
  7_602_944,
  // The hint that a late attempt at a delete left gave a key with a value a last event of delete.
  9_100_096,
  // A `close` refused an update that had let a put of its key pass, as the guarantees allow.
  8_810_310,
  // Slow updates ahead of a write took longer than its own timeout.
  8_821_048,
  // A socket client that had yet to learn of a clear read nothing, so its delete kept a later sibling.
  9_170_378,
  // A process's `makeExact` met another's first write, and its own put was refused as invalid.
  9_182_751,
  // A busy thread of the owner's process notices hung nodes in time.
  9_192_522,
  // Beside a hung node, aborted puts stay in flight.
  9_200_168,
  // An update waits behind one that expires, and then for the function of a later transaction.
  9_210_713,
  // The timer of a transaction that had timed out kept a closed process alive.
  9_193_347,
]

describe.runIf(process.platform === 'linux')('the simulation of processes', () => {
  it.each([...seeds, ...pinned])('seed %i keeps every guarantee', async (seed) => {
    const { violations, outcomes } = await runProcesses(seed)
    expect(violations, `npm run sim -- --processes --seeds ${seed}`).toEqual([])
    expect(outcomes.ok).toBeGreaterThan(50)
  })

  it('the fixed seeds cover every workload, every habit, every load and every kind of fault', () => {
    const plans = seeds.map((seed) => planOf(seed))
    expect(new Set(plans.flatMap(({ workloads }) => workloads))).toEqual(new Set(workloadNames))
    expect(new Set(plans.flatMap((plan) => plan.habits))).toEqual(new Set(habits))
    expect(new Set(plans.map(({ load }) => load))).toEqual(new Set(loads))
    expect(plans.some(({ isShared }) => !isShared)).toBe(true)
    expect(new Set(plans.flatMap(({ faults }) => faults.map(({ kind }) => kind)))).toEqual(
      new Set(faultKinds),
    )
  })

  it('a seed has the same history after another seed has run', async () => {
    const [seed, other] = seeds
    const first = await runProcesses(seed, { trace: true })
    expect((await runProcesses(other)).digest).not.toBe(first.digest)
    expect(await runProcesses(seed, { trace: true })).toEqual(first)
  })
})
