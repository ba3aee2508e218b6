// `npm run chaos -- [ROUND[=N]...] [--cycles N] [--short] [--only TEXT]`: real faults on the real thing, N times. Without a
// name all rounds. `--short`: few times, for CI. `--only`: of `stages` those whose name has that text. Prints one line for
// each round, and skips rounds that this machine cannot run. Exits with 1 after a loss that must not happen.
// `--store sqlite` runs the clusters on the SQLite store, which needs Node.js 22.13 or later.

import { parseArgs } from 'node:util'
import { rounds } from './rounds.mjs'
import { commonOptions, say } from './tools.mjs'

function wrong() {
  const rule = 'npm run chaos -- [ROUND[=N]...] [--cycles N] [--short] [--only TEXT] [--store sqlite]'
  say(`usage: ${rule}; rounds: ${Object.keys(rounds).join(', ')}`)
  process.exit(64)
}
function given() {
  const options = {
    cycles: { type: 'string' },
    short: { type: 'boolean' },
    only: { type: 'string' },
    store: { type: 'string' },
  }
  try {
    return parseArgs({ options, allowPositionals: true })
  } catch {
    return wrong()
  }
}
const { values, positionals } = given()
if (values.store !== undefined && !['rocksdb', 'sqlite'].includes(values.store)) wrong()
commonOptions.store = values.store ?? 'rocksdb'
const wanted = (positionals.length > 0 ? positionals : Object.keys(rounds)).map((text) => {
  const [name, cycles = values.cycles] = text.split('=')
  if (!(name in rounds) || (cycles !== undefined && !(Number(cycles) > 0))) wrong()
  const [round, usual, few] = rounds[name]
  return { name, round, cycles: cycles === undefined ? (values.short ? few : usual) : Number(cycles) }
})
// One for each folder of a round.
process.setMaxListeners(1_000)
// Children and folders are removed on 'exit', which a signal without a listener would skip.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
let failed = 0
for (const { name, round, cycles } of wanted) {
  const began = performance.now()
  let outcome
  try {
    outcome = await round(cycles, values.only)
  } catch (error) {
    say(`FAILED ${name}: ${error.stack}`)
    outcome = false
  }
  if (typeof outcome === 'string') say(`skip   ${name}: ${outcome}`)
  else say(`       ${name}: ${Math.round((performance.now() - began) / 1_000)} s`)
  if (outcome === false) failed++
}
process.exit(failed > 0 ? 1 : 0)
