// The DOM helpers of the dashboard's scripts.

export const byId = <E extends HTMLElement>(id: string): E => document.getElementById(id) as E

export function element(tag: string, text = '', className = ''): HTMLElement {
  const created = document.createElement(tag)
  created.textContent = text
  if (className !== '') created.className = className
  return created
}
