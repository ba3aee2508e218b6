// Checks which options belong to `ringspun sim`, and which to the developers' `npm run sim`.

import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { options, sim } from '../../../dist/cli/lab/sim.js'

it("`ringspun sim` refuses every option of the developers' simulators, and names their command", async () => {
  const { stdout } = spawnSync(process.execPath, ['build/simulation/cli/main.js', '--help'], {
    encoding: 'utf8',
  })
  const common = ['help', ...options.map(({ name }) => name)]
  const names = [...stdout.matchAll(/^ {2}--([a-z-]+)/gm)].map(([, name]) => name)
  expect(names).toEqual(expect.arrayContaining([...common, 'processes', 'hosts']))
  for (const name of names.filter((name) => !common.includes(name)))
    for (const word of [`--${name}`, `--${name}=2`])
      await expect(sim.run(['--seeds', '1', word])).rejects.toThrow(`"npm run sim -- --${name}"`)
})
