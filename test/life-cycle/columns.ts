// The columns of the life-cycle matrix: the events, and the errors that each of them may cause.

import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterOptions } from '../../dist/index.js'
import type { Deployment, Mode } from './deployment.js'
import { fillDisk, freeDisk } from './small-disk.js'
import type { Tolerance, Trial } from './trial.js'
import { timeoutCodes, type Wave } from './verdict.js'

export interface Column {
  readonly waves: readonly Wave[]
  /** The modes in which the event can happen. The default is all. */
  readonly modes?: readonly Mode[]
  /** By default, every call must succeed. */
  readonly tolerates?: Tolerance
  readonly defaults?: ClusterOptions
  readonly isEmpty?: boolean
  readonly emptiesCaches?: boolean
  /** Locks then have a short `ttl`. Otherwise, a lock that is not released outlasts the test. */
  readonly killsCaller?: boolean
  readonly needsSmallDisk?: boolean
  run(trial: Trial, deployment: Deployment): Promise<void>
}

const hourMs = 3_600_000
/** Longer than the default timeout of a request. */
const stallMs = 5_500
/** How long a call may take to notice an abort or its short timeout. */
const reactionMs = 2_000

const withHolder: readonly Mode[] = ['shared memory', 'socket']
const around: readonly Wave[] = ['suspended', 'flying', 'during', 'beside']

const closeCodes = ['closed', 'batch-incomplete', 'quorum-lost', 'lock-lost']
const lossCodes = ['coordinator-lost', 'quorum-lost', 'batch-incomplete']
const outageCodes = [...lossCodes, ...timeoutCodes, 'unavailable', 'recovering', 'decider-changed']
const diskCodes = [...outageCodes, 'storage-failed', 'storage-unavailable']

/** Closes the caller's cluster object, or the owner's, while calls are in flight. */
function closing(who: 'caller' | 'owner', hasSpareHandle = false): Column {
  const stopsNodes = ({ mode }: Deployment) => who === 'owner' || mode === 'in-process'
  return {
    waves: [...around, 'closing'],
    tolerates({ wave }, { delaysClose }, { deployment }) {
      if (wave === 'beside') return stopsNodes(deployment) ? closeCodes : []
      return delaysClose && (wave === 'flying' || wave === 'closing') ? [] : closeCodes
    },
    async run(trial, deployment) {
      await trial.suspend()
      if (hasSpareHandle) await deployment.caller('openSpareHandle')
      await trial.interrupt(who === 'caller' ? 'startClosing' : 'start', trial.assign('closing'))
      await deployment[who]('startClosing')
      await deployment.caller('resume')
      await trial.carryOn()
      await deployment[who]('close')
      await trial.disrupt()
      if (stopsNodes(deployment)) await deployment.close()
      await trial.finish()
    },
  }
}

function holderSignal(signal: 'SIGTERM' | 'SIGKILL'): Column {
  return {
    waves: around,
    modes: withHolder,
    tolerates: ({ wave }) => (signal === 'SIGKILL' && wave !== 'last' ? lossCodes : []),
    async run(trial, deployment) {
      await trial.suspend()
      // SIGTERM then stops the holder at once. SIGINT would let the calls end while a standby loads.
      if (signal === 'SIGTERM') process.kill(deployment.holder, 'SIGHUP')
      await trial.interrupt('signal', deployment.holder, signal)
      await trial.carryOn()
      await trial.finish()
    },
  }
}

function callerDeath(clockStepMs: number): Column {
  return {
    waves: ['suspended', 'flying', 'beside'],
    emptiesCaches: clockStepMs < 0,
    killsCaller: true,
    async run(trial, deployment) {
      await trial.suspend()
      await trial.freezeCaller()
      await deployment.killCaller()
      await deployment.owner('stepClock', clockStepMs)
      await deployment.open(deployment.witness)
      await trial.start('beside', deployment.witness)
      await trial.settle()
      await trial.finish()
    },
  }
}

function clockStep(ms: number): Column {
  return {
    waves: around,
    emptiesCaches: ms < 0,
    // The step is longer than the `ttl` of the locks.
    tolerates: () => (ms > 0 ? ['lock-lost'] : []),
    async run(trial) {
      await trial.suspend()
      await trial.interrupt('stepClock', ms)
      await trial.carryOn()
      await trial.finish()
    },
  }
}

