// The network between one host and one Redis server. It can close connections, or silently hold their data.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'

export class Relay {
  links = new Set()
  isCut = false
  /** Tells whether the data of a connection is held. */
  isHeld = () => false

  constructor(server) {
    this.server = server
    this.listener = createServer({ noDelay: true }, (near) => this.accept(near))
  }

  async listen() {
    await once(this.listener.listen(0, '127.0.0.1'), 'listening')
    this.port = this.listener.address().port
    return this
  }

  accept(near) {
    if (this.isCut || !this.server.isRunning) return void near.destroy()
    const far = connect(this.server.path)
    const link = { sockets: [near, far], isListener: false, held: [] }
    const forward = (step) => (this.isHeld(link) ? link.held.push(step) : step())
    this.links.add(link)
    near.on('data', (data) => {
      link.isListener ||= data.includes('TRACKING')
    })
    for (const [from, to] of [link.sockets, link.sockets.toReversed()]) {
      from.on('error', () => {})
      from.on('data', (data) => forward(() => to.write(data)))
      from.on('close', () => forward(() => this.links.delete(link) && to.end()))
    }
  }

  cut() {
    this.isCut = true
    for (const { sockets } of this.links) for (const socket of sockets) socket.destroy()
  }

  /** Accepts connections again, and delivers all held data. */
  restore() {
    this.isCut = false
    this.isHeld = () => false
    for (const { held } of this.links) for (const step of held.splice(0)) step()
  }

  close() {
    this.cut()
    this.listener.close()
  }
}
