// Runs `npx ringspun serve` as a user would, in a directory with the installed package. It uses a free
// loopback port, sends one request, and stops the server through the process ID that it prints.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'

const args = [
  '--no-install',
  'ringspun',
  'serve',
  '--port',
  '0',
  '--dir',
  './served',
  '--memory',
  '16',
  '--quiet',
]
const child = spawn('npx', args, { stdio: ['ignore', 'pipe', 'inherit'] })
const ended = once(child, 'exit')
const [line] = await Promise.race([
  once(child.stdout, 'data'),
  ended.then(([code]) => [`exited with ${code}`]),
])
const [, port, pid] = / resp=127\.0\.0\.1:(\d+) nodes=\d+ pid=(\d+)/.exec(line) ?? []
if (pid === undefined) throw new Error(`the server did not start: ${line}`)

const socket = connect(Number(port), '127.0.0.1').end('PING\r\n')
const [answer] = await once(socket, 'data')
process.kill(Number(pid), 'SIGTERM')
const [code] = await ended
if (String(answer) !== '+PONG\r\n' || code !== 0) throw new Error(`replied ${answer}, exited with ${code}`)
process.stdout.write('served\n')
