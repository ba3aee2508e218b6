// A simulated host: a complete cluster with the real replicator. Its process can die at any moment, and then
// restarts from the data on its disks. The replicator reaches the simulated cluster through the real client
// code.

import type { ErrorCode, ErrorDetails } from '../../../dist/base/errors.js'
import type { Random } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import type { BucketProperties } from '../../../dist/client/api/api.js'
import { timeoutMsDefault } from '../../../dist/client/arguments/option-checks.js'
import type { ClusterCore, CoreParts } from '../../../dist/client/cluster/core.js'
import { failureOf } from '../../../dist/client/requests/failure.js'
import type { ResponseReader, SuccessResponse } from '../../../dist/client/requests/requests.js'
import { ClientEvents } from '../../../dist/client/watch/client-events.js'
import type { Timing } from '../../../dist/client/watch/event-clock.js'
import { supervisorThread } from '../../../dist/core/protocol/address.js'
import type { GatewayMessage } from '../../../dist/core/protocol/envelope.js'
import { transitMsOf } from '../../../dist/core/protocol/reap.js'
import { packAndHash } from '../../../dist/core/ring/ring.js'
import type { Timestamp } from '../../../dist/core/versions/object.js'
import { simBucket } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { ClusterCopies, type HostCluster } from '../../../dist/owner/home/local-copies.js'
import type { Home, HomedKey, HomeNews, WriteSubscription } from '../../../dist/replication/home.js'
import { hostText, parseHostText } from '../../../dist/replication/record.js'
import { Replicator, type ReplicatorStatus } from '../../../dist/replication/replicator.js'
import type { SimulatedHome } from '../home/simulated-home.js'
import type { WaitingTimeline } from './waiting-timeline.js'

interface SimHostOptions {
  readonly name: string
  readonly world: World
  readonly timeline: WaitingTimeline
  readonly home: SimulatedHome
  readonly random: Random
  readonly forgetAfterMs: Millis
  readonly hostAwayMs: Millis
}

/** How often the host checks whether its nodes are up. */
const pollMs: Millis = 50
/** How long the application waits before it reopens its cluster, if the home did not respond. */
const reopenMs: Millis = 1_000

export class SimHost {
  readonly name: string
  readonly world: World
  /** Undefined while the cluster is not open. */
  replicator: Replicator | undefined
  private incarnation: SimIncarnation
  /** The contents of the checkpoint file. */
  private file: string | undefined

  constructor(private readonly options: SimHostOptions) {
    this.name = options.name
    this.world = options.world
    this.incarnation = new SimIncarnation(options.timeline)
    this.open()
    for (const node of this.world.nodes.keys()) this.world.spawn(node)
  }

  get status(): ReplicatorStatus | undefined {
    return this.replicator?.status()
  }

  /** Opens the cluster as soon as all nodes are up. Clients may use it once the replicator has started. */
  private open(): void {
    const { world, options, incarnation } = this
    const { timeline } = options
    const timing = {
      now: () => timeline.now,
      after: (ms: Millis, run: () => void) => void timeline.after(ms, () => incarnation.wake(run)),
      every: (ms: Millis, run: () => void) => {
        let isEnded = false
        const next = () => {
          if (isEnded || incarnation.isOver) return
          run()
          timeline.schedule(ms, next)
        }
        timeline.schedule(ms, next)
        return () => {
          isEnded = true
        }
      },
    }
    const copies = new WakingCopies(timeline, clusterOf(world, incarnation, timing), timing)
    const poll = () => {
      const areUp = [...world.nodes.values()].every(({ dispatcher: host }) => host !== undefined)
      if (areUp) void this.begin(incarnation, copies)
      else timeline.after(pollMs, () => incarnation.wake(poll))
    }
    incarnation.wake(poll)
  }

  private async begin(incarnation: SimIncarnation, local: ClusterCopies): Promise<void> {
    const { world, options, name, file } = this
    const { timeline, home, random, forgetAfterMs, hostAwayMs } = options
    const replicator = new Replicator({
      home: whileAlive(incarnation, home.connect(name)),
      local,
      host: name,
      record: file === undefined ? undefined : parseHostText(file),
      keep: (record) => {
        this.file = hostText(record)
      },
      clock: {
        now: () => timeline.now,
        wall: () => world.wall(),
        after: (ms, run) => timeline.after(ms, () => incarnation.wake(run)),
      },
      random,
      log: (level, text) => world.note(`${level}: ${text}`),
      transitMsMax: transitMsOf(world.reapAfterMs),
      ...{ forgetAfterMs, hostAwayMs },
      join: true,
    })
    try {
      await replicator.start()
      this.replicator = replicator
    } catch (error) {
      world.note(`the cluster does not open: ${String(error)}`)
      timeline.after(reopenMs, () => incarnation.wake(() => void this.begin(incarnation, local)))
    }
  }

  /**
   * Simulates a process crash or a power failure. `keep` is the fraction, from 0 to 1, of the data that had
   * reached the disk without being fsynced.
   */
  die(kind: 'process' | 'power', keep: number, awayMs: Millis): void {
    this.incarnation.isOver = true
    this.replicator = undefined
    this.incarnation = new SimIncarnation(this.options.timeline)
    this.world.crashAndRestart(kind, keep, awayMs)
    this.open()
  }

  /** Restarts the process as if its last full comparison with the home had been long ago. */
  restartToCompare(): void {
    if (this.file !== undefined) this.file = hostText({ ...parseHostText(this.file), comparedAt: 0 })
    this.die('process', 1, 0)
  }

  whenUploaded(key: string): Promise<void> | undefined {
    return this.replicator?.whenUploaded(homedKey(key))
  }

