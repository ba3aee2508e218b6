// This file is compiled but never run. Index names are type-checked if the program passes them as a type
// argument.

import type { Bucket, Cluster } from '../../dist/index.js'

interface Order {
  city: string
}

declare const cluster: Cluster
declare const anyName: string

const typed = cluster.bucket<Order, 'byCity'>('orders', { indexes: { byCity: ['city'] } })
void typed.range({ index: 'byCity', cursor: new URLSearchParams().get('cursor') })
// @ts-expect-error: there is no such index
void typed.range({ index: 'byTown' })
// @ts-expect-error: there is no such index
void typed.count({ index: 'byTown' })
// @ts-expect-error: the index is not declared
cluster.bucket<Order, 'byCity'>('orders', { indexes: { byTown: ['city'] } })
export const general: Bucket<Order> = typed

// Without the second type argument, any name is accepted.
const inferred = cluster.bucket('orders', { indexes: { byCity: ['city'] } })
void inferred.range({ index: anyName })
void inferred.range({ index: 'declaredElsewhere' })
void cluster.bucket<Order>('orders', { indexes: { byCity: ['city'] } }).count({ index: anyName })
