// Creates a copy of the build whose nodes write traces, by injecting test/runtime/threads/trace-recorder.mjs.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'

const recorder = new URL('./trace-recorder.mjs', import.meta.url).href

/** Creates the copy in `home`. Returns the URL of its entry point and the directory for its traces. */
export async function buildRecording(
  home: string,
): Promise<{ readonly entry: string; readonly traces: string }> {
  const traces = join(home, 'traces')
  mkdirSync(traces)
  const dist = copyBuild(home)
  await plant(dist, recorder, traces)
  return { entry: pathToFileURL(join(dist, 'index.js')).href, traces }
}
