// A test fixture: a journal on a manually driven store. Its writes, records and released responses have
// names.

import { expect } from 'vitest'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { Journal } from '../../../dist/runtime/commit/journal.js'
import type { StoragePorts } from '../../../dist/runtime/ports.js'
import { decodeMeta, type Meta, metaRow } from '../../../dist/storage/meta.js'
import { readRedo, redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import type { CommitLevel } from '../../../dist/storage/store.js'
import { type HandDriven, handDriven, journalHooks, key, type PendingCommit } from '../hand-driven.js'

const self = singleAddress('host', 1)

export interface Bench extends HandDriven {
  readonly journal: Journal
  /** The names of the released responses, in order. */
  readonly released: string[]
  /** Writes a value, and queues a response that waits for the commit. */
  readonly write: (name: string, level: CommitLevel, value?: string) => void
  /** Level `memory`: logged and flushed later. */
  readonly buffer: (name: string, value?: string) => void
  readonly remove: (name: string) => void
  /** Completes and returns all pending commits, including any that they trigger. */
  readonly settle: () => PendingCommit[]
  /** Advances the clock to the journal's next due time, and pumps the journal. */
  readonly goOn: () => void
}

export function bench(ports: Partial<StoragePorts> = {}): Bench {
  const driven = handDriven()
  const { memory, store, clock } = driven
  const released: string[] = []
  const names = new Map<Envelope, string>()
  const journal = new Journal({ ...driven.ports, ...ports }, driven.storage, {
    ...journalHooks,
    release: (envelope) => void released.push(names.get(envelope) ?? '?'),
    partitionOf: (hash) => hash % 16,
  })
  const named = (name: string): Envelope => {
    const message = { type: 'catch-up-due' } as const
    const envelope: Envelope = { to: self, from: self, request: 0, deadline: 0, message }
    names.set(envelope, name)
    return envelope
  }
  const put = (name: string, value: string, level: CommitLevel | 'memory') => {
    const bytes = Buffer.from(value)
    expect(memory.put(key(name), name.length, bytes, 'unflushed')).toBe(true)
    journal.write(key(name), name.length, bytes, level)
  }
  const buffer = (name: string, value = name) => put(name, value, 'memory')
  const write = (name: string, level: CommitLevel, value = name) => {
    put(name, value, level)
    journal.gate(level, named(name), named(`${name} failed`))
  }
  const remove = (name: string) => {
    journal.delete(name.length % 16, key(name))
    memory.remove(key(name), name.length)
  }
  const settle = () => {
    const ended: PendingCommit[] = []
    while (store.commits.length + store.deletions.length > 0) {
      const commit = store.commits.shift()
      if (commit !== undefined) ended.push(commit)
      commit?.end()
      store.deletions.shift()?.end()
    }
    return ended
  }
  const goOn = () => {
    clock.now = Math.max(clock.now, journal.nextDue() ?? clock.now)
    journal.pump()
  }
  return { ...driven, journal, released, write, buffer, remove, settle, goOn }
}

/** Returns the keys of the object rows in a commit. */
export function rowsOf(commit: PendingCommit): string[] {
  return commit.writes.map(({ row }) => row).filter((row) => row.startsWith('o'))
}

/** The records of a commit: `name=value`, or `name` alone for an object in its row. */
export function loggedIn(commit: PendingCommit): string[] {
  const records: string[] = []
  const logged: string[] = []
  const nameOf = (of: string) => of.slice('test\0'.length)
  for (const { row, value } of commit.writes) {
    if (row <= redoBounds.after || row >= redoBounds.before || value === undefined) continue
    readRedo(value, {
      object: (of, _hash, bytes) => void logged.unshift(`${nameOf(of)}=${Buffer.from(bytes)}`),
      settled: (of) => void logged.unshift(nameOf(of)),
    })
    records.push(...logged.splice(0))
  }
  return records
}

export function logOf(rows: ReadonlyMap<string, Uint8Array>): string[] {
  return [...rows.keys()].filter((row) => row > redoBounds.after && row < redoBounds.before)
}

export function metaOf(commit: PendingCommit): Meta {
  const row = commit.writes.find(({ row }) => row === metaRow)
  return decodeMeta(row?.value as Uint8Array)
}

export function rowOf(name: string): string {
  return objectRow(name.length % 16, key(name))
}

export function envelopeOf(): Envelope {
  return { to: self, from: self, request: 0, deadline: 0, message: { type: 'catch-up-due' } }
}
