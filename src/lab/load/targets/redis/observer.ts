// Finds out what the servers of a Redis target are and what they allow, and polls them during the run.
//
// Invariant: no probe changes any data, and a command that a server denied is not sent to it again.

import type { Millis } from '../../../../base/units.js'
import { nameOf, type RedisAddress } from '../../../../redis-client/address.js'
import type { Pipe } from '../../../../redis-client/pipe.js'
import { ReplyError } from '../../../../redis-client/reply-reader.js'
import { type Router, type SlotRange, slotOf } from '../../../../redis-client/router.js'
import { now } from '../../../../runtime/threads/clock.js'
import type { Observations } from '../connection.js'
import { ServerHistory } from './server-history.js'

interface Abilities {
  /** The server's name and version according to HELLO, which access control lists cannot forbid. */
  readonly product: string | undefined
  readonly version: string | undefined
  /** The form of INFO that the server accepts, if any. */
  readonly info: readonly string[] | undefined
  readonly deniedCommands: readonly string[]
  /** The settings of the append-only file, if the server allows CONFIG. */
  readonly appendOnly: boolean | undefined
  readonly appendFsync: string | undefined
}

interface Watched {
  readonly abilities: Abilities
  readonly history: ServerHistory
  /** Every range of slots that the server has owned during the run. */
  readonly ranges: Map<string, SlotRange>
}

async function findInfo(pipe: Pipe, isRingspun: boolean): Promise<readonly string[] | undefined> {
  // ringspun would have to count its keys for the other sections.
  const sections = isRingspun ? ['server', 'memory', 'ringspun'] : ['all']
  for (const words of [['INFO', ...sections], ['INFO']])
    if (Buffer.isBuffer(await pipe.probe(words))) return words
  return undefined
}

/** Reads a reply in which names and values alternate. An error has no fields. */
function fieldOf(reply: unknown, name: string): string | undefined {
  const words = Array.isArray(reply) ? reply.map(String) : []
  return words.includes(name) ? words[words.indexOf(name) + 1] : undefined
}

async function probeAbilities(pipe: Pipe, prefix: string, hasSlotMap: boolean): Promise<Abilities> {
  const hello = await pipe.probe(['HELLO'])
  const words = Array.isArray(hello) ? hello.map(String) : []
  const field = (name: string) => fieldOf(hello, name)
  const product = words.includes('ringspun') ? 'ringspun' : field('server')
  const info = await findInfo(pipe, product === 'ringspun')
  // ringspun has no access control lists, and would write a tombstone.
  const deleted = product === 'ringspun' ? 0 : await pipe.probe(['DEL', prefix])
  const isDenied = {
    INFO: info === undefined,
    SCAN: product !== 'ringspun' && !Array.isArray(await pipe.probe(['SCAN', '0', 'COUNT', '1'])),
    DEL: deleted instanceof ReplyError && /^(NOPERM|ERR unknown command)/.test(deleted.message),
    'CLUSTER SLOTS': field('mode') === 'cluster' && !hasSlotMap,
  }
  const deniedCommands = Object.entries(isDenied).flatMap(([name, denied]) => (denied ? name : []))
  const config = product === 'ringspun' ? [] : await pipe.probe(['CONFIG', 'GET', 'append*'])
  const [logs, appendFsync] = [fieldOf(config, 'appendonly'), fieldOf(config, 'appendfsync')]
  const appendOnly = logs === undefined ? undefined : logs === 'yes'
  return { product, version: field('version'), info, deniedCommands, appendOnly, appendFsync }
}

export class RedisObserver {
  private readonly probes = new Map<Pipe, Promise<Watched>>()
  private readonly watched: Watched[] = []
  private polledAt: Millis | undefined

  constructor(
    private readonly router: Router,
    private readonly prefix: string,
  ) {}

  async observe(): Promise<Observations> {
    const polledAt = now()
    const pipes = await this.router.primaries().catch(() => [...this.probes.keys()])
    await Promise.all(pipes.map((pipe) => this.poll(pipe)))
    this.polledAt = polledAt
    const servers = this.watched.map(({ history: { report }, abilities }) => ({
      ...report,
      product: report.product ?? abilities.product,
      version: report.version ?? abilities.version,
      appendOnly: report.appendOnly ?? abilities.appendOnly,
      appendFsync: abilities.appendFsync,
      deniedCommands: abilities.deniedCommands,
    }))
    const records = this.watched.map((each) => ({
      ...each.history.record(polledAt),
      mayHold: this.keysOf(each),
    }))
    return {
      evictions: servers.reduce((sum, { evictions = 0 }) => sum + evictions, 0),
      wasDegraded: this.watched.some(({ history }) => history.wasDegraded),
      servers,
      cpuMicros: this.watched.reduce((sum, { history }) => sum + history.cpuMicros(polledAt), 0),
      records: servers[0]?.product === 'ringspun' ? undefined : records,
    }
  }

  private keysOf({ ranges, history }: Watched): (key: string) => boolean {
    if (ranges.size === 0 || history.hasImported) return () => true
    const owned = [...ranges.values()]
    return (key) => {
      const slot = slotOf([this.prefix, key])
      return owned.some(({ first, last }) => first <= slot && slot <= last)
    }
  }

  private async poll(pipe: Pipe): Promise<void> {
    const probe = this.probes.get(pipe) ?? this.watch(pipe)
    this.probes.set(pipe, probe)
    const { abilities, history, ranges } = await probe
    for (const range of this.router.ranges) {
      if (range.host === pipe.address?.host && range.port === pipe.address.port)
        ranges.set(`${range.first}-${range.last}`, range)
    }
    if (abilities.info === undefined) return
    const askedAt = now()
    const reply = await pipe.send(abilities.info).catch(() => undefined)
    if (Buffer.isBuffer(reply)) history.add(reply.toString(), askedAt, now())
  }

  private async watch(pipe: Pipe): Promise<Watched> {
    const history = new ServerHistory(
      nameOf({ ...(pipe.address as RedisAddress), database: 0 }),
      this.polledAt,
    )
    const abilities = await probeAbilities(pipe, this.prefix, this.router.ranges.length > 0)
    const watched = { abilities, history, ranges: new Map() }
    this.watched.push(watched)
    return watched
  }
}
