// Checks that the tables in the documentation match the source, and that the options, links and paths it
// mentions exist.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { layers } from '../tidy/rules.js'
import { apiReference, optionLists, optionsList } from './api-page.js'
import { unexportedTypes } from './declarations.js'
import { pages, root, textOf } from './pages.js'
import { commandReference, errorsTable, limitsTable, metricsTable } from './tables.js'

const linksOf = (page: string) =>
  [...textOf(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]+))?\)/g)].map(([, link, anchor]) => ({
    path: link === '' ? join(root, page) : join(root, dirname(page), link as string),
    anchor,
  }))

/** Returns the anchors of a page's headings. */
const headingsOf = (path: string) =>
  [...readFileSync(path, 'utf8').matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    (heading as string)
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  )

describe('the tables', () => {
  it('name every option of caches, and no other', () => {
    const types = textOf('src/client/cache/api/api.ts')
    const real = ['Lifetime', 'CacheOptions'].flatMap((name) => {
      const body = new RegExp(`^export interface ${name}\\b.+\\n([\\s\\S]+?)^}`, 'm').exec(types)?.[1] ?? ''
      return [...body.matchAll(/^ {2}readonly (\w+)\??:/gm)].map(([, option]) => option)
    })
    const section = textOf('docs/guides/cache.md').split('\n## Options\n')[1]?.split('\n## ')[0] ?? ''
    const cells = [...section.matchAll(/^\| (`[^|]+`) \|/gm)].flatMap(([, cell]) => [
      ...(cell as string).matchAll(/`(\w+)`/g),
    ])
    expect(cells.map(([, option]) => option).sort()).toEqual(real.sort())
  })

  const tables = [
    { page: 'docs/reference/limits.md', name: 'limits', table: limitsTable },
    { page: 'docs/reference/errors.md', name: 'errors', table: errorsTable },
    { page: 'docs/reference/metrics.md', name: 'metrics', table: metricsTable },
    { page: 'docs/reference/cli.md', name: 'commands', table: commandReference },
    { page: 'docs/reference/api.md', name: 'api', table: apiReference },
    ...Object.keys(optionLists).map((name) => ({
      page: 'docs/reference/options.md',
      name,
      table: () => optionsList(name),
    })),
  ]

  it.each(tables)(
    '$name in $page equals the source (UPDATE_README=1 writes it)',
    async ({ page, name, table }) => {
      const [open, close] = [`<!-- ${name} -->`, `<!-- /${name} -->`]
      const [before, rest] = textOf(page).split(open)
      const [present, after] = (rest as string).split(close)
      if (process.env['UPDATE_README'] !== undefined) {
        writeFileSync(join(root, page), `${before}${open}\n${await table()}\n${close}${after}`)
      } else {
        expect((present as string).trim()).toBe(await table())
      }
    },
    60_000,
  )

  it('cover every type that appears in a public signature', () => {
    expect(unexportedTypes()).toEqual([])
  })

  it('describe every limit', () => {
    expect(textOf('docs/reference/limits.md')).not.toMatch(/\|\s*\|$/m)
  })

  it('name every error code once', () => {
    const rows = [
      ...textOf('docs/reference/errors.md').matchAll(/^\| `([a-z-]+)` \| (refused|indeterminate) \|/gm),
    ].map(([, code]) => code)
    expect(new Set(rows).size).toBe(rows.length)
    expect(rows.length).toBeGreaterThan(20)
  })
})

describe('the documentation', () => {
  it.each(pages)('%s links only to files and headings that exist', (page) => {
    const broken = linksOf(page).filter(({ path, anchor }) => {
      if (!existsSync(path)) return true
      return anchor !== undefined && !headingsOf(path).includes(anchor)
    })
    expect(broken).toEqual([])
  })

  it.each(pages)('%s mentions only paths that exist', (page) => {
    const paths = [...textOf(page).matchAll(/`((?:src|test|docs|scripts|bench)\/[\w./-]+)`/g)]
    expect(paths.map(([, path]) => path as string).filter((path) => !existsSync(join(root, path)))).toEqual(
      [],
    )
  })

  it('lists every source folder in ARCHITECTURE.md, in import order', () => {
    const text = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8')
    const named = [...text.matchAll(/^\| `((?:src|test)\/[\w/-]+)\/` \|/gm)].map(([, folder]) => folder)
    expect(named).toEqual(layers.filter((layer) => !layer.endsWith('.ts')))
  })

  it('gives commands in the README that match package.json', () => {
    const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
      version: string
      scripts: Record<string, string>
    }
    expect(textOf('README.md')).toContain('    npm ci && npm start\n')
    expect(textOf('README.md')).toContain('    npm ci && npm test\n')
    expect(textOf('README.md')).toContain(`ringspun-${manifest.version}.tgz`)
    expect(Object.keys(manifest.scripts)).toEqual(expect.arrayContaining(['start', 'test']))
  })
})
