// The performance page must name the version that measured each table, also after a partial run.

import { expect, it } from 'vitest'
import { withTable } from '../../bench/publish/figures-page.mjs'

const pageOf = (reads: string, writes: string, versions: string) =>
  `## Reads\n<!-- reads -->\n${reads}\n<!-- /reads -->\n## Writes\n<!-- writes -->\n${writes}\n<!-- /writes -->\n` +
  `## Method\n<!-- versions -->\n${versions}\n<!-- /versions -->\n`

it('a table that is measured again moves to the new version, and the others keep theirs', () => {
  const partial = withTable(pageOf('a', 'b', '- old: Reads; Writes'), 'writes', '$& c', 'new')
  expect(partial).toBe(pageOf('a', '$& c', '- new: Writes\n- old: Reads'))
  expect(withTable(partial, 'writes', '$& c', 'new')).toBe(partial)
  expect(withTable(partial, 'reads', 'd', 'new')).toBe(pageOf('d', '$& c', '- new: Writes; Reads'))
})

it('a table without a place on the page is refused', () => {
  expect(() => withTable(pageOf('a', 'b', ''), 'jobs', 'c', 'new')).toThrow('no section jobs')
})
