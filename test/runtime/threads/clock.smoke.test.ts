// The timers of a thread's clocks.

import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'

// Node warns only once in a process.
test.each(['threadClock', 'backgroundClock'])('%s runs a timer that is overdue without a warning', (name) => {
  const clocks = new URL('../../../dist/runtime/threads/clock.js', import.meta.url)
  const program = `
    import { ${name} as clock } from '${clocks}'
    const alive = setInterval(() => {}, 1000)
    clock.after(-0.001, () => { console.log('ran'); clearInterval(alive) })`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
  })
  expect({ stdout, stderr }).toEqual({ stdout: 'ran\n', stderr: '' })
})
