// Reads all files of one kind in a folder and its subfolders, a few at a time.

import { promises as fs } from 'node:fs'
import { join } from 'node:path'

const filesAtOnce = 16

export async function readFiles(
  folder: string,
  extension: string,
  visit: (text: string) => void,
): Promise<void> {
  const files: string[] = []
  for (const entry of await fs.readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) await readFiles(path, extension, visit)
    else if (path.endsWith(extension)) files.push(path)
  }
  const read = async (path: string) => visit(await fs.readFile(path, 'utf8'))
  while (files.length > 0) await Promise.all(files.splice(-filesAtOnce).map(read))
}
