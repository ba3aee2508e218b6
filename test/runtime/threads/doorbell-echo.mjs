// A worker that echoes every message. When there is none, it sleeps, either immediately or after a short
// random delay, so that it falls asleep at every stage of its partner's work.

import { workerData } from 'node:worker_threads'

const { into, out, bells, self, partner, life, channel, urls } = workerData
const { MailboxReader } = await import(urls.mailboxReader)
const { MailboxWriter } = await import(urls.mailboxWriter)
const { Doorbell, Ringer } = await import(urls.doorbell)
const { seededRandom, randomBelow } = await import(urls.random)

const reader = new MailboxReader(into, 1024)
const writer = new MailboxWriter(out, 1024)
const random = seededRandom(life, self)
const exchange = channel && (await import(urls.exchange)).portRouterOver(channel)
const ringer = new Ringer(bells, exchange)
const bell = new Doorbell(bells, self, life, () => setImmediate(run))
// A doorbell does not keep the event loop alive.
setInterval(() => {}, 60_000)
exchange?.onPort((line) => bell.listen(line))

function run() {
  if (!reader.isEmpty()) {
    reader.drain(10, 1e6, life, 1, (bytes, start, end) => writer.push(life, 1, bytes, start, end))
    if (writer.publish()) ringer.ring(partner)
  }
  for (let idle = randomBelow(random, 2) * randomBelow(random, 400); idle > 0; idle--) reader.isEmpty()
  bell.sleep(() => !reader.isEmpty())
}
run()
