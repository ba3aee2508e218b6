// Checks the width of comments, and that comments, test titles and documents use the field's standard terms.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { lineWidthMax, retiredWords } from './rules.js'
import { filesOf, place, root, sourceOf, titlesOf } from './sources.js'
import { proseOf } from './words.js'

const sources = filesOf(['src', 'test', 'bench', 'scripts'], ['.ts', '.mjs']).map(sourceOf)
const documents = [...filesOf(['docs', 'bench'], ['.md']), 'README.md', 'ARCHITECTURE.md', 'CONTRIBUTING.md']

/** Finds retired words outside quotes and code spans, where they are public names or stored fields. */
function retiredWordsIn(prose: string): { at: number; fault: string }[] {
  const plain = prose.replaceAll(/```[\s\S]*?```|`[^`\n]*`|(?<!\w)'[\w-]+'/g, (code) =>
    '¦'.repeat(code.length),
  )
  return Object.entries(retiredWords).flatMap(([word, term]) =>
    [...plain.matchAll(new RegExp(`(?<![\\w./-])(?:${word.replaceAll(' ', '\\s+')})(?![\\w-])`, 'gi'))].map(
      ({ index, 0: text }) => ({ at: index, fault: `says "${text}": write "${term}"` }),
    ),
  )
}

it('finds a retired word in prose, but not in a name', () => {
  expect(
    retiredWordsIn("The store was Damaged, and is under\n way. See `mended`, 'damaged' and amend."),
  ).toEqual([
    { at: 14, fault: 'says "Damaged": write "corrupt"' },
    { at: 30, fault: 'says "under\n way": write "in flight, in progress"' },
  ])
})

it(`no comment is wider than ${lineWidthMax} columns`, () => {
  const faults = sources.flatMap((source) =>
    proseOf(source, false)
      .replaceAll('¦', (blot, at) => (source.text[at] === '\n' ? '\n' : blot))
      .split('\n')
      .flatMap((line, index) =>
        line.length > lineWidthMax && /[^¦\s]/.test(line)
          ? `${source.path}:${index + 1} is too wide: wrap it`
          : [],
      ),
  )
  expect(faults.join('\n')).toBe('')
})

it('comments, test titles and documents use no retired word', () => {
  const inSources = sources.flatMap((source) => [
    ...retiredWordsIn(proseOf(source, false)).map(({ at, fault }) => `${place(source, at)} ${fault}`),
    ...titlesOf(source).flatMap(({ at, text }) =>
      retiredWordsIn(text).map(({ fault }) => `${place(source, at)} ${fault}`),
    ),
  ])
  const inDocuments = documents.flatMap((path) => {
    const text = readFileSync(join(root, path), 'utf8')
    return retiredWordsIn(text).map(({ at, fault }) => `${place({ path, text }, at)} ${fault}`)
  })
  expect([...inSources, ...inDocuments].join('\n')).toBe('')
})
