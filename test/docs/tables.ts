// The parts of the reference that are generated from the source: limits, errors, metrics and command help.
// `UPDATE_README=1 npx vitest run test/docs/readme.test.ts` regenerates them.

import { readFileSync } from 'node:fs'
import { vi } from 'vitest'
import { errorTable } from '../../dist/base/errors.js'
import { limits } from '../../dist/base/limits.js'
import { run } from '../../dist/cli/run.js'
import { clusterMetrics } from '../../dist/monitor/cluster-metrics.js'
import { textOf } from './pages.js'

const limitsSource = new URL('../../src/base/limits.ts', import.meta.url)

/** The page selects the limits that matter to users. Their values and meanings come from the source. */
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

/** Returns the first sentence of each limit's doc comment. */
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

export function metricsTable(): string {
  const rows = clusterMetrics.map(({ name, type, labels, help }) => {
    const names = labels.map((label) => `\`${label}\``).join(', ')
    return `| \`${name}\` | ${type} | ${names} | ${help.replaceAll('|', '\\|')} |`
  })
  return ['| Metric | Type | Labels | Description |', '|---|---|---|---|', ...rows].join('\n')
}

async function helpOf(...command: string[]): Promise<string> {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
  // Each run adds an error listener to both streams.
  const listeners = [process.stdout, process.stderr].map((it) => vi.spyOn(it, 'on').mockReturnValue(it))
  const { exitCode } = process
  try {
    await run([...command, '--help'])
    return write.mock.calls.map(([text]) => text).join('')
  } finally {
    for (const spy of [write, ...listeners]) spy.mockRestore()
    process.exitCode = exitCode
  }
}

const textBlock = (text: string) => `\`\`\`text\n${text}\`\`\``

/** Renders the overview of the commands, and the options with which they reach a cluster. */
export async function commandReference(): Promise<string> {
  const connection = /^ {2}--dir [\s\S]+?^ {2}--tls-key .+\n/m.exec(await helpOf('status'))?.[0]
  if (connection === undefined) throw new Error('the help of status lists no connection options')
  return [textBlock(await helpOf()), '## Connection options', textBlock(connection)].join('\n\n')
}
