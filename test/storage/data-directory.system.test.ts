// Tests the data directory. It is created once and opened by one process at a time, and a refused attempt to
// open it writes nothing.

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { RingspunError } from '../../dist/base/errors.js'
import {
  type DataDirectory,
  openDataDirectory,
  type WantedLayout,
} from '../../dist/storage/data-directory.js'
import { expectMode, isWindows } from '../support/platform.js'
import { Child, script } from './children.js'
import { replaceFile } from './replace-file.js'
import { type Place, temporaryPlace } from './store-calls.js'

const version = '7.8.9'
const anything: WantedLayout = { nodes: undefined, partitions: undefined, hash: undefined }
const five: WantedLayout = { nodes: 5, partitions: 64, hash: 'md5' }

let place: Place
let dir: string
beforeEach(() => {
  place = temporaryPlace()
  dir = join(place.path, 'data')
})
afterEach(() => place.remove())

function make(wanted: WantedLayout = five): DataDirectory {
  const made = openDataDirectory(dir, wanted, version)
  made.close()
  return made
}

function refusal(wanted: WantedLayout = anything): RingspunError {
  try {
    openDataDirectory(dir, wanted, version).close()
  } catch (error) {
    return error as RingspunError
  }
  throw new Error('it was opened')
}

/** All files below a directory with their bytes, to see whether anything was written. */
function contents(path: string): Record<string, string> {
  if (!existsSync(path) || !statSync(path).isDirectory()) return {}
  const files: Record<string, string> = {}
  for (const name of readdirSync(path, { recursive: true }) as string[]) {
    const full = join(path, name)
    files[name] = statSync(full).isDirectory() ? 'directory' : readFileSync(full, 'latin1')
  }
  return files
}

function rewrite(change: (identity: Record<string, unknown>) => void): void {
  const path = join(dir, 'ringspun.json')
  const identity = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>
  change(identity)
  replaceFile(path, JSON.stringify(identity))
}

describe('a missing directory', () => {
  it('is created with private permissions, an identity and a subdirectory for each node', () => {
    dir = join(place.path, 'some', 'where', 'data')
    const made = make()
    expect(made.created).toBe(true)
    expect(made.identity).toMatchObject({
      format: 4,
      needs: [],
      nodes: 5,
      partitions: 64,
      hash: 'md5',
      createdBy: version,
    })
    expect(made.identity.id).toMatch(/^[0-9a-f]{32}$/)
    expectMode(dir, 0o700)
    expect(readdirSync(dir).filter((name) => name.startsWith('node-'))).toEqual(
      [1, 2, 3, 4, 5].map((node) => `node-${node}`),
    )
    const again = openDataDirectory(dir, anything, version)
    expect(again.nodeDirectory(5)).toBe(join(dir, 'node-5'))
    again.close()
  })

  it('gets an id and a seed of its own', () => {
    const { identity } = make()
    dir = join(place.path, 'other')
    const other = make().identity
    expect(other.id).not.toBe(identity.id)
    expect(other.seed).not.toEqual(identity.seed)
  })
})

describe('an existing directory', () => {
  it('opens with the options that it was created with, whether or not they are given', () => {
    const { identity } = make()
    for (const wanted of [anything, five, { ...anything, nodes: 5 }]) {
      const again = openDataDirectory(dir, wanted, '9.9.9')
      expect(again.identity).toEqual(identity)
      expect(again.created).toBe(false)
      again.close()
    }
  })

  it('may be opened with its original nodes when others have joined', () => {
    const first = openDataDirectory(dir, five, version)
    first.queue.runNow(first.steps.setNodes(6))
    first.close()
    expect(make().identity.nodes).toBe(6)
    expect(make({ ...five, nodes: 6 }).identity.nodes).toBe(6)
    expect(() => make({ ...five, nodes: 7 })).toThrow(/created with 6 nodes/)
  })

  it('refuses writes after it was closed', () => {
    const closed = make()
    closed.close()
    expect(() => closed.writeJson('buckets.json', {})).toThrow(expect.objectContaining({ code: 'closed' }))
  })

  const writers: readonly [string, (directory: DataDirectory) => void][] = [
    ['a node starts', (directory) => void directory.nodeDirectory(1)],
    ['a bucket is set', (directory) => directory.writeJson('buckets.json', {})],
    ['a node has joined', (directory) => directory.queue.runNow(directory.steps.setNodes(6))],
  ]

  it.each([1, 2, 3].flatMap((older) => writers.map(([when, write]) => [older, when, write] as const)))(
    'of format %i is upgraded when %s, so that older versions no longer open it',
    (older, _when, write) => {
      const { identity } = make()
      const { needs: _, ...was } = { ...identity, format: older }
      replaceFile(join(dir, 'ringspun.json'), JSON.stringify(was))
      const before = contents(dir)
      const directory = openDataDirectory(dir, anything, '9.9.9')
      // Nothing has been written yet. If the process exits here, the older version can still open the
      // directory.
      expect(contents(dir)).toEqual(before)
      write(directory)
      directory.close()
      const after = JSON.parse(contents(dir)['ringspun.json'] as string)
      expect(after).toMatchObject({ ...was, format: 4, needs: [], neededBy: '9.9.9', nodes: after.nodes })
      expect(make(anything).identity).toEqual(after)
    },
  )

  it('may be empty, a symbolic link, a fresh file system, or left over from an interrupted open', () => {
    mkdirSync(join(place.path, 'real', 'lost+found'), { recursive: true })
    writeFileSync(join(place.path, 'real', 'LOCK'), '')
    writeFileSync(join(place.path, 'real', 'ringspun.json.new'), '{"form')
    symlinkSync(join(place.path, 'real'), dir, 'junction')
    expect(make().created).toBe(true)
    expect(make(anything).created).toBe(false)
  })

  it('has its missing node directories recreated', () => {
    make()
    rmSync(join(dir, 'node-5'), { recursive: true })
    expect(make().created).toBe(false)
    expect(existsSync(join(dir, 'node-5'))).toBe(true)
  })
})

