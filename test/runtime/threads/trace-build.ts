// A copy of the built product whose nodes write traces: test/runtime/threads/trace-recorder.mjs is planted into it.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'

const recorder = new URL('./trace-recorder.mjs', import.meta.url).href

/** Makes the copy in `home`; its nodes write to `home`/traces. Returns the URL of its entry. */
export async function buildRecording(
  home: string,
): Promise<{ readonly entry: string; readonly traces: string }> {
  const traces = join(home, 'traces')
  mkdirSync(traces)
  const dist = copyBuild(home)
  await plant(dist, recorder, traces)
  return { entry: pathToFileURL(join(dist, 'index.js')).href, traces }
}
