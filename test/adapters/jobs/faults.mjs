// Faults that the two checkers must find (planted.long.test.ts). scripts/copy-build.mjs plants them.

const inQueue = (file) => `adapters/bullmq-queue/${file}.js`

/**
 * For each fault: the checker, the module, the function, its faulty version, and what the checker reports.
 */
export const faults = {
  'concurrent upserts overwrite each other': [
    'concurrency',
    'staging',
    'admit',
    (admit) => async (queue, stored, admission, isHelper) => {
      const { version } = await queue.store.inspect(admission.key)
      const isScheduler = stored.job.repeatJobKey !== undefined
      if (isScheduler) await admit(queue, stored, { ...admission, version }, isHelper)
      return isScheduler || admit(queue, stored, admission, isHelper)
    },
    /^(a|the) scheduler/,
  ],
  'a scheduler stops when it is upserted while its job is taken': [
    'concurrency',
    'schedulers',
    'advanceScheduler',
    (advance) =>
      async (queue, key, ...rest) => {
        const { value } = await queue.store.inspect(`scheduler:${queue.name}:${key}`)
        const planned = await queue.store.read(queue.jobKey(`repeat:${key}:${value?.rank}`))
        return planned?.job.timestamp > Date.now() - 100 ? null : advance(queue, key, ...rest)
      },
    /the scheduler/,
  ],
  'a removed scheduler leaves its job': [
    'differential',
    'schedulers',
    'removeScheduler',
    () => async (queue, key) => (await queue.store.remove(`scheduler:${queue.name}:${key}`)) !== undefined,
    /removeScheduler/,
  ],
  'a marker is trusted without its job': [
    'concurrency',
    'deduplication',
    'currentMarker',
    () => async (queue, id) => {
      const { value: marker, version } = await queue.store.inspect(`once:${queue.name}:${id}`)
      return { marker, version, holder: marker && (await queue.store.read(queue.jobKey(marker.jobId))) }
    },
    /is lost/,
  ],
  'markers outlive their jobs': [
    'concurrency',
    'deduplication',
    'endMarker',
    () => async () => {},
    /has leaked|is lost/,
  ],
  'a generated id that is taken counts as a duplicate': [
    'concurrency',
    'add',
    'addJob',
    (add) => async (queue, batch, job, id, turn) =>
      add(queue, batch, job, id || (await queue.ids.take()), turn),
    /after a restore, job .* is lost/,
  ],
  'a child keeps the link of an earlier child with its id': [
    'concurrency',
    'children',
    'derive',
    (derive) => (family, name, link, child) =>
      link?.list.startsWith('processed') ? undefined : derive(family, name, link, child),
    /before its child/,
  ],
  'calls that are not awaited overtake each other': [
    'differential',
    'call-order',
    'CallOrder.run',
    (run) =>
      function (lanes, act) {
        return run.call(
          this,
          lanes.filter((lane) => !lane.startsWith('once:')),
          act,
        )
      },
    /addDeduplicated/,
  ],
  'a restored queue is not audited': [
    'concurrency',
    'recovery',
    'audit',
    () => async () => {},
    /after a restore/,
  ],
}

export function plants(name) {
  const [, file, replaced, replacement] = faults[name]
  return { [inQueue(file)]: { [replaced]: replacement } }
}
