// The pages of the documentation.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../..', import.meta.url))

const pagesOf = (folder: string) =>
  readdirSync(join(root, folder))
    .filter((name) => name.endsWith('.md'))
    .map((name) => `${folder}/${name}`)

/** What a user reads. */
export const manual = [
  'README.md',
  ...['docs', 'docs/guides', 'docs/operations', 'docs/reference'].flatMap(pagesOf),
]
export const pages = [
  ...manual,
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  ...pagesOf('docs/internals'),
]
export const textOf = (page: string) => readFileSync(join(root, page), 'utf8')
