// A new project of a user who is not root and has an empty home. A journey fails if one of its programs
// writes an unexpected line to standard error, or leaves a file outside the project.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { expect, inject, onTestFinished, vi } from 'vitest'
import { emptyFolder, run } from '../../scripts/package/tools.mjs'

/** The folder that the README names for clusters with a `dir`. */
export const privateCopy = /^home\/\.cache\/ringspun\//
/** The files that the tools write for themselves. */
const toolFiles = [/^home\/\.npm\//, /^home\/\.config\//, /^tmp\/(node-compile-cache|jest_\w+)\//]

/** The documented advice to an application that runs more than three nodes in its own process. */
const poolAdvice = /^ringspun warn: \d+ nodes share the 4 threads that Node\.js uses for files/

/** The manual's programs ask for three nodes. A run with faked cores tests the default of one per core. */
export const usesEveryCore = process.env.RINGSPUN_CORES !== undefined

export const program = (name) =>
  readFileSync(new URL(`../../scripts/package/journeys/${name}`, import.meta.url), 'utf8')

export class Project {
  #installation = inject('installation')
  #folder = mkdtempSync(join(this.#installation.folder, 'user-'))
  #started = []
  dir = emptyFolder(this.#folder, 'project')
  /** The installed command, for a project whose own packages were removed. */
  command = join(this.#installation.modules, '.bin/ringspun')

  constructor(files, ...allowedOutside) {
    const { modules, user } = this.#installation
    for (const name of ['home', 'tmp']) mkdirSync(join(this.#folder, name))
    for (const [name, text] of Object.entries(files)) this.write(name, text)
    if (user.uid) run('chown', ['-R', `${user.uid}:${user.gid}`, this.#folder])
    run('cp', ['-al', modules, this.dir])
    onTestFinished(() => this.#finish([...toolFiles, ...allowedOutside]))
  }

  write(name, text) {
    mkdirSync(dirname(join(this.dir, name)), { recursive: true })
    writeFileSync(
      join(this.dir, name),
      usesEveryCore
        ? text.replace(
            /(?<=Cluster\.open\(\{ )(?=dir(?!.*threads:))/g,
            `threads: ${process.env.RINGSPUN_CORES}, `,
          )
        : text,
    )
  }

  /** Starts a command line in a process group of its own. `stderr` matches the lines that it may log. */
  start(command, { stderr = /^$/ } = {}) {
    const { user, env, cores } = this.#installation
    const isExpected = (line) => line === '' || stderr.test(line) || (cores > 3 && poolAdvice.test(line))
    const child = spawn('sh', ['-c', `exec ${command}`], {
      ...user,
      cwd: this.dir,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        ...env,
        HOME: join(this.#folder, 'home'),
        TMPDIR: join(this.#folder, 'tmp'),
        PATH: `${this.dir}/node_modules/.bin:${env.PATH}`,
        // The tools must not contact their vendors.
        NEXT_TELEMETRY_DISABLED: '1',
        NO_UPDATE_NOTIFIER: '1',
        npm_config_update_notifier: 'false',
      },
    })
    const output = { stdout: '', stderr: '' }
    for (const name of Object.keys(output)) child[name].on('data', (text) => (output[name] += text))
    const exited = once(child, 'close').then(([code, signal]) => code ?? signal)
    const started = {
      output,
      exited,
      unexpected: () =>
        output.stderr.split('\n').flatMap((line) => (isExpected(line) ? [] : `${command}: ${line}`)),
      async printed(pattern) {
        await vi.waitFor(() => expect(output.stdout, output.stderr).toMatch(pattern), 60_000)
        return pattern.exec(output.stdout)
      },
      /** By default, this does what Ctrl+C does. */
      stop(signal = 'SIGINT') {
        if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, signal)
        return exited
      },
    }
    this.#started.push(started)
    return started
  }

  /** Runs a command line to its end, and returns its standard output. */
  async run(command, { code = 0, stderr } = {}) {
    const { exited, output } = this.start(command, { stderr })
    expect(await exited, `${command}\n${output.stdout}${output.stderr}`).toBe(code)
    return output.stdout
  }

  async #finish(allowed) {
    await Promise.all(this.#started.map(({ stop }) => stop('SIGKILL')))
    if (existsSync(join(this.dir, 'data'))) await this.start('ringspun stop --dir ./data').exited
    expect({
      stderr: this.#started.flatMap(({ unexpected }) => unexpected()),
      outside: this.#filesOutside()
        .filter((path) => !allowed.some((each) => each.test(path)))
        .slice(0, 10),
    }).toEqual({ stderr: [], outside: [] })
  }

  #filesOutside() {
    const { folder, user } = this.#installation
    const own = ['home', 'tmp']
      .flatMap((name) => readdirSync(join(this.#folder, name), { recursive: true, withFileTypes: true }))
      .filter((entry) => !entry.isDirectory())
      .map(({ parentPath, name }) => relative(this.#folder, join(parentPath, name)))
    if (user.uid === undefined) return own
    const common = [...new Set([tmpdir(), '/tmp', '/var/tmp', '/dev/shm'])]
      .filter(existsSync)
      .flatMap((parent) => readdirSync(parent).map((name) => join(parent, name)))
      .filter((path) => path !== folder && lstatSync(path, { throwIfNoEntry: false })?.uid === user.uid)
    return [...own, ...common]
  }
}
