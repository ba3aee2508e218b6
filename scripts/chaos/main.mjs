// Injects real faults into real clusters: `npm run chaos -- [ROUND[=N]...] [OPTIONS]`. Each round is repeated
// N times, and all rounds run if none is named. Prints one line per round, and skips the rounds that this
// machine cannot run. Exits with 1 if a write is lost that must not be.
//
//     --cycles N       the number of repetitions of each round
//     --short          only a few repetitions, for CI
//     --except ROUND   leave out this round; may be repeated
//     --only TEXT      in the round `stages`, only the stages whose name contains TEXT
//     --seed N         in the rounds `random-corruption` and `several-stores`, the first seed
//     --store sqlite   use the SQLite store
//     --threads N      the `threads` option of the clusters that the rounds open in their own programs

import { parseArgs } from 'node:util'
import { rounds } from './rounds.mjs'
import { commonOptions, say } from './tools.mjs'

function wrong() {
  const rule =
    'npm run chaos -- [ROUND[=N]...] [--cycles N] [--short] [--except ROUND] [--only TEXT] [--seed N] [--store sqlite] [--threads N]'
  say(`usage: ${rule}; rounds: ${Object.keys(rounds).join(', ')}`)
  process.exit(64)
}
function given() {
  const options = {
    cycles: { type: 'string' },
    short: { type: 'boolean' },
    except: { type: 'string', multiple: true, default: [] },
    only: { type: 'string' },
    seed: { type: 'string', default: '1' },
    threads: { type: 'string' },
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
if (!/^\d+$/.test(values.seed)) wrong()
commonOptions.store = values.store ?? 'rocksdb'
if (values.threads !== undefined) commonOptions.threads = Number(values.threads)
if (!values.except.every((name) => name in rounds)) wrong()
const named = (positionals.length > 0 ? positionals : Object.keys(rounds)).map((text) => {
  const [name, cycles = values.cycles] = text.split('=')
  if (!(name in rounds) || (cycles !== undefined && !(Number(cycles) > 0))) wrong()
  const [round, usual, few] = rounds[name]
  return { name, round, cycles: cycles === undefined ? (values.short ? few : usual) : Number(cycles) }
})
const wanted = named.filter(({ name }) => !values.except.includes(name))
// Each temporary directory adds an 'exit' listener.
process.setMaxListeners(1_000)
// Child processes and directories are cleaned up on 'exit', which a signal without a listener would skip.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
let failed = 0
for (const { name, round, cycles } of wanted) {
  const began = performance.now()
  let outcome
  try {
    outcome = await round(cycles, { only: values.only, seed: Number(values.seed) })
  } catch (error) {
    say(`FAILED ${name}: ${error.stack}`)
    outcome = false
  }
  if (typeof outcome === 'string') say(`skip   ${name}: ${outcome}`)
  else say(`       ${name}: ${Math.round((performance.now() - began) / 1_000)} s`)
  if (outcome === false) failed++
}
process.exit(failed > 0 ? 1 : 0)
