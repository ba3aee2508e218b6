// When a holder invites a process to replace it, and when it stays.

import { beforeEach, expect, test, vi } from 'vitest'
import { ownRelease } from '../../dist/processes/greeting.js'
import { Succession } from '../../dist/processes/succession.js'

beforeEach(() => {
  vi.useFakeTimers()
  return () => void vi.useRealTimers()
})

const clock = {
  now: () => Date.now(),
  after(ms, run) {
    const timer = setTimeout(run, ms)
    return () => clearTimeout(timer)
  },
}

function startHolder() {
  const own = {
    deployment: () => 'own',
    installedAt: '/first',
    hasFiles: () => true,
  }
  const succession = new Succession(own, clock)
  succession.start()
  const invited: string[] = []
  const usual = { ...ownRelease, wants: 'attach', mayHold: true, deployment: 'own', installedAt: '/first' }
  return {
    attach: (name: string, given = {}) =>
      succession.add({ ...usual, ...given }, () => invited.push(name), !('memory' in given)),
    deleteFiles: () => Object.assign(own, { hasFiles: () => false }),
    invitedAfter(ms: number) {
      vi.advanceTimersByTime(ms)
      return invited
    },
  }
}

test('unchanged code keeps its holder across a restart and an install', () => {
  const { attach, deleteFiles, invitedAfter } = startHolder()
  attach('stopped')()
  attach('restarted')
  deleteFiles()
  expect(invitedAfter(60_000)).toEqual([])
})

test('unchanged code in a new folder takes over only when the old folder is deleted', () => {
  const { attach, deleteFiles, invitedAfter } = startHolder()
  attach('moved', { installedAt: '/second' })
  expect(invitedAfter(60_000)).toEqual([])
  deleteFiles()
  expect(invitedAfter(4_000)).toEqual(['moved'])
})

test.each([
  ['a patch', { deployment: 'patched' }],
  ['the previous release', { ringspun: '0.0.1', deployment: 'previous' }],
])("%s takes over only when the holder's own processes have left", (name, given) => {
  const { attach, invitedAfter } = startHolder()
  const leave = attach('own')
  attach(name, given)
  expect(invitedAfter(60_000)).toEqual([])
  leave()
  expect(invitedAfter(1_999)).toEqual([])
  expect(invitedAfter(1)).toEqual([name])
})

test('a newer version takes over beside older processes once it has stayed', () => {
  const { attach, invitedAfter } = startHolder()
  attach('own')
  attach('newer', { ringspun: '99.0.0', deployment: 'newer' })
  expect(invitedAfter(9_999)).toEqual([])
  expect(invitedAfter(1)).toEqual(['newer'])
})

test('processes that do not act are invited one at a time and once each, workers last', () => {
  const { attach, invitedAfter } = startHolder()
  for (const name of ['first', 'second']) attach(name, { deployment: name })
  attach('worker', { deployment: 'second', isWorker: true })
  attach('command', { deployment: 'command', mayHold: false })
  expect(invitedAfter(11_000)).toEqual(['second'])
  expect(invitedAfter(60_000)).toEqual(['second', 'first', 'worker'])
})

test.each([
  ['cannot map the memory', { lingerMs: 60_000, memory: 'socket' }],
  ['has a shorter lingerMs', { lingerMs: 0 }],
])('a job that %s takes over only once it has stayed', (_name, given) => {
  const { attach, invitedAfter } = startHolder()
  attach('stopped', { lingerMs: 60_000 })()
  attach('job', { deployment: 'job', ...given })
  expect(invitedAfter(9_999)).toEqual([])
  expect(invitedAfter(1)).toEqual(['job'])
})
