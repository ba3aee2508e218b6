// The one word with which the command line and the dashboard describe a node.

import type { NodeStatus } from '../api/reports.js'

export function shownState({ state, isolated }: NodeStatus): NodeStatus['state'] | 'isolated' {
  return state === 'up' && isolated ? 'isolated' : state
}
