// Patches for a copy of the build. They kill the process during its first open, at the stage that the
// environment variable ENDS_AT names.

const before = (stage) => (original) =>
  function (...all) {
    if (process.env.ENDS_AT === stage) process.kill(process.pid, 'SIGKILL')
    return original.apply(this, all)
  }

export const plants = () => ({
  'storage/data-directory.js': {
    makeNodeDirectory:
      (original) =>
      (dir, identity, node, ...more) =>
        before(`folder of node ${node}`)(original)(dir, identity, node, ...more),
  },
  'storage/high-water.js': { openHighWater: before('stores made') },
  'runtime/restart/recover.js': { startIncarnation: before('stores open') },
})
