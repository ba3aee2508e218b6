// Runs once before all tests, which load dist/ (vitest.config.ts). The build does nothing when no source has changed.

import { execFileSync } from 'node:child_process'

export default function build(): void {
  execFileSync(process.execPath, ['scripts/build.mjs'], { stdio: 'inherit' })
}