/** Runs all calls under unusual defaults. `loseData` then destroys whatever has inherited them. */
function withDefaults(
  defaults: ClusterOptions,
  loseData?: (deployment: Deployment) => Promise<void>,
): Column {
  return {
    waves: ['first'],
    defaults,
    async run(trial, deployment) {
      await trial.prepare()
      await deployment.open(deployment.caller)
      await trial.start('first')
      await trial.settle()
      if (loseData === undefined) return trial.finish()
      await trial.audit('state')
      await loseData(deployment)
      await trial.finish(({ isPinned }) => isPinned)
    },
  }
}

/** Stalls all nodes, and returns a function that waits for the end of the stall. */
async function stallNodes(deployment: Deployment): Promise<() => Promise<void>> {
  if (deployment.isShared) process.kill(deployment.holder, 'SIGSTOP')
  else await Promise.all([1, 2, 3].map((node) => deployment.owner('fault', 'stall', node, stallMs)))
  const elapsed = sleep(stallMs)
  return async () => {
    await elapsed
    if (deployment.isShared) process.kill(deployment.holder, 'SIGCONT')
  }
}

/** Every read must succeed before there is space again. A write may wait for that. */
async function readOnFullDisk(trial: Trial, deployment: Deployment): Promise<void> {
  await trial.settle((_, { isRead }) => isRead === true)
  await trial.audit('state')
  freeDisk(deployment.dir)
  await trial.settle()
  await deployment.witness('recovered')
  await trial.finish()
}

const fullDisk = {
  waves: ['suspended', 'flying', 'full'],
  needsSmallDisk: true,
  tolerates: ({ wave }, { isRead }) => (isRead || wave === 'last' ? [] : diskCodes),
} satisfies Partial<Column>

export const columns: Readonly<Record<string, Column>> = {
  'the first use of a new directory': {
    waves: ['first'],
    isEmpty: true,
    async run(trial) {
      await trial.openWith('first')
      await trial.settle()
      await trial.finish()
    },
  },
  'the first use after a restart': {
    waves: ['first'],
    async run(trial, deployment) {
      await trial.prepare()
      await deployment.close()
      await trial.openWith('first')
      await trial.settle()
      await trial.finish()
    },
  },
  'a close': closing('caller'),
  'a close of one of two handles': { ...closing('caller', true), modes: withHolder },
  'a close by the owning thread': { ...closing('owner'), modes: ['attached thread'] },
  'a graceful handover': holderSignal('SIGTERM'),
  'a killed holder': holderSignal('SIGKILL'),
  'an abort or a timeout while the nodes stall': {
    waves: ['suspended', 'aborted', 'timed', 'during'],
    tolerates: ({ wave }) =>
      wave === 'last'
        ? []
        : [...outageCodes, ...(wave === 'aborted' ? ['aborted', 'aborted-in-flight'] : [])],
    async run(trial, deployment) {
      await trial.suspend()
      const stallEnded = await stallNodes(deployment)
      await deployment.caller('resume')
      for (const wave of ['aborted', 'timed', 'during'] as const) await trial.start(wave)
      await deployment.caller('abort')
      await trial.settle(({ wave }) => wave === 'aborted' || wave === 'timed', reactionMs)
      await stallEnded()
      await trial.settle()
      await deployment.witness('recovered')
      await trial.finish()
    },
  },
  'the death of the caller': callerDeath(0),
  'the death of the caller before the clock steps back': callerDeath(-hourMs),
  'a clock that steps forward': clockStep(hourMs),
  'a clock that steps back': clockStep(-hourMs),
  'a default of one replica': withDefaults({ n: 1, r: 1, w: 1 }, (deployment) => deployment.wipeEachNode()),
  'a short default ttl': withDefaults({ ttl: hourMs / 12 }, ({ witness }) => witness('stepClock', hourMs)),
  'a default of no durability': withDefaults({ conflicts: 'siblings', durability: 'memory' }, (deployment) =>
    deployment.close(),
  ),
  'a default of siblings': withDefaults({ conflicts: 'siblings' }),
  'a default of last-write-wins': withDefaults({ conflicts: 'last-write-wins' }),
  'a full disk': {
    ...fullDisk,
    async run(trial, deployment) {
      await trial.suspend()
      await trial.interrupt('outcomes')
      do fillDisk(deployment.dir)
      while (!(await deployment.witness<boolean>('exhaust')))
      await trial.start('full')
      await deployment.caller('resume')
      await readOnFullDisk(trial, deployment)
    },
  },
  'a start on a full disk': {
    ...fullDisk,
    killsCaller: true,
    async run(trial, deployment) {
      await trial.suspend()
      await trial.freezeCaller()
      await deployment.crash()
      fillDisk(deployment.dir)
      await trial.openWith('full')
      await readOnFullDisk(trial, deployment)
    },
  },
}
