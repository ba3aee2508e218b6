// What helpers leave for the end of a file of tests: servers, clusters, folders. Files share a process, where a helper is loaded once: an
// `afterAll` at its top would run for the first file alone.

import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const tasks: (() => unknown)[] = []

/** Later tasks run first, so a server ends before its folder is removed. */
export function atEndOfFile(task: () => unknown): void {
  tasks.push(task)
}

/** Called by setup.ts. */
export async function endFile(): Promise<void> {
  for (const task of tasks.splice(0).reverse()) await task()
}

export function folderOfFile(prefix: string): string {
  const folder = mkdtempSync(join(tmpdir(), prefix))
  atEndOfFile(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** By SIGKILL. Resolves when the process has ended. */
export function endProcess(child: ChildProcess): Promise<void> {
  return new Promise((resolve) => {
    child.once('exit', () => resolve())
    if (!child.kill('SIGKILL')) resolve()
  })
}
