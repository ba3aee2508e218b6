// Cleaning up after a file of tests, for helpers. Files share a process, where a helper is loaded once: an `afterAll` at its top would run
// for the first file alone.

const tasks: (() => unknown)[] = []

/** The task runs after this file, and after each later file of the process. */
export function afterEachFile(task: () => unknown): void {
  tasks.push(task)
}

/** Called by setup.ts. */
export async function endFile(): Promise<void> {
  for (const task of tasks) await task()
}
