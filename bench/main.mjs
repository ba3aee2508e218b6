// Runs a benchmark: `npm run bench [-- NAME [--seconds S] [--OPTION VALUE]]`. Each benchmark is one file that
// answers one question. It prints a table, and writes the same data to bench/results/NAME.json. Without a
// name, the benchmarks are listed with their questions. Compare only figures from the same run, because
// machines differ and are shared.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { cpus, totalmem } from 'node:os'
import { fileURLToPath } from 'node:url'
import { positiveNumber, UsageError } from './arguments.mjs'

process.env.UV_THREADPOOL_SIZE ??= '16'

const here = fileURLToPath(new URL('.', import.meta.url))
/** The file of each benchmark, by name. The folders group them by purpose. */
const files = new Map(
  ['publish', 'compare', 'scale', 'profile'].flatMap((folder) =>
    readdirSync(`${here}/${folder}`)
      .filter((file) => !/-(worker|workloads|tables)\.mjs$/.test(file))
      .map((file) => [file.slice(0, -'.mjs'.length), `${folder}/${file}`]),
  ),
)
const names = [...files.keys()]

const options = {}
const given = []
for (let args = process.argv.slice(2); args.length > 0;) {
  const [first, ...rest] = args
  if (first.startsWith('--')) options[first.slice(2)] = rest.shift()
  else given.push(first)
  args = rest
}
const [name, ...operands] = given
if (name === undefined) {
  console.log('npm run bench -- NAME [--seconds S] [--OPTION VALUE]\n')
  for (const each of names) console.log(`  ${each.padEnd(9)}  ${question(each)}`)
  process.exit(0)
}
if (!names.includes(name)) {
  console.error(`there is no benchmark ${JSON.stringify(name)}; there are ${names.join(', ')}`)
  process.exit(64)
}

const machine = {
  cpu: cpus()[0]?.model ?? 'unknown',
  cores: cpus().length,
  memoryGiB: Math.round(totalmem() / 2 ** 30),
  node: process.version,
  platform: `${process.platform} ${process.arch}`,
}
console.log(
  `${name}: ${machine.cpu}, ${machine.cores} cores, ${machine.memoryGiB} GiB, Node ${machine.node}\n`,
)
const { run } = await import(`./${files.get(name)}`)
mkdirSync(`${here}/results`, { recursive: true })
let seconds
let results
try {
  seconds = positiveNumber('seconds', options.seconds ?? 3)
  results = await run({ seconds, options, operands, machine })
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  console.error(error.message)
  process.exit(64)
}
const file = `${here}/results/${name}.json`
writeFileSync(
  file,
  `${JSON.stringify({ name, at: new Date().toISOString(), machine, seconds, options, operands, results }, null, 2)}\n`,
)
console.log(`\nwritten to bench/results/${name}.json`)
// Some client libraries of the compared stores leave a timer running.
process.exit()

/** Returns the first sentence of a benchmark's header comment. */
function question(of) {
  const lines = readFileSync(`${here}/${files.get(of)}`, 'utf8').split('\n')
  const comment = lines.slice(
    0,
    lines.findIndex((line) => !line.startsWith('//')),
  )
  const text = comment.map((line) => line.slice(3)).join(' ')
  return /^.*?[?.](?= |$)/.exec(text)?.[0] ?? text
}
