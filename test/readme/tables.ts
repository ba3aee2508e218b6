// The tables of the manual that are made from the source: limits from base/limits.ts with their comments, and error codes from
// base/errors.ts. `UPDATE_README=1 npx vitest run test/readme.test.ts` writes them anew.

import { readFileSync } from 'node:fs'
import { errorTable } from '../../src/base/errors.js'
import { limits } from '../../src/base/limits.js'
import { textOf } from './pages.js'

const limitsSource = new URL('../../src/base/limits.ts', import.meta.url)

/** The page names the limits that users meet. Their values and meanings come from the source. */
export function limitsTable(): string {
  const comments = limitComments()
  const values: Readonly<Record<string, number>> = limits
  const named = [...textOf('docs/reference/limits.md').matchAll(/^\| `(\w+)` \|/gm)].map(
    ([, name]) => name as string,
  )
  const rows = named.map((name) => {
    return `| \`${name}\` | ${quantity(name, values[name] as number)} | ${comments.get(name) ?? ''} |`
  })
  return ['| Limit | Value | Meaning |', '|---|---|---|', ...rows].join('\n')
}

/** The comment above each limit, its first sentence. */
function limitComments(): Map<string, string> {
  const text = readFileSync(limitsSource, 'utf8')
  const found = new Map<string, string>()
  for (const [, comment, name] of text.matchAll(/\/\*\*\s((?:(?!\*\/)[\s\S])+?)\s\*\/\s+(\w+):/g)) {
    const line = (comment as string).replaceAll(/^\s*\* /gm, '').replaceAll(/\s+/g, ' ')
    const sentence = line.split(/(?<=[^.])\. /)[0] as string
    found.set(name as string, sentence.replace(/\.$/, '').replaceAll('|', '\\|'))
  }
  return found
}

function quantity(name: string, value: number): string {
  if (name.includes('Bytes')) {
    if (value % (1024 * 1024) === 0) return `${value / (1024 * 1024)} MiB`
    if (value % 1024 === 0) return `${value / 1024} KiB`
  }
  if (name.includes('Ms')) {
    const units = { days: 86_400_000, h: 3_600_000, min: 60_000 }
    const found = Object.entries(units).find(([, ms]) => value % ms === 0)
    return found === undefined ? `${value / 1000} s` : `${value / found[1]} ${found[0]}`
  }
  return value.toLocaleString('en')
}

export function errorsTable(): string {
  const rows = Object.entries(errorTable).map(
    ([code, { outcome, remedy }]) => `| \`${code}\` | ${outcome} | ${remedy} |`,
  )
  return ['| Code | Outcome | Remedy |', '|---|---|---|', ...rows].join('\n')
}
