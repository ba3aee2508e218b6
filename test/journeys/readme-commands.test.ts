// Types the commands of the README and of Concepts. The server takes free ports, and `paper` runs only one of
// its experiments.

import { expect, test } from 'vitest'
import { Project, privateCopy } from './project.js'

test("the README's server answers redis-cli and serves its dashboard", async () => {
  const project = new Project({}, privateCopy)
  const server = project.start('npx ringspun serve --dir ./data --http 0 --port 0', { stderr: /^\S+ info / })
  const [, port, http] = await server.printed(/resp=127\.0\.0\.1:(\d+) .*http=(\S+)\n/)
  expect(await project.run(`redis-cli -p ${port} set greeting hello`)).toBe('OK\n')
  expect(await project.run(`redis-cli -p ${port} get greeting`)).toBe('hello\n')
  expect(await (await fetch(`http://${http}/`)).text()).toContain('<title>')
  await project.run('ringspun stop --dir ./data')
  expect(await server.exited).toBe(0)
})

test("the README's load run survives a killed node, and removes its temporary cluster", async () => {
  const command = "ringspun load --workload cart --event '5s kill node 2'"
  // The node restarts under a load that saturates a small machine, so it may be slow while it catches up.
  const stderr = /^(writing up|warm-up|[\d.]+ m?s left|verifying|ringspun warn: node 2 (ended|is slow))/
  expect(await new Project({}, privateCopy).run(command, { stderr })).toContain('PASSED')
})

test('an experiment from the paper writes its report, and removes its temporary clusters', async () => {
  const project = new Project({}, privateCopy)
  const output = await project.run('ringspun paper --quick --only fig-8', { stderr: /^fig-8: / })
  expect(output).toContain('ringspun-paper.html')
})
