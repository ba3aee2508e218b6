// Leads all nodes through the overdue deletions at a graceful shutdown, on threads and in the simulator. A
// program that runs for seconds would otherwise never finish them (docs/internals/reaping.md).
//
// Invariant: no node starts to reap before every node is sealed and has no hints.

/**
 * The steps, each of which ends with a yes or no.
 * - `sweep`: deletes the rows of cleared buckets and of caches over their budgets. Are dead objects overdue?
 * - `settle`: waits for hint deliveries and catch-up. Have they finished?
 * - `seal`: stops accepting copies for good, and flushes. Is the node still free of hints?
 * - `reap`: runs the reaper's final round. Did it finish?
 */
export type CleanupStep = 'sweep' | 'settle' | 'seal' | 'reap'

/** Runs a step on one node. A node that fails must report false. */
export type StepRunner = (step: CleanupStep, done: (result: boolean) => void) => void

/** `nodes` must include every node of the cluster. */
export function cleanUp(nodes: readonly StepRunner[], done: () => void): void {
  const run = (step: CleanupStep, needed: 'some' | 'every', next: () => void) => {
    const results: boolean[] = []
    for (const node of nodes)
      node(step, (result) => {
        if (results.push(result) < nodes.length) return
        if (results[needed](Boolean)) next()
        else done()
      })
  }
  const reap = () => run('reap', 'every', done)
  const seal = () => run('seal', 'every', reap)
  run('sweep', 'some', () => run('settle', 'every', seal))
}
