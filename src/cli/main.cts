#!/usr/bin/env node
// The command `ringspun`. It sets the size of libuv's thread pool before anything else can start it: all stores of the process
// share it (docs/internals/durability.md). CommonJS, because Node 20 reads ES modules through that pool.

process.env['UV_THREADPOOL_SIZE'] ??= '16'

void import('./run.js').then(({ run }) => run(process.argv.slice(2)))
