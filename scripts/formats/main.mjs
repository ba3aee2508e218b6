// Compares the formats of the build with the samples in test/formats/recorded/, and prints one line for each
// difference (docs/internals/releases.md). With --record, it records the differences that the rules allow.
//
//     node scripts/formats/main.mjs [--record]

import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { load } from './build.mjs'
import * as clients from './clients.mjs'
import { messageBytes, messageFields, payloads } from './messages.mjs'
import { closeChecker } from './shapes.mjs'
import * as stored from './stored.mjs'
import { sharedTables } from './tables.mjs'

const { record } = parseArgs({ options: { record: { type: 'boolean' } } }).values
const { compatibility } = await load('base/version')

/** A sample may change only if `version` is raised. With `mayGrow`, a new sample needs no new version. */
const formats = [
  { file: 'memory', version: 'memoryFormat', parts: [sharedTables, messageBytes] },
  { file: 'messages', version: 'messageVersion', parts: [messageFields] },
  { file: 'clients', version: 'clientProtocol', parts: [...Object.values(clients), payloads], mayGrow: true },
  { file: 'stored', parts: Object.values(stored), mayGrow: true },
]

async function compare({ file, version, parts, mayGrow }) {
  const url = new URL(`../../test/formats/recorded/${file}.json`, import.meta.url)
  const recorded = JSON.parse(readFileSync(url, 'utf8'))
  const number = compatibility[version]
  const samples = {}
  for (const part of parts) Object.assign(samples, await part())
  const names = Object.keys({ ...recorded.samples, ...samples })
  const changed = names.filter((name) => samples[name] !== recorded.samples[name])
  const isAllowed = (name) => number > recorded.number || (mayGrow && !(name in recorded.samples))
  const remedy = version === undefined ? 'a stored format must not change' : `raise ${version}`
  const problems = changed
    .filter((name) => !isAllowed(name))
    .map((name) => `${remedy}: "${name}" was ${recorded.samples[name]} and is now ${samples[name]}`)
  if (number < recorded.number) problems.push(`${version} must not decrease`)
  if (problems.length > 0 || (changed.length === 0 && number === recorded.number)) return problems
  if (!record) return [`${file}.json is out of date: run node scripts/formats/main.mjs --record`]
  writeFileSync(url, `${JSON.stringify({ number, samples }, null, 2)}\n`)
  return []
}

try {
  for (const format of formats)
    for (const problem of await compare(format)) {
      console.log(problem)
      process.exitCode = 1
    }
} finally {
  closeChecker()
}
