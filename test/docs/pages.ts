// Finds the pages of the documentation and the code blocks in them.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../..', import.meta.url))

const docs = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md'))
  .map((name) => `docs/${name.replaceAll('\\', '/')}`)
  .sort()

/** The pages for users, as opposed to contributors. */
export const manual = ['README.md', ...docs.filter((page) => !page.startsWith('docs/internals/'))]
export const pages = [
  'README.md',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'examples/README.md',
  ...docs,
]
export const textOf = (page: string) => readFileSync(join(root, page), 'utf8')

/** The contents of a page's fenced code blocks in one language. */
export function blocksOf(page: string, language: string): string[] {
  const block = new RegExp(`^\`\`\`${language}\\n([\\s\\S]+?)^\`\`\`$`, 'gm')
  return [...textOf(page).matchAll(block)].map(([, text]) => text as string)
}

/** The lines that a program says it prints, in the comments after its `console.log` calls. */
export function promisedOutput(program: string): string[] {
  return [...program.matchAll(/^\s*console\.log\(.+\) \/\/ (.+)$/gm)].map(([, line]) => line as string)
}