  refresh(key: string): Promise<void> | undefined {
    return this.replicator?.refresh(homedKey(key))
  }
}

export function homedKey(key: string): HomedKey {
  return `${simBucket}\0${key}`
}

/** Notifies the timeline only if the replicator receives data. Clients poll every 50 ms, usually in vain. */
class WakingCopies extends ClusterCopies {
  constructor(
    private readonly timeline: WaitingTimeline,
    cluster: HostCluster,
    timing: Timing,
  ) {
    super(cluster, (bucket) => bucket === simBucket, timing)
  }

  override follow(
    wrote: (key: HomedKey, stamp: Timestamp) => void,
    missed: (until?: Promise<void>) => void,
  ): WriteSubscription {
    const { timeline } = this
    const onWrite = (key: HomedKey, stamp: Timestamp) => {
      timeline.wakes()
      wrote(key, stamp)
    }
    return super.follow(onWrite, (until) => {
      timeline.wakes()
      missed(until?.then(() => timeline.wakes()))
    })
  }
}

/** One run of a host's process. None of its code runs after it has ended. */
class SimIncarnation {
  isOver = false

  constructor(private readonly timeline: WaitingTimeline) {}

  /** Runs a callback that may resolve promises of this incarnation. */
  wake(run: () => void): void {
    if (this.isOver) return
    this.timeline.wakes()
    run()
  }
}

/** Wraps the home so that the replicator of an ended incarnation cannot send calls or receive responses. */
function whileAlive(incarnation: SimIncarnation, home: Home): Home {
  const passed = <A extends unknown[], R>(call: (...all: A) => Promise<R>) => {
    return (...all: A) =>
      new Promise<R>((resolve, reject) => {
        if (incarnation.isOver) return
        const pass =
          <T>(settle: (result: T) => void) =>
          (result: T) => {
            if (!incarnation.isOver) settle(result)
          }
        call(...all).then(pass(resolve), pass(reject))
      })
  }
  return {
    get entryBytesMax() {
      return home.entryBytesMax
    },
    join: passed((proposed) => home.join(proposed)),
    put: passed((...all) => home.put(...all)),
    get: passed((key) => home.get(key)),
    watch: passed((after, onUpdate, interrupted) =>
      home.watch(
        after,
        (news: HomeNews) => (incarnation.isOver ? undefined : onUpdate(news)),
        () => incarnation.isOver || interrupted?.(),
      ),
    ),
    forget: passed((key, revision) => home.forget(key, revision)),
    beat: passed((...all) => home.beat(...all)),
    close: passed(() => home.close()),
  }
}

// Presents a simulated host's cluster through the interface that owner/home/local-copies.ts expects. That
// code therefore runs here unchanged, with the same requests, events and scans as in production.

/** Requests are reported as late for this long, once every `lateEveryMs`. */
const lateMs: Millis = 3_000
const lateEveryMs: Millis = 10_000

/** A put with a context must find the versions that it replaces, however many incarnations wrote the key. */
export const clockEntries = 32

function clusterOf(world: World, incarnation: SimIncarnation, timing: Timing): HostCluster {
  const { ring, generations, homes, replicaCount: n } = world
  const quorum = Math.floor(n / 2) + 1
  const properties: BucketProperties = {
    ...{ conflicts: 'siblings', n, r: quorum, w: quorum, dw: 1, durability: 'disk', clockEntries, ttl: 0 },
  }
  const propertiesOf = () => properties
  const events = new ClientEvents({
    thread: supervisorThread,
    send: (envelope) => world.client.sendTo(envelope),
    // This is needed only for channel messages, which the simulation does not send.
    requests: undefined as never,
    generations,
    timeoutMs: timeoutMsDefault,
    rOf: () => properties.r,
    timing,
  })
  world.client.onNotice = (envelope) => incarnation.wake(() => events.receive(envelope))
  world.news = (message) => {
    if (message.type === 'nodes-changed') incarnation.wake(() => events.nodesChanged(message))
  }
  const current: Partial<CoreParts> = {
    ...{ generations, homes, events, propertiesOf, partitions: ring.partitions, shared: world.shared },
    requests: new SimRequests(world, incarnation) as unknown as CoreParts['requests'],
    timeoutMs: timeoutMsDefault,
    creationOf: () => 0,
    hashKey: (words, key) => packAndHash(ring, words, key),
    areRequestsLate: () => timing.now() % lateEveryMs < lateMs,
  }
  return {
    core: { current } as ClusterCore,
    hasBucket: (name) => name === simBucket,
    storedBucket: () => undefined,
    storedNames: () => [simBucket],
  }
}

/** Sends the requests of one incarnation through the gateway of the client's thread. */
class SimRequests {
  constructor(
    private readonly world: World,
    private readonly incarnation: SimIncarnation,
  ) {}

  check(): void {}

  refuses(): boolean {
    return false
  }

  send(message: GatewayMessage, timeoutMs: Millis): Promise<SuccessResponse> {
    return this.sendFor(message, timeoutMs, undefined, (response) => response)
  }

  sendFor<M extends GatewayMessage, R>(
    message: M,
    timeoutMs: Millis,
    _signal: undefined,
    read: ResponseReader<M, R>,
  ): Promise<R> {
    const { world, incarnation } = this
    return new Promise((resolve, reject) => {
      if (incarnation.isOver) return
      const request = world.client.send(message, timeoutMs)
      request.onResponse = (response) =>
        incarnation.wake(() => {
          const { code, details } = response as { readonly code?: ErrorCode; readonly details?: ErrorDetails }
          if (code !== undefined) return reject(failureOf(message, code, details))
          try {
            resolve(read(response as SuccessResponse, message))
          } catch (error) {
            reject(error)
          }
        })
    })
  }
}
