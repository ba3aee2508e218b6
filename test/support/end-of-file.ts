// Cleanup tasks that run at the end of each test file, for the servers, clusters and directories that helpers
// create. Test files share a process, in which a helper is loaded only once, so an `afterAll` at its top
// level would run only for the first file.

import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const tasks: (() => unknown)[] = []

/** Registers a task. Tasks run in reverse order, so a server stops before its directory is removed. */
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

/** Kills the process with SIGKILL, and resolves when it has exited. */
export function endProcess(child: ChildProcess): Promise<void> {
  return new Promise((resolve) => {
    child.once('exit', () => resolve())
    if (!child.kill('SIGKILL')) resolve()
  })
}
