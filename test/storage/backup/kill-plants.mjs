// Makes `ringspun backup` and `ringspun restore` kill themselves after they have written their first objects.

/** Returns a patch that sends SIGKILL to this process when the function has completed `count` calls. */
const killAfter = (count) => (original) => {
  let calls = 0
  return async function (...args) {
    await original.apply(this, args)
    if (++calls === count) process.kill(process.pid, 'SIGKILL')
  }
}

export const plants = () => ({
  // The first two frames describe the backup and its bucket.
  'storage/atomic-file.js': { writeAll: killAfter(3) },
  'owner/operator/restore.js': { 'Restore.add': killAfter(1) },
})
