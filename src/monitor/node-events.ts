// Describes what happened to the nodes between two samples, as sentences for the dashboard.

import type { NodeStatus } from '../client/api/reports.js'

type Seen = Pick<NodeStatus, 'node' | 'generation' | 'state'> & { readonly isolated?: boolean }

export function nodeEvents(nodes: readonly Seen[], before: readonly Seen[]): string[] {
  const left = before.filter(({ node }) => !nodes.some((each) => each.node === node))
  return [
    ...left.map(({ node }) => `Node ${node} has left.`),
    ...nodes.flatMap((present) => {
      const last = before.find(({ node }) => node === present.node)
      if (last === undefined) return [`Node ${present.node} has joined.`]
      return [...changesOf(present, last), ...linkChangesOf(present, last)]
    }),
  ]
}

function changesOf({ node, generation, state }: Seen, last: Seen): string[] {
  // `generation` is the node's start count, so 0 means that it has not started yet.
  const hasRestarted = last.generation > 0 && last.generation < generation
  const restarted = hasRestarted ? [`Node ${node} was restarted.`] : []
  if (last.state === state) return restarted
  if (state !== 'up') return [...restarted, `Node ${node} is ${state}.`]
  const isFirstTime = generation <= 1 && (last.generation === 0 || last.state === 'starting')
  return [...restarted, `Node ${node} is ${isFirstTime ? 'up' : 'up again'}.`]
}

function linkChangesOf({ node, isolated }: Seen, last: Seen): string[] {
  return isolated === last.isolated ? [] : [`Node ${node} is ${isolated ? 'isolated' : 'reconnected'}.`]
}
