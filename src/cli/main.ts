#!/usr/bin/env node
// The entry point as an ES module, for programs that start dist/cli/main.js directly.

process.env['UV_THREADPOOL_SIZE'] ??= '16'

const { run } = await import('./run.js')
await run(process.argv.slice(2))

export {}
