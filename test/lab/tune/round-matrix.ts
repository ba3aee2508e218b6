// A matrix with round numbers for four nodes. Each additional replica adds 1 ms to a write, and the disk adds
// 5 ms.

import type { MatrixRow, QuorumMatrix } from '../../../dist/lab/tune/matrix.js'
import { isStrict, settingsOf, survivedBy } from '../../../dist/lab/tune/settings.js'

const nodes = 4
const all = (ms: number) => ({ p50: ms, p99: ms, p999: ms, count: 100_000, p999Interval: [ms, ms] as const })
const rows = settingsOf(nodes).map((setting): MatrixRow => {
  const { n, r, w, dw } = setting
  const stale = isStrict(setting) ? 0 : (n - w) / 10
  const writes = all(w + (dw > 0 ? 5 : 0))
  const survived = survivedBy(setting, nodes)
  return { ...setting, reads: all(r / 10), writes, isMeasured: true, stale: [stale, stale / 100], survived }
})
export const matrix: QuorumMatrix = {
  ...{ nodes, cores: 2, conflicts: 'last-write-wins', staleAfterMs: [0, 10] },
  ...{ puts: 0, gets: 0, failures: 0, warnings: [], rows },
  oneWay: { write: all(0.2), acknowledge: all(0.1) },
}
