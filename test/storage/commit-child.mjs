// A child process that commits to a store on disk. It prints DONE and the commit's number after each commit
// at the given level. If a commit fails, it prints FAILED with the reason, followed by the error of the next
// commit.
//
// Arguments: the URL of the compiled module, and the JSON of { dir, count, writes, bytes, level, every,
// options, redo, staysOpen }. Every `every`-th commit is at `level`, and the others are silent and at 'os'.
// Without `count`, it runs until it is killed. With `redo`, it writes only rows of the redo log. With
// `staysOpen`, it waits to be killed after its last commit, and does not close the store.

import { writeSync } from 'node:fs'

const { openRocksStore, openSqliteStore } = await import(process.argv[2])
const {
  dir,
  count = Number.POSITIVE_INFINITY,
  writes,
  bytes,
  level,
  every = 1,
  options = {},
  redo = false,
  staysOpen = false,
} = JSON.parse(process.argv[3])

const promised = (call) =>
  new Promise((resolve, reject) => {
    call((error, result) => (error === undefined ? resolve(result) : reject(error)))
  })

const store =
  openSqliteStore === undefined
    ? await promised((done) => openRocksStore(dir, options, done))
    : (await openSqliteStore(dir, options)).store
const value = Buffer.alloc(bytes, 1)

function batch(number) {
  const rows = redo ? [] : [{ row: 'last', value: Buffer.from(String(number)) }]
  const kind = redo ? 'r' : 'k'
  for (let i = 0; i < writes; i++) rows.push({ row: `${kind}${String(number).padStart(6, '0')}-${i}`, value })
  return rows
}

for (let number = 1; number <= count; number++) {
  const loud = number % every === 0
  try {
    await promised((done) => store.commit(batch(number), loud ? level : 'os', done))
  } catch (error) {
    writeSync(1, `FAILED ${error.code} ${error.message}\n`)
    await promised((done) => store.commit(batch(number + 1), 'os', done)).catch((later) => {
      writeSync(1, `THEN ${later.code} ${later.message}\n`)
    })
    break
  }
  if (loud) writeSync(1, `DONE ${number}\n`)
}
if (staysOpen) await new Promise((resolve) => setTimeout(resolve, 600_000))
await promised((done) => store.close(done))
writeSync(1, 'CLOSED\n')