describe('opening is refused without any write for', () => {
  const cases: readonly [string, RingspunError['code'], RegExp, () => void, WantedLayout?][] = [
    [
      'a different number of nodes',
      'data-dir-layout',
      /was created with 5 nodes; it cannot be opened with 3/,
      make,
      { ...five, nodes: 3 },
    ],
    [
      'a different number of partitions',
      'data-dir-layout',
      /64 partitions; .* with 128/,
      make,
      { ...five, partitions: 128 },
    ],
    ['another hash', 'data-dir-layout', /the hash md5; .* with halfsip/, make, { ...five, hash: 'halfsip' }],
    [
      'a newer format',
      'data-dir-format',
      /format 5, written by ringspun 8\.0\.0; ringspun 7\.8\.9 knows formats 1 to 4/,
      () => {
        make()
        rewrite((identity) => Object.assign(identity, { format: 5, createdBy: '8.0.0' }))
      },
    ],
    [
      'an unknown required feature',
      'data-dir-format',
      /needs tomorrow, homes, which ringspun 7\.8\.9 does not know; ringspun 8\.0\.0 has used it/,
      () => {
        make()
        rewrite((identity) => Object.assign(identity, { needs: ['tomorrow', 'homes'], neededBy: '8.0.0' }))
      },
    ],
    ['a path that is a file', 'data-dir-invalid', /is not a directory/, () => writeFileSync(dir, 'precious')],
    [
      'files of another program',
      'data-dir-invalid',
      /holds "thesis\.tex" and no cluster/,
      () => {
        mkdirSync(dir)
        writeFileSync(join(dir, 'thesis.tex'), 'precious')
      },
    ],
    [
      'an identity that is not JSON',
      'data-dir-invalid',
      /corrupt ringspun\.json/,
      () => {
        make()
        replaceFile(join(dir, 'ringspun.json'), '{"format": 1, "id"')
      },
    ],
  ]

  it.each(cases)('%s', (_what, code, message, prepare, wanted = anything) => {
    prepare()
    const before = contents(place.path)
    const error = refusal(wanted)
    expect(error).toMatchObject({ code, outcome: 'refused' })
    expect(error.message).toMatch(message)
    expect(contents(place.path)).toEqual(before)
  })

  it.each<[string, unknown]>([
    ['format', '1'],
    ['id', 7],
    ['partitions', 0],
    ['partitions', 65_537],
    ['nodes', 65],
    ['nodes', 2.5],
    ['hash', 'sha1'],
    ['seed', [1]],
    ['seed', [1, -1]],
    ['seed', [1, 2 ** 32]],
    ['seed', 'xx'],
    ['needs', 'tomorrow'],
    ['needs', [7]],
  ])('an identity whose %s is %j', (field, value) => {
    make()
    rewrite((identity) => Object.assign(identity, { [field]: value }))
    expect(refusal()).toMatchObject({ code: 'data-dir-invalid' })
  })

  it.each(['null', '[]', '7', '""'])('an identity that is %s', (json) => {
    make()
    replaceFile(join(dir, 'ringspun.json'), json)
    expect(refusal()).toMatchObject({ code: 'data-dir-invalid' })
  })

  it.skipIf(isWindows)('a directory that is not writable', () => {
    mkdirSync(dir, { mode: 0o555 })
    const module = new URL('../../dist/storage/data-directory.js', import.meta.url).href
    // Root may write anywhere, so the child gives up its privileges.
    const program = `
      import { openDataDirectory } from ${JSON.stringify(module)}
      if (process.getuid() === 0) process.setuid(65534)
      try { openDataDirectory(process.argv[1], {}, '1.0.0') } catch (error) { console.log(error.code, error.cause.code) }`
    const output = execFileSync(process.execPath, ['--input-type=module', '-e', program, dir])
    expect(String(output)).toBe('data-dir-invalid EACCES\n')
    chmodSync(dir, 0o700)
  })

  it.skipIf(process.platform !== 'linux')('a directory that cannot be created', () => {
    dir = '/proc/ringspun/data'
    expect(refusal()).toMatchObject({ code: 'data-dir-invalid' })
  })
})

