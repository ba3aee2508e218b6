// A collection of trees indexed by slot and created on first use. A slot is `group * 2^16 + partition`, where
// each group holds the trees for one kind of object.

import { VersionTree } from './tree.js'

export class Forest {
  private readonly groups: (VersionTree | undefined)[][] = []

  constructor(private readonly leaves: number) {}

  at(slot: number): VersionTree {
    const known = this.group(slot >>> 16)?.[slot & 0xffff]
    if (known !== undefined) return known
    const tree = new VersionTree(this.leaves)
    this.groups[slot >>> 16] ??= []
    const group = this.groups[slot >>> 16] as (VersionTree | undefined)[]
    group[slot & 0xffff] = tree
    return tree
  }

  /** Returns the trees of a group, indexed by partition. */
  group(group: number): readonly (VersionTree | undefined)[] | undefined {
    return this.groups[group]
  }

  each(visit: (tree: VersionTree, slot: number) => void): void {
    this.groups.forEach((trees, group) => {
      trees.forEach((tree, partition) => {
        if (tree !== undefined) visit(tree, group * 0x1_0000 + partition)
      })
    })
  }
}
