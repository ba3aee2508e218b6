// Writes measured tables into the text of the performance page (figures.mjs). The page ends with one list of
// the versions that measured its sections, so a run that measures only some tables updates only those.

/** Matches the generated text between a pair of markers. */
const blockNamed = (name) => new RegExp(`(?<=<!-- ${name} -->\\n)[^]*?(?=<!-- /${name} -->)`)

/** Replaces the text between the markers of this name. */
export function withBlock(page, name, content) {
  if (!blockNamed(name).test(page)) throw new Error(`the page has no section ${name}`)
  return page.replace(blockNamed(name), () => `${content}\n`)
}

/** Replaces a table, and lists its section under `versions`, which names the build and the machine. */
export function withTable(page, name, table, versions) {
  const changed = withBlock(page, name, table)
  const heading = [...page.split(`<!-- ${name} -->`)[0].matchAll(/^## (.+)$/gm)].at(-1)[1]
  const sections = new Map([[versions, []]])
  for (const [, listed, headings] of blockNamed('versions')
    .exec(page)[0]
    .matchAll(/^- (.+?): (.+)$/gm)) {
    const others = headings.split('; ').filter((each) => each !== heading)
    if (others.length > 0) sections.set(listed, others)
  }
  sections.get(versions).push(heading)
  const lines = [...sections].map(([listed, headings]) => `- ${listed}: ${headings.join('; ')}`)
  return withBlock(changed, 'versions', lines.join('\n'))
}