describe('a required feature', () => {
  const later = ['tomorrow', 'homes']
  const openLater = (features = later) => openDataDirectory(dir, anything, '8.0.0', 3, features)

  it('is recorded on disk before it is used; from then on only versions that know it open the directory', () => {
    make()
    const directory = openLater()
    directory.need('homes')
    expect(JSON.parse(contents(dir)['ringspun.json'] as string).needs).toEqual(['homes'])
    const written = statSync(join(dir, 'ringspun.json')).ino
    directory.need('homes')
    expect(statSync(join(dir, 'ringspun.json')).ino).toBe(written)
    directory.queue.runNow(directory.steps.setNodes(6))
    directory.need('tomorrow')
    expect(directory.identity).toMatchObject({ needs: ['homes', 'tomorrow'], neededBy: '8.0.0', nodes: 6 })
    directory.close()
    const error = refusal()
    expect(error).toMatchObject({ code: 'data-dir-format', details: { needs: 'homes, tomorrow' } })
    expect(error.remedy).toMatch(/open the directory with the version of ringspun that last used it/)
    expect(() => openLater(['homes'])).toThrow(/needs tomorrow, which ringspun 8\.0\.0 does not know/)
    openLater().close()
  })

  it('must be known to this version', () => {
    const directory = openDataDirectory(dir, anything, version)
    expect(() => directory.need('homes')).toThrow(/invariant broken/)
    directory.close()
    expect(make(anything).identity.needs).toEqual([])
  })
})

describe('the lock', () => {
  function child(): Child {
    const module = new URL('../../dist/storage/data-directory.js', import.meta.url).href
    return new Child(process.execPath, [script('hold-child.mjs'), module, dir])
  }

  it('refuses a second opening by the same process, until the first is closed', () => {
    const first = openDataDirectory(dir, five, version)
    expect(refusal()).toMatchObject({ code: 'data-dir-locked' })
    first.close()
    first.close()
    expect(make().created).toBe(false)
  })

  it('refuses another process', async () => {
    const first = openDataDirectory(dir, five, version)
    const before = contents(dir)
    const other = child()
    await other.line('REFUSED data-dir-locked')
    expect(contents(dir)).toEqual(before)
    first.close()
  })

  it('is released by the kernel when its process is killed', async () => {
    const holder = child()
    await holder.line('OPEN')
    expect(refusal()).toMatchObject({ code: 'data-dir-locked' })
    await holder.kill()
    expect(make(anything).created).toBe(false)
  })
})

describe('a JSON file of the directory', () => {
  it('is read as it was written, or undefined when it does not exist', () => {
    const directory = openDataDirectory(dir, five, version)
    expect(directory.readJson('buckets.json')).toBeUndefined()
    directory.writeJson('buckets.json', { sessions: { n: 2 } })
    directory.writeJson('buckets.json', { sessions: { n: 3 } })
    expect(directory.readJson('buckets.json')).toEqual({ sessions: { n: 3 } })
    directory.close()
  })

  it('is replaced asynchronously, and an earlier value never overwrites a later one', async () => {
    const directory = openDataDirectory(dir, five, version)
    await Promise.all([1, 2, 3].map((value) => directory.replaceJson('home.json', value)))
    expect(directory.readJson('home.json')).toBe(3)
    const early = directory.replaceJson('home.json', 4)
    directory.writeJson('home.json', 5)
    await early
    expect(directory.readJson('home.json')).toBe(5)
    const late = directory.replaceJson('home.json', 6)
    directory.close()
    await late
    expect(readFileSync(join(dir, 'home.json'), 'utf8').trim()).toBe('5')
    expect(readdirSync(dir).filter((name) => name.startsWith('home'))).toEqual(['home.json'])
  })

  it('that is corrupt is refused with its file name', () => {
    const directory = openDataDirectory(dir, five, version)
    replaceFile(join(dir, 'buckets.json'), '{')
    expect(() => directory.readJson('buckets.json')).toThrow(/corrupt buckets\.json/)
    directory.close()
  })

  it('that cannot be written leaves the old file and no temporary one', () => {
    const directory = openDataDirectory(dir, five, version)
    mkdirSync(join(dir, 'buckets.json'))
    expect(() => directory.writeJson('buckets.json', 1)).toThrow(
      expect.objectContaining({ code: 'storage-unavailable' }),
    )
    expect(readdirSync(dir).filter((name) => name.startsWith('buckets'))).toEqual(['buckets.json'])
    directory.close()
  })
})

it('treats a directory with only placeholder files as empty, and keeps those files', () => {
  const placeholders = ['.gitkeep', '.keep', '.gitignore', '.DS_Store', 'Thumbs.db', 'desktop.ini']
  mkdirSync(dir)
  for (const name of placeholders) writeFileSync(join(dir, name), '')
  expect(make().created).toBe(true)
  expect(make().created).toBe(false)
  expect(readdirSync(dir)).toEqual(expect.arrayContaining(placeholders))
})
