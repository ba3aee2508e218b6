// Opens the data directory DIR, and kills itself at one step of opening it: `node open-format-3.mjs DIR
// STEP`. STEP is 'begins', 'written' or 'renamed' (the stages of replacing ringspun.json), 'first node',
// 'open', or a number of milliseconds after 'renamed'.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const [dir, step] = process.argv.slice(2)
const die = (at) => {
  if (at === step) process.kill(process.pid, 'SIGKILL')
}
const isIdentity = (path) => String(path).includes('ringspun.json')

const { openSync, renameSync } = fs
fs.openSync = (path, ...more) => {
  if (isIdentity(path)) die('begins')
  return openSync(path, ...more)
}
fs.renameSync = (from, to) => {
  if (isIdentity(to)) die('written')
  renameSync(from, to)
  if (!isIdentity(to)) return
  die('renamed')
  if (Number(step) > 0) setTimeout(() => die(step), Number(step))
}
syncBuiltinESMExports()

const { Cluster } = await import('../../../dist/index.js')
await Cluster.open({ dir, log: (_level, text) => / is up/.test(text) && die('first node') })
die('open')
// Keep the process alive for a kill that comes after the cluster is open.
setTimeout(() => {}, 60_000)
