// Records the code behind the numbers in src/version.ts (docs/internals/releases.md). If a file has changed,
// either raise its number, or name the file to state that no other release can observe the change:
//
//     node scripts/upgrades/record-formats.mjs [src/transactions/resolver.ts ...]

import { writeFileSync } from 'node:fs'
import { formatsOf, readSources, recordedFormats, recordFile, unannouncedChanges } from './formats.mjs'

const current = formatsOf(readSources())
const changes = unannouncedChanges(current, recordedFormats())
const unexplained = changes.filter(({ path }) => !process.argv.includes(`src/${path}`))
for (const { name, path } of unexplained)
  console.error(`src/${path} has changed: raise ${name} in src/version.ts`)
if (unexplained.length > 0) process.exit(1)
writeFileSync(recordFile, `${JSON.stringify(current, null, 2)}\n`)
