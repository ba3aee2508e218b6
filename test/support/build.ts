// Runs once for each project that loads dist/ (vitest.config.ts). It builds the package and the
// simulators, unless no source has changed.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestProject } from 'vitest/node'

export default function build(project: TestProject): () => void {
  execFileSync(process.execPath, ['scripts/build-simulation.mjs'], { stdio: 'inherit' })
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-code-'))
  project.provide('codeFolder', folder)
  return () => rmSync(folder, { recursive: true, force: true })
}
