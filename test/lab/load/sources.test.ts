// Tests the workloads that users describe in text: YCSB workload files and Redis command templates.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { checkLoadOptions } from '../../../dist/lab/load/options.js'
import { makeWorkload } from '../../../dist/lab/load/workload-source.js'

const settingsOf = (options) => checkLoadOptions({ target: 'empty:', ...options }).client

function fileOf(text: string | Buffer): string {
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-ycsb-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'mine'), text)
  return join(folder, 'mine')
}

describe('a YCSB file', () => {
  it('sets the size of the run, unless options or parameters do', () => {
    const workload = fileOf(
      '\ufeff# a comment\\\r\n recordcount = 70 \r\noperationcount:9\\\r\n  00\r\nthreadcount 3\r\ntarget=50',
    )
    expect(settingsOf({ workload })).toMatchObject({
      keys: 70,
      requests: 900,
      inFlight: 3,
      warmUpMs: 0,
      arrivals: { rate: 50 },
    })
    expect(settingsOf({ workload, seconds: 2, keys: 5 })).toMatchObject({ keys: 5, requests: undefined })
    expect(settingsOf({ workload: `${workload}:exponential.frac=0.5,recordcount=8` }).keys).toBe(8)
  })

  it('may be encoded in UTF-16, but only with a byte order mark', () => {
    const wide = (mark: string) => Buffer.from(`${mark}recordcount=50\r\n`, 'utf16le')
    for (const bytes of [wide('\ufeff'), wide('\ufeff').swap16()])
      expect(settingsOf({ workload: fileOf(bytes) }).keys).toBe(50)
    expect(() => settingsOf({ workload: fileOf(wide('')) })).toThrow('save it as UTF-8')
  })

  it('may name the core workload as go-ycsb does', () => {
    expect(settingsOf({ workload: fileOf('workload=core\nrecordcount=50') }).keys).toBe(50)
  })

  it('accepts a value that ends in a backslash, and writeallfields as a parameter', () => {
    const workload = `${fileOf('folder=C:\\\\\nrecordcount=7')}:writeallfields=true`
    expect(settingsOf({ workload }).keys).toBe(7)
  })

  it('sets the mix, the keys and the sizes, and names the properties that have no effect', async () => {
    const lines =
      'readproportion=0 updateproportion=3 scanproportion=1 minscanlength=4 maxscanlength=5 fieldcount=3 requestdistribution=hotspot hotspotdatafraction=0.02 hotspotopnfraction=1 table=t readallfields=true'
    const run = { random: seededRandom(1), keys: 100, client: 0, clients: 1, parameters: {} }
    const workload = await makeWorkload(fileOf(lines.replaceAll(' ', '\n')), [], run)
    const drawn = Array.from({ length: 2000 }, () => workload.draw())
    expect(drawn.filter(({ type }) => type === 'put').length / 2000).toBeCloseTo(0.75, 1)
    expect(new Set(drawn.map(({ key, value, entries }) => entries ?? `${key} ${value.length}`))).toEqual(
      new Set([4, 5, 'user0 300', 'user1 300']),
    )
    expect(workload.note).toMatch(/have no effect: table$/)
  })

  it.each([
    ['workload=example.TimeSeriesWorkload', /only YCSB's CoreWorkload/],
    ['readproportion=half', /readproportion .* must be a number/],
    ['readproportion=0\nupdateproportion=0', /all proportions are 0/],
    ['requestdistribution=normal', /must be one of uniform, zipfian/],
    ['fieldlength=1000000', /fieldcount times fieldlength/],
  ])('is refused for %j', (text, reason) =>
    expect(() => settingsOf({ workload: fileOf(text) })).toThrow(reason),
  )
})

it.each([
  [{ commands: [''] }, /write it like/],
  [{ commands: ['0 GET __key__'] }, /weight must be above 0/],
  [{ commands: ['GET "a'] }, /unbalanced/],
  [{ commands: ['GET __kye__'] }, /no placeholder __kye__/],
  [{ commands: ['SET __key__ x__data__'] }, /whole argument/],
  [{ commands: ['subscribe news'] }, /would change the connection/],
  [{ commands: ['flushall'] }, /never flushes/],
  [{ commands: ['PING'], workload: 'cart' }, /commands replace the workload/],
  [{ reuse: true }, /need a prefix/],
  [{ pipeline: 2, inFlight: 2 }, /only one of them/],
  [{ target: 'unix://socket' }, /must be absolute/],
  [{ workload: 'commands' }, /needs templates/],
  [{ onePass: true, warmUpSeconds: 1 }, /has no warm-up/],
  [{ requests: 10, arrivals: '1,2' }, /needs a duration/],
])('the options %j are refused', (options, reason) => expect(() => settingsOf(options)).toThrow(reason))
