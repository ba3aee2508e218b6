// Starts Debian's PostgreSQL for a test, on a Unix socket in a temporary folder. It stops with the test.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { onTestFinished, vi } from 'vitest'

const versions = '/usr/lib/postgresql'
const programs = (existsSync(versions) ? readdirSync(versions) : [])
  .map((version) => join(versions, version, 'bin'))
  .find((folder) => existsSync(join(folder, 'initdb')))
const nobody = 65_534
const run = promisify(execFile)

export const hasPostgres = programs !== undefined

/** Returns the URL of an empty database. */
export async function startPostgres(): Promise<string> {
  // PostgreSQL refuses to run as root, and another user may have no access to TMPDIR.
  const folder = mkdtempSync('/tmp/ringspun-postgres-')
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const isRoot = process.getuid?.() === 0
  if (isRoot) chownSync(folder, nobody, nobody)
  const options = { cwd: folder, env: { LC_ALL: 'C' }, ...(isRoot && { uid: nobody, gid: nobody }) }
  await run(`${programs}/initdb`, ['--no-sync', '--auth=trust', '--username=test', folder], options)
  const settings = ['-D', folder, '-k', folder, '-h', '', '-F']
  const server = spawn(`${programs}/postgres`, settings, { ...options, stdio: 'ignore' })
  const exited = once(server, 'exit')
  onTestFinished(async () => {
    server.kill('SIGINT')
    await exited
  })
  const url = `postgresql:///postgres?host=${folder}&port=5432&user=test`
  await vi.waitFor(() => run(`${programs}/pg_isready`, ['-d', url]), { timeout: 60_000, interval: 200 })
  return url
}
