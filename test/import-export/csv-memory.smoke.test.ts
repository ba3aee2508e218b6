// Tests that the memory for a CSV row depends on its bytes, and not on the number of its lines.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const rows = new URL('../../dist/tables/rows.js', import.meta.url)

test('a quoted cell of two million lines is read whole in a heap of 32 MB', async () => {
  const program = `
    import { RowParser } from '${rows}'
    const parser = new RowParser({ separator: ',', rowBytesMax: 2 ** 22 })
    const cell = 'first' + '\\n'.repeat(2_000_000) + 'last'
    const row = '1,"' + cell + '"'
    const [long, next] = parser.push(Buffer.from(row + '\\n2,"x"\\n'))
    console.log(JSON.stringify([long.cells[1] === cell, long.text === row, next]))`
  const args = ['--max-old-space-size=32', '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  const next = { line: 2_000_002, cells: ['2', 'x'], isQuoted: true, text: '2,"x"' }
  expect(JSON.parse(stdout)).toEqual([true, true, next])
})
