#!/usr/bin/env node
// The entry point of the `ringspun` command. It sets the size of libuv's thread pool before anything can
// start the pool, because all stores in the process share it (docs/internals/durability.md). This file is
// CommonJS, so that it does not depend on whether the runtime reads ES modules through that pool.

process.env['UV_THREADPOOL_SIZE'] ??= '16'

void import('./run.js').then(({ run }) => run(process.argv.slice(2)))
