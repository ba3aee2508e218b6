// The key browser: choose a bucket, list the keys with a prefix, and show the value of one of them.
//
// Invariant: stored data becomes text nodes, never markup.

import type { KeyLabel, KeyPage, StoredValue } from '../source.js'
import { byId, element } from './dom.js'

async function fetchJson<A>(path: string, query: Readonly<Record<string, string>>): Promise<A> {
  // A URL that contains a password cannot be the base of a relative one.
  const response = await fetch(`${location.origin}${path}?${new URLSearchParams(query)}`)
  if (!response.ok) throw new Error(await response.text())
  return (await response.json()) as A
}

function labelled(tag: string, { text, isCut, detail }: KeyLabel): HTMLElement {
  const created = element(tag, isCut === true ? `${text}…` : text)
  if (detail !== undefined) created.append(element('small', detail))
  return created
}

/** The latest request for each pane. Responses to earlier requests are ignored. */
const latest = new Map<HTMLElement, Promise<HTMLElement[]>>()

/** Shows the content, or the reason why it failed. `isMore` appends it in place of the "More keys" button. */
async function fill(pane: HTMLElement, isMore: boolean, content: Promise<HTMLElement[]>): Promise<void> {
  latest.set(pane, content)
  pane.setAttribute('aria-busy', 'true')
  const children = await content.catch((error: Error) => [element('p', error.message)])
  if (latest.get(pane) !== content) return
  pane.removeAttribute('aria-busy')
  if (isMore) pane.lastElementChild?.remove()
  else pane.replaceChildren()
  pane.append(...children)
}

function listItem(button: HTMLElement, onClick: () => void): HTMLElement {
  const item = element('li')
  button.addEventListener('click', onClick)
  item.append(button)
  return item
}

async function keyItems(bucket: string, prefix: string, cursor: string): Promise<HTMLElement[]> {
  const page = await fetchJson<KeyPage>('/keys', { bucket, prefix, cursor })
  const items = page.keys.map((key) => {
    const button = labelled('button', key)
    return listItem(button, () => {
      byId('keys-list').querySelector('[aria-current]')?.removeAttribute('aria-current')
      button.setAttribute('aria-current', 'true')
      const pane = byId('keys-value')
      // On a narrow screen, the value is below the list.
      void fill(pane, false, valueItems(bucket, key)).then(() => pane.scrollIntoView({ block: 'nearest' }))
    })
  })
  if (page.sampleSize !== undefined && cursor === '') {
    const size = page.sampleSize.toLocaleString()
    items.unshift(
      element('li', `This is a sample of ${size} keys. Enter a longer prefix to see all matches.`),
    )
  }
  const next = page.cursor
  if (next !== undefined) {
    const more = element('button', 'More keys', 'more')
    items.push(listItem(more, () => void fill(byId('keys-list'), true, keyItems(bucket, prefix, next))))
  }
  return items.length === 0 && cursor === '' ? [element('li', 'No keys match.')] : items
}

async function valueItems(bucket: string, label: KeyPage['keys'][number]): Promise<HTMLElement[]> {
  const { key, siblings, expiresAt } = await fetchJson<StoredValue>('/value', { bucket, key: label.id })
  const items = [labelled('h3', label)]
  if (key !== undefined) {
    const whole = element('details', '')
    whole.append(element('summary', 'Whole key'), element('pre', key))
    items.push(whole)
  }
  if (siblings.length === 0) items.push(element('p', 'This key has been deleted or has expired.'))
  if (siblings.length > 1)
    items.push(element('p', `${siblings.length} siblings were written concurrently. The latest is last.`))
  if (expiresAt > 0) items.push(element('p', `Expires at ${new Date(expiresAt).toLocaleString()}.`))
  for (const { text, isCut, type } of siblings)
    items.push(element('small', type), element('pre', isCut ? `${text}…` : text))
  return items
}

function titleOf(bucket: string): string {
  if (bucket === 'default') return 'default (Redis database 0)'
  return bucket.startsWith('@') ? `Redis database ${bucket.slice(1)}` : bucket
}

const retryMs = 3_000
let retry: ReturnType<typeof setTimeout> | undefined

async function refreshBuckets(select: HTMLSelectElement): Promise<void> {
  clearTimeout(retry)
  const names = await fetchJson<readonly string[]>('/buckets', {}).catch(() => undefined)
  // The page's status line already reports a server that does not respond.
  if (names === undefined) retry = setTimeout(() => void refreshBuckets(select), retryMs)
  if (names === undefined || names.join() === [...select.options].map(({ value }) => value).join()) return
  const chosen = select.value
  select.replaceChildren(...names.map((name) => new Option(titleOf(name), name, false, name === chosen)))
}

/** Called each time that the page connects. */
export async function openKeys(isEnabled: boolean): Promise<void> {
  byId('keys-section').hidden = !isEnabled
  if (!isEnabled) return
  const select = byId<HTMLSelectElement>('keys-bucket')
  const showKeys = (event: Event): void => {
    event.preventDefault()
    void fill(byId('keys-value'), false, Promise.resolve([]))
    void fill(
      byId('keys-list'),
      false,
      keyItems(select.value, byId<HTMLInputElement>('keys-prefix').value, ''),
    )
  }
  byId('keys-form').onsubmit = showKeys
  select.onchange = showKeys
  // The application may have created buckets since the page was loaded.
  select.onfocus = () => void refreshBuckets(select)
  await refreshBuckets(select)
}
