// Passes each adapter to its library, as a user would. test/adapters/types.system.test.ts compiles this file.

import { connect } from '@nats-io/transport-node'
import { bentostore } from 'bentocache'
import Keyv from 'keyv'
import { type Bucket, type Cache, Cluster } from 'ringspun'
import { bentocacheDriver } from 'ringspun/bentocache'
import { jetstream } from 'ringspun/jetstream'
import { keyvStore } from 'ringspun/keyv'
import { undiciStore } from 'ringspun/undici'
import { unstorageDriver } from 'ringspun/unstorage'
import { interceptors } from 'undici'
import { createStorage } from 'unstorage'

export function use(bucket: Bucket<unknown>, texts: Bucket<string>) {
  return [
    new Keyv({ store: keyvStore(bucket) }),
    bentostore().useL2Layer(bentocacheDriver(texts)),
    createStorage({ driver: unstorageDriver(bucket) }),
    interceptors.cache({ store: undiciStore(bucket) }),
  ]
}

export function useCaches(cluster: Cluster, strings: Cache<string>, opening: Promise<Cluster>) {
  return [
    new Keyv({ store: keyvStore(cluster.cache('keyv')) }),
    bentostore().useL2Layer(bentocacheDriver(strings)),
    createStorage({ driver: unstorageDriver(opening.then((opened) => opened.cache('pages'))) }),
  ]
}

export function openHost(servers: string[]) {
  const home = jetstream({ name: 'shop', host: 'web-1', connect: () => connect({ servers }) })
  return Cluster.open({ dir: './data', home })
}
