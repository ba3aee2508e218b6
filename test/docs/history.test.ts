// Keeps the manual about the current release. Earlier releases belong in the changelog and the upgrade page.

import { expect, test } from 'vitest'
import { pages, textOf } from './pages.js'

const history = ['CHANGELOG.md', 'docs/operations/upgrading.md']
const others = [...pages, 'SECURITY.md', 'bench/README.md'].filter((page) => !history.includes(page))

/** The releases in the changelog, without the first one, which is the current release. */
const [, ...earlier] = [...textOf('CHANGELOG.md').matchAll(/^## \[([\d.]+)\]/gm)].map(
  ([, release]) => release,
)

/** Returns the earlier releases that a page names, except in a table with a column of stored formats. */
function releasesIn(text: string): string[] {
  const numbers = text.replace(/^\|.*stored format.*(\n\|.*)+/gim, '').match(/\d+(?:\.\d+)+/g) ?? []
  return numbers.filter((number) => earlier.includes(number))
}

test('the changelog has at most 15 KB', () => {
  expect(Buffer.byteLength(textOf('CHANGELOG.md'))).toBeLessThanOrEqual(15_000)
})

test('only the changelog and the upgrade page name earlier releases', () => {
  expect(others.flatMap((page) => releasesIn(textOf(page)).map((name) => `${page}: ${name}`))).toEqual([])
})

test('an earlier release is found in prose and in tables, except for a table of stored formats', () => {
  expect(releasesIn('Since 0.7.0.\n\n| 0.8.0 | 10.0.1.0 |')).toEqual(['0.7.0', '0.8.0'])
  expect(releasesIn('| Release | Stored format |\n| 0.1.0 | 4 |\n\nSince 0.3.0.')).toEqual(['0.3.0'])
})
