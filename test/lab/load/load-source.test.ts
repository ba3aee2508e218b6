// Tests the metrics of a load. Each sample must have distinct labels.

import { expect, test } from 'vitest'
import { LoadSource } from '../../../dist/lab/load/load-source.js'

test('targets with the same name are numbered', () => {
  const source = new LoadSource('load', ['empty:', 'empty:', 'cluster:', 'empty:'], undefined)
  const names = ['empty:', 'empty: (2)', 'cluster:', 'empty: (3)']
  expect(source.metrics()[0]?.samples).toEqual(names.map((target) => ({ labels: { target }, value: 0 })))
  expect(source.panels[0]?.lines).toEqual(names)
})
