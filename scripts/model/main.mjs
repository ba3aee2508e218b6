// The model test of the whole product. One client makes random calls on a real data directory, through
// restarts, crashes, restores and releases, and compares every answer with a model. It needs a build.
//
//     node scripts/model/main.mjs [--seed 1] [--seeds 1 | --seconds S] [--earlier FOLDER_OR_COMMIT]...
//                                 [--short] [--build FOLDER_OR_COMMIT] [--without STEP]...
//     node scripts/model/main.mjs --plants [--only PATTERN]
//
// The previous release skips the steps that it is known to get wrong. --build tests another build in place of
// this one, and skips nothing. --without leaves out a step, or `watch` or `home`.
//
// With the same releases and Node.js version, a seed repeats the steps, but not their timing. To add a step,
// add a function to reads.mjs, writes.mjs, key-cycles.mjs or events.mjs.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { copyBuild, plant } from '../copy-build.mjs'
import { buildCommit, root } from '../upgrades/releases.mjs'
import { checkSeed, releaseIn } from './history.mjs'
import { searches } from './plants.mjs'

const seedsPerBugMax = 30

const { values: flags } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '0' },
    earlier: { type: 'string', multiple: true, default: [] },
    short: { type: 'boolean' },
    build: { type: 'string', default: root },
    without: { type: 'string', multiple: true, default: [] },
    only: { type: 'string', default: '' },
    plants: { type: 'boolean' },
  },
})
for (const name of ['seed', 'seeds', 'seconds'])
  if (!/^\d+$/.test(flags[name])) throw new Error(`--${name} must be an integer, got ${flags[name]}`)
const first = Number(flags.seed)
const scratch = mkdtempSync(join(tmpdir(), 'ringspun-model-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))
process.env.NODE_COMPILE_CACHE ??= join(scratch, 'compiled')

async function checkSeeds() {
  const [tested, ...others] = [flags.build, ...flags.earlier].map((each, at) =>
    releaseIn(existsSync(each) ? resolve(each) : buildCommit(each, join(scratch, `release-${at}`))),
  )
  const current = { ...tested, faults: flags.without }
  const earlier = others.map((each) => ({ ...each, faults: [...each.faults, ...flags.without] }))
  const deadline = Date.now() + 1_000 * flags.seconds
  for (let seed = first; seed - first < flags.seeds || Date.now() < deadline; seed++) {
    const { summary, failure, steps } = await checkSeed(seed, {
      scratch,
      current,
      earlier,
      isShort: flags.short,
    })
    if (failure === undefined) {
      console.log(`ok seed ${seed}: ${summary}`)
      continue
    }
    const again = [
      `--seed ${seed}`,
      ...(flags.short ? ['--short'] : []),
      ...(flags.build === root ? [] : [`--build ${flags.build}`]),
      ...['earlier', 'without'].flatMap((name) => flags[name].map((each) => `--${name} ${each}`)),
    ].join(' ')
    console.log(`${steps}FAIL seed ${seed}: ${failure}`)
    console.log(`Repeat it on Node.js ${process.version} with: node scripts/model/main.mjs ${again}`)
    process.exitCode = 1
  }
}

/** Only a wrong answer counts, because a plant that no longer fits the code fails in other ways. */
async function findBug(name, { without = [], ...history }) {
  const folder = mkdtempSync(join(scratch, 'planted-'))
  await plant(copyBuild(folder), new URL('plants.mjs', import.meta.url).href, name)
  const current = { ...releaseIn(folder, true), faults: without }
  for (let seed = first; seed < first + seedsPerBugMax; seed++) {
    const { failure } = await checkSeed(seed, { scratch, current, ...history })
    const [answer] = failure?.match(/wrong answer.*/) ?? []
    if (answer !== undefined) return console.log(`ok seed ${seed} finds that ${name} (${answer})`)
    if (failure !== undefined) console.log(`seed ${seed} failed without a wrong answer: ${failure}`)
  }
  console.log(`FAIL ${seedsPerBugMax} seeds did not find that ${name}`)
  process.exitCode = 1
}

if (flags.plants) {
  for (const { bugs, ...history } of searches)
    for (const name of Object.keys(bugs)) if (new RegExp(flags.only).test(name)) await findBug(name, history)
} else await checkSeeds()
