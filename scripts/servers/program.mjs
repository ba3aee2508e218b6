// Runs external servers on loopback, each in its own directory. They are stopped by process ID, even if the
// check or benchmark fails. A program that is not installed is reported once and skipped.

import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

const running = new Set()
const missing = new Set()

// No server may outlive this process, however it exits.
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))

/**
 * Starts `program` in `dir`, or returns undefined if it is not installed. `stop` waits until it has exited.
 */
export async function startProgram(program, args, dir, env = {}) {
  mkdirSync(dir, { recursive: true })
  const child = spawn(program, args, { stdio: 'ignore', cwd: dir, env: { ...process.env, ...env } })
  const failed = await new Promise((resolve) => {
    child.once('error', () => resolve(true))
    child.once('spawn', () => resolve(false))
  })
  if (failed) {
    say(program)
    return undefined
  }
  running.add(child)
  const gone = new Promise((resolve) => child.once('exit', resolve))
  gone.then(() => running.delete(child))
  return {
    pid: child.pid,
    stop: async () => {
      child.kill('SIGTERM')
      const killed = setTimeout(() => child.kill('SIGKILL'), 5_000)
      await gone
      clearTimeout(killed)
    },
  }
}

/** Polls for up to 30 seconds, until `ask` neither throws nor returns false. */
export async function until(what, ask) {
  const end = performance.now() + 30_000
  let last
  while (performance.now() < end) {
    try {
      if ((await ask()) !== false) return
    } catch (error) {
      last = error
    }
    await pause(100)
  }
  throw new Error(`${what} did not get ready in 30 seconds`, { cause: last })
}

/** Imports a package, or returns undefined if it is missing. */
export async function optional(name) {
  try {
    return await import(name)
  } catch {
    say(name)
    return undefined
  }
}

function say(name) {
  if (!missing.has(name)) console.log(`${name} is not installed: left out`)
  missing.add(name)
}

export function freePorts(count) {
  return Promise.all(Array.from({ length: count }, freePort))
}

function freePort() {
  return new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address()
      server.close(() => resolve(port))
    })
  })
}
