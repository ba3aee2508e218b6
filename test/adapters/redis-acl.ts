// Reads the permissions of the tier's Redis user from the guide, so that tests apply them verbatim.

import { readFileSync } from 'node:fs'

const guide = readFileSync(new URL('../../docs/guides/hosts.md', import.meta.url), 'utf8')
const [paragraph = ''] = /^- A Redis user with restricted permissions.*?^- /ms.exec(guide) ?? []
const rulesIn = (text = '') =>
  [...text.matchAll(/`([+&~][^`]*)`/g)].flatMap(([, rules = '']) => rules.split(' '))

export const serverRules = rulesIn(paragraph.split('On a cluster')[0])
export const clusterRules = rulesIn(paragraph)
