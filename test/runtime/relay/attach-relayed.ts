// Attaches a client through a message channel. Like a socket client, it shares no memory with the cluster.

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { onTestFinished } from 'vitest'
import { AttachedCluster } from '../../../dist/client/attach/attached-cluster.js'
import { attachOver } from '../../../dist/client/attach/attachment.js'
import type { Route } from '../../../dist/client/attach/handle.js'
import type { Cluster } from '../../../dist/index.js'
import type { AttachedThreads } from '../../../dist/owner/attach/attached-threads.js'
import { noPortRouter } from '../../../dist/runtime/threads/port-router.js'

interface Relayed {
  readonly client: AttachedCluster
  readonly port: MessagePort
}

export async function attachRelayed(cluster: Cluster, route: Route = 'mirrored'): Promise<Relayed> {
  const { attached } = cluster as unknown as { readonly attached: AttachedThreads }
  const { port1, port2 } = new MessageChannel()
  attached.attach(port1, route)
  const attachment = await attachOver(port2, {
    portRouter: noPortRouter,
    log: () => {},
    closing: (attachment) => void attachment.close(),
    closed: (attachment) => attachment.end(),
  })
  const client = new AttachedCluster(attachment)
  onTestFinished(() => client.close())
  return { client, port: port2 }
}
