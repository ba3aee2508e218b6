// Preloaded into every thread: makes Node.js look like Bun or Deno, whose `hrtime` starts at zero in each
// thread.

const { hrtime } = process
const start = hrtime()
process.versions[process.env.RUNTIME] = '1.0.0'
process.hrtime = Object.assign(() => hrtime(start), { bigint: hrtime.bigint })
